//! The exchange keeps a task's output until its consumers have read it.
//!
//! ```text
//!  producer task                      consumer task
//!  plan ─▶ BucketWriter ─▶ Outputs ─▶ (same peer: by reference) ─▶ ExchangeReadExec ─▶ plan
//!             └ spill file    └─ frames ─▶ transport ─▶ frames ──┘
//! ```

mod bucket;
mod compact;
mod fetch;
mod frames;
mod gatherer;
mod inputs;
mod outputs;
mod packing;
mod parts;
mod read;
mod selection;
mod serve;
mod size;
mod sizes;
mod spill;
mod spill_index;

pub(crate) use bucket::BATCH_BYTES_TARGET;
pub use bucket::BucketWriter;
pub(crate) use compact::compact;
pub use fetch::Fetcher;
pub use frames::FrameEncoder;
pub use gatherer::Gatherer;
pub(crate) use inputs::read_local;
pub use inputs::{Portion, Slice, TaskInputs};
pub use outputs::{Output, Outputs};
pub(crate) use read::limit_stream;
pub use read::{ExchangeReadExec, Gather};
pub use selection::{BUCKETS_AT_ONCE_MAX, Selection};
pub use serve::{is_quick_to_serve, output_frames};
pub use size::VIEW_BYTES;
pub(crate) use size::{row_bytes, value_bytes};
pub use sizes::bucket_sizes;
pub use spill::SpillDir;
