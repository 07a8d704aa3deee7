//! Keeps foreign keys valid when their tables are renamed or dropped, or lose keys.

use shoal_delta::{Isolation, TableKey, TableMetadata};
use shoal_sql::{TableName, quoted_name};
use shoal_types::{Error, ErrorCode, Result};

use super::repeated::uuid_of;
use super::request::StatementRequest;
use crate::catalog::{Catalog, CatalogEntry};
use crate::keys::KeyGuard;

/// How often the drop of a foreign key is tried while others change its table.
const DROP_TRIES: usize = 8;

/// Prepares the drop of tables: it refuses if other tables reference them, or with `cascades` drops those foreign keys.
pub(super) async fn release_tables(request: &StatementRequest<'_>, folders: &[String], cascades: bool) -> Result<()> {
    for folder in folders {
        // A table that cannot be read can still be dropped.
        if let Ok(Some(CatalogEntry::Table(table))) = request.catalog.listed_entry(folder).await
            && let Ok(keys) = table.snapshot.metadata.keys()
        {
            release_keys(request, (folder, &table.snapshot.metadata), &keys, folders, cascades).await?;
        }
    }
    Ok(())
}

/// Like [`release_tables`], for some keys of one table. The tables in `spared` are left as they are.
pub(super) async fn release_keys(
    request: &StatementRequest<'_>,
    (parent, table): (&str, &TableMetadata),
    keys: &[TableKey],
    spared: &[String],
    cascades: bool,
) -> Result<()> {
    if !keys.iter().any(TableKey::is_unique) {
        return Ok(());
    }
    let mut guard = KeyGuard::of_planner(request.catalog)?;
    guard.look_around(request.catalog, parent, table).await?;
    for (child, references) in Box::pin(guard.children_of(parent, keys)).await? {
        match references.first().filter(|_| !spared.contains(&child.name.folder)) {
            None => {}
            Some(_) if cascades => Box::pin(drop_foreign_keys(request, &child.name, &references)).await?,
            Some(key) => {
                let what = format!(
                    "the foreign key {} of {} references {}",
                    key.name,
                    child.name,
                    TableName::of_folder(parent)
                );
                let statement =
                    format!("ALTER TABLE {} DROP CONSTRAINT {}", child.name.as_sql(), quoted_name(&key.name));
                let hint = format!("say CASCADE to drop that foreign key too, or first say {statement}");
                return Err(Error::invalid(what, hint).with_code(ErrorCode::DependentObjects));
            }
        }
    }
    Ok(())
}

async fn drop_foreign_keys(request: &StatementRequest<'_>, child: &TableName, dropped: &[TableKey]) -> Result<()> {
    let catalog = request.catalog;
    catalog.check_change(child)?;
    let id = uuid_of(format!("{} {}", request.id, dropped.first().map_or("", |key| &key.id)).as_bytes());
    let request = StatementRequest { id, ..request.about(child) };
    let mut tries = 1;
    loop {
        let table = catalog.table(child).await?;
        let (mut metadata, mut keys) = (table.snapshot.metadata.clone(), table.snapshot.metadata.keys()?);
        keys.retain(|key| dropped.iter().all(|it| it.id != key.id));
        metadata.set_keys(&keys);
        let mut transaction = request.begin("DROP CONSTRAINT", Some(&table.snapshot), Isolation::BlindAppend);
        transaction.metadata = Some(metadata);
        let committed = request.commit(&table.log, &transaction, &[]).await;
        catalog.forget(&child.folder);
        match committed {
            Err(Error::Conflict { .. }) if tries < DROP_TRIES => tries += 1,
            // The statement may change the same table again.
            committed => return committed.map(drop).and(catalog.adopt_pending_entries().await),
        }
    }
}

/// Links the name that a table is about to get to its parents and its children.
pub(super) async fn link_name(catalog: &Catalog<'_>, (from, table): (&str, &TableMetadata), to: &str) -> Result<()> {
    let keys = table.keys()?;
    if keys.is_empty() || catalog.temporary_name(from).is_some() {
        return Ok(());
    }
    let mut guard = KeyGuard::of_planner(catalog)?;
    guard.look_around(catalog, from, table).await?;
    let mut related: Vec<(String, TableKey)> = Vec::new();
    for (child, references) in Box::pin(guard.children_of(from, &keys)).await? {
        related.extend(references.into_iter().map(|key| (child.name.folder.clone(), key)));
    }
    // A rename in a transaction leaves its links behind, and a copy of that table must not inherit them.
    guard.look_around(catalog, to, table).await?;
    for (child, references) in Box::pin(guard.children_of(to, &keys)).await? {
        let is_foreign = |key: &&TableKey| child.name.folder != from && related.iter().all(|(_, it)| it.id != key.id);
        if let Some(key) = references.iter().find(is_foreign) {
            let (from, name) = (TableName::of_folder(from), quoted_name(&key.name));
            let what =
                format!("{from} is a copy of the table that the foreign key {name} of {} references", child.name);
            let hint =
                format!("first say ALTER TABLE {} DROP CONSTRAINT {name}, and add it again", child.name.as_sql());
            return Err(Error::invalid(what, hint).with_code(ErrorCode::DependentObjects));
        }
    }
    // A transaction that swaps two tables looks for the key from its earlier name.
    let any_reference = related.first().filter(|_| catalog.is_in_transaction()).map(|(_, key)| key.clone());
    related.extend(any_reference.map(|key| (from.to_owned(), key)));
    for key in &keys {
        // The links of the original would enforce the key again, over rows that were never checked.
        if guard.is_detached((from, &keys), key).await? && !guard.is_detached((to, &keys), key).await? {
            let (from, to, key) = (TableName::of_folder(from), TableName::of_folder(to), quoted_name(&key.name));
            let what = format!("{from} is a copy of {to}, and its foreign key {key} is not enforced");
            let hint = format!("first say ALTER TABLE {} DROP CONSTRAINT {key}, and add it again", from.as_sql());
            return Err(Error::invalid(what, hint));
        }
        related.extend(Box::pin(guard.parent_of(from, key)).await?.map(|(it, _)| (it.name.folder, key.clone())));
    }
    for (name, key) in related.iter().filter(|(name, _)| name != to && (name != from || catalog.is_in_transaction())) {
        catalog.stored_log(to)?.link(&catalog.stored_log(name)?, key).await?;
    }
    Ok(())
}

/// Deletes the sequences of a table that has left its folder, and its links unless it `may_return`.
pub(super) async fn delete_key_files(catalog: &Catalog<'_>, folder: &str, table: &TableMetadata, may_return: bool) {
    let deleted = async {
        if table.has_keys() || !table.identity_columns()?.is_empty() {
            // Other links may be those of a table that a transaction gives this name.
            let unlinked = if may_return { Vec::new() } else { table.keys()? };
            for file in catalog.stored_log(folder)?.key_files(&unlinked).await? {
                catalog.store()?.remove(&file).await?;
            }
        }
        Result::<()>::Ok(())
    };
    if let Err(error) = deleted.await {
        tracing::debug!(%error, table = folder, "hidden files of a table's keys stay in its folder");
    }
}
