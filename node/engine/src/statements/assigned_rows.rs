//! Lets a statement store texts that spell dates or numbers, such as `15/01/2026`, as CAST reads them.
//!
//! The writer converts values and knows no files. The spelling of a column is known to the planner alone, so the
//! query converts these.

use arrow::datatypes::{DataType, Schema};
use shoal_sql::{AssignedColumn, QueryPart};
use shoal_types::Result;

use super::request::{ColumnMapping, StatementRequest};
use crate::planner::PreparedQuery;

impl StatementRequest<'_> {
    /// Returns the query that gives the rows for a table. `given` are the columns of `rows`.
    pub(super) async fn assigned_rows(
        &self,
        rows: PreparedQuery,
        given: &Schema,
        mapping: &ColumnMapping,
        table: &Schema,
    ) -> Result<PreparedQuery> {
        let is_value = |of: &DataType| of.is_temporal() || of.is_numeric();
        let (mut targets, mut reads_values) = (vec![None; given.fields().len()], false);
        for (field, at) in table.fields().iter().zip(&mapping.sources) {
            let to = field.data_type();
            // A text that is also stored as a text must stay as it is written.
            if let Some(at) =
                at.filter(|at| given.field(*at).data_type().is_string() && (is_value(to) || to.is_string()))
            {
                targets[at] = Some(AssignedColumn { name: field.name().clone(), data_type: to.to_string() });
                reads_values |= is_value(to);
            }
        }
        if !reads_values || rows.tables.iter().all(|table| table.delta.is_some()) {
            return Ok(rows);
        }
        self.prepare_like(&rows, QueryPart::AssignedRows(targets), None).await
    }
}
