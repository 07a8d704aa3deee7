//! Plans the writes that other front ends ask for: to a Delta table, or to a folder of plain files.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use shoal_arrow::error::planning_error;
use shoal_arrow::schema_codec::encode_schema;
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::{Isolation, Snapshot, TableMetadata};
use shoal_sql::{TableName, table_folder};
use shoal_types::{Error, JobPlan, QuerySource, Result, shown_url};

use super::copy::has_output;
use super::create_table::claim_folder;
use super::request::{ColumnMapping, StatementRequest, rows_in};
use super::requested_definition::{evolved_metadata, new_metadata};
use super::requested_replacement::Replacement;
use super::upkeep::{Writer, keep_table};
use super::{repeated, requested_change};
use crate::catalog::{Catalog, CatalogEntry};
use crate::front_end::{ParsedQuery, WriteFormat, WriteMode, WriteRequest};
use crate::planner::output_guard::OutputChange;
use crate::planner::{PreparedQuery, Sink};
use crate::writer::{FileFormat, FileLayout, FileNames, FolderMode, WriteDestination, WritePlan};

pub(crate) async fn plan_requested_write(
    catalog: &Catalog<'_>,
    (source, parsed): (&QuerySource, Box<dyn ParsedQuery>),
    write: &WriteRequest,
    task_memory_bytes: u64,
) -> Result<JobPlan> {
    let folder = table_folder(std::slice::from_ref(&write.folder)).ok_or_else(|| {
        let what = format!("'{}' cannot be written", shown_url(&write.folder));
        Error::invalid(what, "name one folder without * or ?, in the mesh or in a store")
    })?;
    catalog.planning.check_write(&folder)?;
    let (name, id) = (&TableName::of_folder(&folder), repeated::transaction_id(catalog.planning));
    if matches!(write.format, WriteFormat::Table { .. }) {
        Box::pin(keep_table(catalog, name, Writer::Statement, task_memory_bytes)).await?;
    }
    let (text, options) = (&parsed.text().to_owned(), parsed.table_options());
    let request = &StatementRequest { catalog, source, text, name, task_memory_bytes, id, progress: options.progress };
    if let Some(progress) = &request.progress
        && let Some(CatalogEntry::Table(table)) = catalog.entry(&folder).await?
        && table.log.progress(&table.snapshot, &progress.app_id).await? >= Some(progress.version)
    {
        return repeated::own_commit(request).await?.map_or_else(|| request.summary(Some(table.snapshot.version)), Ok);
    }
    if matches!(write.format, WriteFormat::Table { .. }) && write.mode != WriteMode::Replace {
        Box::pin(super::stored_formats::convert(request)).await?;
    }
    if let Some(shape) = options.change {
        return Box::pin(requested_change::plan(request, parsed, shape)).await;
    }
    let query = &Box::pin(catalog.prepare_settled(source, parsed)).await?;
    let files = |format| Box::pin(plan_files(request, query, write, format));
    let plan = match &write.format {
        WriteFormat::Table { if_missing, adds_columns } => {
            Box::pin(plan_table(request, query, write, if_missing.as_ref(), *adds_columns)).await?
        }
        WriteFormat::Parquet(codec) => files(FileFormat::NamedParquet(*codec)).await?,
        WriteFormat::Lines { ending, has_header, separator, codec } => {
            files(FileFormat::lines(ending, *has_header, separator, *codec)?).await?
        }
    };
    if options.is_only_checked { request.summary(None) } else { Ok(plan) }
}

