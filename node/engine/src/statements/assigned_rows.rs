//! Lets a statement store texts that spell dates or numbers, such as `15/01/2026`, as CAST reads them.
//!
//! The writer converts values and knows no files. The spelling of a column is known to the planner alone, so the
//! query converts these. So it does with the times that depend on the session's zone.

use arrow::datatypes::{DataType, FieldRef, Schema};
use shoal_optimizer::depends_on_zone;
use shoal_sql::{AssignedColumn, QueryPart};
use shoal_tables::spelling::{spellings_of_file, stored_spelling};
use shoal_types::Result;

use super::request::{ColumnMapping, StatementRequest};
use crate::planner::PreparedQuery;
use crate::postgres::never_rounds;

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
        let has_thousands = rows.tables.iter().any(|table| table.reference.options.has_thousands());
        for (field, at) in table.fields().iter().zip(&mapping.sources) {
            // A date goes into a column of spelled dates in the standard spelling, not in that of its file. So does a
            // number whose file has marks between the thousands.
            let is_respelled = |at: &&usize| match (given.field(**at).data_type(), stored_spelling(field)) {
                (of, Some(column)) if of.is_numeric() => column.has_decimal_commas() && has_thousands,
                (of, column) => of.is_temporal() && column.is_some(),
            };
            at.iter().filter(|at| !is_respelled(at)).for_each(|at| stored[*at] = Some(field.data_type().clone()));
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
        let mut needs_zone = false;
        // The writer must see the digits of a value that may not be rounded.
        for (field, at) in table.fields().iter().zip(&mapping.sources).filter(|(field, _)| !never_rounds(field)) {
            let to = field.data_type();
            let is_local = has_zone && at.is_some_and(|at| depends_on_zone(given.field(at).data_type(), to));
            needs_zone |= is_local;
            let has_clock = |of: &DataType| of.is_temporal() && *of != DataType::Date32;
            let is_printed =
                is_postgres && to.is_string() && at.is_some_and(|at| has_clock(given.field(at).data_type()));
            // A text that is also stored as a text must stay as it is written.
            if let Some(at) = at.filter(|at| {
                is_local
                    || is_printed
                    || given.field(*at).data_type().is_string() && (is_value(to) || is_spelled(to) || to.is_string())
            }) {
                targets[at] = Some(AssignedColumn { name: field.name().clone(), data_type: to.to_string() });
                has_spelled |= is_spelled(to) || is_printed;
                reads_values |= is_value(to);
            }
        }
        let needs_spellings = reads_values && rows.tables.iter().any(|table| table.may_have_spellings());
        if !needs_zone && !has_spelled && !needs_spellings {
            return Ok(rows);
        }
        self.prepare_like(&rows, QueryPart::AssignedRows(targets), None).await
    }
}

/// A text column has one spelling for all its rows, so `01/02/2026` must be the same day in the new ones.
pub(super) fn refuse_other_spellings(given: &Schema, mapping: &ColumnMapping, table: &Schema) -> Result<()> {
    let spelled = spellings_of_file(given);
    for (field, at) in table.fields().iter().zip(&mapping.sources) {
        let new = at.and_then(|at| spelled.iter().find(|column| column.name == *given.field(at).name()));
        if let Some((new, _)) = new.zip(stored_spelling(field)).filter(|(new, stored)| new.is_refused_by(stored)) {
            return Err(new.other_spelling());
        }
    }
    Ok(())
}
