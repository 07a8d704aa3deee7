use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_sim::Replay;

use super::options::{load, usage};
use super::progress::{self, RunOutcome};
use super::verdict;

/// Repeat a run exactly, from the line that a violation printed.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal sim replay 'scenario=swarm seed=42'
  shoal sim replay 'scenario=mine.toml seed=42 peers=7 duration=34s faults=3,5 trace=5f1c0a2b9d3e4f60' --verbose

Words of a line: scenario, seed, peers, duration, lose, job, jobs, clients, data, faults, trace.")]
pub(super) struct ReplayArgs {
    /// The line, in quotes or not.
    #[arg(required = true, value_name = "KEY=VALUE")]
    line: Vec<String>,

    /// Write a picture of the run: an SVG file.
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,

    /// Print the run's events on stderr as they happen.
    #[arg(short, long)]
    verbose: bool,

    /// JSON lines; the last is the verdict.
    #[arg(long)]
    json: bool,
}

impl ReplayArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let replay: Replay = self.line.join(" ").parse().map_err(usage)?;
        let mut simulation = load(&replay)?;
        simulation.aloud = self.verbose;
        let RunOutcome { report, sites, failures, costs, signal } = progress::run(&simulation).await?;
        if let Some(path) = &self.plot {
            verdict::plot(&report, path)?;
        }
        // The trace of an interrupted run cannot be compared.
        let same = replay.is_same_trace(&report.trace).filter(|_| !report.interrupted);
        if self.json {
            verdict::lines(
                &report,
                json!({ "sites": sites, "failures": failures, "costs": costs, "same_trace": same }),
            )?;
        } else {
            stdout::line(report.to_table_with_costs(&sites, &failures, &costs).trim_end())?;
            match same {
                None => {}
                Some(true) => stdout::line("the same run: its trace is that of the line")?,
                Some(false) => stdout::line(
                    "ANOTHER RUN: its trace is not that of the line. Has the build, the scenario or the job changed?",
                )?,
            }
        }
        verdict::outcome(report.holds(), signal)
    }
}
