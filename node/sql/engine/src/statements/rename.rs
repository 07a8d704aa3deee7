//! `ALTER TABLE … RENAME TO` and `SET SCHEMA`, for tables and views.

use shoal_ports::StoredFile;
use shoal_sql::{Rename, TableName, with_view_name};
use shoal_types::{Error, ErrorCode, JobPlan, Result, is_remote_url};

use super::create_table::claim_folder;
use super::referenced_keys::{delete_key_files, link_name};
use super::repeated::{is_written, own_commit};
use super::request::StatementRequest;
use crate::catalog::{Catalog, CatalogEntry, ViewDefinition};

pub(super) async fn plan(request: &StatementRequest<'_>, rename: &Rename) -> Result<JobPlan> {
    let (catalog, from, to) = (request.catalog, request.name, &rename.to);
    let target = &request.about(to);
    catalog.check_change(to)?;
    check_places(from, to)?;
    // The look-up ends a rename that an earlier plan has begun.
    let entry = catalog.require(from).await;
    if let Some(answer) = own_commit(target).await? {
        return Ok(answer);
    }
    let taken = catalog.listed_entry(&to.folder).await?;
    let is_ours = matches!(&taken, Some(CatalogEntry::View(view, _)) if view.created_by.as_ref() == Some(&request.id));
    let entry = match entry {
        Err(Error::NotFound { .. }) if rename.if_exists || is_ours => return target.summary(None),
        entry => entry?,
    };
    match taken {
        Some(_) if is_ours => {}
        Some(entry) => {
            let hint = format!("choose another name, or say DROP {} {} first", entry.keywords(), to.as_sql());
            return Err(Error::invalid(format!("the {} {to} exists already", entry.kind()), hint)
                .with_code(ErrorCode::DuplicateName));
        }
        None => claim_folder(target).await?,
    }
    if let CatalogEntry::Table(table) = &entry {
        Box::pin(link_name(catalog, (&from.folder, &table.snapshot.metadata), &to.folder)).await?;
    }
    let is_private = catalog.is_private(&from.folder) || catalog.is_private(&to.folder);
    match entry {
        CatalogEntry::Live(_) => {
            let what = format!("the {} {from} cannot be renamed", entry.kind());
            return Err(Error::invalid(what, "create it under the new name; SHOW CREATE gives its statement"));
        }
        CatalogEntry::Table(_) if rename.needs_view => {
            return Err(Error::invalid(format!("the table {from} is no view"), "say ALTER TABLE"));
        }
        CatalogEntry::Table(_) if is_private => catalog.rename_privately(&from.folder, &entry, &to.folder).await?,
        CatalogEntry::Table(table) => {
            check_unused(catalog, from).await?;
            let version = table.log.rename(&table.snapshot, &catalog.log(&to.folder)?, &request.id, None).await?;
            delete_key_files(catalog, &from.folder, &table.snapshot.metadata, false).await;
            return target.summary(Some(version));
        }
        CatalogEntry::View(view, file) if is_private => {
            let entry = CatalogEntry::View(renamed_view(target, &view)?.into(), file);
            catalog.rename_privately(&from.folder, &entry, &to.folder).await?;
        }
        CatalogEntry::View(view, file) => move_view(target, &view, &file).await?,
    }
    target.summary(None)
}

/// Refuses to take a table away from a materialized view or a sink, which would stop unnoticed.
pub(super) async fn check_unused(catalog: &Catalog<'_>, table: &TableName) -> Result<()> {
    let Some((folder, live)) = Box::pin(catalog.stream_using(&table.folder)).await? else { return Ok(()) };
    let (name, entry) = (TableName::of_folder(&folder), CatalogEntry::Live(live));
    Err(Error::invalid(
        format!("{table} cannot be renamed: the {} {name} needs it under this name", entry.kind()),
        format!(
            "say DROP {} {} first, or give the name another table in the same transaction",
            entry.keywords(),
            name.as_sql()
        ),
    ))
}

pub(super) fn check_places(from: &TableName, to: &TableName) -> Result<()> {
    if is_remote_url(&from.folder) || is_remote_url(&to.folder) {
        let hint = "that would copy all its bytes: say CREATE TABLE … AS FROM, and then DROP TABLE";
        return Err(Error::invalid("a table cannot be renamed from or to a URL", hint));
    }
    let is_within = |inner: &TableName, outer: &TableName| inner.folder.starts_with(&format!("{}/", outer.folder));
    if is_within(from, to) || is_within(to, from) {
        return Err(Error::invalid(format!("one of {from} and {to} lies within the other"), "choose a name beside it"));
    }
    Ok(())
}

fn renamed_view(target: &StatementRequest<'_>, view: &ViewDefinition) -> Result<ViewDefinition> {
    if view.reads(&target.name.folder) {
        return Err(Error::invalid(format!("the view {} would read itself", target.name), "choose another name"));
    }
    let statement = with_view_name(&view.statement, target.name)
        .ok_or_else(|| Error::invalid("the definition of the view is damaged", "create it again"))?;
    Ok(ViewDefinition { statement, created_by: Some(target.id.clone()), ..view.clone() })
}

/// Writes the new name before it removes the old one, so the view is never missing.
async fn move_view(target: &StatementRequest<'_>, view: &ViewDefinition, old: &StoredFile) -> Result<()> {
    let (store, file) = (target.catalog.store()?, ViewDefinition::file_name(&target.name.folder));
    let content = renamed_view(target, view)?.to_bytes()?;
    if !store.create(&file, content.clone()).await? && !is_written(target, &file, &content).await? {
        let found = "another statement has just created it";
        return Err(Error::conflict(target.name.shown.clone(), found));
    }
    store.remove(old).await.map_err(Error::after_write)
}
