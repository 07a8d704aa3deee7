use std::io::ErrorKind;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use bytes::Bytes;
use redb::{CompactionMode, Durability, ReadableDatabase, ReadableTable, TableDefinition};
use shoal_ports::{Disk, WritePriority};
use shoal_types::{Error, Result};

use super::backend::Backend;
use super::group_commit::Rows;
use super::overlay::Overlay;
use crate::health::{Health, is_full};

pub(super) const FILE: &str = "registers.redb";

/// The database while it is being made: a half-made one never has the name of a whole one.
const NEW_FILE: &str = "registers.new";

/// An empty file that exists after a verification has failed. The next start then verifies before it serves.
const SUSPECT_FILE: &str = "registers.suspect";

/// From this length on, the file is verified after the start, so that a start takes no longer with more names.
const LARGE_BYTES: u64 = 64 << 20;

/// The page cache of a verification, which reads each page once.
const VERIFICATION_CACHE_BYTES: usize = 1 << 20;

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
    open: RwLock<Option<redb::Database>>,
    sync_failed: Arc<AtomicBool>,
    /// By how much rows have shrunk since the last compaction. It is unknown at the start.
    freed_bytes: AtomicU64,
    file_bytes: Arc<AtomicU64>,
    /// Whether [`Database::verify`] still has to check the pages.
    is_unverified: AtomicBool,
    /// Why the verification has failed.
    damage: OnceLock<Error>,
}

/// When the checksums of all pages are verified.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verification {
    AtOpen,
    Later,
}

impl Database {
    pub(super) fn open(disk: Arc<dyn Disk>, health: Arc<Health>, cache_bytes: u64) -> Result<Self> {
        let (open, freed_bytes) = (RwLock::new(None), AtomicU64::new(COMPACTED_BYTES_MIN));
        let (sync_failed, file_bytes, is_unverified, damage) = Default::default();
        let database =
            Self { disk, health, cache_bytes, open, sync_failed, freed_bytes, file_bytes, is_unverified, damage };
        let complain = |error| database.health.error("cannot open the registers", &error);
        let names = database.disk.list("").map_err(complain)?;
        if !names.iter().any(|name| name == FILE) {
            if names.iter().any(|name| name == NEW_FILE) {
                database.disk.remove(NEW_FILE).map_err(complain)?;
            }
            database.make().map_err(|error| database.refusal(error))?;
            database.disk.rename(NEW_FILE, FILE).map_err(complain)?;
            database.disk.sync_dir("").map_err(complain)?;
        }
        let file_bytes = database.disk.open(FILE, false).and_then(|file| file.len()).map_err(complain)?;
        if file_bytes == 0 {
            return Err(damaged(FILE, "the file is empty"));
        }
        database.file_bytes.store(file_bytes, Ordering::Relaxed);
        let is_suspect = names.iter().any(|name| name == SUSPECT_FILE);
        let verification = if database.is_large() && !is_suspect { Verification::Later } else { Verification::AtOpen };
        let redb = database.load(FILE, false, verification).map_err(|error| database.refusal(error))?;
        database.is_unverified.store(verification == Verification::Later, Ordering::Relaxed);
        if is_suspect {
            database.disk.remove(SUSPECT_FILE).map_err(complain)?;
        }
        match format_of(&redb) {
            Ok(Some(FORMAT)) => {}
            Ok(Some(FORMAT_FIRST..FORMAT)) => fill(&redb).map_err(|error| database.refusal(error))?,
            Ok(Some(other)) => return Err(foreign(&format!("format {other}"))),
            Ok(None) => return Err(foreign("an unknown format")),
            Err(error) => return Err(database.refusal(error)),
        }
        *database.open.write().unwrap_or_else(PoisonError::into_inner) = Some(redb);
        Ok(database)
    }

    pub(super) fn is_unverified(&self) -> bool {
        self.is_unverified.load(Ordering::Relaxed)
    }

    /// Verifies the checksums of all pages, unless that was done. Reads continue, and no commit may run meanwhile.
    /// If a page is damaged, the database refuses all further calls.
    pub(super) fn verify(&self) -> Result<()> {
        if !self.is_unverified() {
            return Ok(());
        }
        // The lock keeps the database from being opened again, which would change the file.
        let open = self.open.read().unwrap_or_else(PoisonError::into_inner);
        let verified = guarded(|| {
            let overlay = Overlay::new(self.disk.open(FILE, false)?)?;
            let mut builder = redb::Builder::new();
            builder.set_cache_size(VERIFICATION_CACHE_BYTES).set_check_integrity_on_open(true);
            Ok(builder.create_with_backend(overlay).map(drop)?)
        });
        drop(open);
        match verified {
            Ok(()) => {}
            // The next checkpoint tries again.
            Err(redb::Error::Io(io)) if !is_damage(&io) => {
                return Err(self.health.error("cannot verify the registers", &io));
            }
            Err(error) => self.note_damage(&error),
        }
        self.is_unverified.store(false, Ordering::Relaxed);
        self.trustworthy()
    }

    fn note_damage(&self, error: &redb::Error) {
        self.damage.get_or_init(|| self.health.fail(&format!("the registers in {FILE} are damaged"), error));
        if let Err(error) = self.disk.open(SUSPECT_FILE, true).and_then(|_| self.disk.sync_dir("")) {
            tracing::warn!(%error, "could not mark the registers as suspect");
        }
    }

    fn is_large(&self) -> bool {
        self.file_bytes.load(Ordering::Relaxed) >= LARGE_BYTES
    }

