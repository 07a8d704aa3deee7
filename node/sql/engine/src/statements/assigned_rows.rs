//! Makes the query of a write convert those of its columns that the writer cannot convert alone.
//!
//! The writer knows no files and no session. Only the planner knows that a column is loaded from a file and must keep
//! its values, that a text has no single reading, or that a time depends on the session's zone.

use arrow::datatypes::{DataType, FieldRef, Schema};
use shoal_optimizer::depends_on_zone;
use shoal_sql::{AssignedColumn, QueryPart};
use shoal_types::Result;

use super::request::{ColumnMapping, StatementRequest};
use crate::planner::PreparedQuery;
use crate::postgres::never_rounds;
use crate::session::values::lossless::is_lossless;

impl StatementRequest<'_> {
    /// Returns the query that gives the rows for a table. `given` are the columns of `rows`.
    pub(super) async fn assigned_rows(
        &self,
        mut rows: PreparedQuery,
        given: &Schema,
        mapping: &ColumnMapping,
        table: &Schema,
    ) -> Result<PreparedQuery> {
        let mut stored = vec![None; given.fields().len()];
        for (field, at) in table.fields().iter().zip(&mapping.sources) {
            at.iter().for_each(|at| stored[*at] = Some(field.data_type().clone()));
        }
        // A union may hide what was inferred of one of its files.
        let is_converted = |(to, from): (&Option<DataType>, &FieldRef)| match to {
            Some(to) if to.is_string() => !from.data_type().is_string() || rows.tables.len() > 1,
            Some(to) => (to.is_decimal() || to.is_nested()) && to != from.data_type(),
            None => false,
        };
        if stored.iter().zip(given.fields()).any(is_converted) {
            self.read_as_stored(&mut rows, &stored).await?;
        }
        let is_value = |of: &DataType| of.is_temporal() || of.is_numeric();
        // PostgreSQL's dialect spells bytes, arrays and times in its own way.
        let is_postgres = self.catalog.with_session(|it| it.settings.dialect) == Some(shoal_sql::SqlDialect::Postgres);
        let is_spelled =
            |of: &DataType| is_postgres && (of.is_binary() || of.is_temporal() || matches!(of, DataType::List(_)));
        let mut has_spelled = false;
        let (mut targets, mut reads_values) = (vec![None; given.fields().len()], false);
        let has_zone = self.catalog.with_session(|session| session.settings.time_zone.is_some()) == Some(true);
        let (mut needs_zone, mut needs_check) = (false, false);
        let has_files = rows.tables.iter().any(|table| table.delta.is_none() && table.database.is_none());
        // The writer must see the digits of a value that may not be rounded.
        for (field, at) in table.fields().iter().zip(&mapping.sources).filter(|(field, _)| !never_rounds(field)) {
            let to = field.data_type();
            let is_local = has_zone && at.is_some_and(|at| depends_on_zone(given.field(at).data_type(), to));
            needs_zone |= is_local;
            let has_clock = |of: &DataType| of.is_temporal() && *of != DataType::Date32;
            let is_printed =
                is_postgres && to.is_string() && at.is_some_and(|at| has_clock(given.field(at).data_type()));
            let changes = |from: &DataType| !is_lossless(from, to) || to.is_string() && is_value(from);
            let may_change = has_files && at.is_some_and(|at| changes(given.field(at).data_type()));
            needs_check |= may_change;
            if let Some(at) = at.filter(|at| {
                is_local
                    || is_printed
                    || may_change
                    || given.field(*at).data_type().is_string() && (is_value(to) || is_spelled(to) || to.is_string())
            }) {
                targets[at] = Some(AssignedColumn { name: field.name().clone(), data_type: to.to_string() });
                has_spelled |= is_spelled(to) || is_printed;
                reads_values |= is_value(to);
            }
        }
        needs_check |= reads_values && rows.tables.iter().any(|table| table.may_have_undecided_texts());
        if !needs_zone && !has_spelled && !needs_check {
            return Ok(rows);
        }
        self.prepare_like(&rows, QueryPart::AssignedRows(targets), None).await
    }
}
