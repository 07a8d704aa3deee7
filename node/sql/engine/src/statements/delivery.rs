//! Adds a sink's appends to a Delta table, or merges them into it, exactly once.
//!
//! Each commit records the last append in a `txn` action, and conflicts with every other commit of
//! the sink. So the table says where to go on, whatever the sink's register says.

use std::sync::Arc;

use serde_json::json;
use shoal_delta::StreamProgress;
use shoal_ports::{Planning, TableDelivery};
use shoal_sql::{Parameters, TableAction, TableName, TableStatement, parse_table_statement};
use shoal_types::{Error, JobPlan, LiveDefinition, Query, QuerySource, Result};
use uuid::Uuid;

use super::request::StatementRequest;
use super::stored_formats::{convert, takes_as_text};
use super::upkeep::{Writer, keep_table};
use super::{change_rows, create_table, insert};
use crate::catalog::{Catalog, CatalogEntry};
use crate::planner::live::{columns_of, key_columns};
use crate::session::values::lossless;
use crate::state::Planner;
use crate::views::added_columns::delivered_columns;
use crate::writer::{RowCounts, change_summary};

const CREATE: &str = "CREATE TABLE $table AS SELECT * FROM $input WHERE _append > $after AND _append <= $until";
const INSERT: &str = "INSERT INTO $table BY NAME SELECT * FROM $input WHERE _append > $after AND _append <= $until";

/// The same for an input whose rows change.
fn statement_for_changes(input: &LiveDefinition, has_table: bool) -> String {
    let changes = "changes($input, $after, $until)";
    if !has_table {
        return format!("CREATE TABLE $table AS SELECT * EXCLUDE (_deleted) FROM {changes} WHERE NOT _deleted");
    }
    let quoted = |name: &String| format!("\"{}\"", name.replace('"', "\"\""));
    let each = |form: fn(String) -> String| {
        input.columns.iter().map(|(name, _)| form(quoted(name))).collect::<Vec<_>>().join(", ")
    };
    let key: Vec<String> =
        key_columns(input).iter().map(quoted).map(|it| format!("(t.{it} IS NOT DISTINCT FROM c.{it})")).collect();
    format!(
        "MERGE INTO $table t USING {changes} c ON {} WHEN MATCHED AND c._deleted THEN DELETE \
         WHEN MATCHED THEN UPDATE SET {} WHEN NOT MATCHED AND NOT c._deleted THEN INSERT ({}) VALUES ({})",
        if key.is_empty() { "true".to_owned() } else { key.join(" AND ") },
        each(|it| format!("{it} = c.{it}")),
        each(|it| it),
        each(|it| format!("c.{it}")),
    )
}

/// What a delivery does if its table does not exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingTable {
    Create,
    /// A new table would lack the earlier rows, and take the name that `UNDROP` needs.
    Refuse,
}

