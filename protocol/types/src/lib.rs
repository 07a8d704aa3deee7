//! The nouns of the mesh, and the bytes that carry them.
//!
//! Everything that two parts of Shoal exchange is a type here: peers ([`PeerId`], [`Member`],
//! [`Layout`]), data ([`ChunkId`], [`Manifest`], [`ObjectName`]), what is decided by
//! compare-and-set ([`Ballot`], [`RegisterKey`]), computations ([`JobPlan`], [`TaskSpec`],
//! [`OutputId`]), failures ([`Error`]), and the frames between peers ([`Request`],
//! [`Response`], [`FlowHeader`], [`wire`]).
//!
//! The crate decides nothing and touches nothing: no clock, socket, disk, task or randomness.

mod applied_requests;
mod attributes;
mod bucket;
mod bucket_limits;
mod condition;
mod disaster;
mod error;
mod format_detection;
mod hashed;
mod ids;
mod job;
mod key;
mod layout;
pub mod limits;
mod listing;
mod merkle_tree;
mod object;
mod peer;
mod peer_map;
mod program;
mod recovery;
mod register;
mod remote;
mod replication_factor;
mod role;
mod secret;
mod settings;
mod slice;
mod streams;
mod transfer;
pub mod units;
mod usage;
pub mod wire;

pub use applied_requests::AppliedRequests;
pub use attributes::{Attributes, Checksum, StoredObject};
pub use bucket::{BucketChange, BucketName, BucketSettings};
pub use bucket_limits::{BucketLimits, ExpiryRule, LimitsChange};
pub use condition::{DiskState, Garbage, LastScrub, PeerCondition, ScrubProgress};
pub use disaster::{RecoveryRecord, Survivor};
pub use error::{Error, ErrorClass, ErrorCode, Result};
pub use hashed::HashedChunk;
pub use ids::{
    ChunkId, FragmentId, JobId, KeyId, MeshId, ParseIdError, PeerId, RequestId, ResultKey, StageId, TaskId, UploadId,
};
pub use job::{
    BuildRule, Executable, ExecutablePlatform, Fingerprint, GraphStage, InputPin, JobDetails, JobEvent, JobGraph,
    JobOptions, JobPlan, JobStanding, JobState, JobSummary, JobTerms, JobWait, JobWork, OutputId, Query, QuerySource,
    RegistryFingerprint, ResultOrder, RustJob, Salvage, Shipment, StageInput, StagePlan, StageProgress, StageTraits,
    StandbyNote, Suspect, TaskReport, TaskSpec, TaskTerms, WorkerLimits,
};
pub use key::{Caller, Key, KeyLabel, KeyName, KeyToken, Reach, Rights};
pub use layout::{Layout, LayoutId, Member, PlacementRule};
pub use listing::{ListEntry, ListPage, ListQuery, ObjectSummary};
pub use merkle_tree::MerkleTree;
pub use object::{ChunkRef, Etag, Format, Manifest, NameValue, ObjectEntry, ObjectName};
pub use peer::{Faces, Health, MemberStatus, PeerInfo, Status};
pub use peer_map::{PeerIdHasher, PeerMap};
pub use program::{
    Fitness, ProgramFailure, ProgramFile, ProgramInput, ProgramJob, ProgramLimits, ProgramLog, ProgramNeeds,
    ProgramOptions, ProgramOutput, ProgramReport,
};
pub use recovery::{ClusterRecoveryStats, RecoveryStats};
pub use register::{
    AcceptReply, Ballot, PrepareReply, RegisterEntry, RegisterKey, RegisterKind, RegisterOp, RegisterPlace,
    RegisterReply, RegisterSpan,
};
pub use remote::{Credential, CredentialSummary, RemoteFile, RemoteStats, is_remote_url, is_web_url, shown_url};
pub use replication_factor::ReplicationFactor;
pub use role::RoleChange;
pub use secret::{SecretText, Secrets};
pub use settings::MeshSettings;
pub use slice::SliceProof;
pub use streams::{
    AppendReceipt, Block, FieldUsage, InputStatus, Live, LiveDefinition, LiveKind, LiveRef, LiveStatus, Log, Mark,
    PlannerVersion, Position, Run, Segment, StopCause, ViewMode, WatermarkRule,
};
pub use transfer::{Location, Transfer, TransferOutcome, TransferUpdate};
pub use usage::{LinkRoute, PeerLink, PeerUsage, ProcessUsage};
