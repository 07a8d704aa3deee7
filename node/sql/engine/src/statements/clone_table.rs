//! `CREATE TABLE … CLONE` and `… LIKE`: a table with the definition of another, and new names for its files.

use shoal_delta::{Isolation, Snapshot};
use shoal_sql::{CloneTable, IfExists, StoredKind};
use shoal_types::{Error, JobPlan, Result, is_remote_url};

use super::create_table::{claim_folder, name_is_taken};
use super::request::{StatementRequest, rows_in};
use crate::catalog::{CatalogEntry, no_table};
use crate::writer::{RowCounts, change_summary};

pub(super) async fn plan(request: &StatementRequest<'_>, clone: &CloneTable) -> Result<JobPlan> {
    let (catalog, folder) = (request.catalog, &request.name.folder);
    if clone.has_rows && (is_remote_url(folder) || is_remote_url(&clone.source.folder)) {
        let hint = "that would copy all its bytes: say CREATE TABLE … LIKE, and then INSERT INTO … FROM";
        return Err(Error::invalid("a table cannot be cloned from or to a URL", hint));
    }
    let replaced = match (catalog.entry(folder).await?, clone.if_exists) {
        (Some(CatalogEntry::Table(table)), IfExists::Keep) => return request.summary(Some(table.snapshot.version)),
        (Some(CatalogEntry::Table(table)), IfExists::Replace) => Some(table.snapshot),
        (Some(entry), _) => return Err(name_is_taken(request, &entry)),
        (None, _) => claim_folder(request).await.map(|()| None)?,
    };
    // This tells why a name is no table.
    catalog.table(&clone.source).await?;
    let source = catalog.table_in(&clone.source.folder, clone.version).await?.ok_or_else(|| no_table(&clone.source))?;
    let mut copied = Snapshot::clone(&source.snapshot);
    copied.metadata.detach_keys(&request.id)?;
    if !clone.has_rows {
        copied.files.clear();
    } else if let Some((_, path)) = source.log.lost_files(&copied).await?.first() {
        return Err(source.log.lost_file(&copied, path));
    }
    if replaced.is_none() {
        catalog.new_home(folder, StoredKind::Table).await?;
    }
    let verb = if replaced.is_some() { "REPLACE" } else { "CREATE" };
    let operation = format!("{verb} TABLE {}", if clone.has_rows { "CLONE" } else { "LIKE" });
    let mut transaction = request.begin(&operation, replaced.as_deref(), Isolation::Replaces);
    transaction.parameters.insert("source".into(), clone.source.shown.clone());
    transaction.parameters.insert("sourceVersion".into(), copied.version.to_string());
    let log = catalog.log(folder)?;
    log.prepare_clone(&mut transaction, replaced.as_deref(), (&source.log, &copied)).await?;
    let (inserted, deleted) = (rows_in(&transaction.restored), rows_in(&transaction.removed));
    let metrics = [("numInsertedRows", inserted.unsigned_abs()), ("numDeletedRows", deleted.unsigned_abs())];
    let version = request.commit(&log, &transaction, &metrics).await?;
    request.answer(&change_summary(&request.name.shown, Some(version), RowCounts { inserted, updated: 0, deleted })?)
}
