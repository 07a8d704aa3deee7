//! What a peer can do beyond keeping data, and the name under which it announces that.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use shoal_types::{JobWork, RustJob};

const ENGINE: &str = "engine";
const TASKS: &str = "tasks";

const TASK_PREFIX: &str = "task:";

const ACTOR_PREFIX: &str = "actor:";
const BUILD_PREFIX: &str = "build:";
const SHIPMENT_PREFIX: &str = "shipment:";
const SHIPS: &str = "ships";

/// The build of a peer that announces none, such as a simulated one.
pub const UNNAMED_BUILD: &str = "unnamed";

/// The hex digits of a hash that name a set of capabilities.
const DIGEST_DIGITS: usize = 12;

/// One thing that a peer can do. A peer ignores the names that it does not know.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Capability(String);

/// All that a peer can do. It changes only with a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Capabilities(BTreeSet<Capability>);

impl Capability {
    /// Plans and runs queries and programs, and keeps streams.
    pub fn engine() -> Self {
        Self(ENGINE.into())
    }

    /// Plans and coordinates the jobs of Rust tasks, whichever of them it has itself.
    pub fn tasks() -> Self {
        Self(TASKS.into())
    }

    /// Runs this version of a Rust task.
    pub fn task(name: &str, version: u32) -> Self {
        Self(format!("{TASK_PREFIX}{name}@{version}"))
    }

    /// Hosts the actors of a Rust type.
    pub fn actor(class: &str) -> Self {
        Self(format!("{ACTOR_PREFIX}{class}"))
    }

    /// Runs the jobs that are limited to this build of a program.
    pub fn build(name: &str) -> Self {
        Self(format!("{BUILD_PREFIX}{name}"))
    }

    /// Sends its executable to the peers that have the engine.
    pub fn ships() -> Self {
        Self(SHIPS.into())
    }

    /// Runs the tasks of this shipment in its own process.
    pub fn shipment(id: &str) -> Self {
        Self(format!("{SHIPMENT_PREFIX}{id}"))
    }

    /// Runs the task of this job.
    pub fn task_of(job: &RustJob) -> Self {
        Self::task(&job.task, job.version)
    }

    /// What a peer needs to take a job over.
    pub fn to_coordinate(work: &JobWork) -> Self {
        if work.as_rust().is_some() && work.shipment().is_none() { Self::tasks() } else { Self::engine() }
    }

    /// The name and version of a Rust task.
    pub fn as_task(&self) -> Option<(&str, u32)> {
        let (name, version) = self.0.strip_prefix(TASK_PREFIX)?.rsplit_once('@')?;
        Some((name, version.parse().ok()?))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.as_task() {
            Some((name, version)) => write!(f, "version {version} of the task '{name}'"),
            None => f.write_str(&self.0),
        }
    }
}

impl Capabilities {
    /// Those of the binary `shoal`.
    pub fn stock() -> Self {
        Self::from_iter([Capability::engine()])
    }

    pub fn contains(&self, capability: &Capability) -> bool {
        self.0.contains(capability)
    }

    /// The name of the peer's build.
    pub fn build(&self) -> &str {
        self.iter().find_map(|Capability(name)| name.strip_prefix(BUILD_PREFIX)).unwrap_or(UNNAMED_BUILD)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Capability> {
        self.0.iter()
    }

    /// The version that a peer of this release reports: `0.5.0`, or `0.5.0+3fa91c07be42` with the hash of
    /// capabilities that are not the stock ones.
    pub fn version(&self, release: &str) -> String {
        if *self == Self::stock() {
            return release.to_owned();
        }
        let mut hasher = blake3::Hasher::new();
        for Capability(name) in &self.0 {
            hasher.update(&(name.len() as u64).to_le_bytes()).update(name.as_bytes());
        }
        format!("{release}+{}", &hasher.finalize().to_hex()[..DIGEST_DIGITS])
    }
}

impl FromIterator<Capability> for Capabilities {
    fn from_iter<I: IntoIterator<Item = Capability>>(capabilities: I) -> Self {
        Self(capabilities.into_iter().collect())
    }
}

/// The release in a peer's version, without the hash of its capabilities.
pub fn release_of(version: &str) -> &str {
    version.split_once('+').map_or(version, |(release, _)| release)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_peers_with_the_same_capabilities_have_the_same_version() {
        let with = |version| Capabilities::from_iter([Capability::tasks(), Capability::task("words", version)]);
        assert_eq!(Capabilities::stock().version("0.5.0"), "0.5.0");
        assert_eq!(with(1).version("0.5.0"), with(1).version("0.5.0"));
        assert_ne!(with(1).version("0.5.0"), with(2).version("0.5.0"));
        assert_eq!(release_of(&with(1).version("0.5.0")), "0.5.0");
    }

    #[test]
    fn any_name_of_a_task_reads_back() {
        for name in ["words", "a@2", "task:", ""] {
            assert_eq!(Capability::task(name, 7).as_task(), Some((name, 7)));
        }
        assert_eq!(Capability::engine().as_task(), None);
    }
}
