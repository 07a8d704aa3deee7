//! The settings of a mesh, of which every peer keeps a copy.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Error, MeshId, Result};

const REPAIR_DELAY: &str = "repair_delay_s";
const SITE_REPAIR_RATE: &str = "site_repair_bytes_per_second";
const PEER_REPAIR_RATE: &str = "peer_repair_bytes_per_second";
const AUTO_VACUUM: &str = "auto_vacuum";

/// One version of a mesh's settings. Of two versions, the greater one holds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MeshSettings {
    mesh: MeshId,
    /// Counts the changes.
    generation: u64,
    /// By name, so that a peer passes on those of later releases.
    values: BTreeMap<String, u64>,
}

impl MeshSettings {
    /// The longest repair delay: 30 days.
    pub const REPAIR_DELAY_MAX: Duration = Duration::from_secs(30 * 86_400);

    /// The lowest limit on repair between sites, in bytes per second. A lower number has probably lost its unit.
    pub const SITE_REPAIR_RATE_MIN: u64 = 1 << 10;

    /// The lowest rate of a peer's repair beside clients. At less, senders would time out while they wait for their turn.
    pub const PEER_REPAIR_RATE_MIN: u64 = 4 << 20;

    /// The settings of a mesh that has changed none.
    pub fn initial(mesh: MeshId) -> Self {
        Self { mesh, generation: 0, values: BTreeMap::new() }
    }

    pub fn mesh(&self) -> MeshId {
        self.mesh
    }

    /// How long a member may be away before its data moves. Zero by default.
    pub fn repair_delay(&self) -> Duration {
        Duration::from_secs(self.values.get(REPAIR_DELAY).copied().unwrap_or(0)).min(Self::REPAIR_DELAY_MAX)
    }

    /// The next version, with a repair delay of so many seconds.
    ///
    /// # Errors
    /// [`Error::Invalid`] above [`MeshSettings::REPAIR_DELAY_MAX`].
    pub fn with_repair_delay(mut self, seconds: u64) -> Result<Self> {
        if seconds > Self::REPAIR_DELAY_MAX.as_secs() {
            let what = format!("a repair delay of {seconds} s is too long");
            return Err(Error::invalid(what, "it is 30 days at most; 0 repairs at once"));
        }
        self.values.insert(REPAIR_DELAY.into(), seconds);
        Ok(Self { generation: self.generation.saturating_add(1), ..self })
    }

    /// The bytes per second that all repair between sites may move together. No limit by default.
    pub fn site_repair_rate(&self) -> Option<u64> {
        self.values.get(SITE_REPAIR_RATE).copied().filter(|rate| *rate > 0)
    }

    /// The next version, with that rate of repair between sites; 0 lifts the limit.
    ///
    /// # Errors
    /// [`Error::Invalid`] below [`MeshSettings::SITE_REPAIR_RATE_MIN`].
    pub fn with_site_repair_rate(self, bytes_per_second: u64) -> Result<Self> {
        if (1..Self::SITE_REPAIR_RATE_MIN).contains(&bytes_per_second) {
            let what = format!("a repair rate of {bytes_per_second} bytes per second is too low");
            return Err(Error::invalid(what, "it is 1 KiB at least; 0 lifts the limit"));
        }
        Ok(self.with_value(SITE_REPAIR_RATE, bytes_per_second))
    }

    /// The bytes per second that a peer's repair may send, and receive, while clients use that peer. By default, repair
    /// adapts to their load.
    pub fn peer_repair_rate(&self) -> Option<u64> {
        self.values.get(PEER_REPAIR_RATE).copied().filter(|rate| *rate > 0)
    }

    /// The next version, with that rate of repair beside clients; 0 restores the default.
    ///
    /// # Errors
    /// [`Error::Invalid`] below [`MeshSettings::PEER_REPAIR_RATE_MIN`].
    pub fn with_peer_repair_rate(self, bytes_per_second: u64) -> Result<Self> {
        if (1..Self::PEER_REPAIR_RATE_MIN).contains(&bytes_per_second) {
            let what = format!("a repair rate of {bytes_per_second} bytes per second is too low");
            return Err(Error::invalid(what, "it is 4 MiB at least; 0 adapts it to the load"));
        }
        Ok(self.with_value(PEER_REPAIR_RATE, bytes_per_second))
    }

    fn with_value(mut self, name: &str, value: u64) -> Self {
        self.values.insert(name.into(), value);
        Self { generation: self.generation.saturating_add(1), ..self }
    }

    /// Whether writers delete the expired files of each table in the mesh that does not say otherwise. Off by default.
    pub fn auto_vacuum(&self) -> bool {
        self.values.get(AUTO_VACUUM) == Some(&1)
    }

    /// The next version, with that turned on or off.
    pub fn with_auto_vacuum(mut self, is_on: bool) -> Self {
        self.values.insert(AUTO_VACUUM.into(), is_on.into());
        Self { generation: self.generation.saturating_add(1), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn a_later_change_holds_whatever_its_value() {
        let long = MeshSettings::initial(MeshId::from_bytes([1; 16])).with_repair_delay(3_600).unwrap();
        let short = long.clone().with_repair_delay(0).unwrap();
        assert!(short > long && short.repair_delay().is_zero());
        assert_eq!(wire::decode::<MeshSettings>(&wire::encode(&long).unwrap()).unwrap(), long);
        assert!(long.with_repair_delay(u64::MAX).is_err());
    }
}
