use serde::{Deserialize, Serialize};
use shoal_types::MeshSettings;

/// The settings of a mesh.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SettingsView {
    /// How long a member may be away before its data moves, in seconds.
    pub repair_delay_s: u64,
    /// What all repair between sites may move together; 0 means no limit.
    pub site_repair_bytes_per_second: u64,
    /// What a peer's repair may move while clients use it. Left out while it adapts to their load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_repair_bytes_per_second: Option<u64>,
    /// Whether writers delete the expired files of all tables.
    #[serde(default)]
    pub auto_vacuum: bool,
}

impl From<MeshSettings> for SettingsView {
    fn from(settings: MeshSettings) -> Self {
        Self {
            repair_delay_s: settings.repair_delay().as_secs(),
            site_repair_bytes_per_second: settings.site_repair_rate().unwrap_or(0),
            peer_repair_bytes_per_second: settings.peer_repair_rate(),
            auto_vacuum: settings.auto_vacuum(),
        }
    }
}
