//! Programs that run where the data is, as a client asks for them.

mod needs;
mod options;
mod report;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Manifest, Query};

pub use needs::{Fitness, ProgramNeeds};
pub use options::ProgramOptions;
pub use report::{ProgramFailure, ProgramReport};

/// A job that runs programs over data.
///
/// ```text
///   input ─▶ map ─▶ (combine) ─▶ shuffle and sort by key ─▶ reduce ─▶ output
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramJob {
    /// What listings call it; by default its commands.
    pub title: Option<String>,
    pub input: ProgramInput,
    /// A command line for `/bin/sh`, as are `combine` and `reduce`.
    pub map: String,
    /// Run over the sorted output of each map task before the shuffle.
    pub combine: Option<String>,
    /// Without it, the output of `map` is that of the job.
    pub reduce: Option<String>,
    /// Tasks of `reduce`; by default they follow from the bytes of the input.
    pub reducers: Option<u32>,
    /// The files in the working directory of each process.
    pub files: Vec<ProgramFile>,
    pub limits: ProgramLimits,
    /// Where the output is stored; without it, it is the answer.
    pub output: Option<ProgramOutput>,
    /// The memory that one task of the engine may use, in bytes; see [`Query::task_memory_bytes`].
    pub task_memory_bytes: u64,
    pub options: ProgramOptions,
    /// Variables for its processes. One without a value must be set on the peer.
    #[serde(default)]
    pub variables: BTreeMap<String, Option<String>>,
    /// Whether the answer also has the files that the last step leaves. Otherwise such a file fails the job.
    #[serde(default)]
    pub returns_files: bool,
}

impl ProgramJob {
    /// The most reducers that a job may ask for.
    pub const REDUCERS_MAX: u32 = 10_000;

    /// `map` over `input`, and nothing else.
    pub fn new(map: impl Into<String>, input: ProgramInput) -> Self {
        Self {
            title: None,
            input,
            map: map.into(),
            combine: None,
            reduce: None,
            reducers: None,
            files: Vec::new(),
            limits: ProgramLimits::default(),
            output: None,
            task_memory_bytes: Query::TASK_MEMORY_BYTES,
            options: ProgramOptions::default(),
            variables: BTreeMap::new(),
            returns_files: false,
        }
    }

    /// The job's title in listings.
    pub fn title(&self) -> String {
        let commands = || {
            let commands = [Some(&self.map), self.reduce.as_ref()].into_iter().flatten();
            commands.map(String::as_str).collect::<Vec<_>>().join(" | ")
        };
        self.title.clone().unwrap_or_else(commands)
    }
}

/// What a program is given, and how.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramInput {
    /// Objects by names, folders and patterns. A process gets the lines of one
    /// object, or of a part of it; what is compressed is decompressed.
    Lines(Vec<String>),
    /// The same, each object as it is, to a process of its own. What that
    /// writes is an object of the same name in the output.
    Objects(Vec<String>),
    /// A process for each of these, which takes the place of `{}` in its command.
    Each(Vec<String>),
    /// The rows of a query as an Arrow IPC stream for each task. The program
    /// answers with such a stream, and may be asked again.
    Query(String),
    /// The same of the record batches of this Arrow IPC stream, a task for each.
    Batches(Bytes),
}

/// A file that goes along with a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramFile {
    /// Where it lies below the working directory; see [`ProgramFile::fits`].
    pub path: String,
    pub is_executable: bool,
    /// Whether the file may be replaced under an idle process that is reused.
    /// Such a process reads the file after its input has begun.
    pub is_replaceable: bool,
    /// Its content, which has no name in the mesh.
    pub content: Manifest,
}

impl ProgramFile {
    /// Whether a path stays below the working directory.
    pub fn fits(path: &str) -> bool {
        let is_plain = |part: &str| !matches!(part, "" | "." | "..") && !part.contains('\0');
        path.len() <= 1024 && path.split('/').all(is_plain)
    }
}

/// What one process may use. A process that exceeds a limit is killed, and has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramLimits {
    /// How long it may run.
    pub seconds: u64,
    /// Memory of the process and all that it starts, files left out.
    pub memory_bytes: u64,
    /// What it may write to its standard output.
    pub output_bytes: u64,
}

impl Default for ProgramLimits {
    fn default() -> Self {
        Self { seconds: 3600, memory_bytes: 4 << 30, output_bytes: 4 << 30 }
    }
}

/// Where the output of a program goes. It appears once the job has succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramOutput {
    /// A bucket, or a folder in one, with or without `/` behind it.
    pub folder: String,
    /// Whether what is there is replaced. Without it, the folder must be empty.
    pub overwrites: bool,
    /// The ending of the names of its objects, by which they are read: `txt`.
    pub ending: String,
}

/// What one process of a job wrote to its standard error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramLog {
    /// Which it was: `map 'python3 mapper.py' on logs/a.txt`.
    pub program: String,
    /// The end of it, if it is long.
    pub text: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_stay_below_the_working_directory() {
        assert!(["a.py", "lib/a.py", ".env", "a b"].into_iter().all(ProgramFile::fits));
        assert!(!["", "/a", "a/", "../a", "a/../b", "./a", "a//b", "a\0"].into_iter().any(ProgramFile::fits));
    }
}
