//! Replaces the database's file by a copy of its rows.
//!
//! Replaced and removed values stay in redb's free pages, and in the unused ends of pages that are in use. A copy has
//! neither, and none of the damage that is in them.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use redb::{ReadableDatabase, ReadableTable};
use shoal_ports::WritePriority;
use shoal_types::{Error, Result};

use super::{CHECKPOINTED, Database, FILE, NEW_FILE, OpenDatabase, Table, begin, guarded, write_rows};
use crate::registers::group_commit::Rows;

/// The bytes of keys and values that are copied in one commit. As much is held in memory, twice.
const BATCH_BYTES: usize = 4 << 20;

impl Database {
    /// Rewrites the file, which takes room for a second one. Reads continue.
    ///
    /// The only commits meanwhile must be those of `checkpoint`, which is called after each batch and returns the
    /// rows that it has written. After an error the old file is still in use.
    pub(in crate::registers) fn rewrite(&self, checkpoint: impl Fn() -> Result<Arc<Rows>>) -> Result<()> {
        self.has_dead_values.store(false, Ordering::Relaxed);
        let rewritten = self.copy(checkpoint).and_then(|copy| self.replace_by(copy));
        if rewritten.is_err() {
            self.has_dead_values.store(true, Ordering::Relaxed);
            // If it stays, the next start removes it.
            let _ = self.disk.remove(NEW_FILE);
        }
        rewritten
    }

    fn copy(&self, checkpoint: impl Fn() -> Result<Arc<Rows>>) -> Result<OpenDatabase> {
        let copy = self.make(BATCH_BYTES as u64).map_err(|error| self.copy_failure(error))?;
        let write = |rows: &Rows| {
            self.health.room_for_registers(bytes_of(rows) as u64, WritePriority::Change, 0)?;
            let generation = self.checkpointed()?;
            let written = guarded(|| {
                let commit = begin(&copy.redb)?;
                write_rows(&commit, rows, |_, _, _| ())?;
                commit.open_table(CHECKPOINTED)?.insert((), generation)?;
                Ok(commit.commit()?)
            });
            written.map_err(|error| self.copy_failure(error))
        };
        let mut after = None;
        loop {
            let batch = self.batch_after(after.as_ref())?;
            write(&batch)?;
            if bytes_of(&batch) < BATCH_BYTES {
                return Ok(copy);
            }
            after = batch.into_keys().next_back();
            write(&*checkpoint()?)?;
        }
    }

    /// The next rows of all tables. They have fewer than [`BATCH_BYTES`] only at the end.
    fn batch_after(&self, after: Option<&(Table, Vec<u8>)>) -> Result<Rows> {
        self.with(|open| {
            let (snapshot, mut rows, mut bytes) = (open.redb.begin_read()?, Rows::new(), 0);
            for table in Table::ALL {
                let from = match after {
                    Some((last, _)) if table < *last => continue,
                    Some((last, key)) if table == *last => Bound::Excluded(key.as_slice()),
                    _ => Bound::Unbounded,
                };
                for row in snapshot.open_table(table.definition())?.range((from, Bound::Unbounded))? {
                    let (key, value) = row?;
                    bytes += key.value().len() + value.value().len();
                    rows.insert((table, key.value().to_vec()), Some(Bytes::copy_from_slice(value.value())));
                    if bytes >= BATCH_BYTES {
                        return Ok(rows);
                    }
                }
            }
            Ok(rows)
        })
    }

    /// Both files are closed for the rename, as Windows demands.
    fn replace_by(&self, OpenDatabase { redb, checksums }: OpenDatabase) -> Result<()> {
        guarded(|| Ok(redb.close()?)).map_err(|error| self.copy_failure(error))?;
        let mut open = self.open.write();
        // Closing writes to the old file, which may be damaged or on a full disk.
        let _ = guarded(|| Ok(open.take().map(|old| old.redb.close())));
        self.disk.rename(NEW_FILE, FILE).map_err(|error| self.copy_failure(error.into()))?;
        self.disk.sync_dir("").map_err(|error| self.sync_failed(&error))?;
        let new = self.load(Some(checksums)).map_err(|error| self.failure(&error))?;
        self.save_checksums(&new.checksums);
        self.freed_bytes.store(0, Ordering::Relaxed);
        *open = Some(new);
        Ok(())
    }

    fn copy_failure(&self, error: redb::Error) -> Error {
        match error {
            redb::Error::Io(io) => self.health.error("cannot rewrite the registers", &io),
            error => self.health.failure(format!("cannot rewrite the registers: {error}")),
        }
    }
}

pub(super) fn bytes_of(rows: &Rows) -> usize {
    rows.iter().map(|((_, key), value)| key.len() + value.as_ref().map_or(0, Bytes::len)).sum()
}
