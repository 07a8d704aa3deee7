//! The code of a Rust actor that runs in a worker process, and the order of such builds.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::ChunkRef;

use crate::ActorCode;

/// A build time that is further in the future comes from a wrong clock.
const CLOCK_LEAD_MS_MAX: u64 = 600_000;

/// A Rust type in executables that the mesh stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedCode {
    /// The version of the stored state.
    pub version: u32,
    /// The id of the record that lists the executables. It is a hash of their description.
    pub record: String,
    /// The name of the build, which depends only on the executables.
    pub build: String,
    /// The modification time of the submitter's executable.
    pub built_ms: u64,
    /// The release of Shoal in the executables. Only peers of that release can run them.
    pub release: String,
}

impl ShippedCode {
    /// The release whose executables this peer runs.
    pub const OWN_RELEASE: &str = env!("CARGO_PKG_VERSION");
}

/// The executables of a calling program. The host stores them durably if the actor takes that code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShippedFiles {
    /// The program's shipment as JSON.
    pub description: Bytes,
    pub chunks: Vec<ChunkRef>,
}

/// Who offers code to an actor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CodeSource {
    Program,
    Letter,
}

impl ActorCode {
    /// Whether an actor that has the `stored` code switches to this one.
    ///
    /// A higher version wins, then the build of this peer's release, and then the later build. If the times cannot
    /// decide, a calling program wins, because its edit would otherwise be ignored. A program that does not ship needs
    /// a higher version to take an actor back.
    pub fn supersedes(&self, stored: &Self, source: CodeSource, now_ms: u64) -> bool {
        let is_program = source == CodeSource::Program;
        match (self, stored) {
            (Self::Shipped(new), Self::Shipped(old)) if new.version != old.version => new.version > old.version,
            (Self::Shipped(new), Self::Shipped(old)) if new.release != old.release => {
                new.release == ShippedCode::OWN_RELEASE
            }
            (Self::Shipped(new), Self::Shipped(old)) => {
                let is_in_future = |code: &ShippedCode| code.built_ms > now_ms.saturating_add(CLOCK_LEAD_MS_MAX);
                let is_ordered = new.built_ms != old.built_ms && !is_in_future(new) && !is_in_future(old);
                if is_ordered { new.built_ms > old.built_ms } else { is_program && new != old }
            }
            (Self::Shipped(new), Self::Rust { version }) => new.version >= *version,
            (Self::Rust { version }, Self::Shipped(old)) => is_program && *version > old.version,
            (Self::Rust { .. }, Self::Rust { .. }) | (Self::Program(_), _) | (_, Self::Program(_)) => false,
        }
    }

    pub fn shipped(&self) -> Option<&ShippedCode> {
        match self {
            Self::Shipped(code) => Some(code),
            Self::Rust { .. } | Self::Program(_) => None,
        }
    }

    pub fn is_rust(&self) -> bool {
        self.rust_version().is_some()
    }

    /// The version of a Rust actor's state.
    pub fn rust_version(&self) -> Option<u32> {
        match self {
            Self::Rust { version } => Some(*version),
            Self::Shipped(code) => Some(code.version),
            Self::Program(_) => None,
        }
    }

    /// The same code, for a state with the version of `other`.
    #[must_use]
    pub fn with_version_of(&self, other: &Self) -> Self {
        let mut code = self.clone();
        match (&mut code, other.rust_version()) {
            (Self::Rust { version }, Some(wanted)) => *version = wanted,
            (Self::Shipped(shipped), Some(wanted)) => shipped.version = wanted,
            (Self::Program(_), _) | (_, None) => {}
        }
        code
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn shipped(version: u32, build: &str, built_ms: u64) -> ActorCode {
        of_release(ShippedCode::OWN_RELEASE, version, build, built_ms)
    }

    fn of_release(release: &str, version: u32, build: &str, built_ms: u64) -> ActorCode {
        let (record, build, release) = (build.into(), build.into(), release.into());
        ActorCode::Shipped(Box::new(ShippedCode { version, record, build, built_ms, release }))
    }

    #[test]
    fn a_higher_version_wins_and_then_a_later_build() {
        let in_process = |version| ActorCode::Rust { version };
        // The offered code, the stored code, and whether a program's call and a letter replace it.
        let cases = [
            (shipped(1, "b", 2), shipped(1, "a", 1), [true, true]),
            (shipped(1, "a", 1), shipped(1, "b", 2), [false, false]),
            (shipped(1, "a", 1), shipped(1, "a", 1), [false, false]),
            (shipped(2, "a", 1), shipped(1, "b", 2), [true, true]),
            (shipped(1, "b", 2), shipped(2, "a", 1), [false, false]),
            (shipped(1, "b", 0), shipped(1, "a", 0), [true, false]),
            (shipped(1, "b", 2), shipped(1, "a", u64::MAX), [true, false]),
            (shipped(1, "a", u64::MAX), shipped(1, "b", 2), [true, false]),
            (shipped(1, "a", 1), of_release("0.6.0", 1, "b", 2), [true, true]),
            (of_release("0.6.0", 1, "b", 2), shipped(1, "a", 1), [false, false]),
            (shipped(1, "b", 2), of_release("0.6.0", 2, "a", 1), [false, false]),
            (shipped(1, "a", 1), in_process(1), [true, true]),
            (shipped(1, "a", 1), in_process(2), [false, false]),
            (in_process(1), shipped(1, "a", 1), [false, false]),
            (in_process(2), shipped(1, "a", 1), [true, false]),
        ];
        for (offered, stored, expected) in cases {
            let found = [CodeSource::Program, CodeSource::Letter].map(|source| offered.supersedes(&stored, source, 9));
            assert_eq!(found, expected, "{offered:?} over {stored:?}");
        }
    }
}
