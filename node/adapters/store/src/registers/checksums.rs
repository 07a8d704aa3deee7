//! The checksum of each page of the database's file, so that every read is verified.
//!
//! redb checks its own checksums only in a walk through the whole file, and a commit gives a damaged page that it
//! copies a new, valid checksum. So each page gets a CRC-32 when it is written, or when that walk reads it, and a
//! page that differs later never reaches redb.
//!
//! The checksums are in memory, and take a thousandth of the file's size. Those of a large database are also saved,
//! which spares the next start the walk. The saved file is a hint. It is not synced, and it counts only if it is
//! whole and matches the database's first page, which changes with each commit.

use std::io::{self, ErrorKind};

use parking_lot::{Mutex, MutexGuard};
use shoal_ports::{Disk, DiskFile};

const FILE: &str = "registers.sums";

/// The size of redb's pages. It reads and writes whole ones, except for its header.
pub(super) const PAGE_BYTES: usize = 4096;

/// Stands for the checksum of a page that was neither read nor written. Such a page is free.
const UNKNOWN: u32 = 0;

/// The checksums of one file, by page number.
pub(super) struct Checksums(Mutex<Vec<u32>>);

impl Checksums {
    /// For a file of this length that is new, or that redb is about to verify.
    pub(super) fn unknown(file_bytes: u64) -> Self {
        Self(Mutex::new(vec![UNKNOWN; page_count(file_bytes)]))
    }

    /// Reads the saved checksums. `None` unless they are whole and belong to the present state of `database`.
    pub(super) fn load(disk: &dyn Disk, database: &dyn DiskFile) -> Option<Self> {
        let file = disk.open(FILE, false).ok()?;
        let length = (page_count(database.len().ok()?) + 1) * size_of::<u32>();
        let content = file.read_to_vec(0, length).ok()?;
        let (sums, check) = content.split_last_chunk()?;
        let sums = Vec::from_iter(sums.as_chunks().0.iter().copied().map(u32::from_le_bytes));
        let is_whole = checksum(&content[..length - check.len()]) == u32::from_le_bytes(*check);
        let is_current = sums.first() == Some(&checksum(&database.read_to_vec(0, PAGE_BYTES).ok()?));
        (is_whole && is_current).then(|| Self(Mutex::new(sums)))
    }

    /// Saves the checksums. They must include all pages in use, and no commit may run meanwhile.
    pub(super) fn save(&self, disk: &dyn Disk) -> io::Result<()> {
        let mut content = Vec::from_iter(self.sums().iter().flat_map(|sum| sum.to_le_bytes()));
        content.extend(checksum(&content).to_le_bytes());
        let file = disk.open(FILE, true)?;
        file.write_at(0, &content)?;
        file.set_len(content.len() as u64)
    }

    /// Removes the saved checksums, so that the next start verifies the whole database.
    pub(super) fn remove_saved(disk: &dyn Disk) {
        // If they stay, the next start finds the damage when it reads that page.
        let _ = disk.remove(FILE);
    }

    pub(super) fn file_bytes(&self) -> u64 {
        (self.sums().len() * PAGE_BYTES) as u64
    }

    pub(super) fn resize(&self, file_bytes: u64) {
        self.sums().resize(page_count(file_bytes), UNKNOWN);
    }

    /// Records the whole pages that were written at `offset`.
    pub(super) fn record(&self, offset: u64, pages: &[u8]) {
        for (number, sum) in numbered_checksums(offset, pages) {
            let mut sums = self.sums();
            let count = sums.len().max(number + 1);
            sums.resize(count, UNKNOWN);
            sums[number] = sum;
        }
    }

    /// Verifies the whole pages that redb has read at `offset`, and records those that it reads for the first time.
    pub(super) fn verify(&self, offset: u64, pages: &[u8]) -> io::Result<()> {
        for (number, sum) in numbered_checksums(offset, pages) {
            match self.sums().get_mut(number) {
                Some(known) if *known == UNKNOWN || *known == sum => *known = sum,
                _ => {
                    let why = format!("the page at byte {} does not match its checksum", number * PAGE_BYTES);
                    return Err(io::Error::new(ErrorKind::InvalidData, why));
                }
            }
        }
        Ok(())
    }

    /// Whether all of these pages are as they were last seen.
    pub(super) fn matches(&self, offset: u64, pages: &[u8]) -> bool {
        let is_same = |(number, sum)| self.sums().get(number).is_none_or(|known| [UNKNOWN, sum].contains(known));
        numbered_checksums(offset, pages).all(is_same)
    }

    fn sums(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock()
    }
}

fn numbered_checksums(offset: u64, pages: &[u8]) -> impl Iterator<Item = (usize, u32)> {
    (page_count(offset)..).zip(pages.as_chunks::<PAGE_BYTES>().0.iter().map(|page| checksum(page)))
}

fn checksum(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes).max(UNKNOWN + 1)
}

fn page_count(bytes: u64) -> usize {
    bytes.div_ceil(PAGE_BYTES as u64) as usize
}
