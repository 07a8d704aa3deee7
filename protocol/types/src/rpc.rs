//! The messages between peers: gossip, calls and flows.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    Ballot, ChunkId, FragmentId, JobDetails, JobId, JobStanding, JobSummary, Layout, LayoutId, MeshId, OutputId,
    PeerCondition, PeerId, PeerInfo, ProgramLog, ProgramReport, RecoveryRecord, RecoveryStats, RegisterEntry,
    RegisterKey, RegisterKind, RegisterOp, RegisterPlace, RegisterReply, RegisterSpan, ReplicationFactor, RoleChange,
    Secrets, StandbyNote, Survivor, TaskSpec, TaskTerms, Transfer,
};

/// A small hint. It is not answered and may be lost; neither data nor jobs depend on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gossip {
    /// A packet of the failure detector.
    Swim(Bytes),
    /// This incarnation of the receiver was declared dead.
    Dead { incarnation: u64 },
    /// A later incarnation of the receiver is known than the one that it uses.
    StaleIncarnation { incarnation: u64 },
    /// This incarnation of the sender is shutting down.
    Leaving { incarnation: u64 },
    /// The attributes of the sender have changed.
    Info(Box<PeerInfo>),
    /// The latest layout that the sender knows.
    Layout { mesh: MeshId, version: u64, replicas: u32 },
    /// The sender belongs to no mesh and wants to join one.
    NotInCluster,
}

