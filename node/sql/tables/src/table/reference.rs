//! Table references: the names, globs and read options in a query.

use datafusion::common::TableReference;
use serde::{Deserialize, Serialize};
use shoal_arrow::table_kind::TableKind;

use super::ReadOptions;

/// A table as a query names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathReference {
    /// The name that the planner looks up: one part, or two or three that the query joined with dots.
    pub path: Vec<String>,
    /// The names or globs of the table's files.
    pub patterns: Vec<String>,
    pub kind: TableKind,
    /// The read options that the query gives.
    pub options: ReadOptions,
}

impl PathReference {
    /// Converts the reference to DataFusion's type.
    pub fn table_reference(&self) -> TableReference {
        match &self.path[..] {
            [schema, table] => TableReference::partial(schema.as_str(), table.as_str()),
            [catalog, schema, table] => TableReference::full(catalog.as_str(), schema.as_str(), table.as_str()),
            path => TableReference::bare(path.join(".")),
        }
    }
}
