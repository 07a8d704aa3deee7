//! The requests that open a channel, and what follows each of them.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_runtime::{ActorRequest, TurnInput};
use shoal_types::{ChunkId, ChunkRef, JobId, Manifest, OutputId, PeerId, RemoteFile, RustJob, Shipment, TaskSpec};

/// The worker's first message. Both ends must agree on it, because any release may change the other messages.
pub const VERSION: &str = concat!("Shoal ", env!("CARGO_PKG_VERSION"), ", worker protocol 1");

/// Holds the worker's process id, so that the processes which inherit the variable do not become workers.
pub const PID_VARIABLE: &str = "SHOAL_WORKER";

/// The peer's reply to [`VERSION`]. The worker answers it with the fingerprint of its registry.
#[derive(Debug, Serialize, Deserialize)]
pub struct Setup {
    pub peer: PeerId,
    pub shipment: Arc<Shipment>,
    pub slots: u32,
    /// The worker's [`TaskComputeConfig::memory_bytes`](crate::TaskComputeConfig::memory_bytes).
    pub memory_bytes: u64,
}

/// A request of the peer.
#[derive(Debug, Serialize, Deserialize)]
pub enum Call {
    /// A fragment, the task's part, a pipeline's arguments and the thousandths of its GPUs follow. The answer is the
    /// report with the counters and the number of buckets, and a sequence of frames for each bucket.
    Task(TaskSpec),
    /// The answer is a `TurnOutput`.
    Turn(Box<TurnInput>),
    /// Drops the graph of a job. It has no answer.
    Forget(JobId),
}

/// A request of the worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum Callback {
    /// A request for the task that runs on the channel `call`.
    Task { call: u64, request: TaskCallback },
    /// The content follows, and the answer lists the chunk. The peer holds it until the channel is closed.
    PutTemporary,
    /// The answer is the content.
    GetChunk { chunk: ChunkId, is_temporary: bool },
    /// The answer is a `bool`.
    IsDeleted(ChunkId),
    /// The answer lists those that no peer holds.
    Unheld(Vec<ChunkId>),
    /// Has the peer hold chunks until the job is released. The answer is `()`.
    KeepForJob { job: JobId, chunks: Vec<ChunkRef> },
    /// The answer is a sequence with the object's bytes.
    GetObject(String),
    /// The answer is a sequence with the frames of the job's answer. Closing the channel cancels the job.
    RunJob(Box<RustJob>),
    /// The answer is an `ActorAnswer`.
    AskActor(Box<ActorRequest>),
}

/// A method of a task's `TaskIo`.
#[derive(Debug, Serialize, Deserialize)]
pub enum TaskCallback {
    /// The answer says whether the chunk was local, and its bytes follow.
    ReadChunk { chunk: ChunkId, range: Option<(u32, u32)> },
    /// The answer is a sequence of frames, with an empty frame between two outputs.
    Fetch { holder: PeerId, outputs: Vec<OutputId>, bucket: u32 },
    /// A sequence with the object's bytes follows, and the answer is its manifest.
    Store { folder: String, name: String },
    /// It is answered like `ReadChunk`.
    ReadRemote { file: RemoteFile, range: Range<u64> },
    /// The answer is a sequence of blocks.
    ScanBlocks { fragment: Bytes },
    /// The answer is `()`.
    PublishOne { folder: String, name: String, manifest: Box<Manifest> },
}
