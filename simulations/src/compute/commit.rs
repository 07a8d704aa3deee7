//! The end of a write: files get their names, then one entry of the table's log lists them.
//!
//! It follows the real engine (`docs/design/writes.md`): any number of attempts at a commit add one entry.

use serde::{Deserialize, Serialize};
use shoal_ports::TableStore;
use shoal_types::{Error, JobId, Manifest, Result, wire};

use super::rows::Row;

/// A file that a task has stored, and that has no name yet.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct WrittenFile {
    pub(super) name: String,
    pub(super) content: Manifest,
    pub(super) rows: u64,
}

/// One version of a table.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LogEntry {
    transaction: u64,
    rows: u64,
    /// The files that it adds, by their names in the table's folder.
    pub(crate) files: Vec<String>,
}

/// The folder of a table's log, with a slash at its end.
pub(crate) fn log_folder(table: &str) -> String {
    format!("{table}/log/")
}

/// The name of one entry of a table's log.
pub(crate) fn log_name(table: &str, version: u64) -> String {
    format!("{}{version}", log_folder(table))
}

/// The answer of a write of so many rows.
pub(crate) fn write_answer(rows: u64) -> Vec<Row> {
    vec![Row { count: rows, ..Row::default() }]
}

/// The id of a write's transaction. All plans of a job have the same.
pub(super) fn transaction_of(job: JobId) -> u64 {
    let mut bytes = [0; 8];
    blake3::Hasher::new().update(job.as_bytes()).finalize_xof().fill(&mut bytes);
    u64::from_le_bytes(bytes)
}

/// The rows that a transaction has added to a table, if its log has it.
pub(super) async fn committed_rows(store: &dyn TableStore, table: &str, transaction: u64) -> Result<Option<u64>> {
    let mut version = 0;
    while let Some(file) = store.find(&log_name(table, version)).await? {
        let entry: LogEntry = wire::decode(&store.read(&file).await?)?;
        if entry.transaction == transaction {
            return Ok(Some(entry.rows));
        }
        version += 1;
    }
    Ok(None)
}

/// Names the files, and appends their entry to the log unless it has this transaction already.
pub(super) async fn commit(
    store: &dyn TableStore,
    job: JobId,
    table: &str,
    transaction: u64,
    files: &[WrittenFile],
) -> Result<()> {
    for file in files {
        store.publish(job, table, &file.name, file.content.clone()).await?;
    }
    let rows = files.iter().map(|file| file.rows).sum();
    let entry =
        wire::encode(&LogEntry { transaction, rows, files: files.iter().map(|file| file.name.clone()).collect() })?;
    let mut version = 0;
    loop {
        let name = log_name(table, version);
        if store.create(&name, entry.clone()).await? {
            return Ok(());
        }
        let taken = store.find(&name).await?.ok_or_else(|| Error::bug(format!("'{name}' is taken, and not there")))?;
        if wire::decode::<LogEntry>(&store.read(&taken).await?)?.transaction == transaction {
            return Ok(());
        }
        version += 1;
    }
}
