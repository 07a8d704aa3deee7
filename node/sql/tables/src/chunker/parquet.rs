//! Spools a Parquet file and cuts it by its footer.

use std::collections::VecDeque;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parquet::errors::ParquetError;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use shoal_arrow::parquet_footer::read_footer;
use shoal_chunker::{CutLimits, Spool, SpoolDir, SpoolStorage};
use shoal_ports::{Cut, Cutter, CutterMemory};
use shoal_types::{Error, Format, Result};

use super::parquet_cuts::{Extent, cuts};

/// Cuts a Parquet file between its row groups.
///
/// Only the footer gives their offsets, so the file is spooled and all chunks come out at the end.
pub(super) struct ParquetCutter {
    name: String,
    limits: CutLimits,
    spool: Spool,
    state: CutterState,
}

enum CutterState {
    TakingIn,
    GivingOut(VecDeque<Range<u64>>),
    /// The file is not Parquet. Its bytes go through another cutter, which has seen them up to `at`.
    Plain {
        cutter: Box<dyn Cutter>,
        at: u64,
    },
}

const MAGIC: &[u8] = b"PAR1";
const MAGIC_ENCRYPTED: &[u8] = b"PARE";

/// The footer's length and the magic.
const TAIL_BYTES: u64 = 8;

impl ParquetCutter {
    /// A file up to this size is spooled in memory.
    const SPOOL_MEMORY_BYTES_MAX: usize = 64 << 20;

    /// The longest footer that is parsed: decoding it takes some times its size.
    const FOOTER_BYTES_MAX: u64 = 256 << 20;

    /// A file that turns out not to be Parquet goes to the plain cutter in pieces of this size.
    const PLAIN_PIECE_BYTES: u64 = 1 << 20;

    pub(super) fn new(name: &str, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Self {
        Self { spool: Spool::new(Self::SPOOL_MEMORY_BYTES_MAX, dir), ..Self::with_memory(name, limits, 0) }
    }

    pub(super) fn with_memory(name: &str, limits: CutLimits, memory_bytes_max: usize) -> Self {
        Self { name: name.to_owned(), limits, spool: Spool::new(memory_bytes_max, None), state: CutterState::TakingIn }
    }

    /// Returns the remaining cuts. The first call plans them, and needs the whole file.
    fn remaining_cuts(&mut self) -> Result<&mut VecDeque<Range<u64>>> {
        if let CutterState::TakingIn = self.state {
            let cuts = if self.spool.is_empty() { VecDeque::new() } else { self.plan()? };
            self.state = CutterState::GivingOut(cuts);
        }
        match &mut self.state {
            CutterState::GivingOut(cuts) => Ok(cuts),
            CutterState::TakingIn | CutterState::Plain { .. } => {
                Err(Error::bug("a Parquet file without a plan of its cuts"))
            }
        }
    }

    fn plan(&mut self) -> Result<VecDeque<Range<u64>>> {
        let len = self.spool.len();
        if len < MAGIC.len() as u64 + TAIL_BYTES {
            return Err(self.bad("it is too short to be a Parquet file"));
        }
        self.check_magic()?;
        let tail = self.spool.read(len - TAIL_BYTES, len)?;
        let (footer_bytes, magic) = tail.split_at(4);
        if magic != MAGIC {
            return Err(self.bad(if magic == MAGIC_ENCRYPTED {
                ENCRYPTED
            } else {
                "it does not end as a Parquet file: it was cut short, perhaps"
            }));
        }
        let footer_bytes = footer_bytes.try_into().map_or(0, u32::from_le_bytes);
        let Some(footer) = (len - TAIL_BYTES).checked_sub(u64::from(footer_bytes)) else {
            return Err(self.bad("its footer is longer than the file"));
        };
        if u64::from(footer_bytes) > Self::FOOTER_BYTES_MAX {
            return Err(self.bad("its footer is longer than 256 MiB"));
        }
        // The bytes are untrusted: an assertion in the decoder must not end the process.
        let metadata = catch_unwind(AssertUnwindSafe(|| spooled_footer(&mut self.spool)))
            .map_err(|_| self.bad("its footer contradicts itself"))?
            .map_err(|error| self.bad(&format!("its footer cannot be read: {error}")))?;
        let groups = self.extents(&metadata, footer)?;
        Ok(cuts(&groups, len, &self.limits).into())
    }

    /// Returns the extents of each row group's columns. Fails if one does not lie before the footer.
    fn extents(&self, metadata: &ParquetMetaData, footer: u64) -> Result<Vec<Vec<Extent>>> {
        let mut groups = Vec::with_capacity(metadata.num_row_groups());
        // A row group without rows has no data page, and so no offset of one.
        for (number, group) in metadata.row_groups().iter().enumerate().filter(|(_, group)| group.num_rows() != 0) {
            let mut columns = Vec::with_capacity(group.num_columns());
            for column in group.columns() {
                // Some writers store 0 when there is no dictionary.
                let data = column.data_page_offset();
                let start =
                    column.dictionary_page_offset().filter(|page| *page > 0).map_or(data, |page| page.min(data));
                let extent = u64::try_from(start).ok().zip(u64::try_from(column.compressed_size()).ok());
                let extent = extent.and_then(|(start, bytes)| Some(Extent { start, end: start.checked_add(bytes)? }));
                match extent {
                    Some(extent) if extent.start >= MAGIC.len() as u64 && extent.end <= footer => columns.push(extent),
                    _ => return Err(self.bad(&format!("row group {number} is not within the file"))),
                }
            }
            groups.push(columns);
        }
        Ok(groups)
    }

    fn check_magic(&mut self) -> Result<()> {
        let head = self.spool.read(0, MAGIC.len() as u64)?;
        match &head[..] {
            MAGIC => Ok(()),
            MAGIC_ENCRYPTED => Err(self.bad(ENCRYPTED)),
            _ => Err(self.bad("it does not begin as a Parquet file")),
        }
    }

    fn bad(&self, what: &str) -> Error {
        Error::BadData {
            object: self.name.clone(),
            what: what.to_owned(),
            hint: "store it as plain bytes with --format bytes".into(),
        }
    }
}

const ENCRYPTED: &str = "its footer is encrypted";

impl Cutter for ParquetCutter {
    fn push(&mut self, bytes: Bytes) -> Result<Vec<Cut>> {
        let magic = MAGIC.len() as u64;
        let begins = self.spool.len() < magic;
        self.spool.push(&bytes)?;
        // Reject a file with the wrong magic now, instead of spooling all of it.
        if begins && self.spool.len() >= magic {
            self.check_magic()?;
        }
        Ok(Vec::new())
    }

