//! The command `shoal sim`: options, progress and reports for the simulator, `shoal-sim`.
//!
//! [`SimArgs`] lists the subcommands, one module each.
//!
//! This crate is internal to Shoal and may change in any release.

mod bench;
mod detection;
mod forecast;
pub mod internals;
mod joining;
mod options;
mod planted_bug;
mod progress;
mod replay;
mod run;
mod scenarios;
mod shrinking;
mod swarm;
mod verdict;

use clap::{Args, Subcommand};
use shoal_cli::CommandFuture;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;

/// Simulate a mesh in this process: the real runtime, in virtual time, from a seed.
///
/// Without a subcommand, it makes one run. The same seed gives the same run, to the last event.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  shoal sim --peers 1000 --seed 42 --scenario churn
  shoal sim --scenario spot --peers 500 --lose 10% --job my-job.toml --plot out.svg
  shoal sim scenarios spot > mine.toml && shoal sim --scenario mine.toml
  shoal sim swarm --minutes 5
  shoal sim forecast --size 10TB --peers 500
  shoal sim replay 'scenario=swarm seed=42 faults=3,5'

Ctrl-C ends a run early, and gives the report up to there. A job that is too large for its scenario is reported, but \
is not a violation.

Exit codes: 0 all held, 1 something was violated, 2 wrong usage, 130 interrupted."
)]
pub struct SimArgs {
    #[command(subcommand)]
    what: Option<SimCommand>,

    #[command(flatten)]
    run: run::RunArgs,
}

#[derive(Debug, Subcommand)]
enum SimCommand {
    Swarm(swarm::SwarmArgs),
    Replay(replay::ReplayArgs),
    Scenarios(scenarios::ScenariosArgs),
    Bench(bench::BenchArgs),
    Detection(detection::DetectionArgs),
    Joining(joining::JoiningArgs),
    Forecast(forecast::ForecastArgs),
}

impl SimArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let what = match self.what {
            // These handle signals themselves, to report on the run so far.
            None => return self.run.run().await,
            Some(SimCommand::Replay(args)) => return args.run().await,
            Some(what) => what,
        };
        let work = async {
            match what {
                SimCommand::Replay(args) => args.run().await,
                SimCommand::Swarm(args) => args.run().await,
                SimCommand::Scenarios(args) => args.run(),
                SimCommand::Bench(args) => args.run().await,
                SimCommand::Detection(args) => args.run(),
                SimCommand::Joining(args) => args.run(),
                SimCommand::Forecast(args) => args.run(),
            }
        };
        interruptible(work, async || {}).await
    }
}
