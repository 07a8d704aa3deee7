//! The answers to calls.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{
    Ballot, Faces, Fitness, JobDetails, JobGraph, JobId, JobStanding, JobSummary, KeyLabel, Layout, MeshSettings,
    OutputId, PeerCondition, PeerId, PeerLink, PeerUsage, ProgramLog, ProgramReport, RecoveryStats, RegisterEntry,
    RegisterKey, RegisterKind, RegisterPlace, RegisterReply, Result, Secrets, Survivor, wire,
};

use crate::{Capabilities, HostPlatform, PromiseHistory, PromiseMark, ReferencesFrom};

/// The answer to the [`Request`](crate::Request) of the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    Done,
    Layout(Option<Layout>),
    /// Members that received nothing because they were dead; `None` while data is still
    /// being sent.
    RebalanceStatus(Option<Vec<PeerId>>),
    Register(#[serde(with = "wire::packed")] RegisterReply),
    Entries {
        #[serde(with = "wire::packed")]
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
        #[serde(with = "wire::packed")]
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
    Faces(Option<Faces>),
    /// `None` for a job that was submitted without a key.
    JobKeys(Vec<(JobId, Option<KeyLabel>)>),
    Usage(PeerUsage),
    Links(Vec<PeerLink>),
    JobGraph(Option<JobGraph>),
    Settings(MeshSettings),
    Neighbours(Vec<PeerId>),
    /// In milliseconds; 0 grants the request.
    RetryAfter(u32),
    Fitness(Fitness),
    Capabilities(Capabilities),
    /// The latest mark that the receiver has seen of the caller, and the witnesses that it takes for alive.
    Witness {
        seen: Option<PromiseMark>,
        alive: Vec<PeerId>,
        /// The receiver's own history and uptime.
        history: PromiseHistory,
        uptime_ms: u64,
    },
    History(PromiseHistory),
    /// The machine's own clock, and the mesh time if the receiver knows it, in ms since the epoch.
    Time {
        machine_ms: u64,
        agreed_ms: Option<u64>,
    },
    /// The job that the request has started.
    Job(JobId),
    Platform(HostPlatform),
}

impl Response {
    pub fn encode(answer: &Result<Self>) -> Result<Bytes> {
        wire::named::encode(answer)
    }

    /// # Errors
    /// The receiver's error, or [`Error::BadFrame`](shoal_types::Error::BadFrame) if the frame is no answer.
    pub fn decode(frame: &[u8]) -> Result<Self> {
        wire::named::decode(frame)?
    }
}

/// The answer to `Request::Examine`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExamineReply {
    /// The wall clock, in ms since the epoch.
    pub wall_ms: u64,
    /// Addresses that cannot be reached, each with the reason in words.
    pub unreachable: Vec<(String, String)>,
}
