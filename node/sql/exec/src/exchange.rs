//! The exchange keeps a task's output until its consumers have read it.
//!
//! ```text
//!  producer task                          consumer task
//!  plan ─▶ BucketWriter ─▶ TaskOutputs ─▶ (same peer: by reference) ─▶ ExchangeReadExec ─▶ plan
//!             └ spill file        └─ frames ─▶ transport ─▶ frames ──┘
//! ```

mod bucket;
mod compact;
mod fetch;
mod frames;
mod gatherer;
mod inputs;
mod outputs;
mod parts;
mod read;
mod serve;
mod size;
mod sizes;
mod spill;
mod spill_index;

pub(crate) use bucket::BATCH_BYTES_TARGET;
pub use bucket::BucketWriter;
pub(crate) use compact::{compact, without_waste};
pub use fetch::Fetcher;
pub use frames::FrameEncoder;
pub use gatherer::Gatherer;
pub(crate) use gatherer::gather_batches;
pub(crate) use inputs::read_local;
pub use inputs::{InputPortion, ProducerSlice, TaskInputs};
pub use outputs::{TaskOutput, TaskOutputs};
pub(crate) use read::limit_stream;
pub use read::{ExchangeReadExec, GatherOrder};
pub use serve::{is_quick_to_serve, output_frames};
pub use shoal_ports::{BUCKETS_AT_ONCE_MAX, OutputSelection};
pub use size::VIEW_BYTES;
pub(crate) use size::{row_bytes, value_bytes};
pub use sizes::bucket_sizes;
pub use spill::SpillDir;
