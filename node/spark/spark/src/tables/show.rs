//! `DESCRIBE EXTENDED`, and the `SHOW` statements about one table.

use std::collections::BTreeMap;

use serde_json::json;
use shoal_engine::EntryFacts;
use shoal_spark_plan::{
    Expression, FormatOptions, Literal, Plan, RelationKind, SortOrder, SparkType, StoredDefinition, StructField,
    TableAddress, spark_error, unsupported,
};
use shoal_types::Result;

use super::json_rows::json_rows;
use super::{PROVIDER, StoredEntry};
use crate::answer::LocalTable;
use crate::catalog::{CATALOG, CatalogListing, NamePattern, describe, not_found};
use crate::runner::PlanRunner;
use crate::schema_text::{ddl, tree};

/// What the catalogue knows of a name besides its columns.
#[derive(Default)]
struct TableOutline {
    kind: &'static str,
    provider: Option<String>,
    location: Option<String>,
    comment: Option<String>,
    query: Option<String>,
    partition_by: Vec<String>,
    options: FormatOptions,
    properties: BTreeMap<String, String>,
}

impl PlanRunner {
    /// Returns those of a table's columns that it is partitioned by.
    pub(crate) async fn partition_fields<'f>(
        &self,
        name: &[String],
        all: &'f [StructField],
    ) -> Result<Vec<&'f StructField>> {
        let keys = self.outline(&TableAddress::of(name.to_vec())).await?.partition_by;
        Ok(keys.iter().filter_map(|key| all.iter().find(|field| field.name.eq_ignore_ascii_case(key))).collect())
    }

    pub(super) async fn describe_extended(&self, table: &TableAddress) -> Result<LocalTable> {
        let name = table.to_name();
        let fields = self.table_fields(&name).await?;
        let mut answer = describe(&fields, &self.partition_fields(&name, &fields).await?)?;
        if !self.session.is_view(&name) {
            let mut rows = vec![("", String::new()), ("# Detailed Table Information", String::new())];
            rows.extend(self.information(table).await?);
            let details = CatalogListing::of(rows.len())
                .text("col_name", rows.iter().map(|row| row.0))
                .text("data_type", rows.iter().map(|row| &row.1))
                .optional_text("comment", std::iter::repeat(Some("")));
            answer.batches.extend(details.table()?.batches);
        }
        Ok(answer)
    }

    pub(super) async fn show_extended(&self, database: Vec<String>, pattern: String) -> Result<LocalTable> {
        let database = match database.is_empty() {
            true => self.session.settings().database,
            false => self.require_database(&database).await?,
        };
        let stored = self.stored_tables(&database).await?.into_iter().map(|it| (Some(database.clone()), it.name));
        let names: Vec<_> = stored.chain(self.session.view_names(false).into_iter().map(|name| (None, name))).collect();
        let (pattern, mut rows) = (NamePattern::new(Some(&pattern))?, Vec::new());
        for (database, table) in names {
            if !pattern.matches(&table) {
                continue;
            }
            let name: Vec<_> = database.iter().chain([&table]).cloned().collect();
            let mut lines = self.information(&TableAddress::Name(name.clone())).await?;
            // A view whose table is gone is listed too.
            lines.extend(self.table_fields(&name).await.ok().map(|fields| ("Schema", tree(&fields, usize::MAX))));
            let information = Vec::from_iter(lines.iter().map(|(key, value)| format!("{key}: {value}\n"))).concat();
            let (is_temporary, namespace) = (database.is_none(), database.unwrap_or_default());
            rows.push(json!({
                "namespace": namespace, "tableName": table, "isTemporary": is_temporary, "information": information,
            }));
        }
        json_rows("namespace string, tableName string, isTemporary boolean, information string", &rows)
    }

    pub(super) async fn show_columns(&self, table: &TableAddress) -> Result<LocalTable> {
        let fields = self.table_fields(&table.to_name()).await?;
        CatalogListing::of(fields.len()).text("col_name", fields.iter().map(|field| &field.name)).table()
    }

    pub(super) async fn show_properties(&self, table: &TableAddress, key: Option<String>) -> Result<LocalTable> {
        let mut all = self.outline(table).await?.properties;
        if let Some(key) = key {
            let (database, name) = self.stored_name(&table.to_name())?;
            let missing = || format!("Table {CATALOG}.{database}.{name} does not have property: {key}");
            all = [(key.clone(), all.remove(&key).unwrap_or_else(missing))].into();
        }
        CatalogListing::of(all.len()).text("key", all.keys()).text("value", all.values()).table()
    }

    /// Lists the partitions that have rows.
    pub(super) async fn show_partitions(&self, table: &TableAddress) -> Result<LocalTable> {
        let (keys, text) = (self.outline(table).await?.partition_by, |it: &str| Literal::String(it.into()).into());
        if keys.is_empty() {
            return Err(spark_error(
                "INVALID_PARTITION_OPERATION.PARTITION_SCHEMA_IS_EMPTY",
                "The table is not partitioned.",
            ));
        }
        let mut parts = Vec::new();
        for key in &keys {
            let value = vec![Expression::column(key).cast(SparkType::String), text("__HIVE_DEFAULT_PARTITION__")];
            parts.extend([text("/"), text(&format!("{key}=")), Expression::call("coalesce", value)]);
        }
        let expressions = vec![Expression::call("concat", parts.split_off(1)).alias("partition")];
        let order = vec![SortOrder { child: Expression::column("partition"), is_ascending: true, nulls_first: true }];
        let mut plan = Plan::default();
        let input = plan.add(RelationKind::Table { name: table.to_name(), options: FormatOptions::new() })?;
        let input = plan.add(RelationKind::Project { input, expressions })?;
        let input = plan.add(RelationKind::Deduplicate { input, columns: None })?;
        let root = plan.add(RelationKind::Sort { input, order, is_global: true })?;
        let rows = self.run(&self.query(plan, root, None).await?, None).await?.collect().await?;
        let names: Vec<_> = crate::catalog::texts_of(&rows)?.into_iter().flatten().flatten().collect();
        CatalogListing::of(names.len()).text("partition", names).table()
    }

    pub(super) async fn show_create(&self, table: &TableAddress) -> Result<LocalTable> {
        let (it, fields) = (self.outline(table).await?, self.table_fields(&table.to_name()).await?);
        let (database, name) = self.stored_name(&table.to_name())?;
        let text = |text: &str| format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"));
        let list = |items: Vec<String>| format!("(\n  {})", items.join(",\n  "));
        let pairs = |word: &str, all: &FormatOptions| {
            let items = all.iter().map(|(key, value)| format!("{} = {}", text(key), text(value)));
            (!all.is_empty()).then(|| format!("{word} {}", list(items.collect())))
        };
        let head = match (&it.query, it.provider.as_deref()) {
            (Some(_), _) => {
                let names = fields.iter().map(|field| format!("`{}`", field.name.replace('`', "``")));
                format!("CREATE VIEW {database}.{name} {}", list(names.collect()))
            }
            (None, Some(format)) if format != "delta" => {
                format!(
                    "CREATE TABLE {CATALOG}.{database}.{name} {}\nUSING {format}",
                    list(fields.chunks(1).map(ddl).collect())
                )
            }
            _ => return Err(unsupported("SHOW CREATE TABLE of this kind of table", "run it with 'shoal sql'")),
        };
        let lines = [
            Some(head),
            pairs("OPTIONS", &it.options),
            (!it.partition_by.is_empty()).then(|| format!("PARTITIONED BY ({})", it.partition_by.join(", "))),
            it.comment.map(|comment| format!("COMMENT {}", text(&comment))),
            it.location.filter(|_| it.kind == "EXTERNAL").map(|path| format!("LOCATION {}", text(&path))),
            pairs("TBLPROPERTIES", &it.properties),
            it.query.map(|query| format!("AS {query}")),
        ];
        let statement: String = lines.into_iter().flatten().map(|line| line + "\n").collect();
        CatalogListing::of_one_row().text("createtab_stmt", [statement]).table()
    }

    async fn information(&self, table: &TableAddress) -> Result<Vec<(&'static str, String)>> {
        let (it, (database, name)) = (self.outline(table).await?, self.stored_name(&table.to_name())?);
        let properties: Vec<_> = it.properties.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let lines = [
            ("Catalog", Some(CATALOG.into())),
            ("Database", Some(database)),
            ("Table", Some(name)),
            ("Type", Some(it.kind.into())),
            ("Comment", it.comment),
            ("View Text", it.query),
            ("Location", it.location),
            ("Provider", it.provider),
            ("Table Properties", (!properties.is_empty()).then(|| format!("[{}]", properties.join(",")))),
        ];
        Ok(lines.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
    }

    async fn outline(&self, table: &TableAddress) -> Result<TableOutline> {
        let mut it = TableOutline { kind: "VIEW", ..TableOutline::default() };
        if self.session.is_view(&table.to_name()) {
            return Ok(it);
        }
        let folder = self.folder_of(table)?;
        match self.facts(&folder, 0).await? {
            EntryFacts::Missing => return Err(not_found(&table.to_name())),
            EntryFacts::Table { .. } => (it.kind, it.location) = ("MANAGED", Some(folder)),
            EntryFacts::Live => it.kind = "EXTERNAL",
            EntryFacts::View { is_external, comment, .. } => {
                (it.kind, it.comment) = (if is_external { "EXTERNAL" } else { "VIEW" }, comment);
                match self.entry(&folder).await? {
                    StoredEntry::Defined(StoredDefinition::View { query, .. }) => it.query = Some(query),
                    StoredEntry::Defined(StoredDefinition::External(files)) => {
                        (it.provider, it.location) = (Some(files.format), Some(files.path));
                        (it.partition_by, it.options) = (files.partition_by, files.options);
                    }
                    _ => {}
                }
            }
        }
        if let Some(folder) = &it.location
            && let StoredEntry::Delta(mut log) = self.entry(folder).await?
        {
            it.partition_by = serde_json::from_value(log["partitionColumns"].take()).unwrap_or_default();
            it.properties = serde_json::from_value(log["configuration"].take()).unwrap_or_default();
            it.comment = log["description"].as_str().map(Into::into).or(it.comment);
            it.provider = it.properties.remove(PROVIDER);
            it.properties.remove(shoal_spark_plan::table_option::HIVE_PROPERTY);
            if it.provider.get_or_insert_with(|| "delta".into()) == "delta" {
                let versions = ["minReaderVersion", "minWriterVersion"];
                it.properties.extend(versions.map(|key| (format!("delta.{key}"), log[key].to_string())));
            }
        }
        Ok(it)
    }
}
