//! The meshes that are measured, and the load that they get.

use std::time::Duration;

use shoal_cli::local_mesh::WriteMode;

/// Concurrent large transfers, and concurrent file copies in the baseline.
pub(super) const LARGE_AT_ONCE: usize = 4;

/// The configuration of one measured mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MeshConfig {
    pub(super) peers: u16,
    pub(super) replicas: u16,
    pub(super) writing: WriteMode,
}

/// The load that each mesh gets.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) time: Duration,
    pub(super) jobs: u16,
    pub(super) names: u32,
}
