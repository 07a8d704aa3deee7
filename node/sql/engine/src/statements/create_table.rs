//! `CREATE [OR REPLACE] TABLE`, with columns, a query, or both.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema};
use shoal_arrow::type_names::sql_type_name;
use shoal_delta::{DropEnd, Isolation, TableMetadata, storable_type};
use shoal_sql::postgres::{BARE_NUMERIC, DeclaredType};
use shoal_sql::{CreateTable, DeclaredColumns, IfExists, QueryPart, SqlDialect, StoredKind};
use shoal_tables::spelling::{is_document, mark_documents};
use shoal_types::{Error, ErrorCode, JobPlan, Result};

use super::request::{ColumnMapping, StatementRequest, names, rows_in};
use crate::catalog::CatalogEntry;
use crate::planner::Sink;
use crate::writer::{RowCounts, change_summary};

/// The property by which a writer that only replaces rows and columns keeps the table's keys. It is not stored.
const KEEP_KEYS: &str = "shoal.keepKeys";

pub(super) async fn plan(request: &StatementRequest<'_>, create: &CreateTable) -> Result<JobPlan> {
    if create.adopts_files {
        return Box::pin(super::adopt_files::plan(request, create)).await;
    }
    let replaced = match (request.catalog.entry(&request.name.folder).await?, create.if_exists) {
        (Some(CatalogEntry::Table(table)), IfExists::Keep) => return request.summary(Some(table.snapshot.version)),
        (Some(CatalogEntry::Table(table)), IfExists::Replace) => Some(table.snapshot),
        (Some(entry), _) => return Err(name_is_taken(request, &entry)),
        (None, _) => {
            claim_folder(request).await?;
            None
        }
    };
    let query = if create.has_query() { Some(request.prepare(QueryPart::Rows, None).await?) } else { None };
    let given = match &query {
        Some(query) => Some(request.schema_of(query).await?),
        None => None,
    };
    let mut fields: Vec<Field> = match (&create.columns, &given) {
        (Some(columns), _) => declared_fields(request, columns).await?,
        (None, given) => {
            let given = given.iter().flat_map(|given| given.fields());
            given.map(|field| storable_field(&with_nested_times_as_text(field))).collect::<Result<_>>()?
        }
    };
    if create.columns.is_none() && is_postgres(request) {
        for field in fields.iter_mut().filter(|field| *field.data_type() == BARE_NUMERIC) {
            field.metadata_mut().insert(DeclaredType::KEY.to_owned(), "NUMERIC".to_owned());
        }
    }
    let width = fields.len();
    let schema = Schema::new(fields);
    if let Some(given) = given.as_ref().filter(|given| given.fields().len() != width) {
        let what = format!("the table has the columns {}, and the query gives {}", names(&schema), names(given));
        return Err(Error::invalid(what, "give as many; they meet by position"));
    }
    let mut metadata = metadata(request, create, &schema)?;
    if let Some(replaced) =
        replaced.as_ref().filter(|_| create.properties.get(KEEP_KEYS).is_some_and(|it| it == "true"))
    {
        super::declared_keys::keep(request.name, &mut metadata, &replaced.metadata)?;
    }
    if let Some(columns) = &create.columns {
        super::rules::declare_all(&mut metadata, request.name, columns).await?;
        Box::pin(super::declared_keys::declare(request, &mut metadata, columns)).await?;
    }
    if replaced.is_none() {
        request.catalog.new_home(&request.name.folder, StoredKind::Table).await?;
    }
    let operation = if replaced.is_some() { "REPLACE TABLE" } else { "CREATE TABLE" };
    let operation = if query.is_some() { format!("{operation} AS SELECT") } else { operation.to_owned() };
    let mut transaction = request.begin(&operation, replaced.as_deref(), Isolation::Replaces);
    if let Some(replaced) = &replaced {
        replaced.check_writable(true)?;
        transaction.removed.clone_from(&replaced.files);
    }
    transaction.metadata = Some(metadata.clone());
    let deleted = rows_in(&transaction.removed);
    let Some((query, given)) = query.zip(given) else {
        let metrics = replaced.is_some().then_some(("numDeletedRows", deleted.unsigned_abs()));
        let version =
            request.commit(&request.catalog.log(&request.name.folder)?, &transaction, metrics.as_slice()).await?;
        let counts = RowCounts { deleted, ..RowCounts::default() };
        return request.answer(&change_summary(&request.name.shown, Some(version), counts)?);
    };
    let columns = ColumnMapping::in_order(schema.fields().len());
    let query = request.assigned_rows(query, &given, &columns, &schema).await?;
    let write = request.table_write(&metadata, columns, transaction, deleted)?;
    request.job(&query, Sink::Write(write.into())).await
}

