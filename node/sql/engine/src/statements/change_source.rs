//! `DELETE`, `TRUNCATE` and `UPDATE` of a source with a primary key. Each is a query, and one append of its answer.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use shoal_arrow::answer_reader::read_frames;
use shoal_ports::Records;
use shoal_sql::{QueryPart, RowChange};
use shoal_types::{Error, ErrorCode, Format, JobPlan, LiveDefinition, LiveKind, Result};

use super::request::StatementRequest;
use crate::catalog::CatalogEntry;
use crate::planner::Sink;
use crate::planner::live::{RowsWriter, columns_of, intake};
use crate::session::values::assign::assign;
use crate::writer::{RowCounts, change_summary};

/// How often a statement is run again because another writer has changed one of its rows.
const CONFLICTS_MAX: u32 = 32;

/// Returns `None` if the statement is about anything else.
pub(super) async fn plan(request: &StatementRequest<'_>, change: &RowChange) -> Result<Option<JobPlan>> {
    for _ in 0..CONFLICTS_MAX {
        match Box::pin(try_change(request, change)).await {
            Err(error @ Error::Conflict { .. }) if !error.is_in_doubt() => request.catalog.seen_live.lock().clear(),
            done => return done,
        }
    }
    Box::pin(try_change(request, change)).await
}

async fn try_change(request: &StatementRequest<'_>, change: &RowChange) -> Result<Option<JobPlan>> {
    let name = request.name;
    let Some(CatalogEntry::Live(live)) = request.catalog.entry(&name.folder).await? else { return Ok(None) };
    let source = &live.definition;
    let Some(key) = source.primary_key().filter(|_| source.kind == LiveKind::Source) else { return Ok(None) };
    if change.has_source() {
        let hint = "INSERT INTO … SELECT replaces the rows of its keys, and DELETE takes a subquery";
        return Err(Error::invalid(format!("the source {name} has no MERGE, and no UPDATE with FROM"), hint));
    }
    let columns = columns_of(source)?;
    if let Some(column) = key.iter().map(|at| columns.field(*at).name()).find(|it| change.assigns_column(it)) {
        let what = format!("UPDATE cannot set {column}, which is in the primary key");
        return Err(Error::invalid(what, "INSERT the rows with their new keys, and DELETE the old ones"));
    }
    let (deletes, all) = (!change.assigns(), 0..columns.fields().len());
    let mut fields: Vec<Field> =
        all.filter(|at| !deletes || key.contains(at)).map(|at| columns.field(at).clone()).collect();
    let part = QueryPart::SourceChanges(fields.iter().map(|field| field.name().clone()).collect());
    let job = request.job(&request.prepare(part, None).await?, Sink::Answer).await?;
    let frames = request.catalog.planning.evaluate(job).await.map_err(|error| match error {
        error if error.is(ErrorCode::SubqueryTooLarge) => Error::invalid(
            format!("these are too many rows for one {} of a source", change.operation),
            "change fewer at a time, with a WHERE on ranges of the key",
        ),
        other => other,
    })?;
    fields.push(Field::new(LiveDefinition::DELETED_COLUMN, DataType::Boolean, true));
    let mut rows = RowsWriter::new(&Schema::new(fields.clone()))?;
    for given in read_frames(frames)?.1 {
        let marks: ArrayRef = Arc::new(BooleanArray::from(vec![deletes; given.num_rows()]));
        let mut values = Vec::new();
        for (field, column) in fields.iter().zip(given.columns().iter().chain([&marks])) {
            values.push((field.name(), assign(column, field.data_type(), field.name())?));
        }
        rows.push(RecordBatch::try_from_iter(values).map_err(|error| Error::bug(error.to_string()))?)?;
    }
    let taken = intake(&name.folder, source, &Records::Pushed { format: Format::Arrow, bytes: rows.finish()?.bytes })?;
    let mut counts = RowCounts::default();
    *(if deletes { &mut counts.deleted } else { &mut counts.updated }) = taken.rows.count.cast_signed();
    let append = request.catalog.live_store()?.append(&name.folder, taken, Some(live)).await?;
    request.answer(&change_summary(&name.shown, Some(append), counts)?).map(Some)
}
