use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;
use shoal_cli::stdout;

use super::options::ScenarioArgs;
use super::progress::{self, RunOutcome};
use super::shrinking::ShrinkArgs;
use super::verdict;

#[derive(Debug, Args)]
pub(super) struct RunArgs {
    #[command(flatten)]
    world: ScenarioArgs,

    #[command(flatten)]
    shrink: ShrinkArgs,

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

impl RunArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let mut simulation = self.world.simulation()?;
        simulation.aloud = self.verbose;
        let RunOutcome { report, sites, failures, costs, signal } = progress::run(&simulation).await?;
        if let Some(path) = &self.plot {
            verdict::plot(&report, path)?;
        }
        if !self.json {
            stdout::line(report.to_table_with_costs(&sites, &failures, &costs).trim_end())?;
        }
        let shrunk = match signal {
            Some(_) => None,
            None => interruptible(self.shrink.shrink(&simulation, &report), async || {}).await?,
        };
        if self.json {
            verdict::lines(
                &report,
                json!({ "sites": sites, "failures": failures, "costs": costs, "shrunk": shrunk.as_ref().map(|shrunk| shrunk.json()) }),
            )?;
        } else if let Some(shrunk) = &shrunk {
            shrunk.print()?;
        }
        verdict::outcome(report.holds(), signal)
    }
}
