//! `INSERT INTO`, `INSERT OVERWRITE` and `COPY … FROM`.

mod copied_files;

use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::{FieldRef, Schema};
use shoal_arrow::answer_reader::read_frames;
use shoal_delta::Isolation;
use shoal_ports::Records;
use shoal_sql::{Insert, InsertColumns, QueryPart, TargetDefinition};
use shoal_types::{Error, ErrorCode, Format, JobPlan, LiveDefinition, LiveKind, Result};

use super::request::{ColumnMapping, StatementRequest, names, rows_in};
use super::rules::target_definition;
use super::{partition_overwrite, schema_evolution, upsert};
use crate::catalog::CatalogEntry;
use crate::planner::live::{RowsWriter, columns_of, intake};
use crate::planner::{PreparedQuery, Sink};
use crate::session::values::assign::assign;
use crate::session::values::lossless::find_column;
use crate::writer::{RowCounts, change_summary};

pub(super) async fn plan(request: &StatementRequest<'_>, insert: &Insert) -> Result<JobPlan> {
    if let Some(CatalogEntry::Live(live)) = request.catalog.entry(&request.name.folder).await?
        && live.definition.kind == LiveKind::Source
        && !(insert.overwrites || insert.adds_columns)
        && insert.partitions.is_empty()
        && insert.on_conflict.is_none()
    {
        return Box::pin(append(request, insert, &live.definition)).await;
    }
    if insert.adds_columns {
        Box::pin(schema_evolution::widen_for_insert(request, insert)).await?;
    }
    let table = request.catalog.table(request.name).await?;
    let snapshot = &table.snapshot;
    partition_overwrite::check_clause(request, &snapshot.metadata, &insert.partitions)?;
    snapshot.check_writable(insert.overwrites)?;
    let schema = snapshot.metadata.schema()?;
    let definition = target_definition(&snapshot.metadata)?;
    let mut query = prepare_rows(request, insert, definition.clone(), &schema).await?;
    let given = request.schema_of(&query).await?;
    let evolved = schema_evolution::for_insert(&snapshot.metadata, insert, &given)?;
    let metadata = evolved.as_ref().unwrap_or(&snapshot.metadata);
    let schema = metadata.schema()?;
    let columns = map_columns(request, insert, &given, &schema, &definition)?;
    let keys = upsert::conflict_keys(request, metadata, insert)?;
    if !keys.is_empty() {
        let columns = (columns, given.fields().len());
        return Box::pin(upsert::plan(request, (&table, definition), (insert, keys), columns)).await;
    }
    copied_files::fit_reader(request, insert, (&mut query, &given), (&schema, &columns))?;
    let mut query = request.assigned_rows(query, &given, &columns, &schema).await?;
    let isolation = if insert.overwrites { Isolation::ReadsTable } else { Isolation::BlindAppend };
    let mut transaction = request.begin("WRITE", Some(snapshot), isolation);
    transaction.metadata = evolved.clone();
    transaction.parameters.insert("mode".into(), if insert.overwrites { "Overwrite" } else { "Append" }.into());
    if insert.overwrites {
        transaction.removed.clone_from(&snapshot.files);
    }
    let deleted = rows_in(&transaction.removed);
    let mut write = request.table_write(metadata, columns, transaction, deleted)?;
    if insert.overwrites && !insert.partitions.is_empty() {
        Box::pin(partition_overwrite::narrow(request, &table, &insert.partitions, (&mut query, &mut write))).await?;
    }
    request.job(&query, Sink::Write(write.into())).await
}

