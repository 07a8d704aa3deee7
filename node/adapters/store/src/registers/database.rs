mod rewrite;

use std::io::ErrorKind;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::RwLock;
use redb::{CompactionMode, Durability, ReadableDatabase, ReadableTable, TableDefinition};
use shoal_ports::{Disk, WritePriority};
use shoal_types::{Error, Result};

use super::backend::Backend;
use super::checksums::{Checksums, PAGE_BYTES};
use super::group_commit::Rows;
use crate::health::{Health, is_full};

pub(super) const FILE: &str = "registers.redb";

/// The database while it is being made or rewritten: a half-made one never has the name of a whole one.
const NEW_FILE: &str = "registers.new";

/// From this length on, the checksums of the pages are saved, so that a start takes no longer with more names.
const LARGE_BYTES: u64 = 64 << 20;

/// How much of the file a scrub reads at once.
const SCRUBBED_BYTES: usize = 256 * PAGE_BYTES;

/// What to do about damaged registers.
pub(super) const REMEDY: &str = "check the disk; then move the data directory away, and join as a new peer with what \
    'shoal invite' prints at another member: shoal up --invite, or MeshBuilder::invite in Rust. The others hold what \
    it held. A mesh of one needs a backup: shoal restore";

/// The version of keys and values that this build writes. It reads those
/// before, too, and makes this of them: 1 had no logs and no promises apart, 2
/// no horizon. Format 4 has the tables of 3, and keeps out the releases that cannot read versioned values.
const FORMAT: u32 = 4;
const FORMAT_FIRST: u32 = 1;

/// Compacting is worth its time once rows of so many bytes have gone.
const COMPACTED_BYTES_MIN: u64 = 256 << 10;

const META: TableDefinition<'_, &str, u32> = TableDefinition::new("meta");
const META_FORMAT: &str = "format";

/// The generation of the last log of which every row is here.
const CHECKPOINTED: TableDefinition<'_, (), u64> = TableDefinition::new("settled");

type RowTable = TableDefinition<'static, &'static [u8], &'static [u8]>;

/// The tables of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Table {
    /// What acceptors have accepted.
    Registers,
    Notes,
    /// What they have promised since.
    Promises,
    /// One row, without a key: the ballot that registers of which nothing is
    /// here count as having promised.
    Horizon,
}

impl Table {
    const ALL: [Self; 4] = [Self::Registers, Self::Notes, Self::Promises, Self::Horizon];

    const fn definition(self) -> RowTable {
        match self {
            Self::Registers => TableDefinition::new("registers"),
            Self::Notes => TableDefinition::new("notes"),
            Self::Promises => TableDefinition::new("promises"),
            Self::Horizon => TableDefinition::new("horizon"),
        }
    }

    /// Its number in a log.
    pub(super) const fn number(self) -> u8 {
        match self {
            Self::Registers => 0,
            Self::Notes => 1,
            Self::Promises => 2,
            Self::Horizon => 3,
        }
    }

    pub(super) fn of_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.number() == number)
    }
}

/// The redb database on a disk.
///
/// After any I/O error redb refuses to go on. When that was a full disk or a
/// failed read, it is opened again at the next call, from what is durable.
/// When it was a failed sync, it is not: the kernel may show pages that are
/// not on the disk, and a promise answered from them could be broken.
pub(super) struct Database {
    disk: Arc<dyn Disk>,
    health: Arc<Health>,
    cache_bytes: u64,
    /// `None` between an error and the next call.
    open: RwLock<Option<OpenDatabase>>,
    sync_failed: Arc<AtomicBool>,
    /// By how much rows have shrunk since the last compaction. It is unknown at the start.
    freed_bytes: AtomicU64,
    /// Whether the file may hold values of registers that were replaced or removed.
    has_dead_values: AtomicBool,
    /// The damage that a read has found.
    damage: OnceLock<Error>,
}

struct OpenDatabase {
    redb: redb::Database,
    checksums: Arc<Checksums>,
}

