//! Reads the tail of a file: its postscript, and the footer with its types and stripes.

use std::ops::Range;

use arrow::datatypes::{DataType, Schema};
use bytes::Bytes;
use prost::Message;

use crate::budget::Budget;
use crate::compression::Compression;
use crate::error::{OrcError, Result, damaged};
use crate::messages::{Footer, PostScript, StripeInformation};
use crate::schema::{ColumnKind, ColumnType};
use crate::time::Calendar;

/// The first bytes of a file.
pub const MAGIC: &[u8] = b"ORC";

/// A decoded footer takes at most about this many times its bytes.
const FOOTER_GROWTH: usize = 64;

#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct OrcOptions {
    /// The most memory for a stripe's wanted streams, blocks and dictionaries. One row may take a quarter as much.
    pub bytes_max: usize,
    pub batch_rows: usize,
    /// A batch has fewer rows if it would take more than this.
    pub batch_bytes: usize,
    /// Whether `TIMESTAMP` gives the instant that was written, and not what the writer's clock showed.
    pub has_instants: bool,
}

impl OrcOptions {
    pub fn new(bytes_max: usize, batch_rows: usize, batch_bytes: usize) -> Self {
        Self { bytes_max, batch_rows, batch_bytes, has_instants: false }
    }

    fn footer_budget(self) -> Budget {
        Budget::new("a footer", self.bytes_max / FOOTER_GROWTH)
    }
}

pub struct OrcFile {
    pub schema: Schema,
    /// In the order of their bytes, without overlaps.
    pub stripes: Vec<Stripe>,
    pub(crate) columns: Vec<ColumnType>,
    pub(crate) compression: Compression,
    pub(crate) calendar: Calendar,
    pub(crate) options: OrcOptions,
}

/// Rows that can be read by themselves. Their streams lie between `start` and `footer`.
#[derive(Debug, Clone)]
pub struct Stripe {
    pub start: u64,
    pub footer: Range<u64>,
    pub rows: u32,
}

impl OrcFile {
    /// Returns how many of a file's last bytes [`OrcFile::parse`] needs. `end` has the last 256 at least, or all.
    pub fn tail_bytes(end: &[u8], options: OrcOptions) -> Result<u64> {
        let (postscript, before) = split_postscript(end)?;
        options.footer_budget().charge(1, postscript.footer_length as usize)?;
        Ok((end.len() - before.len()) as u64 + postscript.footer_length)
    }

    pub fn parse(tail: &Bytes, file_bytes: u64, options: OrcOptions) -> Result<Self> {
        let (postscript, before) = split_postscript(tail)?;
        if postscript.version.first().is_some_and(|major| *major > 0) {
            return Err(OrcError::Unsupported("a format version after 0.12".into()));
        }
        let compression = Compression::of(&postscript)?;
        let start = before.len().checked_sub(postscript.footer_length as usize);
        let start = start.ok_or_else(|| damaged("it is shorter than its footer"))?;
        let footer: Footer = decode_footer(tail.slice(start..before.len()), compression, options)?;
        if !footer.encryption.is_empty() {
            return Err(OrcError::Unsupported("encrypted columns".into()));
        }
        let root = ColumnType::root(&footer.types, options.has_instants)?;
        let (ColumnKind::Struct, DataType::Struct(fields)) = (root.kind, root.data_type) else {
            return Err(OrcError::Unsupported("rows that are no structs".into()));
        };
        let (stripes, calendar) = (stripes(&footer, file_bytes, options)?, Calendar::of(&footer));
        Ok(Self { schema: Schema::new(fields), stripes, columns: root.children, compression, calendar, options })
    }
}

/// Returns the postscript, and the bytes before it.
fn split_postscript(end: &[u8]) -> Result<(PostScript, &[u8])> {
    let split = || {
        let (length, rest) = end.split_last()?;
        let (before, bytes) = rest.split_at(rest.len().checked_sub(usize::from(*length))?);
        Some((PostScript::decode(bytes).ok().filter(|postscript| postscript.footer_length > 0)?, before))
    };
    split().ok_or_else(|| damaged("it does not end with a postscript"))
}

fn stripes(footer: &Footer, file_bytes: u64, options: OrcOptions) -> Result<Vec<Stripe>> {
    let mut end = 0;
    let stripe = |stored: &StripeInformation| {
        let start = stored.offset.saturating_add(stored.index_length).saturating_add(stored.data_length);
        let footer = start..start.saturating_add(stored.footer_length);
        if stored.offset < end || footer.is_empty() || footer.end > file_bytes {
            return Err(damaged("a stripe lies outside the file, or within another"));
        }
        options.footer_budget().charge(1, stored.footer_length as usize)?;
        end = footer.end;
        let rows = stored.rows.try_into().map_err(|_| damaged("a stripe has more than 2^32 rows"))?;
        Ok(Stripe { start: stored.offset, footer, rows })
    };
    let stripes = footer.stripes.iter().filter(|stored| stored.rows > 0).map(stripe).collect::<Result<Vec<_>>>()?;
    let rows: u64 = stripes.iter().map(|stripe| u64::from(stripe.rows)).sum();
    if footer.rows.is_some_and(|said| said != rows) {
        return Err(damaged("its stripes do not have the rows that its footer says"));
    }
    Ok(stripes)
}

/// Unpacks and decodes the footer of a file or a stripe.
pub(crate) fn decode_footer<M: Message + Default>(
    mut packed: Bytes,
    compression: Compression,
    options: OrcOptions,
) -> Result<M> {
    let (mut bytes, budget) = (Vec::new(), options.footer_budget());
    while !packed.is_empty() {
        let (block, _) = compression.next_block(&mut packed)?;
        budget.charge(1, block.len())?;
        bytes.extend_from_slice(&block);
    }
    M::decode(&bytes[..]).map_err(|_| damaged("a footer is malformed"))
}