pub(crate) async fn plan_delivery(
    planner: &Planner,
    mut delivery: TableDelivery,
    if_missing: MissingTable,
    planning: &Arc<dyn Planning>,
) -> Result<JobPlan> {
    // The catalogue looks a name up once, so the commit builds on the version that is read here.
    let catalog = Catalog::new(planner, planning);
    if delivery.after < delivery.until {
        let name = TableName::of_folder(&delivery.table);
        Box::pin(keep_table(&catalog, &name, Writer::Sink, Query::TASK_MEMORY_BYTES)).await?;
        let (source, id, task_memory_bytes) = (&QuerySource::sql(INSERT), String::new(), Query::TASK_MEMORY_BYTES);
        let request = StatementRequest {
            catalog: &catalog,
            source,
            text: INSERT,
            name: &name,
            task_memory_bytes,
            id,
            progress: None,
        };
        let appends_text = match (catalog.entry(&delivery.table).await?, catalog.entry(&delivery.input).await?) {
            (Some(CatalogEntry::Table(table)), Some(CatalogEntry::Live(input))) => {
                !input.definition.has_primary_key()
                    && takes_as_text(&*table.snapshot.metadata.schema()?, &*columns_of(&input.definition)?)
            }
            _ => false,
        };
        if !appends_text {
            Box::pin(convert(&request)).await?;
        }
    }
    let (mut text, mut stored) = (CREATE, None);
    if let Some(CatalogEntry::Table(table)) = catalog.entry(&delivery.table).await? {
        let written = table.log.progress(&table.snapshot, &delivery.sink).await?;
        let keyed_input = match catalog.entry(&delivery.input).await? {
            Some(CatalogEntry::Live(input)) => Some(input).filter(|input| input.definition.has_primary_key()),
            _ => None,
        };
        // A table that was put back from a copy is behind the sink, and gets the rows since.
        delivery.after = match (written.map(i64::cast_unsigned), keyed_input) {
            (Some(written), _) if written >= delivery.until => written,
            (Some(written), Some(input))
                if written >= input.log.start.append
                    && !table.log.is_rewritten_since(&table.snapshot, &delivery.sink).await? =>
            {
                written
            }
            // A table that was created again or rewritten gets the rows that have not changed since, too.
            (_, Some(_)) => 0,
            (written, None) => written.unwrap_or(delivery.after),
        };
        (text, stored) = (INSERT, Some(table.snapshot.metadata.schema()?));
        if delivery.after >= delivery.until {
            let summary = change_summary(&delivery.table, Some(table.snapshot.version), RowCounts::default())?;
            return planner.constant_job(text, &summary, planning);
        }
    }
    if stored.is_none() && if_missing == MissingTable::Refuse && catalog.entry(&delivery.table).await?.is_none() {
        return Err(table_is_gone(&catalog, &delivery.table).await?);
    }
    let mut text = text.to_owned();
    if let Some(CatalogEntry::Live(input)) = catalog.entry(&delivery.input).await? {
        let delivered = delivered_columns(&input.definition, stored.as_deref())?;
        lossless::check_columns(columns_of(&delivered)?.as_ref(), stored.as_deref())?;
        if delivered.has_primary_key() {
            text = statement_for_changes(&delivered, stored.is_some());
        } else if delivered.columns != input.definition.columns {
            let names = delivered.columns.iter().map(|(name, _)| format!("\"{}\"", name.replace('"', "\"\"")));
            text = text.replacen('*', &names.collect::<Vec<_>>().join(", "), 1);
        }
    }
    let text = text.as_str();
    let (source, statement) = bind(text, &delivery)?;
    let request = &StatementRequest {
        catalog: &catalog,
        source: &source,
        text,
        name: &statement.name,
        task_memory_bytes: Query::TASK_MEMORY_BYTES,
        id: Uuid::new_v4().to_string(),
        progress: Some(StreamProgress { app_id: delivery.sink, version: delivery.until.cast_signed() }),
    };
    match &statement.action {
        TableAction::CreateTable(create) => Box::pin(create_table::plan(request, create)).await,
        TableAction::Insert(insert) => Box::pin(insert::plan(request, insert)).await,
        TableAction::ChangeRows(change) => Box::pin(change_rows::plan(request, change)).await,
        _ => Err(Error::bug("a sink's statement writes no rows")),
    }
}

async fn table_is_gone(catalog: &Catalog<'_>, folder: &str) -> Result<Error> {
    let name = TableName::of_folder(folder);
    let sql = name.as_sql();
    let undrop = match catalog.log(folder)?.dropped_tables().await?.is_empty() {
        true => String::new(),
        false => format!("UNDROP TABLE {sql}, or "),
    };
    Ok(Error::not_found(
        format!("the table {name} was dropped, so the sink waits"),
        format!(
            "it goes on after {undrop}CREATE TABLE {sql} with the sink's columns; DROP SINK ends it; \
             a table that was renamed needs its name back"
        ),
    ))
}

fn bind(text: &str, delivery: &TableDelivery) -> Result<(QuerySource, TableStatement)> {
    let TableDelivery { table, input, after, until, .. } = delivery;
    let request = json!({ "sql": text, "params": { "table": table, "input": input, "after": after, "until": until } });
    let source = QuerySource { front_end: Parameters::FRONT_END.into(), bytes: request.to_string().into() };
    let statement = parse_table_statement(text, &Parameters::decode(&source)?.1)?;
    let statement = statement.filter(|statement| statement.name.folder == *table);
    Ok((source, statement.ok_or_else(|| Error::invalid(format!("'{table}' is not the folder of a table"), ""))?))
}
