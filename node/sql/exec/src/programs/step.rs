//! What a plan says about a program: its command, its input and its output.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{ProgramFile, ProgramLimits, ProgramOutput, ProgramReport};

use super::placeholders::CommandTemplate;

/// What a [`ProgramExec`](super::ProgramExec) does with its input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramWork {
    Program(Box<ProgramStep>),
    /// Stores pieces as objects for this folder, without names.
    Store {
        folder: String,
    },
    /// Names all stored objects at once.
    Publish(ProgramOutput),
    /// Stores each object, and names it as soon as it is whole.
    PublishEach {
        folder: String,
    },
    /// Counts the rows of each partition.
    CountRows,
    /// Adds a column that tells each row's portion, of at most so many rows.
    NumberPortions {
        rows: u64,
    },
}

/// A program in a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramStep {
    pub role: ProgramRole,
    pub command: String,
    pub files: Vec<ProgramFile>,
    pub limits: ProgramLimits,
    pub feed: ProgramFeed,
    pub output: StepOutput,
    pub retries: u32,
    pub keeps_going: bool,
    pub collect: Option<String>,
    /// Without `collect`: whether the files that a process leaves are output. Otherwise they fail the job.
    pub returns_files: bool,
    pub variables: BTreeMap<String, Option<String>>,
    /// The name and the content of a hidden object that tells a later `--resume` what the input was.
    pub input_record: Option<(String, Bytes)>,
    /// Whether the output of each process is published as soon as that has ended.
    pub publishes_early: bool,
    /// What the planner has to report. The first task passes it on.
    pub planner_report: ProgramReport,
    /// The bucket that the job reads, whose purges remove its kept results: `*` for several, and empty for none.
    pub source: String,
}

impl ProgramStep {
    /// How the name of an [`input_record`](Self::input_record) begins.
    pub const INPUT_RECORD: &str = ".shoal-inputs-";
}

/// What a program does in its job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramRole {
    Map,
    Combine,
    Reduce,
}

impl ProgramRole {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Map => "map",
            Self::Combine => "combine",
            Self::Reduce => "reduce",
        }
    }
}

/// How a program gets its input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramFeed {
    /// The lines of each split go to a process of their own.
    Lines {
        /// The distinct headers of split files.
        headers: Vec<Bytes>,
        /// For each partition and process, the header that precedes its lines. Empty without headers.
        header_of: Vec<Vec<Option<u32>>>,
    },
    /// The bytes of each object go to a process of their own.
    Objects,
    /// Keys and values go to one process as lines, with a tab between.
    Records,
    /// Each piece is the line for the placeholders of one process.
    Arguments(CommandTemplate),
    /// Rows go to a long-lived process, as an Arrow stream.
    Rows,
}

impl ProgramFeed {
    pub fn header(&self, partition: usize, process: usize) -> Option<Bytes> {
        let Self::Lines { headers, header_of } = self else { return None };
        headers.get((*header_of.get(partition)?.get(process)?)? as usize).cloned()
    }
}

/// What the output of a program becomes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepOutput {
    /// Lines, each a key and what stands behind its first tab.
    Records,
    Pieces(OutputNames),
    /// Whole Arrow IPC streams.
    Streams,
    /// Pieces of Parquet files.
    Parquet,
}

/// What the objects of the output are called.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputNames {
    /// `part-00000` with this ending, one for each task.
    Parts(String),
    /// As the input, below the first of these folders that it is in.
    Below(Vec<String>),
    /// By the number of the line: `007.txt`.
    Numbered { digits: usize, ending: String },
    /// One for each partition and process.
    Listed(Vec<Vec<String>>),
}

impl OutputNames {
    /// The name for the output of a partition's process that reads `input`.
    pub fn of(&self, input: &str, partition: usize, process: usize) -> String {
        match self {
            Self::Parts(ending) => part(partition, ending),
            Self::Below(folders) => {
                let last = || input.rsplit('/').next().unwrap_or(input);
                let is_named = folders.iter().any(|folder| folder.trim_end_matches('/') == input);
                let below = folders.iter().find_map(|folder| input.strip_prefix(folder.as_str())).unwrap_or(input);
                let is_inside = !is_named && ProgramFile::fits(below);
                (if is_inside { below } else { last() }).to_owned()
            }
            Self::Numbered { digits, ending } => format!("{input:0>digits$}.{ending}"),
            Self::Listed(names) => {
                let name = names.get(partition).and_then(|names| names.get(process));
                name.cloned().unwrap_or_else(|| format!("part-{partition:05}-{process}"))
            }
        }
    }

    /// The folder for the collected files of the process with this output: `007` beside `007.txt`.
    pub(super) fn folder_beside(&self, output: &str) -> String {
        match self {
            Self::Below(_) => format!("{output}.files"),
            Self::Parts(_) | Self::Numbered { .. } | Self::Listed(_) => {
                output.split('.').next().unwrap_or(output).to_owned()
            }
        }
    }
}

pub(super) fn part(partition: usize, ending: &str) -> String {
    format!("part-{partition:05}.{ending}")
}
