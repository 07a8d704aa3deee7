//! Refuses the transactional tables of Hive whose files, read together, are not their rows.
//!
//! Each write makes a folder `delta_FIRST_LAST` or `delete_delta_FIRST_LAST`. A compaction makes a wider one, or
//! `base_LAST`, and the old folders stay for a while. Only the metastore knows which writes were committed.

use std::cmp::Reverse;

use arrow::datatypes::Schema;
use shoal_types::{Error, Result};

use super::TableSnapshot;

/// The columns of the files of a table that allows updates.
const EVENT_COLUMNS: [&str; 6] = ["operation", "originalTransaction", "bucket", "rowId", "currentTransaction", "row"];

/// Hive pads the number of a write to this many digits.
const WRITE_DIGITS: usize = 7;

/// Refuses a file of events, unless the query has asked for such folders or for this file by name.
pub(super) fn check_columns(table: &TableSnapshot, file: &str, schema: &Schema) -> Result<()> {
    let has_events = schema.fields().iter().map(|field| field.name()).eq(EVENT_COLUMNS);
    if !has_events || !names_writes(file) || asks_for_writes(table) {
        return Ok(());
    }
    Err(Error::invalid(
        format!("{file} is part of a transactional Hive table, whose updates and deletes are not applied"),
        "run ALTER TABLE t COMPACT 'major' in Hive, and read the new base alone: SELECT row.* FROM 't/base_0000042/'",
    ))
}

/// Whether the query names the folders of writes itself, and so answers for their commits.
fn asks_for_writes(table: &TableSnapshot) -> bool {
    table.reference.patterns.iter().all(|path| names_writes(path))
}

fn names_writes(path: &str) -> bool {
    let is_of_writes = |part: &str| {
        let rest = ["base_", "delta_", "delete_delta_"].iter().find_map(|start| part.strip_prefix(start));
        rest.is_some_and(|rest| rest.chars().all(|it| it.is_ascii_digit() || "_v*?".contains(it)))
    };
    path.rsplit('/').take(2).any(is_of_writes)
}

/// Refuses files of any format whose writes may have been aborted, or replaced by a compaction or an overwrite.
pub(super) fn check_folders(table: &TableSnapshot) -> Result<()> {
    let files = || table.snapshots.iter().map(|file| FileWrites::of(&file.name));
    // Other programs may number folders `base_…` too.
    let Some(written) = files().find(|file| file.first > 0 || (file.last > 0 && is_bucket(file.name))) else {
        return Ok(());
    };
    let mut files: Vec<_> = files().collect();
    files.sort_by_key(|file| (file.partition, file.first, Reverse(file.last), file.statement));
    match files.windows(2).find(|pair| pair[0].replaces(&pair[1])) {
        Some([new, old]) => Err(Error::invalid(
            format!("{} replaces {} in a transactional Hive table: no table of both", new.name, old.name),
            "wait until Hive has removed the old files, or name only the newest base and the deltas after it",
        )),
        _ if asks_for_writes(table) => Ok(()),
        _ => Err(Error::invalid(
            format!("{} is part of a transactional Hive table, and its write may have been aborted", written.name),
            "only Hive knows: run ALTER TABLE t COMPACT 'major' there, and read the new base alone, as in \
             FROM 't/base_0000042/'; or name the base and delta folders that were committed",
        )),
    }
}

/// Whether a file is named like `000000_0` or `bucket_00000`.
fn is_bucket(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.trim_start_matches("bucket_").starts_with("000"))
}

/// The writes whose rows a file has. A file from before its table was transactional has write 0.
struct FileWrites<'a> {
    name: &'a str,
    partition: &'a str,
    first: u32,
    last: u32,
    /// The statements of one transaction have a folder each, until they are compacted.
    statement: Option<u32>,
}

impl<'a> FileWrites<'a> {
    fn of(name: &'a str) -> Self {
        let partition = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        Self::in_folder(name, partition).unwrap_or(Self { name, partition, first: 0, last: 0, statement: None })
    }

    fn in_folder(name: &'a str, path: &'a str) -> Option<Self> {
        let (partition, folder) = path.rsplit_once('/').unwrap_or(("", path));
        let mut parts = folder.split('_');
        let kind = parts.next()?;
        let mut write = || parts.next().filter(|digits| digits.len() == WRITE_DIGITS)?.parse().ok();
        let (first, last) = match kind {
            "base" => (0, write()?),
            "delta" => (write()?, write()?),
            _ => return None,
        };
        Some(Self { name, partition, first, last, statement: parts.next().and_then(|digits| digits.parse().ok()) })
    }

    /// `next` begins no earlier.
    fn replaces(&self, next: &Self) -> bool {
        let writes = |file: &Self| (file.first, file.last, file.statement.is_some());
        self.partition == next.partition && next.last <= self.last && writes(self) != writes(next)
    }
}
