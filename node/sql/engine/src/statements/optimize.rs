//! `OPTIMIZE`: writes the small files of a table anew, as larger ones, in rounds of one commit each.
//!
//! With `ZORDER BY` it writes all files anew, and orders the rows of each partition.

use std::collections::HashSet;

use arrow::datatypes::DataType;
use shoal_arrow::error::planning_error;
use shoal_delta::{DataFile, Isolation, TableMetadata};
use shoal_sql::{Optimize, QueryPart};
use shoal_types::{Error, JobPlan, Result};
use uuid::Uuid;

use super::partition_overwrite::condition_of;
use super::request::{ColumnMapping, StatementRequest};
use crate::catalog::CatalogTable;
use crate::planner::{FileSelection, Sink};
use crate::session::values::read_partitions::PartitionCondition;
use crate::writer::WritePlan;

/// The files that one round takes. Its plan and its log entry name each of them.
pub(super) const ROUND_FILES_MAX: usize = 10_000;

/// Up to this many bytes of a table without partitions are written by one task, so that they make few files.
pub(super) const GATHERED_BYTES_MAX: u64 = 512 << 20;

/// All rounds but the last run while the statement is planned.
pub(super) async fn plan(request: &StatementRequest<'_>, clauses: &Optimize) -> Result<JobPlan> {
    let mut table = request.catalog.table(request.name).await?;
    table.snapshot.check_writable(false)?;
    let order = &order_columns(request, &table.snapshot.metadata, &clauses.z_order)?;
    let partitions = match clauses.condition {
        Some(_) => Some(Box::pin(chosen_partitions(request, &table)).await?),
        None => None,
    };
    let due = |table: &CatalogTable| {
        let mut files = if order.is_empty() { table.snapshot.small_files() } else { table.snapshot.files.clone() };
        files.sort_by(|one, other| one.partition_values.cmp(&other.partition_values));
        match &partitions {
            Some(chosen) => chosen.files_among(&files).map_err(planning_error),
            None => Ok(files),
        }
    };
    let mut files = due(&table)?;
    if files.len() > ROUND_FILES_MAX {
        for round in files.chunks(ROUND_FILES_MAX) {
            let paths: HashSet<&str> = round.iter().map(|file| file.path.as_str()).collect();
            let left = table.snapshot.files.iter().filter(|file| paths.contains(file.path.as_str())).cloned().collect();
            run_round(request, &table, left, order).await?;
            table = request.catalog.table(request.name).await?;
            table.snapshot.check_writable(false)?;
        }
        // The last round joins what the others have written.
        files = due(&table)?;
        files.truncate(ROUND_FILES_MAX);
    }
    if files.is_empty() {
        return request.summary(Some(table.snapshot.version));
    }
    plan_round(request, &table, files, order).await
}

/// Checks the columns of `ZORDER BY`, and spells them as the table does.
fn order_columns(request: &StatementRequest<'_>, table: &TableMetadata, names: &[String]) -> Result<Vec<String>> {
    let schema = table.schema()?;
    let declared = |name: &String| {
        let field = schema.field(request.column(&schema, name)?);
        if table.partition_columns.contains(field.name()) || field.data_type().is_nested() {
            let what = format!("ZORDER BY cannot take {name}: it partitions the table, or is nested");
            return Err(Error::invalid(what, "leave it out"));
        }
        Ok(field.name().clone())
    };
    names.iter().map(declared).collect()
}

async fn chosen_partitions(request: &StatementRequest<'_>, table: &CatalogTable) -> Result<PartitionCondition> {
    let no_files = FileSelection { only: Some(&[]), with_row_ids: false };
    let query = request.prepare(QueryPart::IsReplaced, Some((table, no_files))).await?;
    if *request.schema_of(&query).await?.field(0).data_type() == DataType::Boolean
        && let Some((condition, true)) = condition_of(request, &table.snapshot, &query).await?
    {
        return Ok(condition);
    }
    let hint = format!("see them with: SHOW CREATE TABLE {}", request.name.as_sql());
    Err(Error::invalid("the WHERE of OPTIMIZE needs a condition on partition columns alone", hint))
}

/// Rewrites files by a job and a transaction of their own, unless another writer takes one of them first.
pub(super) async fn run_round(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    files: Vec<DataFile>,
    order: &[String],
) -> Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let round = StatementRequest { id: Uuid::new_v4().to_string(), progress: None, ..*request };
    let job = Box::pin(plan_round(&round, table, files, order)).await?;
    let outcome = request.catalog.planning.evaluate(job).await;
    request.catalog.forget(&request.name.folder);
    match outcome {
        Ok(_) | Err(Error::Conflict { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

async fn plan_round(
    request: &StatementRequest<'_>,
    table: &CatalogTable,
    files: Vec<DataFile>,
    order: &[String],
) -> Result<JobPlan> {
    let snapshot = &table.snapshot;
    let target = (table, FileSelection { only: Some(&files), with_row_ids: false });
    let part = match order {
        [] => QueryPart::Rows,
        _ => QueryPart::OrderedRows {
            partition_by: snapshot.metadata.partition_columns.clone(),
            columns: order.to_vec(),
        },
    };
    let query = request.prepare(part, Some(target)).await?;
    let is_gathered = files.iter().map(|file| file.bytes).sum::<u64>() <= GATHERED_BYTES_MAX;
    let mut transaction = request.begin("OPTIMIZE", Some(snapshot), Isolation::Rearranges);
    transaction.removed = files;
    if !order.is_empty() {
        transaction.parameters.insert("zOrderBy".into(), serde_json::json!(order).to_string());
    }
    let columns = snapshot.metadata.schema()?.fields().len();
    let mapping = ColumnMapping { action: Some(columns), ..ColumnMapping::in_order(columns) };
    let order = (!order.is_empty()).then_some(columns + 1);
    let write = WritePlan { is_gathered, order, ..request.table_rewrite(&snapshot.metadata, mapping, transaction, 0)? };
    request.job(&query, Sink::Write(write.into())).await
}
