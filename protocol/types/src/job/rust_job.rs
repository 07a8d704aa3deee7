//! The job of a Rust task or pipeline, and the builds that may run it. See `docs/design/tasks.md`.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Shipment;

/// A Rust task with its input. The records of jobs and actors store it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RustJob {
    /// What listings call the job.
    pub title: String,
    /// The name under which programs register the task.
    pub task: String,
    pub version: u32,
    pub builds: BuildRule,
    /// The input and the destination, which only `shoal-tasks` decodes.
    pub request: Bytes,
}

/// The builds that may run a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BuildRule {
    /// These builds if one of them has the task, and otherwise one other. The empty set stands for the submitter's
    /// build. The peer that takes the job replaces this by [`BuildRule::Only`].
    Prefer(BTreeSet<String>),
    Only(BTreeSet<String>),
    /// The build that travels with the job.
    Shipped(Arc<Shipment>),
}

impl Default for BuildRule {
    fn default() -> Self {
        Self::ONE
    }
}

impl BuildRule {
    /// One build: the submitter's, if that has the task.
    pub const ONE: Self = Self::Prefer(BTreeSet::new());

    pub fn admits(&self, build: &str) -> bool {
        match self {
            Self::Prefer(builds) | Self::Only(builds) => builds.contains(build),
            Self::Shipped(_) => false,
        }
    }

    pub fn shipment(&self) -> Option<&Arc<Shipment>> {
        match self {
            Self::Shipped(shipment) => Some(shipment),
            Self::Prefer(_) | Self::Only(_) => None,
        }
    }
}
