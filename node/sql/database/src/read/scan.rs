//! The statements of a scan: one for each range of pages.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::DatabaseTable;
use super::column::Column;

/// All that the tasks of a scan need.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DatabaseScan {
    /// With the columns that are read.
    pub(super) table: DatabaseTable,
    pub(super) conditions: Vec<String>,
    pub(super) limit: Option<usize>,
    pub(super) ranges: u64,
    pub(super) tasks: u64,
}

impl DatabaseScan {
    /// The neighbouring ranges that a task reads, one after the other.
    pub(super) fn ranges_of(&self, task: u64) -> Range<u64> {
        task * self.ranges / self.tasks..(task + 1) * self.ranges / self.tasks
    }

    /// A range of a partitioned table has the same pages of each partition.
    pub(super) fn statement(&self, range: u64, limit: Option<usize>) -> String {
        let (mut conditions, mut order) = (self.conditions.clone(), "");
        if let Some(heap) = &self.table.heap {
            let first_page = |range| range * heap.pages_of_largest / self.ranges;
            // The first range has a lower bound too, which rules out a scan in the order of an index.
            conditions.push(format!("t.ctid >= '({},0)'", first_page(range)));
            conditions.extend((range + 1 < self.ranges).then(|| format!("t.ctid < '({},0)'", first_page(range + 1))));
            // Neither the snapshot nor the lock keeps a partition from being attached.
            let parts: Vec<_> = heap.parts.iter().map(u32::to_string).collect();
            conditions.push(format!("t.tableoid = ANY ('{{{}}}')", parts.join(",")));
            if !self.conditions.is_empty() {
                order = " ORDER BY t.tableoid, t.ctid";
            }
        }
        format!("COPY ({}) TO STDOUT (FORMAT binary)", self.select(&conditions, order, limit))
    }

    fn select(&self, conditions: &[String], order: &str, limit: Option<usize>) -> String {
        let columns: Vec<_> = self.table.columns.iter().map(Column::expression).collect();
        let filter = if conditions.is_empty() { String::new() } else { format!(" WHERE {}", conditions.join(" AND ")) };
        let limit = limit.and_then(|rows| i64::try_from(rows).ok()).map(|rows| format!(" LIMIT {rows}"));
        format!(
            "SELECT {} FROM {} t{filter}{order}{}",
            columns.join(", "),
            self.table.relation,
            limit.unwrap_or_default()
        )
    }
}

impl fmt::Display for DatabaseScan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let select = self.select(&self.conditions, "", self.limit).replace('\n', " ");
        write!(f, "{}, ranges={}, {select}", self.table.url.server.url, self.ranges)
    }
}
