//! A write-ahead log in front of the database.
//!
//! A commit of a few rows costs the B-tree many times their bytes in pages, and a log only
//! those bytes. There are two logs: while one is checkpointed into the database, the other is
//! written. Rows that are only in a log are held in memory as well, at most twice the length of
//! a log.

mod maintenance;

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use shoal_ports::{Disk, DiskFile, WritePriority};
use shoal_types::Result;

use super::database::{Database, Table};
use super::group_commit::Rows;
use super::log::{self, Log};
use super::log_end::LogEnds;
use super::replay::{LOG_FILES, replay};
use crate::health::Health;

/// A writer runs the checkpoint itself when its log is this many times too long.
const BEHIND_MAX: u64 = 4;

/// The logs, and the database behind them.
pub(super) struct Journal {
    disk: Arc<dyn Disk>,
    database: Database,
    ends: LogEnds,
    health: Arc<Health>,
    salt: [u8; 32],
    /// A log is checkpointed when it is longer than this.
    log_bytes: u64,
    writer: Mutex<LogWriter>,
    fresh: RwLock<UnflushedRows>,
    /// Held during a checkpoint.
    checkpointer: Mutex<()>,
    is_due: AtomicBool,
    /// The bytes of the records that are not in the database yet.
    logged_bytes: AtomicU64,
}

struct LogWriter {
    log: Log,
    has_patches: bool,
    /// The file of the log that is not written.
    spare: Box<dyn DiskFile>,
    /// The file names of the log and of the spare.
    names: [&'static str; 2],
}

/// Rows that are not in the database yet.
#[derive(Default)]
struct UnflushedRows {
    /// Those in the log that is written.
    rows: Rows,
    /// Those of the log that is being checkpointed, of that generation.
    checkpointing: Option<(u64, Arc<Rows>)>,
}

impl Journal {
    /// Opens the logs on `disk` and replays them into the database.
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        health: Arc<Health>,
        database: Database,
        salt: [u8; 32],
        log_bytes: u64,
    ) -> Result<Self> {
        let complain = |error: io::Error| health.error("cannot open the registers' logs", &error);
        let ends = LogEnds::open(&**disk).map_err(complain)?;
        let open = |name| disk.open(name, true).map_err(complain);
        let generation = replay(&**disk, &health, &database, &ends.read())? + 1;
        let (first, spare) = (open(LOG_FILES[0])?, open(LOG_FILES[1])?);
        disk.sync_dir("").map_err(complain)?;
        log::prepare(&*first, generation, &salt).and_then(|()| first.sync()).map_err(complain)?;
        let log = Log::begin(first, generation, &salt);
        ends.write(log.end());
        ends.sync();
        Ok(Self {
            disk: disk.clone(),
            database,
            ends,
            health,
            salt,
            log_bytes,
            writer: Mutex::new(LogWriter { log, has_patches: false, spare, names: LOG_FILES }),
            fresh: RwLock::default(),
            checkpointer: Mutex::new(()),
            is_due: AtomicBool::new(false),
            logged_bytes: AtomicU64::new(0),
        })
    }

    /// Writes the rows, all or none; durable on `Ok`. One at a time.
    pub(super) fn write(&self, rows: Rows) -> Result<()> {
        let written = self.write_if_room(rows);
        self.health.note_registers(&written);
        written
    }

