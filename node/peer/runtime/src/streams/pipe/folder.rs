//! Which files of a folder a source reads.

use std::sync::Arc;

use shoal_ports::{Planning, StoredFile, TableFile, TableStore};
use shoal_types::{Error, Live, ObjectName, Result, is_remote_url};

use crate::streams::Streams;

/// The most files in a folder. Each takes up to 72 bytes of the memo.
const FILES_MAX: usize = 100_000;

/// Programs write under such a name, and rename the file when it is whole.
const TEMPORARY_ENDINGS: [&str; 8] =
    [".tmp", ".temp", ".part", ".partial", ".filepart", ".crdownload", ".inprogress", "~"];

impl Streams {
    /// The store of files, with the rights of a source's owner.
    pub(super) fn files_for(&self, name: &ObjectName, source: &Live) -> Result<Arc<dyn TableStore>> {
        let tables = self.tables_for(format!("feeding '{name}'"), source);
        tables.table_store().ok_or_else(|| Error::bug("a mesh has no store of tables"))
    }
}

/// The files that may have rows, by name. It fails if a table is among them.
pub(super) async fn list(store: &dyn TableStore, folder: &str) -> Result<Vec<StoredFile>> {
    let mut files = store.list(folder, None).await?;
    let is_left_out =
        |path: &str| path.get(folder.len()..).is_some_and(|path| path.split('/').any(is_unfinished_or_hidden));
    if let Some((kind, table)) = files.iter().filter_map(|it| table_of(&it.file.name)).find(|it| !is_left_out(it.1)) {
        return Err(is_table(kind, table));
    }
    files.retain(|it| !is_left_out(&it.file.name) && is_data(it));
    if files.len() > FILES_MAX {
        let what = format!("'{folder}' has more than {FILES_MAX} files");
        return Err(Error::invalid(what, "remove those that were read; the source then goes on"));
    }
    Ok(files)
}

/// Refuses the folder of a Delta table, or of one of its partitions, and a file in the place of a folder.
pub(super) async fn refuse_table(store: &dyn TableStore, folder: &str) -> Result<()> {
    if let Some((parent, _)) = folder.rsplit_once('/')
        && !is_remote_url(folder)
        && store.find(folder).await.is_ok_and(|found| found.is_some_and(|it| is_data(&it)))
        && store.list(folder, None).await?.is_empty()
    {
        let hint = format!("a source reads all files of a folder: path = '{parent}/'");
        return Err(Error::invalid(format!("'{folder}' is no folder: it is a file"), hint));
    }
    let mut table = folder;
    while let Some((parent, _)) = table.rsplit_once('/').filter(|(_, last)| last.contains('=')) {
        table = parent;
    }
    // A credential may reach the folder and nothing above it.
    let log = store.list(&format!("{table}/_delta_log"), None).await.unwrap_or_default();
    if log.is_empty() { Ok(()) } else { Err(is_table("a Delta", table)) }
}

fn is_data(file: &StoredFile) -> bool {
    file.bytes > 0 && file.file.manifest().is_none_or(|it| it.live_kind().is_none())
}

fn is_unfinished_or_hidden(part: &str) -> bool {
    let lower = part.to_ascii_lowercase();
    TableFile::is_hidden(part) || !part.contains('=') && TEMPORARY_ENDINGS.iter().any(|ending| lower.ends_with(ending))
}

/// The kind and the folder of the table whose log has this file.
fn table_of(name: &str) -> Option<(&'static str, &str)> {
    let iceberg = name.rsplit_once("/metadata/").filter(|_| name.ends_with(".metadata.json"));
    name.split_once("/_delta_log/").map(|it| ("a Delta", it.0)).or(iceberg.map(|it| ("an Iceberg", it.0)))
}

fn is_table(kind: &str, folder: &str) -> Error {
    Error::invalid(
        format!(
            "'{folder}' is {kind} table: its files have deleted rows, and the same rows again when they are joined"
        ),
        format!("read it in a view: CREATE MATERIALIZED VIEW … AS SELECT … FROM '{folder}'"),
    )
}
