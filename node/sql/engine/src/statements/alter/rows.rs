//! What an `ALTER TABLE` does with the rows: it writes them anew, or checks that they fit the new definition.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::{FieldRef, Int64Type, Schema};
use datafusion::logical_expr::LogicalPlan;
use shoal_arrow::answer_reader::read_frames;
use shoal_arrow::walk::Walk;
use shoal_delta::{Isolation, TableMetadata};
use shoal_sql::{AssignedColumn, ColumnSource, QueryPart};
use shoal_tables::snapshot::ByteSource;
use shoal_types::{Error, JobPlan, Result};

use super::draft::TableDraft;
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, PreparedQuery, Sink};
use crate::postgres::never_rounds;
use crate::session::values::row_rules::{RowRule, RowRules};
use crate::statements::request::{ColumnMapping, StatementRequest};
use crate::writer::JudgedRows;

/// Plans the job that replaces all files and the definition in one commit. Any concurrent write conflicts with it.
pub(super) async fn rewrite(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    operation: &str,
    draft: TableDraft<'_>,
) -> Result<JobPlan> {
    table.snapshot.check_writable(true)?;
    let (old, schema) = (table.snapshot.metadata.schema()?, draft.metadata.schema()?);
    // Only the query knows which texts must not be cast. The writer converts all else.
    let target = |(field, source): (&FieldRef, &ColumnSource)| {
        let to = field.data_type();
        let has_type = |name| old.field_with_name(name).is_ok_and(|stored| stored.data_type() == to);
        let is_kept = matches!(source, ColumnSource::Stored(name) if has_type(name));
        (!is_kept && !to.is_nested() && !never_rounds(field))
            .then(|| AssignedColumn { name: field.name().clone(), data_type: to.to_string() })
    };
    let sources = without_stale_values(&draft, &old)?;
    let targets = schema.fields().iter().zip(&sources).map(target).collect();
    // A feed would take the old files for deleted rows, and read those by the new names.
    let old_name =
        |source: &ColumnSource| if let ColumnSource::Stored(name) = source { Some(name.clone()) } else { None };
    let is_renamed =
        schema.fields().iter().zip(&sources).any(|(field, it)| old_name(it).is_some_and(|old| old != *field.name()));
    let keeps_values = is_renamed && table.snapshot.metadata.has_change_data_feed();
    if keeps_values && (draft.may_break_rules || request.catalog.is_in_transaction()) {
        let what = format!("{} has a change data feed, so a column is renamed by a statement of its own", request.name);
        return Err(Error::invalid(what, "run it outside of a transaction, and without other changes"));
    }
    let part = QueryPart::AlteredRows(sources, targets);
    let query = request.prepare(part, Some((table, FileSelection::default()))).await?;
    check_row_by_row(request, &query).await?;
    let mut transaction = request.begin(operation, Some(&table.snapshot), Isolation::Replaces);
    transaction.removed.clone_from(&table.snapshot.files);
    transaction.keeps_values = keeps_values;
    transaction.metadata = Some(draft.metadata.clone());
    let columns = schema.fields().len();
    let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
    let mut write = request.table_rewrite(&draft.metadata, mapping, transaction, 0)?;
    if draft.may_break_rules {
        (write.rules, write.judged) = (RowRules::of(&draft.metadata, |_| true)?, JudgedRows::All);
        let first_values = draft.first_values.into_iter().enumerate();
        write.rules.rules.splice(..0, first_values.filter_map(|(at, text)| Some(RowRule::Default(at, text?))));
    }
    request.job(&query, Sink::Write(write.into())).await
}

/// Leaves a generated column to the writer if it, or a column that it is computed from, gets other values.
fn without_stale_values(draft: &TableDraft<'_>, old: &Schema) -> Result<Vec<ColumnSource>> {
    let (schema, mut sources) = (draft.metadata.schema()?, draft.sources.clone());
    let is_converted = |at: usize| match &draft.sources[at] {
        ColumnSource::Stored(name) => {
            old.field_with_name(name).is_ok_and(|stored| stored.data_type() != schema.field(at).data_type())
        }
        ColumnSource::Using(_) => true,
        ColumnSource::Added => false,
    };
    for rule in RowRules::of(&draft.metadata, |_| true)?.rules {
        if let RowRule::Generation(at, _) = rule
            && matches!(sources[at], ColumnSource::Stored(_))
            && (0..sources.len()).any(|used| is_converted(used) && rule.uses(used, &schema))
        {
            sources[at] = ColumnSource::Added;
        }
    }
    Ok(sources)
}