pub(super) fn metadata(request: &StatementRequest<'_>, create: &CreateTable, schema: &Schema) -> Result<TableMetadata> {
    let as_declared = |name: &String| Ok(schema.field(request.column(schema, name)?).name().clone());
    let partition_columns = create.partition_columns.iter().map(as_declared).collect::<Result<_>>()?;
    let mut metadata = TableMetadata::new(&request.id, schema, partition_columns)?;
    metadata.comment.clone_from(&create.comment);
    let mut properties = create.properties.clone();
    properties.remove(KEEP_KEYS);
    metadata.set_properties(&properties)?;
    Ok(metadata)
}

/// Returns the columns that a statement declares.
pub(super) async fn declared_fields(request: &StatementRequest<'_>, columns: &DeclaredColumns) -> Result<Vec<Field>> {
    let schema = request.schema_of(&request.prepare(QueryPart::Columns, None).await?).await?;
    let declared = schema.fields().iter().zip(&columns.is_nullable).zip(&columns.comments);
    declared
        .enumerate()
        .map(|(at, ((field, is_nullable), comment))| {
            let metadata: HashMap<_, _> = comment.iter().map(|text| ("comment".to_owned(), text.clone())).collect();
            let mut field = storable_field(field)?.with_nullable(*is_nullable).with_metadata(metadata);
            if columns.is_document(at) {
                mark_documents(&mut field);
            }
            if let Some(name) = columns.declared_type(at).filter(|_| is_postgres(request)) {
                field.metadata_mut().insert(DeclaredType::KEY.to_owned(), name.clone());
            }
            Ok(field)
        })
        .collect()
}

/// Only the PostgreSQL dialect declares types that are narrower than those of Delta.
fn is_postgres(request: &StatementRequest<'_>) -> bool {
    request.catalog.with_session(|session| session.settings.dialect) == Some(SqlDialect::Postgres)
}

/// A table keeps a time of day only as a column of its own, and a JSON file may have one at any depth.
fn with_nested_times_as_text(field: &Field) -> Field {
    let member = |member: &FieldRef| match member.data_type() {
        DataType::Time32(_) | DataType::Time64(_) => Arc::new(Field::clone(member).with_data_type(DataType::Utf8)),
        _ => Arc::new(with_nested_times_as_text(member)),
    };
    field.clone().with_data_type(match field.data_type() {
        DataType::List(item) => DataType::List(member(item)),
        DataType::Struct(members) => DataType::Struct(members.iter().map(member).collect()),
        other => other.clone(),
    })
}

pub(super) fn storable_field(field: &Field) -> Result<Field> {
    let (name, data_type) = (field.name(), field.data_type());
    storable_type(data_type)
        .or_else(|| shoal_delta::type_kept_as_text(data_type))
        .map(|stored| {
            let mut stored = Field::new(name, stored, true);
            if is_document(field) {
                mark_documents(&mut stored);
            }
            stored
        })
        .ok_or_else(|| {
            Error::invalid(
                format!("the column {name} is {}, which a Delta table cannot hold", sql_type_name(data_type)),
                format!("store it as text or as a number, for example CAST({name} AS VARCHAR)"),
            )
        })
}

pub(super) fn name_is_taken(request: &StatementRequest<'_>, by: &CatalogEntry) -> Error {
    let (name, kind) = (request.name, by.kind());
    let hint = match by {
        CatalogEntry::Live(live) if live.definition.mode.is_none() => format!("remove it with DROP {}", by.keywords()),
        _ => format!(
            "replace it with CREATE OR REPLACE {}, or remove it with DROP {}",
            kind.to_uppercase(),
            by.keywords()
        ),
    };
    Error::invalid(format!("the {kind} {name} exists already"), hint).with_code(ErrorCode::DuplicateName)
}

/// Makes sure that a new table or view hides no files, and meets no rest of a dropped table.
pub(super) async fn claim_folder(request: &StatementRequest<'_>) -> Result<()> {
    let folder = &request.name.folder;
    if request.catalog.is_overridden(folder) {
        return Ok(());
    }
    crate::planner::output_guard::OutputChange::CreateTable.check(folder, request.catalog.planning).await?;
    if request.catalog.log(folder)?.finish_drop().await? == Some(DropEnd::Undropped) {
        request.catalog.forget(folder);
        return Err(name_is_taken(request, &request.catalog.require(request.name).await?));
    }
    if request.catalog.has_plain_files(folder).await? {
        let what = format!("there are files by the name {} already, in '{folder}'", request.name);
        return Err(Error::invalid(what, "choose another name, or remove them"));
    }
    Ok(())
}
