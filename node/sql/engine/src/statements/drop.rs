//! `DROP` of every kind. Only files that Shoal has written for the name are removed.

use arrow::array::{RecordBatch, new_null_array};
use arrow::datatypes::DataType;
use shoal_delta::DropEnd;
use shoal_sql::{DropKind, TableName};
use shoal_types::{Error, ErrorCode, JobPlan, LiveKind, Result};

use super::referenced_keys::{delete_key_files, release_tables};
use super::request::{StatementRequest, rows_in};
use super::undrop::delete_expired;
use crate::catalog::{Catalog, CatalogEntry, CatalogTable, SCHEMA_FILE};
use crate::writer::{RowCounts, change_summary};

/// `retain_ms` is how long a table can be undropped, if not as long as it says itself.
pub(super) async fn plan(
    request: &StatementRequest<'_>,
    kind: DropKind,
    if_exists: bool,
    retain_ms: Option<u64>,
) -> Result<JobPlan> {
    if kind == DropKind::Table {
        Box::pin(release_tables(request, std::slice::from_ref(&request.name.folder), false)).await?;
    }
    plan_released(request, kind, if_exists, retain_ms).await
}

/// Like [`plan`], after [`release_tables`].
pub(super) async fn plan_released(
    request: &StatementRequest<'_>,
    kind: DropKind,
    if_exists: bool,
    retain_ms: Option<u64>,
) -> Result<JobPlan> {
    let (name, catalog) = (request.name, request.catalog);
    let is_private = catalog.is_private(&name.folder);
    if kind != DropKind::Schema && !is_private && catalog.entry(&name.folder).await.is_err() {
        catalog.log(&name.folder)?.remove_abandoned_marks().await?;
    }
    if kind != DropKind::View && !is_private {
        delete_expired(&catalog.log(&name.folder)?).await;
    }
    if kind == DropKind::Schema {
        return schema(request, if_exists).await;
    }
    if kind == DropKind::Table && !is_private && catalog.entry(&name.folder).await?.is_none() {
        let log = catalog.log(&name.folder)?;
        // A repeated purge must not go on to the earlier tables of the name.
        let purges = retain_ms == Some(0) && (!request.is_repeated() || log.is_half_dropped().await?);
        let has_dropped = purges && log.purge_dropped().await? || log.finish_drop().await? == Some(DropEnd::Dropped);
        if retain_ms == Some(0) {
            log.purge_deleted_files().await?;
        }
        if has_dropped {
            return without_count(request);
        }
        catalog.forget(&name.folder);
    }
    let entry = match catalog.require(name).await {
        // A drop may leave nothing by which to tell it from a name that never existed.
        Err(Error::NotFound { .. }) if request.is_repeated() => {
            return if kind == DropKind::Table { without_count(request) } else { request.summary(None) };
        }
        Err(Error::NotFound { .. }) if if_exists => return request.summary(None),
        entry => entry?,
    };
    match (&entry, kind) {
        (CatalogEntry::Table(table), DropKind::Table) => {
            let kept_ms = retain_ms.map_or_else(|| own_retention_ms(table, name), Ok)?;
            let own_ms = (table.snapshot.metadata.has_drop_retention() && kept_ms > 0).then_some(kept_ms);
            match is_private {
                true => catalog.drop_privately(&name.folder, retain_ms.or(own_ms)).await?,
                false => drop_table(catalog, table, &request.id, kept_ms).await?,
            }
            let counts = RowCounts { deleted: rows_in(&table.snapshot.files), ..RowCounts::default() };
            request.answer(&change_summary(&name.shown, None, counts)?)
        }
        (CatalogEntry::View(view, file), _) if view.is_external == (kind == DropKind::Table) => {
            if retain_ms.is_some_and(|ms| ms > 0) {
                let what = format!("the external table {name} has no files of its own, and cannot be undropped");
                return Err(Error::invalid(what, "leave out RETAIN; SHOW CREATE TABLE gives its definition"));
            }
            match is_private {
                true => catalog.drop_privately(&name.folder, None).await?,
                false => catalog.store()?.remove(file).await?,
            }
            request.summary(None)
        }
        _ => Err(other_kind(request, &entry, if kind == DropKind::Table { "table" } else { "view" })),
    }
}

/// Returns how long a table can be undropped, by its own properties.
pub(super) fn own_retention_ms(table: &CatalogTable, name: &TableName) -> Result<u64> {
    let hint = || format!("say DROP TABLE {} RETAIN 24 HOURS", name.as_sql());
    table.snapshot.metadata.drop_retention_ms().map_err(|error| Error::invalid(error.to_string(), hint()))
}