    fn finish(&mut self) -> Result<Vec<Cut>> {
        if let CutterState::Plain { cutter, at } = &mut self.state {
            while *at < self.spool.len() {
                let end = self.spool.len().min(*at + Self::PLAIN_PIECE_BYTES);
                let cuts = cutter.push(self.spool.read(*at, end)?)?;
                *at = end;
                if !cuts.is_empty() {
                    return Ok(cuts);
                }
            }
            return cutter.finish();
        }
        match self.remaining_cuts()?.pop_front() {
            Some(cut) => Ok(vec![self.spool.read(cut.start, cut.end)?]),
            None => Ok(Vec::new()),
        }
    }

    fn memory(&self) -> CutterMemory {
        if let Some(held_bytes) = self.spool.memory_bytes() {
            return CutterMemory::in_memory(held_bytes);
        }
        let next = match &self.state {
            CutterState::GivingOut(cuts) => cuts.front().map_or(0, |cut| cut.end - cut.start),
            CutterState::TakingIn | CutterState::Plain { .. } => self.spool.len().min(self.limits.max_bytes as u64),
        };
        CutterMemory::on_disk(next as usize, false)
    }

    fn spill(&mut self, next: &[Bytes]) -> Result<()> {
        self.spool.spill()?;
        next.iter().try_for_each(|bytes| self.push(bytes.clone()).map(drop))
    }

    fn turn_plain(&mut self) -> bool {
        // No chunk is returned before the cuts are planned, so the cutter can start over.
        if let CutterState::TakingIn = self.state {
            self.state = CutterState::Plain { cutter: super::cutter(&self.name, Format::Bytes, self.limits), at: 0 };
        }
        matches!(self.state, CutterState::Plain { .. })
    }
}

/// Parses the Parquet footer at the end of a spool.
fn spooled_footer(spool: &mut Spool) -> Result<ParquetMetaData, ParquetError> {
    match spool.storage() {
        SpoolStorage::Memory(memory) => lend_bytes(memory, |bytes| read_footer(bytes, PageIndexPolicy::Skip)),
        SpoolStorage::File(file) => read_footer(file, PageIndexPolicy::Skip),
    }
}

/// Lends the buffer to `read` as shared bytes. Restores it even after a panic, because a file that turns out not to be
/// Parquet must still be stored.
fn lend_bytes<T>(memory: &mut BytesMut, read: impl FnOnce(&Bytes) -> T) -> T {
    let bytes = std::mem::take(memory).freeze();
    let answer = catch_unwind(AssertUnwindSafe(|| read(&bytes)));
    *memory = bytes.try_into_mut().unwrap_or_else(|bytes| BytesMut::from(&bytes[..]));
    answer.unwrap_or_else(|panic| resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;

    // A panic must not lose the bytes: storing them as plain bytes would fail with a range outside the spool.
    #[test]
    fn a_decoder_that_panics_leaves_the_bytes() {
        let mut spool = Spool::new(100, None);
        spool.push(b"PAR1 or so").unwrap();
        let SpoolStorage::Memory(memory) = spool.storage() else { panic!("it is small") };
        let caught = catch_unwind(AssertUnwindSafe(|| lend_bytes(memory, |_| resume_unwind(Box::new("odd")))));
        assert!(caught.is_err());
        assert_eq!(spool.read(0, 4).unwrap(), "PAR1");
    }
}
