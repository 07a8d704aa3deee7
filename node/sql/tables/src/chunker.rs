//! Cuts objects of any format into chunks: [`shoal_chunker`]'s cutters, and the two that need Arrow's libraries.
//!
//! Parquet is cut between row groups, and its footer is a chunk of its own. Arrow IPC is cut after a record batch.

mod arrow;
mod parquet;
mod parquet_cuts;
#[cfg(test)]
mod spill_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod unit_tests;

use std::sync::Arc;

#[cfg(feature = "avro")]
pub(crate) use shoal_chunker::units::avro_block;
pub(crate) use shoal_chunker::units::avro_bytes;
pub use shoal_chunker::{CutLimits, SpoolDir, ends_record};
use shoal_ports::Cutter;
use shoal_types::Format;

/// Makes a cutter for the object `name`. A CSV's delimiter is sniffed from its first bytes; the name breaks ties.
pub fn cutter(name: &str, format: Format, limits: CutLimits) -> Box<dyn Cutter> {
    cutter_in(None, name, format, limits)
}

/// Like [`cutter`]. It spills to `dir`, or else to the system's directory for temporary files.
pub fn cutter_in(dir: Option<Arc<SpoolDir>>, name: &str, format: Format, limits: CutLimits) -> Box<dyn Cutter> {
    match shoal_chunker::cutter(dir.clone(), name, format, limits) {
        Some(cutter) => cutter,
        None if format == Format::Parquet => Box::new(parquet::ParquetCutter::new(name, limits.clamped(), dir)),
        None => shoal_chunker::by_units(arrow::Arrow::default(), limits.clamped(), dir),
    }
}
