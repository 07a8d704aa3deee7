//! Finds out by one listing that a folder has plain files, and which.
//!
//! A listing asks every member. Looking for the logs of Delta, Iceberg and Hudi and then for the files takes five.

use std::collections::HashMap;

use parking_lot::{Mutex, MutexGuard};
use shoal_ports::{StoredFile, TableFile};
use shoal_types::{Error, ErrorClass, Result, is_remote_url};

use super::uncommitted_files::is_written_for_table;
use super::{Catalog, ViewDefinition};

/// A folder with more files is looked into step by step.
const FILES_MAX: u32 = 1_000;

/// The visible files of the folders that a statement has found to be plain.
#[derive(Default)]
pub(crate) struct PlainFolders(Mutex<HashMap<String, Vec<TableFile>>>);

impl PlainFolders {
    pub(super) fn lock(&self) -> MutexGuard<'_, HashMap<String, Vec<TableFile>>> {
        self.0.lock()
    }
}

impl Catalog<'_> {
    /// Lists a folder that is not known as a table. If it has no log, later look-ups of the statement use the listing.
    pub(crate) async fn list_unknown_folder(&self, folder: &str) -> Result<()> {
        let is_shared = !self.is_in_transaction() && self.find_home(folder).as_deref() == Some(folder);
        let is_unknown = !self.planner.delta_snapshots.has_latest(folder) && !self.seen().contains_key(folder);
        let Some(store) = self.store.as_ref().filter(|_| is_shared && is_unknown && !is_remote_url(folder)) else {
            return Ok(());
        };
        if self.live(folder).await?.is_some() {
            return Ok(());
        }
        let listed = match store.list_page(folder, None, FILES_MAX).await {
            Ok(Some((listed, false))) => listed,
            // A table or a view is found without a listing. Plain files are listed again, and fail then.
            Err(Error::NoQuorum { .. }) => return Ok(()),
            Err(error) if error.class() == ErrorClass::Retry => return Err(error),
            // The look-up of its log tells what is wrong.
            Ok(_) | Err(_) => return Ok(()),
        };
        let paths = || listed.iter().map(|stored| stored.file.name.get(folder.len() + 1..).unwrap_or_default());
        if paths().any(|path| path.starts_with("_delta_log/") || is_written_for_table(path)) {
            return Ok(());
        }
        let has_view = listed.iter().any(|stored| stored.file.name == ViewDefinition::file_name(folder));
        let view = if has_view { self.view_entry(folder).await? } else { None };
        self.seen().entry(folder.to_owned()).or_insert(view);
        if !may_be_part_of_table(folder) && paths().all(is_plain) {
            let files: Vec<_> = listed.into_iter().filter_map(visible_file).collect();
            // An object of that very name comes before the folder.
            if !files.is_empty() && store.find(folder).await.is_ok_and(|found| found.is_none()) {
                self.plain_folders.lock().insert(folder.to_owned(), files);
            }
        }
        Ok(())
    }

    pub(crate) fn is_plain_folder(&self, pattern: &str) -> bool {
        self.plain_folders.lock().contains_key(pattern.trim_end_matches('/'))
            && self.planning.alias_target(pattern).is_none()
    }

    /// Returns the files that a name or a glob stands for, and keeps them from being deleted.
    pub(crate) async fn resolve_files(&self, pattern: &str) -> Result<Vec<TableFile>> {
        let listed = || self.plain_folders.lock().get(pattern.trim_end_matches('/')).cloned();
        match self.is_plain_folder(pattern).then(listed).flatten() {
            Some(files) => self.planning.retain(files.clone()).await.map(|()| files),
            None => self.planning.resolve(pattern.to_owned()).await,
        }
    }
}

/// Whether a folder above may have a log that tells which of its files count.
fn may_be_part_of_table(folder: &str) -> bool {
    matches!(folder.rsplit('/').next(), Some("data" | "metadata")) || folder.contains(['=', '*', '?', '[', '{'])
}

/// Whether a path in a folder is no sign of a table, a view or an unfinished output.
fn is_plain(path: &str) -> bool {
    let (folders, name) = path.rsplit_once('/').unwrap_or(("", path));
    !name.starts_with("_shoal") && !folders.split('/').any(|it| it == "metadata" || TableFile::is_hidden(it))
}

fn visible_file(StoredFile { file, .. }: StoredFile) -> Option<TableFile> {
    let is_live = file.manifest().is_some_and(|manifest| manifest.live_kind().is_some());
    (!is_live && !file.name.rsplit('/').next().is_some_and(TableFile::is_hidden)).then_some(file)
}
