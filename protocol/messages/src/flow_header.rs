//! The header with which a flow opens. The results and reports in its frames are named frames too.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{
    ChunkId, FragmentId, JobId, OutputId, RegisterKey, RemoteFile, ReplicationFactor, Result, ResultKey, Transfer, wire,
};

use crate::{AdminRequest, OrdersHeader};

/// How a flow of frames begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FlowHeader {
    /// The sender's frames are the chunk. The receiver answers with one `Result<(),
    /// Error>` once it is synced.
    ChunkPut { chunk: ChunkId, bytes: u32, copies: ReplicationFactor },
    /// The receiver's frames: a `Result<u32, Error>` with the length, then the bytes of
    /// the range (start, end), or all.
    ChunkGet { chunk: ChunkId, range: Option<(u32, u32)> },
    /// The receiver's frames: a `Result<u32, Error>` with the length, then a stage's plan
    /// fragment. The length `u32::MAX` refers to another peer that has it.
    FragmentGet { job: JobId, fragment: FragmentId },
    /// Scrubs all replicas of the receiver, with at most this rate. Its frames: a
    /// `Result<ScrubProgress, Error>` about every second; the last one says that it is the
    /// last. Closing the flow stops the scrub.
    Scrub { bytes_per_second: u64 },
    /// Like `ChunkPut`, for a replica that was missing: nobody waits for it, and the
    /// receiver may throttle it. It answers with a `Result<(), Error>` when it is ready
    /// for the bytes.
    ChunkRepair { chunk: ChunkId, bytes: u32, copies: ReplicationFactor },
    /// The receiver's frames: a `Result<SliceProof, Error>`, then the bytes of that slice,
    /// which contains the range (start, end).
    ChunkSlice { chunk: ChunkId, range: (u32, u32) },
    /// Requests a slot for writing a contended register. The receiver's frames: a
    /// `Result<RegisterSlot, Error>` each half second while the sender waits, and one when
    /// its slot begins, which lasts a second. Closing the flow ends either.
    RegisterSlot { key: RegisterKey },
    /// The receiver's frames: a `Result<(), Error>`, then one bucket of each output, with an empty frame between
    /// two. The flow ends before the empty frame of one that the receiver does not have.
    OutputsGet {
        #[serde(with = "wire::packed")]
        outputs: Vec<OutputId>,
        bucket: u32,
    },
    /// Like `OutputsGet`, with its own bucket for each output. One may be named several times.
    OutputParts {
        #[serde(with = "wire::packed")]
        parts: Vec<(OutputId, u32)>,
    },
    /// A coordinator gives the receiver its tasks.
    Orders(#[serde(with = "wire::packed")] Box<OrdersHeader>),
    /// Waits for a task that an earlier coordinator has started. The receiver answers with one
    /// `Result<TaskReport, Error>`, and then a `ProgramReport` if programs have reported anything. Ending the flow
    /// cancels the task; if the flow breaks, the task runs on.
    TaskAwait { output: OutputId, epoch: u32 },
    /// The sender coordinates the job from now on. The receiver's frames: a `Result<u32, Error>`
    /// with the length, then the list of [`Salvage`](shoal_types::Salvage) that it has of this plan.
    JobAdopt { job: JobId, epoch: u32, plan: u32 },
    /// Follows a job that the receiver coordinates, for a client of the sender. Only the
    /// client that has submitted the job gets an answer that is not stored.
    JobFollow { job: JobId, is_submitter: bool },
    /// The receiver's frames: a `Result<(u32, RemoteStats), Error>` with the length and the requests
    /// that it took, then the bytes of the range (start, end), which lies within one block.
    RemoteGet { file: RemoteFile, range: (u64, u64) },
    /// Copies one file. The receiver's frames: a `Result<TransferUpdate, Error>` each second, until
    /// it is done or has failed. Closing the flow stops it.
    Transfer(Transfer),
    /// Deletes the receiver's replicas that nothing refers to, or only counts them. It answers with one
    /// `Result<Garbage, Error>`.
    CollectGarbage { is_dry_run: bool },
    /// One request to the keeper of an answer, and its reply.
    KeptAnswer(ResultKey),
    /// Runs a user's actor for as long as the flow lasts. The sender's frames are its program and then its calls,
    /// and the receiver's are its replies.
    ActorRun,
    /// The first step of an erasure. The receiver answers each step with one `Result<(), Error>`.
    SumRegisters,
    /// The second step of an erasure.
    RepairRegisters,
    /// The last step of an erasure.
    RewriteRegisters,
    /// One request to a named actor, and its answer. Only peers of one release host actors for each other.
    NamedActor,
    /// One request for a value that a program has left. The answer is a result, followed by the value's bytes.
    Value,
    /// One request of a Rust program to a peer with the engine. The flow ends with the answer, or cancels it.
    Engine,
    /// Tries whether long packets pass. The receiver sends the padding back.
    Echo { padding: Bytes },
    /// An operator's request. Each frame of the answer is a `Result<AdminReply, Error>`.
    Admin(AdminRequest),
    /// A flow of a later release. It is answered with an error of the code `not_supported`.
    #[serde(other)]
    Unknown,
}

/// How a flow uses a relay. Each class has its own limit, so that requests cannot starve the data that they wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlowClass {
    /// It stays open while the receiver works, which may take further flows.
    LongRequest,
    /// It moves bytes, and waits for no other flow.
    Data,
}

impl FlowHeader {
    pub fn encode(&self) -> Result<Bytes> {
        wire::named::encode(self)
    }

    /// # Errors
    /// [`Error::BadFrame`](shoal_types::Error::BadFrame) if the frame is no header.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        wire::named::decode(frame)
    }

    pub fn class(&self) -> FlowClass {
        match self {
            Self::Orders(_)
            | Self::TaskAwait { .. }
            | Self::ActorRun
            | Self::NamedActor
            | Self::Engine
            | Self::KeptAnswer(_)
            | Self::JobFollow { .. }
            | Self::JobAdopt { .. }
            | Self::RegisterSlot { .. }
            | Self::Transfer(_)
            | Self::Scrub { .. }
            | Self::SumRegisters
            | Self::RepairRegisters
            | Self::RewriteRegisters
            | Self::CollectGarbage { .. }
            | Self::Admin(_) => FlowClass::LongRequest,
            Self::ChunkPut { .. }
            | Self::ChunkRepair { .. }
            | Self::ChunkGet { .. }
            | Self::ChunkSlice { .. }
            | Self::FragmentGet { .. }
            | Self::OutputsGet { .. }
            | Self::OutputParts { .. }
            | Self::RemoteGet { .. }
            | Self::Value
            | Self::Echo { .. }
            | Self::Unknown => FlowClass::Data,
        }
    }
}

/// Whether a peer has its slot for writing a contended register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegisterSlot {
    /// Others come first.
    Waits,
    Begins,
}
