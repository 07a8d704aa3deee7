//! Operations on all files of the registers: sealing, compaction, erasure and scrubbing. Writes continue meanwhile.

use std::io::{self, ErrorKind};

use shoal_types::Result;

use super::Journal;
use crate::registers::log;

impl Journal {
    /// Moves all rows to the database, so that the next start needs no log.
    pub(in crate::registers) fn seal(&self) -> Result<()> {
        let _one = self.checkpointer.lock();
        let emptied = self.finish_checkpoint().and_then(|()| self.checkpoint_if_at_least(0));
        let writer = self.writer.lock();
        if writer.log.bytes() == 0 {
            self.ends.clear(writer.log.generation);
        }
        self.ends.sync();
        emptied.map(drop)
    }

    /// Empties the logs and shortens the database, if rows have gone since that was last done.
    pub(in crate::registers) fn compact(&self) -> Result<()> {
        let _one = self.checkpointer.lock();
        self.empty_logs()?;
        self.database.compact()
    }

    /// Removes the values that have been replaced or removed from all files.
    pub(in crate::registers) fn erase(&self) -> Result<()> {
        let _one = self.checkpointer.lock();
        self.empty_logs()?;
        if self.database.has_dead_values() { self.rewrite_database() } else { Ok(()) }
    }

    /// Verifies all files, and rewrites the damaged ones. Returns whether it found damage.
    ///
    /// The rows of the logs are all in memory. Those of the database can be saved if the damaged page is free or cached.
    pub(in crate::registers) fn scrub(&self) -> Result<bool> {
        self.database.trustworthy()?;
        let database = self.scrub_database();
        let _one = self.checkpointer.lock();
        let log = self.scrub_log();
        if let Err(error) = &database {
            tracing::warn!(%error, "the database of the registers is damaged, and is being rewritten");
            self.rewrite_database()?;
        }
        if let Err(error) = &log {
            tracing::warn!(%error, "the log of the registers is damaged, and is being replaced");
            self.empty_logs()?;
        }
        Ok(self.repair_ends()? || database.is_err() || log.is_err())
    }

    fn repair_ends(&self) -> Result<bool> {
        let writer = self.writer.lock();
        let is_repaired = self.ends.repair(&*self.disk, writer.log.end());
        is_repaired.map_err(|error| self.health.error("cannot verify the file registers.end", &error))
    }

    fn scrub_database(&self) -> io::Result<()> {
        let mut next = Some(0);
        while let Some(offset) = next {
            next = self.database.scrub(offset).or_else(|_| {
                // A checkpoint may have been writing there.
                let _one = self.checkpointer.lock();
                self.database.scrub(offset)
            })?;
        }
        Ok(())
    }

    fn scrub_log(&self) -> io::Result<()> {
        let writer = self.writer.lock();
        let (end, [name, spare]) = (writer.log.end(), writer.names);
        self.disk.open(spare, false)?;
        let found = log::read(&*self.disk.open(name, false)?, 0)?;
        match found.is_some_and(|log| log.generation == end.generation && log.records >= end.records) {
            true => Ok(()),
            false => Err(io::Error::new(ErrorKind::InvalidData, format!("{name} has lost records"))),
        }
    }

    /// The caller holds `checkpointer`, as for the functions below.
    fn rewrite_database(&self) -> Result<()> {
        self.database.rewrite(|| self.checkpoint_if_at_least(self.log_bytes))
    }

    /// Moves all rows to the database, and cuts both files back to their headers.
    fn empty_logs(&self) -> Result<()> {
        let complain = |error| self.health.error("cannot empty a log of the registers", &error);
        self.finish_checkpoint()?;
        let names = self.writer.lock().names;
        for name in names.into_iter().rev() {
            // Opened again, since the file may have been deleted.
            let spare = self.disk.open(name, true).map_err(complain)?;
            self.disk.sync_dir("").map_err(complain)?;
            self.writer.lock().spare = spare;
            self.checkpoint_if_at_least(0)?;
            log::shorten(&*self.writer.lock().spare).map_err(complain)?;
        }
        Ok(())
    }

    /// Repeats a checkpoint that has failed, so that the spare log is free.
    fn finish_checkpoint(&self) -> Result<()> {
        self.checkpoint_if_at_least(u64::MAX).map(drop)
    }
}
