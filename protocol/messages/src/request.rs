//! The calls between peers.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{
    Caller, ChunkId, InputPin, JobId, JobOptions, Layout, LayoutId, LiveKind, MeshSettings, ObjectName, OutputId,
    PeerId, ProgramNeeds, QuerySource, RecoveryRecord, RegisterEntry, RegisterKey, RegisterKind, RegisterOp,
    RegisterPlace, RegisterSpan, ReplicationFactor, Result, RoleChange, Secrets, Shipment, StandbyNote, wire,
};

use crate::{PromiseHistory, PromiseMark};

/// A small call with a deadline. It is answered by one [`Response`](crate::Response) or an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    // The layout, and the attributes of the mesh
    /// The latest committed layout that the receiver knows.
    LayoutGet,
    /// A committed layout that the receiver may not have. `Done` when it, or a later
    /// one, is in force there and on its disk.
    LayoutLearn(Layout),
    /// Whether the receiver has sent everything it holds to the owners of this layout.
    RebalanceStatus(LayoutId),
    /// Whether the receiver has deleted all registers that it is no acceptor of under
    /// that layout, which is not joint.
    CleanupStatus(LayoutId),
    /// Whether the receiver can leave its mesh for one with this number of replicas: it
    /// holds no name and no chunk, and was not started with another number.
    IsEmpty {
        replicas: u32,
    },
    /// Changes the weight of the receiver, or makes it leave.
    RoleChange(RoleChange),
    /// The secrets that the sender knows. The receiver learns them and answers with its own.
    SecretsLearn(Secrets),
    /// The settings that the sender knows. The receiver keeps the later of them and its own, and answers with those.
    SettingsLearn(MeshSettings),
    /// Asks for the receiver's wall clock.
    Time,
    /// A few peers that are near the receiver. The answer comes from memory, so the call also measures the round trip.
    Neighbours,

    // Registers
    /// An operation on a register. The receiver is one of its acceptors under that layout.
    Register {
        #[serde(with = "wire::packed")]
        layout: LayoutId,
        #[serde(with = "wire::packed")]
        key: RegisterKey,
        #[serde(with = "wire::packed")]
        op: RegisterOp,
    },
    /// Registers in the order of their keys, after `after`. A receiver under another
    /// layout refuses.
    RegisterScan {
        layout: LayoutId,
        span: RegisterSpan,
        after: Option<RegisterPlace>,
        limit: u32,
        detail: ScanDetail,
    },
    /// The Merkle tree over registers that both peers accept under that layout: 256
    /// branches, or the 256 leaves of one.
    RegisterSums {
        #[serde(with = "wire::packed")]
        layout: LayoutId,
        branch: Option<u8>,
    },
    /// The ballots of registers in these leaves, in the order of their keys, after `after`.
    RegisterBallots {
        layout: LayoutId,
        leaves: Vec<u16>,
        kind: RegisterKind,
        after: Option<RegisterPlace>,
    },
    /// Tells a witness how far the caller's disk has come. `witnesses` are all of the caller's.
    Witness {
        history: PromiseHistory,
        witnesses: Vec<PeerId>,
        /// The latest mark that the caller has seen of the receiver.
        seen: Option<PromiseMark>,
        /// For how long the caller has run.
        uptime_ms: u64,
    },
    /// Asks for the receiver's history. It changes nothing, so even a member that was given up is answered.
    History,

    // Recovery of a lost quorum
    /// What the receiver knows that a recovery depends on. Answered by `Response::Survivor`.
    RecoverySurvey,
    /// The receiver stores this record, unless it has a later one. Answered like
    /// [`Request::RecoverySurvey`], once the record is in force.
    RecoveryLearn(Box<RecoveryRecord>),
    /// The receiver, which waits for this layout of a recovery, keeps those of the values that are
    /// newer than its own.
    RecoveryRestore {
        layout: LayoutId,
        #[serde(with = "wire::packed")]
        entries: Vec<RegisterEntry>,
    },

    // Chunks, repair and garbage collection
    /// Which of these chunks the receiver holds.
    ChunkHas {
        chunks: Vec<ChunkId>,
    },
    /// Like [`Request::ChunkHas`], from repair: it also raises the replication factor of
    /// each chunk that the receiver holds to the given one. The receiver may have been
    /// unreachable when that was changed.
    EnsureReplication {
        chunks: Vec<(ChunkId, ReplicationFactor)>,
    },
    /// Whether the receiver holds this chunk, whole and synced. A yes replaces an upload,
    /// so it counts as a use of the chunk, unlike [`Request::ChunkHas`]. Answered by
    /// `Response::Has` of one.
    ReuseChunk {
        chunk: ChunkId,
        copies: ReplicationFactor,
    },
    /// Renews the lease on chunks that the sender is about to list in a manifest.
    /// Returns which of them the receiver holds.
    RenewChunkLease {
        chunks: Vec<ChunkId>,
        copies: ReplicationFactor,
    },
    /// The Merkle tree over chunks that the receiver holds and both peers own under that
    /// layout: 256 branches, or the 256 leaves of one. `total` is the sender's sum.
    ChunkSums {
        #[serde(with = "wire::packed")]
        layout: LayoutId,
        branch: Option<u8>,
        total: u64,
    },
    /// Asks to send so many bytes of repair to another site. Answered by `Response::RetryAfter`.
    RepairQuota {
        bytes: u32,
    },
    /// How far the receiver has got with sending data to its owners.
    RecoveryStats,
    /// A page of the references that the receiver knows to chunks that the sender owns
    /// under that layout, and to those in `beside`.
    ListReferencedChunks {
        layout: LayoutId,
        beside: Vec<ChunkId>,
        from: ReferencesFrom,
    },
    /// A page of the chunks that the receiver's writers and readers use, after `after`. Answered by
    /// `Response::ReferencedChunks`.
    ListHeldChunks {
        after: Option<ChunkId>,
    },
    /// Later answers to [`Request::ListReferencedChunks`] are to show all that the receiver has accepted by now.
    RescanReferences(LayoutId),

    // What a peer can run
    /// What the receiver can do.
    Capabilities,
    /// Asks for the receiver's operating system, processor and C library.
    Platform,
    /// Whether the receiver's owner lets it run programs. Answered by `Response::Runs`.
    RunsPrograms,
    /// Whether the receiver meets these needs. It begins to install their packages.
    Fitness(Box<ProgramNeeds>),
    /// Asks whether the receiver can run shipped code. It fetches and starts the executable to find out.
    ShipmentFitness {
        shipment: Arc<Shipment>,
    },
    /// Whether the receiver has the connector of a source or sink with these options, and its owner
    /// allows it to dial. Answered by `Response::Done`, or by the reason why not.
    MayConnect {
        kind: LiveKind,
        options: BTreeMap<String, String>,
    },

    // Jobs
    /// Jobs that the receiver coordinates, or has coordinated lately.
    JobList,
    /// Asks for a job that the receiver coordinates or remembers.
    JobDetails {
        job: JobId,
    },
    /// The plan of a job that the receiver coordinates or remembers, with rows and times.
    JobGraph {
        job: JobId,
    },
    /// The keys that have submitted this job, or all jobs that the receiver coordinates or remembers.
    JobKeys {
        job: Option<JobId>,
    },
    /// Whether the receiver coordinates this job, or has ended it.
    JobStanding {
        job: JobId,
    },
    /// The receiver is to take the job over if the sender dies.
    JobStandBy(StandbyNote),
    JobCancel {
        job: JobId,
    },
    /// The job is over: its outputs can be deleted.
    JobRelease {
        job: JobId,
    },
    /// The job was removed: its coordinator forgets it. Answered by `Response::Done`.
    JobForget {
        job: JobId,
    },
    /// The tasks of a job that wait for a slot at the receiver.
    WaitingTasks {
        job: JobId,
    },
    /// Has the receiver fetch buckets of outputs before its tasks ask for them. Each has about `bucket_bytes`.
    Prefetch {
        #[serde(with = "wire::packed")]
        outputs: Vec<InputPin>,
        buckets: Range<u32>,
        bucket_bytes: u64,
    },
    /// Frees parts of an answer that the client has read.
    DropOutputs {
        #[serde(with = "wire::packed")]
        outputs: Vec<OutputId>,
    },
    /// What programs of the job have written to their standard error at the receiver.
    ProgramLogs {
        job: JobId,
    },
    /// What the programs of a finished job have reported, if the receiver coordinated it.
    ProgramReport {
        job: JobId,
    },
    /// Has a peer with the engine start the statement that stores or reads rows for the Rust job `owner`.
    QuerySource {
        owner: JobId,
        source: QuerySource,
        options: JobOptions,
    },
    /// Has a peer with the engine start the SQL of an actor.
    ActorJob {
        caller: Caller,
        source: QuerySource,
        title: String,
        options: JobOptions,
    },
    /// The receiver drops the answers that it keeps. Answered by `Response::Done`.
    AnswersForget,

    // Streams
    /// A hint for a keeper: this live name has changed, or one of its inputs if there is no `version`.
    LiveChanged {
        name: ObjectName,
        version: Option<u64>,
    },
    /// Answered once the receiver knows of a later version of this live name, or after a second.
    LiveWait {
        name: ObjectName,
        version: u64,
    },

    // Health and diagnosis
    /// The state of the receiver's disk and of the replicas on it.
    Condition,
    /// Reports why the caller's disk fails or hangs, or that it works again.
    Disk {
        failure: Option<String>,
    },
    /// Which of these addresses of the sender the receiver can reach, and what time it
    /// is there.
    Examine {
        addresses: Vec<String>,
    },
    /// Where the receiver serves clients. Answered by `Response::Faces`.
    Faces,
    /// The processor time and memory that the receiver uses.
    Usage,
    /// The receiver's links to other peers. It measures their round trips.
    Links,

    /// A request of a later release. It is answered with an error of the code `not_supported`.
    #[serde(other)]
    Unknown,
}

impl Request {
    pub fn encode(&self) -> Result<Bytes> {
        wire::named::encode(self)
    }

    /// # Errors
    /// [`Error::BadFrame`](shoal_types::Error::BadFrame) if the frame is no request.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        wire::named::decode(frame)
    }
}

/// How much of each value a [`Request::RegisterScan`] needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScanDetail {
    Whole,
    /// The [contents of small objects](shoal_types::Manifest::inline) may be missing.
    WithoutContents,
    /// [Abridged](shoal_types::NameValue::abridged) values are enough.
    Abridged,
}

/// Where a page of [`Request::ListReferencedChunks`] begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferencesFrom {
    /// Chunks that jobs and readers use now, after this one.
    InUse(Option<ChunkId>),
    /// Chunks listed by registers of this kind, after this place.
    Registers(RegisterKind, Option<RegisterPlace>),
}