    fn write_if_room(&self, rows: Rows) -> Result<()> {
        if self.writer.lock().log.bytes() >= self.log_bytes.saturating_mul(BEHIND_MAX) {
            self.checkpoint()?;
        }
        let mut writer = self.writer.lock();
        self.database.trustworthy()?;
        let (record, has_patch) = log::record(&rows, &self.fresh.read().rows)?;
        writer.has_patches |= has_patch;
        // Notes are few and short, and a peer cannot start without some of them.
        if rows.keys().any(|(table, _)| *table != Table::Notes) {
            self.health.room_for_registers(record.len() as u64, WritePriority::Removal, 0)?;
        }
        let before = writer.log.bytes();
        writer.log.append(&record).map_err(|error| self.health.error("cannot write the registers' log", &error))?;
        writer.log.sync().map_err(|error| self.database.sync_failed(&error))?;
        self.ends.write(writer.log.end());
        self.logged_bytes.fetch_add(writer.log.bytes() - before, Ordering::Relaxed);
        // From now on they may be read.
        self.fresh.write().rows.extend(rows);
        if writer.log.bytes() >= self.log_bytes {
            self.is_due.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Whether a checkpoint is due.
    pub(super) fn is_due(&self) -> bool {
        self.is_due.load(Ordering::Relaxed)
    }

    /// Moves the rows of a log that is long enough to the database. Writes continue meanwhile.
    ///
    /// A log with patches counts at any length.
    pub(super) fn checkpoint(&self) -> Result<()> {
        let _one = self.checkpointer.lock();
        let has_patches = self.writer.lock().has_patches;
        self.checkpoint_if_at_least(if has_patches { 0 } else { self.log_bytes }).map(drop)
    }

    pub(super) fn logged_bytes(&self) -> u64 {
        self.logged_bytes.load(Ordering::Relaxed)
    }

    /// Returns the rows that it has moved. The caller holds `checkpointer`. On `Ok` the database has all rows of the
    /// spare log.
    fn checkpoint_if_at_least(&self, log_bytes: u64) -> Result<Arc<Rows>> {
        self.rotate(log_bytes)?;
        let checkpointing = self.fresh.read().checkpointing.clone();
        let Some((generation, rows)) = checkpointing else { return Ok(Arc::default()) };
        self.ends.sync();
        self.database.checkpoint(&rows, generation)?;
        self.fresh.write().checkpointing = None;
        let writer = self.writer.lock();
        self.logged_bytes.store(writer.log.bytes(), Ordering::Relaxed);
        Ok(rows)
    }

    /// Starts the other log, so that the present one can be checkpointed.
    fn rotate(&self, log_bytes: u64) -> Result<()> {
        let mut writer = self.writer.lock();
        self.database.trustworthy()?;
        let mut fresh = self.fresh.write();
        // The last checkpoint has failed, for example on a full disk.
        if fresh.checkpointing.is_some() || writer.log.bytes() < log_bytes {
            return Ok(());
        }
        let generation = writer.log.generation;
        let spare = &*writer.spare;
        log::prepare(spare, generation + 1, &self.salt)
            .map_err(|error| self.health.error("cannot begin another log of the registers", &error))?;
        spare.sync().map_err(|error| self.database.sync_failed(&error))?;
        let writer = &mut *writer;
        writer.log.rotate_to(&mut writer.spare, &self.salt);
        writer.names.reverse();
        self.ends.write(writer.log.end());
        writer.has_patches = false;
        let rows = std::mem::take(&mut fresh.rows);
        fresh.checkpointing = Some((generation, Arc::new(rows)));
        self.is_due.store(false, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.database.trustworthy()?;
        let row = (table, key.to_vec());
        let found = self.fresh.read().find(&row).cloned();
        match found {
            Some(value) => Ok(value),
            // Rows that were checkpointed meanwhile are there.
            None => self.database.get(table, key),
        }
    }

    /// Like [`Self::get`], for rows that were written since the last checkpoint. It never waits.
    pub(super) fn get_fresh<const N: usize>(&self, tables: [Table; N], key: &[u8]) -> Option<[Option<Bytes>; N]> {
        self.database.trustworthy().ok()?;
        // A checkpoint holds the lock while it begins the next log.
        let fresh = self.fresh.try_read()?;
        let found = tables.map(|table| fresh.find(&(table, key.to_vec())).cloned());
        found.iter().all(Option::is_some).then(|| found.map(Option::flatten))
    }

    /// Rows whose key begins with `prefix`, in the order of their keys, after `after`.
    pub(super) fn scan(
        &self,
        table: Table,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>> {
        let mut from = match after {
            Some(after) if after >= prefix => Bound::Excluded(after.to_vec()),
            _ => Bound::Included(prefix.to_vec()),
        };
        let mut all = Vec::new();
        while all.len() < limit {
            let wanted = limit - all.len();
            // In this order, rows that are checkpointed in between are read twice, not missed.
            let fresh = self.fresh.read().range(table, &from, prefix, wanted);
            let checkpointed = self.database.scan(table, from.as_ref().map(Vec::as_slice), prefix, wanted)?;
            // Beyond the end of a full page its source is not known.
            let last_of = |full: bool, last: Option<&Vec<u8>>| last.filter(|_| full).cloned();
            let end_fresh = last_of(fresh.len() == wanted, fresh.keys().next_back());
            let end_checkpointed = last_of(checkpointed.len() == wanted, checkpointed.last().map(|(key, _)| key));
            let end = end_fresh.into_iter().chain(end_checkpointed).min();
            let mut rows: BTreeMap<Vec<u8>, Option<Bytes>> =
                checkpointed.into_iter().map(|(key, value)| (key, Some(value))).collect();
            rows.extend(fresh);
            let known = rows.into_iter().filter(|(key, _)| end.as_ref().is_none_or(|end| key <= end));
            all.extend(known.filter_map(|(key, value)| Some((key, value?))).take(wanted));
            match end {
                Some(end) => from = Bound::Excluded(end),
                None => break,
            }
        }
        Ok(all)
    }
}

impl UnflushedRows {
    fn find(&self, row: &(Table, Vec<u8>)) -> Option<&Option<Bytes>> {
        self.rows.get(row).or_else(|| self.checkpointing.as_ref()?.1.get(row))
    }

    /// The first rows of a table in a range, the later over the earlier.
    fn range(
        &self,
        table: Table,
        from: &Bound<Vec<u8>>,
        prefix: &[u8],
        limit: usize,
    ) -> BTreeMap<Vec<u8>, Option<Bytes>> {
        let start = from.as_ref().map(|key| (table, key.clone()));
        let checkpointing = self.checkpointing.as_ref().map(|(_, rows)| &**rows);
        let mut all = BTreeMap::new();
        for rows in checkpointing.into_iter().chain([&self.rows]) {
            let within = rows.range((start.clone(), Bound::Unbounded));
            let within = within.take_while(|((of, key), _)| *of == table && key.starts_with(prefix));
            all.extend(within.take(limit).map(|((_, key), value)| (key.clone(), value.clone())));
        }
        while all.len() > limit {
            all.pop_last();
        }
        all
    }
}
