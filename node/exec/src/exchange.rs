//! The exchange keeps a task's output until its consumers have read it.
//!
//! ```text
//!  producer task                      consumer task
//!  plan ─▶ BucketWriter ─▶ Outputs ─▶ (same peer: by reference) ─▶ ExchangeReadExec ─▶ plan
//!             └ spill file    └─ frames ─▶ transport ─▶ frames ──┘
//! ```

mod batch_boundaries;
mod bucket;
mod compact;
mod fetch;
mod frames;
mod inputs;
mod outputs;
mod read;
mod size;
mod spill;

pub(crate) use bucket::BATCH_BYTES_TARGET;
pub use bucket::BucketWriter;
pub(crate) use compact::compact;
pub use frames::{FrameEncoder, output_frames};
pub use inputs::TaskInputs;
pub(crate) use inputs::read_local;
pub use outputs::{KEYS_BUCKET, Output, Outputs};
pub(crate) use read::limit_stream;
pub use read::{ExchangeReadExec, Gather};
pub use size::VIEW_BYTES;
pub(crate) use size::{row_bytes, value_bytes};
pub use spill::SpillDir;
