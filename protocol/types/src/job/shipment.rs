//! Describes the executables that a program sends to the peers of `shoal up`. See `docs/design/shipping.md`.
//!
//! The records of jobs and actors store these types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ChunkId, ChunkRef, Error, Result};

/// One build of a program, with an executable for each platform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipment {
    /// A hash of the executables, the registry, the limits and the variables, in hex digits. It does not depend on the chunks.
    pub id: String,
    /// The program's file name, for messages.
    pub program: String,
    /// When the program was built, in ms since the epoch. It orders builds, and is not part of the id.
    pub built_ms: u64,
    pub executables: Vec<Executable>,
    /// The [`RegistryFingerprint::names`] of the submitter.
    pub registry: u64,
    pub limits: WorkerLimits,
    /// The environment variables of its workers.
    #[serde(default)]
    pub variables: BTreeMap<String, String>,
}

/// A file that a peer can start as a worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executable {
    pub platform: ExecutablePlatform,
    /// The BLAKE3 hash of the unpacked file. No chunk has this id.
    pub hash: ChunkId,
    /// The length of the unpacked file.
    pub bytes: u64,
    /// Temporary chunks. Each contains an LZ4 block, which unpacks to at most [`Executable::PIECE_BYTES`].
    pub chunks: Vec<ChunkRef>,
    /// The [`RegistryFingerprint::functions`] of the submitter, if this is the file that it runs.
    pub functions: Option<u64>,
}

/// What an executable needs of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutablePlatform {
    /// The operating system, named as in [`std::env::consts::OS`].
    pub system: String,
    /// The processor, named as in [`std::env::consts::ARCH`].
    pub processor: String,
    /// The path of the dynamic loader, unless the file is linked statically.
    pub loader: Option<String>,
    /// The oldest version of the GNU C library that it runs with.
    pub glibc: Option<(u32, u32)>,
}

/// The limits that a program sets for its workers. `None` stands for the peer's default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerLimits {
    /// The memory of one worker process.
    pub memory_bytes: Option<u64>,
    /// The duration of one task, or of one turn of an actor.
    pub call_timeout_ms: Option<u64>,
}

/// Summarizes what a process has registered, so that a worker can be compared with its submitter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryFingerprint {
    /// Covers names, versions, types and the places of registration. It is the same on all platforms.
    pub names: u64,
    /// Covers the identity of each function. It is comparable only between processes of one executable.
    pub functions: u64,
}

impl Shipment {
    /// The chunks of all executables.
    pub fn chunks(&self) -> impl Iterator<Item = &ChunkRef> {
        self.executables.iter().flat_map(|executable| &executable.chunks)
    }

    /// Checks that a worker which runs this executable has registered what the submitter has.
    pub fn check_registry(&self, executable: &Executable, worker: RegistryFingerprint) -> Result<()> {
        if worker.names == self.registry && executable.functions.is_none_or(|own| own == worker.functions) {
            return Ok(());
        }
        let what = format!("'{}' registers other tasks in a worker than in the submitter", self.program);
        let rule = "the function given to ship must not depend on arguments, the environment or files";
        Err(match executable.functions {
            Some(_) => Error::invalid(what, rule),
            None => Error::invalid(what, format!("rebuild the file given to Tasks::executable; also, {rule}")),
        })
    }
}

impl Executable {
    /// The bytes of the file that one chunk covers.
    pub const PIECE_BYTES: usize = 4 << 20;
}