/// Drops a table for everybody.
pub(super) async fn drop_table(catalog: &Catalog<'_>, table: &CatalogTable, id: &str, retain_ms: u64) -> Result<()> {
    let CatalogTable { log, snapshot } = table;
    if retain_ms == 0 {
        log.purge_former_names().await?;
        log.drop_table(snapshot, id).await?;
        log.purge_deleted_files().await.map_err(Error::after_write)?;
    } else {
        log.drop_to_trash(snapshot, id, retain_ms).await?;
        remind_of_purge(catalog, log.folder(), retain_ms).await;
    }
    delete_key_files(catalog, log.folder(), &snapshot.metadata, retain_ms > 0).await;
    Ok(())
}

/// Has a dropped table deleted when it expires.
pub(super) async fn remind_of_purge(catalog: &Catalog<'_>, table: &str, retain_ms: u64) {
    if let Err(error) = catalog.planning.schedule_purge(table, retain_ms).await {
        tracing::warn!(%error, table, "a dropped table stays until the next DROP or VACUUM");
    }
}

/// Drops a source, a materialized view or a sink.
pub(super) async fn live(
    request: &StatementRequest<'_>,
    kind: LiveKind,
    if_exists: bool,
    cascades: bool,
) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.live_store()?);
    let was_there = match request.catalog.entry(&name.folder).await? {
        Some(CatalogEntry::Live(live)) if live.definition.kind == kind => {
            store.remove(&name.folder, kind, cascades).await?
        }
        Some(entry) => return Err(other_kind(request, &entry, &kind.to_string())),
        None => false,
    };
    if !was_there && !if_exists && !request.is_repeated() {
        return Err(Error::not_found(format!("there is no {kind} {name}"), "see what there is with: SHOW TABLES")
            .with_code(ErrorCode::UndefinedTable));
    }
    request.summary(None)
}

pub(super) fn other_kind(request: &StatementRequest<'_>, entry: &CatalogEntry, said: &str) -> Error {
    let (name, kind) = (request.name, entry.kind());
    let what = match entry {
        CatalogEntry::Live(_) if said == "view" => format!("the {kind} {name} is no plain view"),
        _ => format!("the {kind} {name} is no {said}"),
    };
    Error::invalid(what, format!("say DROP {} {}", entry.keywords(), name.as_sql()))
}

/// Answers that the table is gone, and with NULL for the rows that it had.
fn without_count(request: &StatementRequest<'_>) -> Result<JobPlan> {
    let (schema, mut columns, _) = change_summary(&request.name.shown, None, RowCounts::default())?.into_parts();
    let failed = |error| Error::bug(format!("summing up a drop: {error}"));
    columns[schema.index_of("deleted").map_err(failed)?] = new_null_array(&DataType::Int64, 1);
    request.answer(&RecordBatch::try_new(schema, columns).map_err(failed)?)
}

async fn schema(request: &StatementRequest<'_>, if_exists: bool) -> Result<JobPlan> {
    let (name, store) = (request.name, request.catalog.store()?);
    if let Some((first, entry)) = request.catalog.entries_in(&name.folder).await?.first() {
        return Err(schema_in_use(name, first, entry));
    }
    super::macros::of_dropped_schema(request.catalog, name, false).await?;
    let is_private = request.catalog.is_in_transaction();
    if is_private && request.catalog.is_schema_created(&name.folder).await? {
        request.catalog.with_transaction(|it| it.changes.schemas.insert(name.folder.clone(), false));
        return request.summary(None);
    }
    match store.find(&format!("{}/{SCHEMA_FILE}", name.folder)).await?.filter(|_| !is_private) {
        Some(file) => store.remove(&file).await?,
        None if if_exists || request.is_repeated() => {}
        None => return Err(no_schema(name)),
    }
    request.summary(None)
}

pub(super) fn schema_in_use(schema: &TableName, name: &str, entry: &CatalogEntry) -> Error {
    Error::invalid(
        format!("the schema {schema} has the {} {name}", entry.kind()),
        "drop what it has first, or say CASCADE",
    )
}

pub(super) fn no_schema(name: &TableName) -> Error {
    Error::not_found(
        format!("there is no schema {name}"),
        "one that CREATE SCHEMA has not made ends with its last table",
    )
    .with_code(ErrorCode::UndefinedSchema)
}
