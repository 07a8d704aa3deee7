//! Records how far each log was acknowledged, so that a log that has lost its end is not taken for a shorter one.
//!
//! The file has a slot for the even and one for the odd generation: u64 generation · u32 records · u32 CRC-32. A slot
//! is written after the log's sync, so it is never ahead of the log. It is synced only when a log begins and when
//! the peer stops. So it is exact after the process is killed, and may be behind after a power cut.

use std::io;

use parking_lot::{RwLock, RwLockReadGuard};
use shoal_ports::{Disk, DiskFile};

pub(super) const FILE: &str = "registers.end";

const SLOT_BYTES: usize = 16;

/// A log whose headers and first records have been synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct LogEnd {
    pub(super) generation: u64,
    pub(super) records: u32,
}

/// The file of the ends. Errors in writing it are ignored, because a slot that is behind or invalid is safe.
pub(super) struct LogEnds(RwLock<Box<dyn DiskFile>>);

impl LogEnds {
    pub(super) fn open(disk: &dyn Disk) -> io::Result<Self> {
        disk.open(FILE, true).map(RwLock::new).map(Self)
    }

    /// The valid slots. There are none in a directory of a release before 0.7.0.
    pub(super) fn read(&self) -> Vec<LogEnd> {
        slots(&**self.file()).filter_map(decode).collect()
    }

    /// Writes the file again unless it has `end`, and no damaged slot. Returns whether it did.
    pub(super) fn repair(&self, disk: &dyn Disk, end: LogEnd) -> io::Result<bool> {
        // Opened again, since the file may have been deleted.
        let file = disk.open(FILE, true)?;
        let is_valid = |slot| slot == [0; SLOT_BYTES] || decode(slot).is_some();
        if slots(&*file).all(is_valid) && slots(&*file).any(|slot| slot == encode(end)) {
            return Ok(false);
        }
        file.write_at(offset(end.generation + 1), &[0; SLOT_BYTES])?;
        file.write_at(offset(end.generation), &encode(end))?;
        file.sync().and_then(|()| disk.sync_dir(""))?;
        *self.0.write() = file;
        Ok(true)
    }

    pub(super) fn write(&self, end: LogEnd) {
        let _ = self.file().write_at(offset(end.generation), &encode(end));
    }

    /// States that the next start does not need the log of that generation.
    pub(super) fn clear(&self, generation: u64) {
        let _ = self.file().write_at(offset(generation), &[0; SLOT_BYTES]);
    }

    pub(super) fn sync(&self) {
        let _ = self.file().sync();
    }

    fn file(&self) -> RwLockReadGuard<'_, Box<dyn DiskFile>> {
        self.0.read()
    }
}

fn slots(file: &dyn DiskFile) -> impl Iterator<Item = [u8; SLOT_BYTES]> {
    [0, 1].into_iter().filter_map(|generation| {
        let mut slot = [0; SLOT_BYTES];
        file.read_at(offset(generation), &mut slot).ok().map(|()| slot)
    })
}

fn decode(slot: [u8; SLOT_BYTES]) -> Option<LogEnd> {
    let (generation, rest) = slot.split_first_chunk()?;
    let end = LogEnd { generation: u64::from_le_bytes(*generation), records: u32::from_le_bytes(*rest.first_chunk()?) };
    (encode(end) == slot).then_some(end)
}

fn offset(generation: u64) -> u64 {
    generation % 2 * SLOT_BYTES as u64
}

fn encode(end: LogEnd) -> [u8; SLOT_BYTES] {
    let mut slot = [0; SLOT_BYTES];
    slot[..8].copy_from_slice(&end.generation.to_le_bytes());
    slot[8..12].copy_from_slice(&end.records.to_le_bytes());
    let check = crc32fast::hash(&slot[..12]);
    slot[12..].copy_from_slice(&check.to_le_bytes());
    slot
}