impl Database {
    pub(super) fn open(disk: Arc<dyn Disk>, health: Arc<Health>, cache_bytes: u64) -> Result<Self> {
        let (freed_bytes, has_dead_values) = (AtomicU64::new(COMPACTED_BYTES_MIN), AtomicBool::new(true));
        let (open, sync_failed, damage) = Default::default();
        let database = Self { disk, health, cache_bytes, open, sync_failed, freed_bytes, has_dead_values, damage };
        let complain = |error| database.health.error("cannot open the registers", &error);
        let names = database.disk.list("").map_err(complain)?;
        if names.iter().any(|name| name == NEW_FILE) {
            database.disk.remove(NEW_FILE).map_err(complain)?;
        }
        if !names.iter().any(|name| name == FILE) {
            database.make(cache_bytes).map_err(|error| database.refusal(error))?;
            database.disk.rename(NEW_FILE, FILE).map_err(complain)?;
            database.disk.sync_dir("").map_err(complain)?;
        }
        let file = database.disk.open(FILE, false).map_err(complain)?;
        let is_large = file.len().map_err(complain)? >= LARGE_BYTES;
        let saved = is_large.then(|| Checksums::load(&*database.disk, &*file)).flatten();
        let unverified = saved.and_then(|saved| database.load(Some(Arc::new(saved))).ok());
        let open = unverified.map_or_else(|| database.load(None), Ok).map_err(|error| database.refusal(error))?;
        match format_of(&open.redb) {
            Ok(Some(FORMAT)) => {}
            Ok(Some(FORMAT_FIRST..FORMAT)) => fill(&open.redb).map_err(|error| database.refusal(error))?,
            Ok(Some(other)) => return Err(foreign(&format!("format {other}"))),
            Ok(None) => return Err(foreign("an unknown format")),
            Err(error) => return Err(database.refusal(error)),
        }
        *database.open.write() = Some(open);
        Ok(database)
    }

    /// Compares a part of the file with its checksums. Returns the offset of the next part, or `None` at the end.
    ///
    /// # Errors
    /// Also if a commit changes that part meanwhile.
    pub(super) fn scrub(&self, offset: u64) -> std::io::Result<Option<u64>> {
        let open = self.open.read();
        // A database that is closed is verified when it is opened again.
        let Some(OpenDatabase { checksums, .. }) = open.as_ref() else { return Ok(None) };
        let length = checksums.file_bytes().saturating_sub(offset).min(SCRUBBED_BYTES as u64);
        if length == 0 {
            return Ok(None);
        }
        // By its name, since an open file outlives its deletion.
        let pages = self.disk.open(FILE, false)?.read_to_vec(offset, length as usize)?;
        match checksums.matches(offset, &pages) {
            true => Ok(Some(offset + length)),
            false => Err(std::io::Error::new(ErrorKind::InvalidData, "a page does not match its checksum")),
        }
    }

    pub(super) fn has_dead_values(&self) -> bool {
        self.has_dead_values.load(Ordering::Relaxed)
    }

    /// Saves the checksums of a large database for the next start. No commit may run meanwhile.
    fn save_checksums(&self, checksums: &Checksums) {
        if is_large(checksums)
            && self.trustworthy().is_ok()
            && let Err(error) = checksums.save(&*self.disk)
        {
            tracing::info!(%error, "the checksums of the registers were not saved, so the next start reads them all");
        }
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.with(|open| {
            let table = open.redb.begin_read()?.open_table(table.definition())?;
            Ok(table.get(key)?.map(|value| Bytes::copy_from_slice(value.value())))
        })
    }