    pub(super) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>> {
        self.with(|redb| {
            let table = redb.begin_read()?.open_table(table.definition())?;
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
        self.with(|redb| {
            let table = redb.begin_read()?.open_table(table.definition())?;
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
        self.with(|redb| {
            let table = redb.begin_read()?.open_table(CHECKPOINTED)?;
            Ok(table.get(())?.map_or(0, |generation| generation.value()))
        })
    }

    /// Takes over the rows of the log of that generation, in one commit.
    pub(super) fn checkpoint(&self, rows: &Rows, generation: u64) -> Result<()> {
        let bytes: usize = rows.iter().map(|((_, key), value)| key.len() + value.as_ref().map_or(0, Bytes::len)).sum();
        self.health.room_for_registers(bytes as u64, WritePriority::Removal, 0)?;
        self.checkpoint_below_the_reserve(rows, generation)
    }

    /// The same, where it is for the disk to say whether there is room: a peer
    /// must start on a full one, so that objects can be removed.
    pub(super) fn checkpoint_below_the_reserve(&self, rows: &Rows, generation: u64) -> Result<()> {
        self.with(|redb| {
            let mut commit = begin(redb)?;
            // The saved state of the allocator spares the next start a walk through all pages.
            commit.set_quick_repair(self.is_large());
            for table in Table::ALL {
                let mut rows = rows.iter().filter(|((of, _), _)| *of == table).peekable();
                if rows.peek().is_some() {
                    let mut open = commit.open_table(table.definition())?;
                    for ((_, key), value) in rows {
                        let before = match value {
                            Some(value) => open.insert(key.as_slice(), value.as_ref())?,
                            None => open.remove(key.as_slice())?,
                        };
                        let before = before.map_or(0, |before| before.value().len());
                        let freed = before.saturating_sub(value.as_ref().map_or(0, Bytes::len));
                        self.freed_bytes.fetch_add(freed as u64, Ordering::Relaxed);
                    }
                }
            }
            commit.open_table(CHECKPOINTED)?.insert((), generation)?;
            commit.commit()?;
            Ok(())
        })
    }

    /// Moves pages to the front of the file and cuts off its end. All other calls wait.
    pub(super) fn compact(&self) -> Result<()> {
        if self.freed_bytes.load(Ordering::Relaxed) < COMPACTED_BYTES_MIN {
            return Ok(());
        }
        self.trustworthy()?;
        let mut open = self.open.write().unwrap_or_else(PoisonError::into_inner);
        let Some(redb) = open.as_mut() else { return Ok(()) };
        if let Err(error) = guarded(|| Ok(redb.compact(CompactionMode::Balanced)?)) {
            *open = None;
            return Err(self.failure(&error));
        }
        self.freed_bytes.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// Runs `work` on the open database, and decides what its error means.
    fn with<T>(&self, work: impl FnOnce(&redb::Database) -> Result<T, redb::Error>) -> Result<T> {
        self.trustworthy()?;
        let mut open = self.open.read().unwrap_or_else(PoisonError::into_inner);
        if open.is_none() {
            drop(open);
            let mut closed = self.open.write().unwrap_or_else(PoisonError::into_inner);
            // Others may have been faster.
            if closed.is_none() {
                *closed = Some(self.load(FILE, false, Verification::AtOpen).map_err(|error| self.failure(&error))?);
            }
            drop(closed);
            open = self.open.read().unwrap_or_else(PoisonError::into_inner);
        }
        let Some(redb) = open.as_ref() else {
            return Err(self.health.failure("the registers are being opened again".into()));
        };
        let result = guarded(|| work(redb));
        drop(open);
        result.map_err(|error| {
            let failure = self.failure(&error);
            // Dropped before it is opened again: there are never two on one file.
            *self.open.write().unwrap_or_else(PoisonError::into_inner) = None;
            failure
        })
    }

    /// Something was written and could not be synced: what the disk shows is
    /// not what it holds.
    pub(super) fn sync_failed(&self, error: &std::io::Error) -> Error {
        self.sync_failed.store(true, Ordering::Release);
        self.health.fail("the registers could not be synced", error)
    }

    /// An error once a sync or the verification has failed.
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
            error => self.health.failure(format!("the registers cannot be used: {error}")),
        }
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
    fn make(&self) -> Result<(), redb::Error> {
        fill(&self.load(NEW_FILE, true, Verification::AtOpen)?)
    }

    fn load(&self, path: &str, create: bool, verification: Verification) -> Result<redb::Database, redb::Error> {
        let file = self.disk.open(path, create)?;
        let backend = Backend { file, sync_failed: self.sync_failed.clone(), file_bytes: self.file_bytes.clone() };
        guarded(|| {
            let redb = redb::Builder::new()
                .set_cache_size(usize::try_from(self.cache_bytes).unwrap_or(usize::MAX))
                // Bits that rotted are found here, and not by a panic later.
                .set_check_integrity_on_open(verification == Verification::AtOpen)
                .create_with_backend(backend)?;
            Ok(redb)
        })
    }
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
    Error::invalid(
        format!("the registers in {file} are damaged and were left as they are: {why}"),
        "check the disk; then move the data directory away, and join as a new peer with what 'shoal invite' prints at \
         another member: shoal up --invite, or MeshBuilder::invite in Rust. The others hold what it held. \
         A mesh of one needs a backup: shoal restore",
    )
}

fn foreign(what: &str) -> Error {
    Error::invalid(
        format!("the registers in {FILE} are of {what}, this build reads formats {FORMAT_FIRST} to {FORMAT}"),
        "upgrade this peer to the release that wrote them, or give another directory with --dir, or MeshBuilder::dir",
    )
}
