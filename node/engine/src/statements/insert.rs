//! `INSERT INTO` and `INSERT OVERWRITE`.

use arrow::datatypes::Schema;
use shoal_delta::Isolation;
use shoal_sql::{Insert, InsertColumns, QueryPart};
use shoal_types::{Error, JobPlan, Result};

use super::table_statement::{ColumnMapping, Request, names, rows_in};
use crate::planner::Sink;

pub(super) async fn plan(request: &Request<'_>, insert: &Insert) -> Result<JobPlan> {
    let snapshot = request.catalog.table(request.name).await?.snapshot;
    snapshot.check_writable(insert.overwrites)?;
    let query = request.prepare(QueryPart::Rows, None).await?;
    let given = request.schema_of(&query).await?;
    let columns = map_columns(request, &insert.columns, &given, snapshot.metadata.schema()?.as_ref())?;
    let mut folders = query.parsed.tables().iter().filter_map(|table| request.catalog.folder_of(table));
    let reads_itself = folders.any(|folder| folder == request.name.folder);
    let isolation = if insert.overwrites || reads_itself { Isolation::ReadsTable } else { Isolation::BlindAppend };
    let mut transaction = request.begin("WRITE", Some(&snapshot), isolation);
    transaction.parameters.insert("mode".into(), if insert.overwrites { "Overwrite" } else { "Append" }.into());
    if insert.overwrites {
        transaction.removed.clone_from(&snapshot.files);
    }
    let deleted = rows_in(&transaction.removed);
    let write = request.table_write(&snapshot.metadata, columns, transaction, deleted)?;
    request.job(&query, Sink::Write(write.into())).await
}

fn map_columns(
    request: &Request<'_>,
    columns: &InsertColumns,
    given: &Schema,
    table: &Schema,
) -> Result<ColumnMapping> {
    let names_of = |schema: &Schema| schema.fields().iter().map(|field| field.name().clone()).collect();
    let targets: Vec<String> = match columns {
        InsertColumns::ByPosition => names_of(table),
        InsertColumns::ByName => names_of(given),
        InsertColumns::Listed(listed) => listed.clone(),
    };
    if targets.len() != given.fields().len() {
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
