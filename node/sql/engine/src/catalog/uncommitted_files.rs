//! Tells the files that a write has left in a folder without a log. They may hold any part of its rows.

use shoal_ports::TableFile;
use shoal_types::{Error, Result};

/// Whether a file is named as Shoal names those of a table: `part-TASK-NUMBER-TRANSACTION-ATTEMPT.parquet`.
pub(crate) fn is_written_for_table(name: &str) -> bool {
    let parts: Vec<&str> = name.rsplit('/').next().unwrap_or_default().split('-').collect();
    matches!(parts[..], ["part", _, _, id, _] if id.len() == 32) && name.ends_with(".parquet")
}

/// Refuses to read a folder as plain files if it has such a file.
pub(crate) fn refuse_uncommitted(pattern: &str, files: &[TableFile]) -> Result<()> {
    let Some(file) = files.iter().find(|file| is_written_for_table(&file.name)) else { return Ok(()) };
    let folder = file.name.rsplit_once('/').map_or(".", |(folder, _)| folder);
    Err(Error::invalid(
        format!("'{pattern}' has files that were written for a table, and no log that commits them"),
        format!(
            "if a CREATE TABLE has failed, run it again; a glob reads files as they are: FROM '{folder}/*.parquet'"
        ),
    ))
}
