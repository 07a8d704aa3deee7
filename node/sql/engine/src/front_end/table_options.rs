//! What the write of another front end says of a Delta table besides its rows.

use std::collections::BTreeMap;

use shoal_delta::{ColumnRules, StreamProgress};
use shoal_sql::RowChange;

/// Completes a [`WriteRequest`](super::WriteRequest).
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct TableOptions {
    /// The write does nothing if the table has this version of the application, or a later one.
    pub progress: Option<StreamProgress>,
    pub user_metadata: Option<String>,
    /// Its name in the table's history.
    pub operation: Option<String>,
    /// Whether columns take the wider integers and the further fields that the rows have.
    pub widens_columns: bool,
    /// Whether a table whose columns are replaced keeps its comment and its properties.
    pub keeps_properties: bool,
    /// Whether a table whose columns are replaced loses its keys, as by `CREATE OR REPLACE TABLE`.
    pub drops_keys: bool,
    /// This and the next three define a table that is created or replaced.
    pub comment: Option<String>,
    pub properties: BTreeMap<String, String>,
    pub required_columns: Vec<String>,
    pub rules: BTreeMap<String, ColumnRules>,
    /// Whether the write is planned, so that it fails where it would, and then not made.
    pub is_only_checked: bool,
    /// Whether a value that would change in its column fails the write.
    pub is_exact: bool,
    /// Present for a DELETE, UPDATE or MERGE.
    pub change: Option<ChangeShape>,
}

/// What the clauses of a DELETE, UPDATE or MERGE may do. The methods of [`RowChange`] explain the fields.
#[derive(Debug, Clone, Copy)]
pub struct ChangeShape {
    pub operation: &'static str,
    pub has_source: bool,
    pub removes_rows: bool,
    pub assigns: bool,
    pub inserts: bool,
    pub deletes_all_matches: bool,
    pub changes_unmatched_rows: bool,
    pub limits_unmatched_rows: bool,
}

impl ChangeShape {
    pub(crate) fn of(change: &RowChange) -> Self {
        Self {
            operation: change.operation,
            has_source: change.has_source(),
            removes_rows: change.removes_rows(),
            assigns: change.assigns(),
            inserts: change.inserts(),
            deletes_all_matches: change.deletes_all_matches(),
            changes_unmatched_rows: change.changes_unmatched_rows(),
            limits_unmatched_rows: change.limits_unmatched_rows(),
        }
    }
}
