//! The options that several benchmarks share.

use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::MeshOptions;
use shoal_cli::stdout;

#[derive(Debug, Args)]
pub(crate) struct PeerOptions {
    /// How many peers, on this machine: they share its cores.
    #[arg(short = 'n', long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) peers: u16,
}

#[derive(Debug, Args)]
pub(crate) struct RunOptions {
    /// Counted runs of each query; the median is shown.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(crate) runs: u16,

    /// Where the generated files are kept for the next time; by default they go with the run.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) output: OutputOptions,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct OutputOptions {
    /// Print the report as JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

impl PeerOptions {
    pub(crate) fn mesh_options(&self) -> MeshOptions {
        MeshOptions { peers: self.peers, ..MeshOptions::default() }
    }
}

impl RunOptions {
    /// The folder of a data set: below `--data`, or else below a directory that goes with the run.
    pub(crate) fn data_dir(&self, temporary: &Path, data_set: &str) -> PathBuf {
        self.data.clone().unwrap_or_else(|| temporary.join("data")).join(data_set)
    }
}

impl OutputOptions {
    /// Prints a report as JSON, or by `for_people`.
    pub(crate) fn print<R: Serialize>(
        self,
        report: &R,
        for_people: impl FnOnce(&R) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if self.json { stdout::json(report) } else { for_people(report) }
    }
}
