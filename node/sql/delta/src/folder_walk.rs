//! Goes through a folder page by page, and jumps over subfolders that may hold a million files.

use shoal_ports::{StoredFile, TableSource, TableStore};
use shoal_types::Result;

use crate::DeltaLog;
use crate::log::LOG_FOLDER;

/// The files of one page. A subfolder that is skipped costs one page at most.
pub(crate) const PAGE_FILES: u32 = 256;

/// A path that sorts just behind all of the log.
const BEHIND_LOG: &str = "_delta_log0";

/// Visits the files below `folder` in order, but for those in a subfolder whose whole name passes `is_skipped`.
/// With `after`, it begins behind that name. A store without pages is listed whole.
pub async fn walk_folder(
    store: &dyn TableStore,
    folder: &str,
    mut after: Option<String>,
    is_skipped: &(dyn Fn(&str) -> bool + Sync),
    visit: &mut (dyn FnMut(StoredFile) + Send),
) -> Result<()> {
    loop {
        let (files, has_more) = match store.list_page(folder, after.as_deref(), PAGE_FILES).await? {
            Some(page) => page,
            None => (store.list(folder, after.as_deref()).await?, false),
        };
        for file in files {
            let name = &file.file.name;
            let mut subfolders =
                name.match_indices('/').filter(|(at, _)| *at > folder.len()).map(|(at, _)| &name[..at]);
            let skipped = subfolders.find(|subfolder| is_skipped(subfolder));
            after = Some(skipped.map_or_else(|| name.clone(), |it| format!("{it}/{}", char::MAX).max(name.clone())));
            if skipped.is_none() {
                visit(file);
            }
        }
        if !has_more {
            return Ok(());
        }
    }
}

impl DeltaLog {
    /// Visits the files outside the log. If all `needed` paths sort behind the log, it may leave out those before it.
    pub(crate) async fn walk_data(&self, needed: &[&str], visit: &mut (dyn FnMut(StoredFile) + Send)) -> Result<()> {
        let after = needed.iter().all(|path| *path > BEHIND_LOG).then(|| self.name_of(BEHIND_LOG));
        let log = self.name_of(LOG_FOLDER);
        walk_folder(&*self.store, self.folder(), after, &|subfolder| subfolder == log, visit).await
    }
}

/// Drops the bytes that a small object carries with it. The file can still be deleted, and no longer be read.
pub(crate) fn without_content(mut file: StoredFile) -> StoredFile {
    if let TableSource::Object(_, manifest) = &mut file.file.source {
        (manifest.inline, manifest.chunks) = (None, Vec::new());
    }
    file
}
