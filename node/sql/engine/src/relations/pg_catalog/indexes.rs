//! Shows each primary and unique key as an index, since that is where PostgreSQL's tools look for keys.

use shoal_sql::postgres::quote_ident;

use super::keys::{Key, KeyRow};
use super::{CatalogFacts, Column, Details, Relation, RelationKind};

impl Relation {
    pub(super) fn unique_keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.iter().filter(|key| key.parent.is_none())
    }

    /// Returns the relations that stand for its keys in `pg_class`.
    pub(crate) fn indexes(&self) -> impl Iterator<Item = Self> {
        self.unique_keys().map(|key| {
            let column = |(name, _): &(String, usize)| {
                let column = self.details.columns.iter().find(|it| it.name == *name)?;
                Some(Column::new(name, column.column_type()))
            };
            let columns = key.own.columns.iter().filter_map(column).collect();
            Self {
                oid: key.own.index_oid(),
                schema: self.schema.clone(),
                name: key.own.constraint.clone(),
                kind: RelationKind::Index,
                may_write: false,
                details: Details { columns, rows: self.details.rows, ..Details::default() },
                keys: Vec::new(),
            }
        })
    }

    fn index_definition(&self, key: &Key, has_schema: bool) -> String {
        let schema = if has_schema { format!("{}.", quote_ident(&self.schema)) } else { String::new() };
        let (index, table) = (quote_ident(&key.own.constraint), quote_ident(&self.name));
        format!("CREATE UNIQUE INDEX {index} ON {schema}{table} USING btree ({})", key.own.names())
    }
}

impl CatalogFacts {
    /// Returns the rows of `pg_index` and `pg_indexes`.
    pub(super) fn index_rows(&self) -> Vec<KeyRow> {
        let row = |table: &Relation, key: &Key| {
            let mut row = KeyRow::new();
            let mut set = |columns: &'static str, value: &dyn ToString| {
                row.extend(columns.split(' ').map(|column| (column, value.to_string())));
            };
            set("indexrelid", &key.own.index_oid());
            set("indrelid", &table.oid);
            set("indnatts indnkeyatts", &key.own.columns.len());
            set("indisprimary", &key.is_primary);
            set("indimmediate", &!key.is_deferred);
            set("indisvalid", &key.is_enforced);
            set("indisunique indisready indislive", &true);
            set("indnullsnotdistinct indisexclusion indisclustered indcheckxmin indisreplident", &false);
            set("indkey", &key.own.positions());
            set("indcollation indclass indoption", &vec!["0"; key.own.columns.len()].join(" "));
            set("schemaname", &table.schema);
            set("tablename", &table.name);
            set("indexname", &key.own.constraint);
            set("indexdef", &table.index_definition(key, true));
            row
        };
        self.relations.iter().flat_map(|table| table.unique_keys().map(move |key| row(table, key))).collect()
    }

    /// Returns what `pg_get_indexdef` prints, by its arguments.
    pub(super) fn index_definitions(&self) -> Vec<(String, String)> {
        let (visible, mut definitions) = (self.visible_oids(), Vec::new());
        for table in &self.relations {
            let is_visible = visible.get(table.name.as_str()) == Some(&table.oid);
            for (key, is_pretty) in table.unique_keys().flat_map(|key| [(key, false), (key, true)]) {
                let (oid, whole) = (key.own.index_oid(), table.index_definition(key, !(is_pretty && is_visible)));
                let texts = [whole].into_iter().chain(key.own.columns.iter().map(|(name, _)| quote_ident(name)));
                definitions.extend(texts.enumerate().map(|(at, text)| (format!("{oid}:{at}:{is_pretty}"), text)));
            }
        }
        definitions
    }
}