/// A small call with a deadline. It is answered by one [`Response`] or an
/// [`Error`](crate::Error).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// The latest committed layout that the receiver knows.
    LayoutGet,
    /// A committed layout that the receiver may not have. `Done` when it, or a later
    /// one, is in force there and on its disk.
    LayoutLearn(Layout),
    /// Whether the receiver has sent everything it holds to the owners of this layout.
    RebalanceStatus(LayoutId),
    /// An operation on a register. The receiver is one of its acceptors under that layout.
    Register {
        layout: LayoutId,
        key: RegisterKey,
        op: RegisterOp,
    },
    /// Registers in the order of their keys, after `after`. A receiver under another
    /// layout refuses.
    RegisterScan {
        layout: LayoutId,
        span: RegisterSpan,
        after: Option<RegisterPlace>,
        limit: u32,
    },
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
    /// Which of these addresses of the sender the receiver can reach, and what time it
    /// is there.
    Examine {
        addresses: Vec<String>,
    },
    /// The secrets that the sender knows. The receiver learns them and answers with its own.
    SecretsLearn(Secrets),
    /// Changes the weight of the receiver, or makes it leave.
    RoleChange(RoleChange),
    /// Jobs that the receiver coordinates, or has coordinated lately.
    JobList,
    /// Whether the receiver coordinates this job now. A peer that retains outputs asks
    /// when it has not heard from the coordinator for a while.
    IsJobRunning {
        job: JobId,
    },
    JobCancel {
        job: JobId,
    },
    /// The job is over: its outputs can be deleted.
    JobRelease {
        job: JobId,
    },
    /// Whether the receiver can leave its mesh for one with this number of replicas: it
    /// holds no name and no chunk, and was not started with another number.
    IsEmpty {
        replicas: u32,
    },
    /// How far the receiver has got with sending data to its owners.
    RecoveryStats,
    /// The state of the receiver's disk and of the replicas on it.
    Condition,
    /// Whether the receiver holds this chunk, whole and synced. A yes replaces an upload,
    /// so it counts as a use of the chunk, unlike [`Request::ChunkHas`]. Answered by
    /// [`Response::Has`] of one.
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
    /// A page of the references that the receiver knows to chunks that the sender owns
    /// under that layout, and to those in `beside`.
    ListReferencedChunks {
        layout: LayoutId,
        beside: Vec<ChunkId>,
        from: ReferencesFrom,
    },
    /// Whether the receiver has deleted all registers that it is no acceptor of under
    /// that layout, which is not joint.
    CleanupStatus(LayoutId),
    /// The Merkle tree over registers that both peers accept under that layout: 256
    /// branches, or the 256 leaves of one.
    RegisterSums {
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
    /// The Merkle tree over chunks that the receiver holds and both peers own under that
    /// layout: 256 branches, or the 256 leaves of one. `total` is the sender's sum.
    ChunkSums {
        layout: LayoutId,
        branch: Option<u8>,
        total: u64,
    },
    /// Whether the receiver's owner lets it run programs. Answered by [`Response::Runs`].
    RunsPrograms,
    /// What programs of the job have written to their standard error at the receiver.
    ProgramLogs {
        job: JobId,
    },
    /// What the programs of a finished job have reported, if the receiver coordinated it.
    ProgramReport {
        job: JobId,
    },
    /// Asks for a job that the receiver coordinates or remembers.
    JobDetails {
        job: JobId,
    },
    /// Whether the receiver coordinates this job, or has ended it.
    JobStanding {
        job: JobId,
    },
    /// The receiver is to take the job over if the sender dies.
    JobStandBy(StandbyNote),
    /// The tasks of a job that wait for a slot at the receiver.
    WaitingTasks {
        job: JobId,
    },
    /// What the receiver knows that a recovery depends on. Answered by [`Response::Survivor`].
    RecoverySurvey,
    /// The receiver stores this record, unless it has a later one. Answered like
    /// [`Request::RecoverySurvey`], once the record is in force.
    RecoveryLearn(Box<RecoveryRecord>),
    /// The receiver, which waits for this layout of a recovery, keeps those of the values that are
    /// newer than its own.
    RecoveryRestore {
        layout: LayoutId,
        entries: Vec<RegisterEntry>,
    },
    /// A hint for a keeper: this live name has changed, or one of its inputs if there is no `version`.
    LiveChanged {
        name: crate::ObjectName,
        version: Option<u64>,
    },
    /// Answered once the receiver knows of a later version of this live name, or after a second.
    LiveWait {
        name: crate::ObjectName,
        version: u64,
    },
    /// Where the receiver serves clients. Answered by [`Response::Faces`].
    Faces,
    /// The keys that have submitted this job, or all jobs that the receiver coordinates or remembers.
    JobKeys {
        job: Option<JobId>,
    },
    /// Like [`Request::RegisterScan`]. The values are [abridged](crate::NameValue::abridged).
    ListNames {
        layout: LayoutId,
        span: RegisterSpan,
        after: Option<RegisterPlace>,
        limit: u32,
    },
    /// Whether the receiver has the connector of a source or sink with these options, and its owner
    /// allows it to dial. Answered by [`Response::Done`], or by the reason why not.
    MayConnect {
        kind: crate::LiveKind,
        options: std::collections::BTreeMap<String, String>,
    },
    /// The job was removed: its coordinator forgets it. Answered by [`Response::Done`].
    JobForget {
        job: JobId,
    },
    /// A page of the chunks that the receiver's writers and readers use, after `after`. Answered by
    /// [`Response::ReferencedChunks`].
    ListHeldChunks {
        after: Option<ChunkId>,
    },
    /// Later answers to [`Request::ListReferencedChunks`] are to show all that the receiver has accepted by now.
    RescanReferences(LayoutId),
    /// The processor time and memory that the receiver uses.
    Usage,
    /// The receiver's links to other peers. It measures their round trips.
    Links,
    /// The plan of a job that the receiver coordinates or remembers, with rows and times.
    JobGraph {
        job: JobId,
    },
    /// The settings that the sender knows. The receiver keeps the later of them and its own, and answers with those.
    SettingsLearn(crate::MeshSettings),
    /// A few peers that are near the receiver. The answer comes from memory, so the call also measures the round trip.
    Neighbours,
    /// Asks to send so many bytes of repair to another site. Answered by [`Response::RetryAfter`].
    RepairQuota {
        bytes: u32,
    },
    /// Whether the receiver meets these needs. It begins to install their packages.
    Fitness(Box<crate::ProgramNeeds>),
    /// The receiver drops the answers that it keeps. Answered by [`Response::Done`].
    AnswersForget,
}

/// Where a page of [`Request::ListReferencedChunks`] begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReferencesFrom {
    /// Chunks that jobs and readers use now, after this one.
    InUse(Option<ChunkId>),
    /// Chunks listed by registers of this kind, after this place.
    Registers(RegisterKind, Option<RegisterPlace>),
}