    /// Rows whose key begins with `prefix`, in the order of their keys, `from` there.
    pub(super) fn scan(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>> {
        self.with(|open| {
            let table = open.redb.begin_read()?.open_table(table.definition())?;
            let mut rows = Vec::new();
            for row in table.range((from, Bound::Unbounded))?.take(limit) {
                let (key, value) = row?;
                if !key.value().starts_with(prefix) {
                    break;
                }
                rows.push((key.value().to_vec(), Bytes::copy_from_slice(value.value())));
            }
            Ok(rows)
        })
    }

    /// The generation of the last log of which every row is here.
    pub(super) fn checkpointed(&self) -> Result<u64> {
        self.with(|open| {
            let table = open.redb.begin_read()?.open_table(CHECKPOINTED)?;
            Ok(table.get(())?.map_or(0, |generation| generation.value()))
        })
    }

    /// Takes over the rows of the log of that generation, in one commit.
    pub(super) fn checkpoint(&self, rows: &Rows, generation: u64) -> Result<()> {
        self.health.room_for_registers(rewrite::bytes_of(rows) as u64, WritePriority::Removal, 0)?;
        self.checkpoint_below_the_reserve(rows, generation)
    }

    /// The same, where it is for the disk to say whether there is room: a peer
    /// must start on a full one, so that objects can be removed.
    pub(super) fn checkpoint_below_the_reserve(&self, rows: &Rows, generation: u64) -> Result<()> {
        self.with(|open| {
            let mut commit = begin(&open.redb)?;
            // The saved state of the allocator spares the next start a walk through all pages.
            commit.set_quick_repair(is_large(&open.checksums));
            write_rows(&commit, rows, |table, before_bytes, after_bytes| {
                self.freed_bytes.fetch_add(before_bytes.saturating_sub(after_bytes) as u64, Ordering::Relaxed);
                self.has_dead_values.fetch_or(table == Table::Registers, Ordering::Relaxed);
            })?;
            commit.open_table(CHECKPOINTED)?.insert((), generation)?;
            commit.commit()?;
            self.save_checksums(&open.checksums);
            Ok(())
        })
    }

    /// Moves pages to the front of the file and cuts off its end. All other calls wait.
    pub(super) fn compact(&self) -> Result<()> {
        if self.freed_bytes.load(Ordering::Relaxed) < COMPACTED_BYTES_MIN {
            return Ok(());
        }
        self.trustworthy()?;
        let mut open = self.open.write();
        let Some(OpenDatabase { redb, checksums }) = open.as_mut() else { return Ok(()) };
        if let Err(error) = guarded(|| Ok(redb.compact(CompactionMode::Balanced)?)) {
            *open = None;
            return Err(self.failure(&error));
        }
        self.save_checksums(checksums);
        self.freed_bytes.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// Runs `work` on the open database, and decides what its error means.
    fn with<T>(&self, work: impl FnOnce(&OpenDatabase) -> Result<T, redb::Error>) -> Result<T> {
        self.trustworthy()?;
        let mut open = self.open.read();
        if open.is_none() {
            drop(open);
            let mut closed = self.open.write();
            // Others may have been faster.
            if closed.is_none() {
                *closed = Some(self.load(None).map_err(|error| self.failure(&error))?);
            }
            drop(closed);
            open = self.open.read();
        }
        let Some(database) = open.as_ref() else {
            return Err(self.health.failure("the registers are being opened again".into()));
        };
        let result = guarded(|| work(database));
        drop(open);
        result.map_err(|error| {
            let failure = self.failure(&error);
            // Dropped before it is opened again: there are never two on one file.
            *self.open.write() = None;
            failure
        })
    }

    /// Something was written and could not be synced: what the disk shows is
    /// not what it holds.
    pub(super) fn sync_failed(&self, error: &std::io::Error) -> Error {
        self.sync_failed.store(true, Ordering::Release);
        self.health.fail("the registers could not be synced", error)
    }

    /// An error once a sync has failed, or a read has found damage.
    pub(super) fn trustworthy(&self) -> Result<()> {
        if let Some(damage) = self.damage.get() {
            return Err(damage.clone());
        }
        if self.sync_failed.load(Ordering::Acquire) {
            return Err(self.health.failure("the registers could not be synced".into()));
        }
        Ok(())
    }

    fn failure(&self, error: &redb::Error) -> Error {
        match error {
            _ if self.sync_failed.load(Ordering::Acquire) => {
                self.health.fail("the registers could not be synced", error)
            }
            redb::Error::Io(io) if is_full(io) => self.health.full(),
            redb::Error::Io(io) if is_damage(io) => self.note_damage(io),
            redb::Error::Corrupted(why) => self.note_damage(why),
            error => self.health.failure(format!("the registers cannot be used: {error}")),
        }
    }

    /// Refuses all further calls: an acceptor that cannot read one of its votes must not answer as if it had none.
    fn note_damage(&self, why: &dyn std::fmt::Display) -> Error {
        let damage = self.damage.get_or_init(|| self.health.fail(&format!("the registers in {FILE} are damaged"), why));
        Checksums::remove_saved(&*self.disk);
        damage.clone()
    }

    /// Why the database cannot be opened.
    fn refusal(&self, error: redb::Error) -> Error {
        match error {
            redb::Error::Io(io) if !is_damage(&io) => self.health.error("cannot open the registers", &io),
            redb::Error::UpgradeRequired(version) => foreign(&format!("redb file format {version}")),
            error => damaged(FILE, &error.to_string()),
        }
    }

    /// Makes an empty database under the name of a new one.
    fn make(&self, cache_bytes: u64) -> Result<OpenDatabase, redb::Error> {
        let (file, checksums) = (self.disk.open(NEW_FILE, true)?, Arc::new(Checksums::unknown(0)));
        // A failed sync concerns only this file, on which nothing relies yet.
        let open = open_redb(Backend { file, sync_failed: Arc::default(), checksums }, cache_bytes, false)?;
        fill(&open.redb)?;
        Ok(open)
    }

    /// Opens the file. Without `checksums`, redb reads and verifies all pages in use, which yields them.
    fn load(&self, checksums: Option<Arc<Checksums>>) -> Result<OpenDatabase, redb::Error> {
        let file = self.disk.open(FILE, false)?;
        let file_bytes = file.len()?;
        if file_bytes == 0 {
            return Err(redb::Error::Corrupted("the file is empty".into()));
        }
        let verifies = checksums.is_none();
        let checksums = checksums.unwrap_or_else(|| Arc::new(Checksums::unknown(file_bytes)));
        open_redb(Backend { file, sync_failed: self.sync_failed.clone(), checksums }, self.cache_bytes, verifies)
    }
}

impl Drop for Database {
    /// Closing is a commit, which outdates the saved checksums.
    fn drop(&mut self) {
        if let Some(OpenDatabase { redb, checksums }) = self.open.get_mut().take()
            && guarded(|| Ok(redb.close()?)).is_ok()
        {
            self.save_checksums(&checksums);
        }
    }
}

fn open_redb(backend: Backend, cache_bytes: u64, verifies: bool) -> Result<OpenDatabase, redb::Error> {
    let checksums = backend.checksums.clone();
    guarded(|| {
        let redb = redb::Builder::new()
            .set_cache_size(usize::try_from(cache_bytes).unwrap_or(usize::MAX))
            .set_check_integrity_on_open(verifies)
            .create_with_backend(backend)?;
        Ok(OpenDatabase { redb, checksums })
    })
}

fn is_large(checksums: &Checksums) -> bool {
    checksums.file_bytes() >= LARGE_BYTES
}

/// Writes rows. For each value that it replaces or removes, `replaced` gets the table and both lengths.
fn write_rows(
    commit: &redb::WriteTransaction,
    rows: &Rows,
    mut replaced: impl FnMut(Table, usize, usize),
) -> Result<(), redb::Error> {
    for table in Table::ALL {
        let mut rows = rows.iter().filter(|((of, _), _)| *of == table).peekable();
        if rows.peek().is_some() {
            let mut open = commit.open_table(table.definition())?;
            for ((_, key), value) in rows {
                let before = match value {
                    Some(value) => open.insert(key.as_slice(), value.as_ref())?,
                    None => open.remove(key.as_slice())?,
                };
                if let Some(before) = before {
                    replaced(table, before.value().len(), value.as_ref().map_or(0, Bytes::len));
                }
            }
        }
    }
    Ok(())
}

/// A commit that is on the disk when it ends. In two phases: its pages are
/// synced before the header that makes them count.
fn begin(redb: &redb::Database) -> Result<redb::WriteTransaction, redb::Error> {
    let mut commit = redb.begin_write()?;
    commit.set_durability(Durability::Immediate)?;
    commit.set_two_phase_commit(true);
    Ok(commit)
}

/// Makes the tables that are not there, and says that they are of this format.
fn fill(redb: &redb::Database) -> Result<(), redb::Error> {
    guarded(|| {
        let commit = begin(redb)?;
        for table in Table::ALL {
            commit.open_table(table.definition())?;
        }
        commit.open_table(CHECKPOINTED)?;
        commit.open_table(META)?.insert(META_FORMAT, FORMAT)?;
        commit.commit()?;
        Ok(())
    })
}

fn format_of(redb: &redb::Database) -> Result<Option<u32>, redb::Error> {
    guarded(|| {
        let table = match redb.begin_read()?.open_table(META) {
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
            table => table?,
        };
        Ok(table.get(META_FORMAT)?.map(|format| format.value()))
    })
}

/// redb asserts where a file is not as it wrote it: bad bytes on a disk must not end the process.
fn guarded<T>(work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, redb::Error> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(redb::Error::Corrupted("its pages contradict each other".into())))
}

/// Whether an error is about the content of the file, and not about access to it.
fn is_damage(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
}

pub(super) fn damaged(file: &str, why: &str) -> Error {
    Error::invalid(format!("the registers in {file} are damaged and were left as they are: {why}"), REMEDY)
}

fn foreign(what: &str) -> Error {
    Error::invalid(
        format!("the registers in {FILE} are of {what}, this build reads formats {FORMAT_FIRST} to {FORMAT}"),
        "upgrade this peer to the release that wrote them, or give another directory with --dir, or MeshBuilder::dir",
    )
}