/// Appends the rows to a source. They pass through the planner, so they must be few.
async fn append(request: &StatementRequest<'_>, insert: &Insert, source: &LiveDefinition) -> Result<JobPlan> {
    let schema = columns_of(source)?;
    let mut query = prepare_rows(request, insert, TargetDefinition::default(), &schema).await?;
    let given = request.schema_of(&query).await?;
    let mapping = map_columns(request, insert, &given, &schema, &TargetDefinition::default())?;
    copied_files::fit_reader(request, insert, (&mut query, &given), (&schema, &mapping))?;
    let query = request.assigned_rows(query, &given, &mapping, &schema).await?;
    let answer = request.catalog.planning.evaluate(request.job(&query, Sink::Answer).await?).await;
    let frames = answer.map_err(|error| match error {
        error if error.is(ErrorCode::SubqueryTooLarge) => Error::invalid(
            "these are too many rows for one INSERT into a source",
            format!("insert fewer, or write them to a file and send that: shoal append FILE {}", request.name.folder),
        ),
        other => other,
    })?;
    let mut rows = RowsWriter::new(&schema)?;
    for given in read_frames(frames)?.1 {
        let column = |(field, from): (&FieldRef, &Option<usize>)| {
            let values = from.map(|at| assign(given.column(at), field.data_type(), field.name())).transpose()?;
            Ok((field.name().clone(), values.unwrap_or_else(|| new_null_array(field.data_type(), given.num_rows()))))
        };
        let columns: Vec<_> = schema.fields().iter().zip(&mapping.sources).map(column).collect::<Result<_>>()?;
        rows.push(RecordBatch::try_from_iter(columns).map_err(|error| Error::bug(error.to_string()))?)?;
    }
    let records = Records::Pushed { format: Format::Arrow, bytes: rows.finish()?.bytes };
    let taken = intake(&request.name.folder, source, &records)?;
    let counts = RowCounts { inserted: taken.rows.count.cast_signed(), ..RowCounts::default() };
    let append = request.catalog.live_store()?.append(&request.name.folder, taken, None).await?;
    request.answer(&change_summary(&request.name.shown, Some(append), counts)?)
}

/// Unless a COPY says otherwise, a first line with the names of the table's columns is a header.
async fn prepare_rows(
    request: &StatementRequest<'_>,
    insert: &Insert,
    target: TargetDefinition,
    table: &Schema,
) -> Result<PreparedQuery> {
    if insert.may_have_header {
        let with_header = TargetDefinition { has_header: true, ..target.clone() };
        let query = request.prepare_for(with_header, QueryPart::Rows, None).await?;
        let given = request.schema_of(&query).await?;
        match given.fields().iter().filter(|field| find_column(table, field.name()).is_some()).count() {
            0 => {}
            known if known == given.fields().len() => return Ok(query),
            _ => {
                let what = format!("the first line may be a header or a row: {}", names(&given));
                return Err(Error::invalid(what, "say which, by (HEADER) or (HEADER false)"));
            }
        }
    }
    request.prepare_for(target, QueryPart::Rows, None).await
}

fn map_columns(
    request: &StatementRequest<'_>,
    insert @ Insert { columns, partitions, .. }: &Insert,
    given: &Schema,
    table: &Schema,
    definition: &TargetDefinition,
) -> Result<ColumnMapping> {
    let names_of = |schema: &Schema| schema.fields().iter().map(|field| field.name().clone()).collect::<Vec<_>>();
    let mut targets: Vec<String> = match columns {
        InsertColumns::ByPosition => names_of(table).into_iter().filter(|name| !partitions.fixes(name)).collect(),
        InsertColumns::ByName => names_of(given)[..given.fields().len() - partitions.fixed.len()].to_vec(),
        InsertColumns::Listed(listed) => listed.clone(),
    };
    targets.extend_from_slice(&partitions.fixed);
    if *columns == InsertColumns::ByPosition {
        let is_generated = |name: &String| definition.columns.iter().any(|it| it.is_generated && it.name == *name);
        let is_given = |name: &String| !is_generated(name) || partitions.fixes(name);
        if targets.iter().filter(|name| is_given(name)).count() == given.fields().len() {
            targets.retain(is_given);
        }
        if copied_files::meet_by_name(request, insert, given, &targets) {
            targets = names_of(given);
        }
    }
    if !targets.is_empty() && targets.len() != given.fields().len() {
        return Err(Error::invalid(
            format!(
                "{} columns are inserted ({}), and there are {} values",
                targets.len(),
                targets.join(", "),
                given.fields().len()
            ),
            format!("the values are: {}; name the columns, or write BY NAME before the query", names(given)),
        ));
    }
    let mut sources = vec![None; table.fields().len()];
    for (at, name) in targets.iter().enumerate() {
        if sources[request.column(table, name)?].replace(at).is_some() {
            return Err(Error::invalid(format!("the column {name} gets two values"), "leave one out"));
        }
    }
    Ok(ColumnMapping { sources, action: None })
}