/// The answer to the [`Request`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    Done,
    Layout(Option<Layout>),
    /// Members that received nothing because they were dead; `None` while data is still
    /// being sent.
    RebalanceStatus(Option<Vec<PeerId>>),
    Register(RegisterReply),
    Entries {
        entries: Vec<RegisterEntry>,
        more: bool,
    },
    Has(Vec<bool>),
    Jobs(Vec<JobSummary>),
    Runs(bool),
    Secrets(Secrets),
    Examined(ExamineReply),
    Empty(bool),
    /// `None` while it sends nothing.
    RecoveryStats(Option<RecoveryStats>),
    Condition(PeerCondition),
    /// The first eight bytes of each chunk's id, and where the next page begins.
    ReferencedChunks {
        chunks: Vec<u64>,
        next: Option<ReferencesFrom>,
    },
    CleanupStatus(bool),
    /// `None` until the receiver has read its registers under that layout.
    RegisterSums(Option<Vec<u64>>),
    /// The ballot that each register has accepted last, and where the next page begins.
    RegisterBallots {
        ballots: Vec<(RegisterKey, Ballot)>,
        next: Option<(RegisterKind, Option<RegisterPlace>)>,
    },
    /// `None` while the receiver has no tree under that layout; empty if the totals are equal.
    ChunkSums(Option<Vec<u64>>),
    ProgramLogs(Vec<ProgramLog>),
    ProgramReport(Option<Box<ProgramReport>>),
    JobDetails(Option<Box<JobDetails>>),
    JobStanding(JobStanding),
    WaitingTasks(Vec<OutputId>),
    Survivor(Box<Survivor>),
    /// `None` until the receiver has published them.
    Faces(Option<crate::Faces>),
    /// `None` for a job that was submitted without a key.
    JobKeys(Vec<(JobId, Option<crate::KeyLabel>)>),
    Usage(crate::PeerUsage),
    Links(Vec<crate::PeerLink>),
    JobGraph(Option<crate::JobGraph>),
    Settings(crate::MeshSettings),
    Neighbours(Vec<PeerId>),
    /// In milliseconds; 0 grants the request.
    RetryAfter(u32),
    Fitness(crate::Fitness),
}

/// The answer to [`Request::Examine`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExamineReply {
    /// The wall clock, in ms since the epoch.
    pub wall_ms: u64,
    /// Addresses that cannot be reached, each with the reason in words.
    pub unreachable: Vec<(String, String)>,
}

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
    /// Runs the task. The receiver answers with one `Result<TaskReport, Error>`, and then
    /// a `ProgramReport` if programs have reported anything. Closing the flow cancels the task.
    TaskRun(TaskSpec),
    /// The receiver's frames: a `Result<(), Error>`, then one bucket of an output.
    OutputGet { output: OutputId, bucket: u32 },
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
    /// Like `OutputGet`, for several outputs in their order, with an empty frame between
    /// two. The flow ends before the empty frame of one that the receiver does not have.
    OutputsGet { outputs: Vec<OutputId>, bucket: u32 },
    /// Like `TaskRun`. Ending the flow cancels the task; if the flow breaks, the task runs on
    /// for the job's next coordinator.
    TaskStart { spec: TaskSpec, terms: TaskTerms },
    /// Like `TaskStart`, for a task that an earlier coordinator has started.
    TaskAwait { output: OutputId, epoch: u32 },
    /// The sender coordinates the job from now on. The receiver's frames: a `Result<u32, Error>`
    /// with the length, then the list of [`Salvage`](crate::Salvage) that it has of this plan.
    JobAdopt { job: JobId, epoch: u32, plan: u32 },
    /// Follows a job that the receiver coordinates, for a client of the sender. Only the
    /// client that has submitted the job gets an answer that is not stored.
    JobFollow { job: JobId, is_submitter: bool },
    /// The receiver's frames: a `Result<(u32, RemoteStats), Error>` with the length and the requests
    /// that it took, then the bytes of the range (start, end), which lies within one block.
    RemoteGet { file: crate::RemoteFile, range: (u64, u64) },
    /// Copies one file. The receiver's frames: a `Result<TransferUpdate, Error>` each second, until
    /// it is done or has failed. Closing the flow stops it.
    Transfer(Transfer),
    /// Deletes the receiver's replicas that nothing refers to, or only counts them. It answers with one
    /// `Result<Garbage, Error>`.
    CollectGarbage { is_dry_run: bool },
    /// Like `TaskStart`, for a job with terms.
    TaskStartWith { spec: TaskSpec, terms: TaskTerms, job_terms: Box<crate::JobTerms> },
    /// One request to the keeper of an answer, and its reply.
    KeptAnswer(crate::ResultKey),
    /// Runs a user's actor for as long as the flow lasts. The sender's frames are its program and then its calls,
    /// and the receiver's are its replies.
    ActorRun,
    /// The first step of an erasure. The receiver answers each step with one `Result<(), Error>`.
    SumRegisters,
    /// The second step of an erasure.
    RepairRegisters,
    /// The last step of an erasure.
    RewriteRegisters,
}

/// Whether a peer has its slot for writing a contended register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegisterSlot {
    /// Others come first.
    Waits,
    Begins,
}
