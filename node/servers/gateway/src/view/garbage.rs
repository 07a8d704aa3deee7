use serde::{Deserialize, Serialize};

/// What a garbage collection has freed, or would free in a dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GcView {
    pub dry_run: bool,
    /// Replicas and their bytes, on all members together.
    pub chunks: u64,
    pub bytes: u64,
    pub members: Vec<MemberGcView>,
}

/// One member's part of a [`GcView`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberGcView {
    pub id: String,
    pub name: String,
    pub chunks: u64,
    pub bytes: u64,
}
