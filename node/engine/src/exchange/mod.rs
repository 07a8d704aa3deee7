//! The exchange: what a task makes, kept until its consumers have read it.
//!
//! ```text
//!  producer task                      consumer task
//!  plan ─▶ BucketWriter ─▶ Outputs ─▶ (same peer: by reference) ─▶ ExchangeReadExec ─▶ plan
//!             └ spill file    └─ frames ─▶ transport ─▶ frames ──┘
//! ```

mod answer;
mod borders;
mod bucket;
mod compact;
mod fetch;
mod frames;
mod inputs;
mod outputs;
mod read;
mod size;
mod spill;

pub use answer::{AnswerReader, read_frames};
pub(crate) use answer::{CONTINUATION, METADATA_BYTES_MAX, PREFIX_BYTES, lengths};
pub(crate) use bucket::{BATCH_BYTES_TARGET, BucketWriter};
pub(crate) use compact::compact;
#[cfg(test)]
pub(crate) use frames::FrameEncoder;
pub(crate) use frames::output_frames;
pub(crate) use inputs::{TaskInputs, local};
pub(crate) use outputs::{KEYS_BUCKET, Output, Outputs};
pub(crate) use read::{ExchangeReadExec, Gather, limited};
pub(crate) use size::{VIEW_BYTES, row_bytes, value_bytes};
pub(crate) use spill::SpillDir;
