//! A table as a query names it.

use datafusion::common::TableReference;
use serde::{Deserialize, Serialize};
use shoal_arrow::table_kind::TableKind;

use super::ReadOptions;

/// A table as a query names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// The name under which the planner looks for it: one part, or two or
    /// three that the query wrote with dots.
    pub path: Vec<String>,
    /// The names or globs of the files that it stands for.
    pub patterns: Vec<String>,
    pub kind: TableKind,
    /// What the query says of how they are written.
    pub options: ReadOptions,
}

impl Reference {
    /// The reference as DataFusion keeps it.
    pub fn table_reference(&self) -> TableReference {
        match &self.path[..] {
            [schema, table] => TableReference::partial(schema.as_str(), table.as_str()),
            [catalog, schema, table] => TableReference::full(catalog.as_str(), schema.as_str(), table.as_str()),
            path => TableReference::bare(path.join(".")),
        }
    }
}
