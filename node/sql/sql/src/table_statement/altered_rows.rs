//! Builds the queries of an ALTER TABLE that rewrites or checks the table's rows.
//!
//! ```text
//! statement:  ALTER TABLE shop.t RENAME a TO x, DROP b, ALTER c TYPE DATE USING left(c, 10)
//!
//! rows:       SELECT t.a, __shoal_assign(left(c, 10), <date>, 'c'), <keep> FROM target t
//! ```

use datafusion::sql::sqlparser::ast::{BinaryOperator, Ident, ObjectName, Query, SelectItem};
use serde::{Deserialize, Serialize};

use super::new_values::assigned_rows;
use super::tree::{alias, alone, call, column, named, number, quoted, select, table, text};
use super::{AlterTable, AssignedColumn, RowAction, TARGET_TABLE, TableChange};
use crate::table_name::TableName;
use crate::tree::binary;

/// Where the values of a column come from when its table is written anew.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnSource {
    /// The column that had this name before the statement.
    Stored(String),
    /// The USING of the change at this position.
    Using(usize),
    /// The column is new, and NULL.
    Added,
}

impl AlterTable {
    pub(super) fn rows(
        &self,
        name: &TableName,
        sources: &[ColumnSource],
        targets: &[Option<AssignedColumn>],
    ) -> Option<Box<Query>> {
        let value = |source: &ColumnSource| match source {
            ColumnSource::Stored(stored) => Some(column(&qualifier(name), stored)),
            ColumnSource::Using(at) => match self.changes.get(*at)? {
                TableChange::SetType { using, .. } => using.as_deref().cloned(),
                _ => None,
            },
            ColumnSource::Added => Some(text(None)),
        };
        let values = sources.iter().map(value).chain([Some(number(RowAction::Keep as usize))]).enumerate();
        let items = values.map(|(at, value)| Some(named(value?, format!("__shoal_value_{at}"))));
        Some(assigned_rows(from_target(name, items.collect::<Option<_>>()?), &[targets, &[None]].concat()))
    }
}

/// `SELECT count(1) - count(a), … FROM target`.
pub(super) fn null_counts(name: &TableName, columns: &[String]) -> Box<Query> {
    let count = |value| call("count", vec![value]);
    let nulls = |of: &String| binary(count(number(1)), BinaryOperator::Minus, count(column(&qualifier(name), of)));
    from_target(name, columns.iter().enumerate().map(|(at, of)| named(nulls(of), format!("__shoal_{at}"))).collect())
}

pub(super) fn from_target(name: &TableName, items: Vec<SelectItem>) -> Box<Query> {
    let target = table(ObjectName::from(vec![quoted(TARGET_TABLE)]), None, Some(alias(qualifier(name))));
    select(items, vec![alone(target)], None, Vec::new())
}

/// The name by which the expressions of a statement refer to its table.
pub(super) fn qualifier(name: &TableName) -> Ident {
    quoted(name.folder.rsplit('/').next().unwrap_or_default())
}