/// Plans the job that judges all rows by the new constraints, and commits these. Any concurrent write conflicts with it.
pub(super) async fn check_in_place(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    operation: &str,
    draft: TableDraft<'_>,
) -> Result<JobPlan> {
    table.snapshot.check_writable(false)?;
    let (old, schema) = (table.snapshot.metadata.checks(), draft.metadata.schema()?);
    let is_renamed =
        !draft.sources.iter().zip(schema.fields()).all(|(it, field)| *it == ColumnSource::Stored(field.name().clone()));
    let checks = draft.metadata.checks().into_iter().filter(|check| is_renamed || !old.contains(check));
    let rules: Vec<_> = checks.map(|(name, condition)| RowRule::Check { name, condition }).collect();
    // Only the columns of the constraints are read.
    let (mut sources, columns) = (draft.sources, schema.fields().len());
    for at in (0..columns).filter(|at| !rules.iter().any(|rule| rule.uses(*at, &schema))) {
        sources[at] = ColumnSource::Added;
    }
    let part = QueryPart::AlteredRows(sources, vec![None; columns]);
    let query = request.prepare(part, Some((table, FileSelection::default()))).await?;
    let mut transaction = request.begin(operation, Some(&table.snapshot), Isolation::Replaces);
    transaction.metadata = Some(draft.metadata.clone());
    let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
    let mut write = request.table_rewrite(&draft.metadata, mapping, transaction, 0)?;
    (write.rules.rules, write.judged) = (rules, JudgedRows::AllInPlace);
    request.job(&query, Sink::Write(write.into())).await
}

/// Fails if a default does not fit its column, where either has changed.
pub(super) async fn check_defaults(table: &CatalogTable, draft: &TableDraft<'_>) -> Result<()> {
    let typed_rules = |of: &TableMetadata| -> Result<Vec<_>> {
        Ok(of.schema()?.fields().iter().map(|field| field.data_type().clone()).zip(of.column_rules()?).collect())
    };
    let (old, new) = (typed_rules(&table.snapshot.metadata)?, typed_rules(&draft.metadata)?);
    let mut changed = RowRules::of(&draft.metadata, |at| old.contains(&new[at]))?;
    changed.rules.retain(|rule| matches!(rule, RowRule::Default(..) | RowRule::Lengths(..) | RowRule::Declared(..)));
    changed.validate(&*draft.metadata.schema()?).await
}

/// Refuses a USING that would change the number of rows.
async fn check_row_by_row(request: &StatementRequest<'_>, query: &PreparedQuery) -> Result<()> {
    let source = ByteSource::Planning(Arc::clone(request.catalog.planning));
    let (_, _, plan) = Box::pin(request.catalog.planner.logical_plan(query, source, None)).await?;
    if plan.exists(|node| Ok(matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Unnest(_)))).unwrap_or(true) {
        return Err(Error::invalid("USING must give one value for each row", "leave out aggregates and unnest"));
    }
    Ok(())
}

/// Fails if a column that becomes NOT NULL has a NULL. Returns whether any becomes so.
pub(super) async fn check_nulls(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    draft: &TableDraft<'_>,
) -> Result<bool> {
    let (old, schema) = (table.snapshot.metadata.schema()?, draft.metadata.schema()?);
    let (mut columns, mut has_added) = (Vec::new(), false);
    let rules = draft.metadata.column_rules()?;
    for (at, field) in schema.fields().iter().enumerate().filter(|(_, field)| !field.is_nullable()) {
        match &draft.sources[at] {
            // The writer judges the values that it fills in.
            _ if draft.first_values[at].is_some() => {}
            ColumnSource::Added if rules[at].generation.is_some() => {}
            ColumnSource::Stored(name) if old.field_with_name(name).is_ok_and(|it| it.is_nullable()) => {
                columns.push(name.clone())
            }
            ColumnSource::Added if table.snapshot.files.is_empty() => has_added = true,
            ColumnSource::Added => {
                let what = format!("{} cannot be NOT NULL", field.name());
                return Err(Error::invalid(what, "a new column is NULL in all rows so far, unless it has a DEFAULT"));
            }
            _ => {}
        }
    }
    if columns.is_empty() {
        return Ok(has_added);
    }
    let query =
        request.prepare(QueryPart::NullCounts(columns.clone()), Some((table, FileSelection::default()))).await?;
    let (_, batches) = read_frames(request.catalog.planning.evaluate(request.job(&query, Sink::Answer).await?).await?)?;
    for (name, counts) in batches.iter().flat_map(|batch| columns.iter().zip(batch.columns())) {
        let counts = counts.as_primitive_opt::<Int64Type>().ok_or_else(|| Error::bug("a count is no BIGINT"))?;
        if let Some(nulls) = counts.iter().flatten().find(|nulls| *nulls > 0) {
            let what = format!("the column {name} cannot be NOT NULL: it is NULL in {nulls} of the rows");
            return Err(Error::invalid(what, "nothing was changed; UPDATE or DELETE those rows first"));
        }
    }
    Ok(true)
}
