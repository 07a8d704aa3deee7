//! Cuts an object's bytes into chunks that end at record boundaries.
//!
//! ```text
//!   bytes ──► cutter(format) ──► chunks whose concatenation is the bytes
//!
//!   text, JSON lines   after the newline nearest the target
//!   CSV                the same, but never inside quotes
//!   Parquet            between row groups; the footer is a chunk of its own
//!   Avro, Arrow IPC    after a block, after a record batch
//!   gzip               after a member, where it is BGZF and says how long that is
//!   zstd, bzip2        after a frame, after a stream
//!   anything else      at the target
//! ```
//!
//! A cut depends on the content alone, never on the pieces in which it came:
//! the same object has the same chunks whoever puts it.

mod csv;
mod limits;
mod parquet;
mod parquet_cuts;
mod records;
mod scan;
#[cfg(test)]
mod spill_tests;
mod spool;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unit_tests;
mod units;

use std::sync::Arc;

use shoal_ports::Cutter;
use shoal_types::Format;

pub use limits::CutLimits;
pub use spool::SpoolDir;

use crate::csv::separator;
use records::RecordCutter;
use scan::{BoundaryRule, BoundaryScan};
#[cfg(feature = "avro")]
pub(crate) use units::avro_block;
pub(crate) use units::avro_bytes;
use units::{UnitScan, UnitWalker};

/// Makes a cutter for the object `name`. A CSV's delimiter is sniffed from its first bytes; the name breaks ties.
pub fn cutter(name: &str, format: Format, limits: CutLimits) -> Box<dyn Cutter> {
    cutter_in(None, name, format, limits)
}

/// Like [`cutter`]. It spills to `dir`, or else to the system's directory for temporary files.
pub fn cutter_in(dir: Option<Arc<SpoolDir>>, name: &str, format: Format, limits: CutLimits) -> Box<dyn Cutter> {
    let max_bytes = limits.max_bytes.max(1);
    let target_bytes = limits.target_bytes.clamp(1, max_bytes);
    let limits = CutLimits { target_bytes, max_bytes, min_bytes: limits.min_bytes.clamp(1, target_bytes) };
    match format {
        Format::Parquet => Box::new(parquet::ParquetCutter::new(name, limits, dir)),
        Format::Csv => Box::new(RecordCutter::new(csv::CsvScan::new(name, limits), limits, dir)),
        Format::Json | Format::Text => by_records(BoundaryRule::Lines, limits, dir),
        Format::Bytes => by_records(BoundaryRule::Anywhere, limits, dir),
        Format::Avro => by_units(units::Avro::default(), limits, dir),
        Format::Arrow => by_units(units::Arrow::default(), limits, dir),
        Format::Gzip => by_units(units::Bgzf, limits, dir),
        Format::Zstd => by_units(units::Zstd::default(), limits, dir),
        Format::Bzip2 => by_units(units::Bzip2::default(), limits, dir),
    }
}

fn by_records(rule: BoundaryRule, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Box<dyn Cutter> {
    Box::new(RecordCutter::new(BoundaryScan::new(rule, limits), limits, dir))
}

fn by_units(units: impl UnitWalker + 'static, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Box<dyn Cutter> {
    Box::new(RecordCutter::new(UnitScan::new(units, limits), limits, dir))
}

/// Whether `bytes`, which start at a record boundary, also end at one.
pub fn ends_record(name: &str, format: Format, bytes: &[u8]) -> bool {
    match format {
        Format::Bytes => true,
        Format::Json | Format::Text => scan::ends_record(BoundaryRule::Lines, bytes),
        Format::Csv => scan::ends_record(BoundaryRule::Csv { delimiter: separator(name, bytes, true) }, bytes),
        Format::Parquet | Format::Avro | Format::Arrow | Format::Gzip | Format::Zstd | Format::Bzip2 => false,
    }
}
