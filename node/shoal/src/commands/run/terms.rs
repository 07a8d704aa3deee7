//! The options of `shoal run` for what its programs need, and for the reuse of their results.

use clap::Args;
use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::units;
use shoal_types::{JobTerms, ProgramNeeds};

use super::files::hash_staying_behind;
use super::variables::Inheritance;
use crate::commands::packages::{Retention, store_packages};

#[derive(Debug, Args)]
pub(super) struct TermFlags {
    /// Python packages that go along, such as numpy,pandas or requirements.txt. The commands' python3 has just these.
    #[arg(long, value_name = "PACKAGES")]
    packages: Vec<String>,

    /// The GPUs of each process: a whole number, or a share of one such as 0.5.
    #[arg(long, value_name = "N", value_parser = ProgramNeeds::parse_gpus, conflicts_with = "speculate")]
    gpus: Option<u32>,

    /// Set so much of a peer's memory aside for each process.
    #[arg(long, value_name = "SIZE", value_parser = units::parse_bytes, conflicts_with = "speculate")]
    reserve_memory: Option<u64>,

    /// Run only on peers with this label.
    #[arg(long, value_name = "NAME=VALUE", value_parser = ProgramNeeds::parse_label, conflicts_with = "speculate")]
    label: Vec<(String, String)>,

    /// Run at most N tasks of a program at once, on all peers together.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "speculate")]
    concurrency: Option<u32>,

    /// Keep the output of each process, and use it again where command, files and input are the same.
    #[arg(long, conflicts_with = "verify")]
    reuse: bool,

    /// Reuse only what was made under this version. Change it when something else that the program reads has changed.
    #[arg(long, value_name = "TEXT", requires = "reuse")]
    reuse_version: Option<String>,
}

impl TermFlags {
    /// Without a version, the files that do not go along stand for one, so that a change invalidates the results.
    pub(super) fn default_version(&mut self, commands: &[&str]) -> Result<(), Failure> {
        if self.reuse && self.reuse_version.is_none() {
            self.reuse_version = Some(hash_staying_behind(commands)?);
        }
        Ok(())
    }

    pub(super) fn inheritance(&self, is_local: bool) -> Inheritance {
        match is_local && !self.reuse {
            true if self.packages.is_empty() => Inheritance::All,
            true => Inheritance::AllButPython,
            false => Inheritance::None,
        }
    }

    /// Also stores the packages where the job reads them.
    pub(super) async fn added_to(&self, mut terms: JobTerms, mesh: Option<&Failover>) -> Result<JobTerms, Failure> {
        terms.needs.packages = store_packages(&self.packages, Retention::Temporary, mesh).await?;
        terms.needs.milli_gpus = self.gpus.unwrap_or(0);
        terms.needs.memory_bytes = self.reserve_memory.unwrap_or(0);
        terms.needs.labels = self.label.iter().cloned().collect();
        terms.needs.concurrency = self.concurrency;
        terms.reuse.clone_from(&self.reuse_version);
        Ok(terms)
    }
}
