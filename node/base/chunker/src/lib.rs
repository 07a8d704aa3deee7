//! Cuts an object's bytes into chunks that end at record boundaries.
//!
//! ```text
//!   bytes ──► cutter(format) ──► chunks whose concatenation is the bytes
//!
//!   text, JSON lines   after the newline nearest the target
//!   CSV                the same, but never inside quotes
//!   Avro               after a block
//!   gzip               after a member, where it is BGZF and says how long that is
//!   zstd, bzip2        after a frame, after a stream
//!   anything else      at the target
//! ```
//!
//! A cut depends on the content alone, never on the pieces in which it came: the same object has the same chunks
//! on every peer. The cutters of Parquet and Arrow IPC need those libraries, and are the engine's.
//!
//! This crate is internal to Shoal and may change in any release.

mod csv;
mod limits;
mod records;
mod scan;
mod spool;
pub mod units;

use std::sync::Arc;

use shoal_ports::Cutter;
use shoal_text::csv::delimiter;
use shoal_types::Format;

pub use limits::CutLimits;
pub use spool::{Spool, SpoolDir, SpoolStorage};

use records::RecordCutter;
use scan::{BoundaryRule, BoundaryScan};
use units::{UnitScan, UnitWalker};

/// Makes a cutter for the object `name`; `None` for Parquet and Arrow IPC.
///
/// A CSV's delimiter is sniffed from its first bytes; the name breaks ties. The cutter spills to `dir`, or else to
/// the system's directory for temporary files.
pub fn cutter(dir: Option<Arc<SpoolDir>>, name: &str, format: Format, limits: CutLimits) -> Option<Box<dyn Cutter>> {
    let limits = limits.clamped();
    Some(match format {
        Format::Csv => Box::new(RecordCutter::new(csv::CsvScan::new(name, limits), limits, dir)),
        Format::Json | Format::Text => by_records(BoundaryRule::Lines, limits, dir),
        Format::Bytes => by_records(BoundaryRule::Anywhere, limits, dir),
        Format::Avro => by_units(units::Avro::default(), limits, dir),
        Format::Gzip => by_units(units::Bgzf, limits, dir),
        Format::Zstd => by_units(units::Zstd::default(), limits, dir),
        Format::Bzip2 => by_units(units::Bzip2::default(), limits, dir),
        Format::Parquet | Format::Arrow => return None,
    })
}

fn by_records(rule: BoundaryRule, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Box<dyn Cutter> {
    Box::new(RecordCutter::new(BoundaryScan::new(rule, limits), limits, dir))
}

/// Makes a cutter for a file that is a sequence of units.
pub fn by_units(units: impl UnitWalker + 'static, limits: CutLimits, dir: Option<Arc<SpoolDir>>) -> Box<dyn Cutter> {
    Box::new(RecordCutter::new(UnitScan::new(units, limits), limits, dir))
}

/// Whether `bytes`, which start at a record boundary, also end at one.
pub fn ends_record(name: &str, format: Format, bytes: &[u8]) -> bool {
    match format {
        Format::Bytes => true,
        Format::Json | Format::Text => scan::ends_record(BoundaryRule::Lines, bytes),
        Format::Csv => {
            scan::ends_record(BoundaryRule::Csv { delimiter: delimiter::separator(name, bytes, true) }, bytes)
        }
        Format::Parquet | Format::Avro | Format::Arrow | Format::Gzip | Format::Zstd | Format::Bzip2 => false,
    }
}