async fn plan_files(
    request: &StatementRequest<'_>,
    query: &PreparedQuery,
    write: &WriteRequest,
    format: FileFormat,
) -> Result<JobPlan> {
    let (folder, store) = (&request.name.folder, request.catalog.store()?);
    let is_file = store.find(folder).await?.is_some();
    let there = if write.mode == WriteMode::Append { Vec::new() } else { store.list(folder, None).await? };
    let is_taken = is_file || has_output(folder, &there);
    let mode = match &write.mode {
        WriteMode::Fail(error) if is_taken => return Err(error.clone()),
        WriteMode::Skip if is_taken => return request.summary(None),
        _ if is_file => {
            let what = format!("'{folder}' is a file, and the rows go into a folder");
            return Err(Error::invalid(what, "name another folder, or remove the file"));
        }
        WriteMode::Fail(_) | WriteMode::Skip => FolderMode::Fill,
        WriteMode::Append => FolderMode::Append,
        WriteMode::OverwritePartitions if !write.partition_by.is_empty() => FolderMode::OverwritePartitions,
        WriteMode::Overwrite | WriteMode::OverwritePartitions | WriteMode::Replace => FolderMode::Overwrite,
    };
    let overwrites = matches!(mode, FolderMode::Overwrite | FolderMode::OverwritePartitions);
    OutputChange::of_folder(overwrites).check(folder, request.catalog.planning).await?;
    let given = request.schema_of(query).await?;
    let fields = given.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    let schema = encode_schema(&Schema::new(fields.collect::<Vec<_>>())).map_err(planning_error)?;
    let partition_columns =
        write.partition_by.iter().map(|name| request.column(&given, name)).collect::<Result<_>>()?;
    let ColumnMapping { sources, action } = ColumnMapping::in_order(given.fields().len());
    let (folder, names) = (folder.clone(), FileNames::Hadoop(request.id.clone()));
    let files = FileLayout {
        folder,
        schema,
        sources,
        action,
        partition_columns,
        format,
        names,
        rows_max: write.file_rows_max,
        physical_schema: None,
        records_changes: false,
        returns_changes: false,
        padded_lengths: Vec::new(),
        is_exact: false,
        tuning: Default::default(),
    };
    let write = WritePlan::new(files, WriteDestination::Folder(mode), write.is_gathered);
    request.job(query, Sink::Write(write.into())).await
}

