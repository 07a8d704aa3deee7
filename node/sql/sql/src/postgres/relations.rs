//! The relations of `pg_catalog` and of PostgreSQL's `information_schema`, as `relations.txt` lists them.

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::TableFactor;

use super::ColumnType;
use crate::table_name::normalized_path;

pub const PG_CATALOG: &str = "pg_catalog";

/// A table or view of the catalogue.
#[derive(Debug, PartialEq, Eq)]
pub struct SystemRelation {
    /// Its name within [`PG_CATALOG`]: `pg_class`, or `information_schema.tables`, which is not Shoal's own table.
    pub key: &'static str,
    pub oid: u32,
    /// Whether it lists things that Shoal does not have.
    pub is_empty: bool,
    pub columns: Vec<SystemColumn>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct SystemColumn {
    pub name: &'static str,
    pub column_type: ColumnType,
    /// The value of a row that gives none.
    pub default: Option<&'static str>,
}

const LISTED: &str = include_str!("relations.txt");

impl SystemRelation {
    pub fn all() -> &'static [Self] {
        static ALL: LazyLock<Vec<SystemRelation>> = LazyLock::new(|| LISTED.split("\n\n").filter_map(parse).collect());
        &ALL
    }

    pub(super) fn find(key: &str) -> Option<&'static Self> {
        Self::all().iter().find(|relation| relation.key == key)
    }

    /// Finds the relation that a rewritten query names.
    pub fn at(path: &[String]) -> Option<&'static Self> {
        match path {
            [schema, key] if schema == PG_CATALOG => Self::find(key),
            _ => None,
        }
    }

    pub(super) fn of(factor: &TableFactor) -> Option<&'static Self> {
        let TableFactor::Table { name, args: None, .. } = factor else { return None };
        Self::at(&normalized_path(name))
    }

    pub fn schema_and_name(&self) -> (&'static str, &'static str) {
        self.key.split_once('.').unwrap_or((PG_CATALOG, self.key))
    }

    pub(super) fn column(&self, name: &str) -> Option<&SystemColumn> {
        self.columns.iter().find(|column| column.name == name)
    }
}

fn parse(paragraph: &'static str) -> Option<SystemRelation> {
    let column = |word: &'static str| {
        let mut parts = word.split([':', '=']);
        let (name, column_type) = (parts.next()?, parts.next()?);
        let column_type = ColumnType::named(if column_type == "char" { "\"char\"" } else { column_type })?;
        Some(SystemColumn { name, column_type, default: parts.next() })
    };
    let mut words = paragraph.split_whitespace();
    let (key, oid, is_empty) = (words.next()?, words.next()?.parse().ok()?, words.next()? == "empty");
    Some(SystemRelation { key, oid, is_empty, columns: words.map(column).collect::<Option<_>>()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_relation_can_be_read() {
        assert_eq!(SystemRelation::all().len(), LISTED.matches("\n\n").count());
    }
}