async fn plan_table(
    request: &StatementRequest<'_>,
    query: &PreparedQuery,
    write: &WriteRequest,
    if_missing: Option<&Error>,
    adds_columns: bool,
) -> Result<JobPlan> {
    if let Some(answer) = repeated::own_commit(request).await? {
        return Ok(answer);
    }
    let table = match (request.catalog.entry(&request.name.folder).await?, &write.mode, if_missing) {
        (None, _, Some(error)) | (Some(_), WriteMode::Fail(error), _) => return Err(error.clone()),
        (None, ..) => claim_folder(request).await.map(|()| None)?,
        (Some(_), WriteMode::Skip, _) => return request.summary(None),
        (Some(CatalogEntry::Table(table)), ..) => Some(table),
        (Some(entry), ..) => {
            let what = format!("the {} {} is no table, and cannot be written", entry.kind(), request.name);
            return Err(Error::invalid(what, "write to another name"));
        }
    };
    let present = table.as_ref().map(|table| Arc::clone(&table.snapshot));
    let (given, removes) = (request.schema_of(query).await?, write.mode != WriteMode::Append);
    present.iter().try_for_each(|snapshot| snapshot.check_writable(removes))?;
    let kept = present.as_deref().filter(|_| write.mode != WriteMode::Replace);
    let options = query.parsed.table_options();
    kept.iter().try_for_each(|snapshot| check_partitioning(request, snapshot, write))?;
    let mut metadata = match kept {
        Some(snapshot) if adds_columns => evolved_metadata(snapshot, &given, options.widens_columns)?,
        Some(snapshot) => snapshot.metadata.clone(),
        None => new_metadata(request, (write, &options), &given, present.as_deref())?,
    };
    if let Some(replaced) =
        present.as_ref().filter(|_| kept.is_none() && query.parsed.writes_by_path() && options.operation.is_none())
    {
        metadata.keep_checks_and_feed_of(&replaced.metadata);
    }
    if let Some(replaced) = present.as_ref().filter(|_| kept.is_none() && !options.drops_keys) {
        super::declared_keys::keep(request.name, &mut metadata, &replaced.metadata)?;
    }
    let (operation, isolation) = match kept {
        // As Spark's Delta does. `DROP` tells by this that no name was created.
        None if query.parsed.writes_by_path() => ("WRITE", Isolation::Replaces),
        None if present.is_some() => ("REPLACE TABLE AS SELECT", Isolation::Replaces),
        None => ("CREATE TABLE AS SELECT", Isolation::Replaces),
        Some(_) if removes => ("WRITE", Isolation::ReadsTable),
        Some(_) => ("WRITE", Isolation::BlindAppend),
    };
    let named = options.operation.as_deref().filter(|_| present.is_some() || !query.parsed.writes_by_path());
    let mut transaction = request.begin(named.unwrap_or(operation), present.as_deref(), isolation);
    if transaction.operation == "WRITE" {
        let mode = match write.mode {
            WriteMode::Fail(_) => "ErrorIfExists",
            WriteMode::Skip => "Ignore",
            WriteMode::Append => "Append",
            WriteMode::Overwrite | WriteMode::OverwritePartitions | WriteMode::Replace => "Overwrite",
        };
        transaction.parameters.insert("mode".into(), mode.into());
        transaction.parameters.insert("partitionBy".into(), serde_json::json!(write.partition_by).to_string());
    }
    transaction.metadata = Some(metadata.clone()).filter(|new| kept.is_none_or(|old| old.metadata != *new));
    transaction.removed = present.iter().filter(|_| removes).flat_map(|snapshot| snapshot.files.clone()).collect();
    let replacement = match &table {
        Some(table) if write.mode == WriteMode::Overwrite => Box::pin(Replacement::find(request, query, table)).await?,
        _ => None,
    };
    if let Some(replacement) = &replacement {
        transaction.removed.clone_from(&replacement.files);
    }
    let by_partition = write.mode == WriteMode::OverwritePartitions && !metadata.partition_columns.is_empty();
    let schema = metadata.schema()?;
    if by_partition && kept.is_some() {
        check_comparable(request, &metadata, &schema)?;
    }
    let mut sources = vec![None; schema.fields().len()];
    for (at, field) in given.fields().iter().enumerate() {
        sources[request.column(&schema, field.name())?] = Some(at);
    }
    let deleted = rows_in(&transaction.removed);
    let mut rows = request.table_write(&metadata, ColumnMapping { sources, action: None }, transaction, deleted)?;
    rows.is_gathered = write.is_gathered;
    (rows.files.rows_max, rows.files.is_exact) = (write.file_rows_max, options.is_exact);
    if let WriteDestination::Table { keeps_other_partitions, .. } = &mut rows.destination {
        *keeps_other_partitions = by_partition;
    }
    match replacement {
        Some(it) => request.job(&it.query, Sink::Write(rows.reading(it.partitions).into())).await,
        None => request.job(query, Sink::Write(rows.into())).await,
    }
}

fn check_partitioning(request: &StatementRequest<'_>, snapshot: &Snapshot, write: &WriteRequest) -> Result<()> {
    let (metadata, asked) = (&snapshot.metadata, write.partition_by.join(", "));
    let own = metadata.partition_columns.join(", ");
    if !asked.is_empty() && asked.to_lowercase() != own.to_lowercase() {
        let what = format!("the table {} is partitioned by ({own}), and not by ({asked})", request.name);
        return Err(Error::invalid(what, "leave the partition columns out, or replace the table"));
    }
    Ok(())
}

/// Refuses partition columns whose values writers spell differently, since partitions are matched by that text.
pub(super) fn check_comparable(
    request: &StatementRequest<'_>,
    metadata: &TableMetadata,
    schema: &Schema,
) -> Result<()> {
    for name in &metadata.partition_columns {
        let of = schema.field(request.column(schema, name)?).data_type();
        if !of.is_string() && !of.is_integer() && !matches!(of, DataType::Date32 | DataType::Boolean) {
            let what = format!("single partitions of {name}, which is {}, cannot be overwritten", sql_type_name(of));
            return Err(Error::invalid(what, "overwrite the whole table, or partition by text, integers or dates"));
        }
    }
    Ok(())
}
