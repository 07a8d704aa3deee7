mod query_run;
mod steps;
mod streams;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use shoal_bench::generate::parse_scale;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;

/// Start a mesh on this machine, run a query on it, and kill the peer that took it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal demo
  shoal demo --open
  shoal demo streams
  shoal demo --sf 1 --peers 7
  shoal demo --text ~/notes")]
pub(crate) struct DemoArgs {
    /// What is shown.
    #[arg(value_enum, default_value_t = Demo::Query)]
    demo: Demo,

    /// The scale factor of the TPC-H data.
    #[arg(long, default_value_t = 0.2, value_parser = parse_scale)]
    sf: f64,

    /// Where the text for the word count comes from; by default text that is on every machine.
    #[arg(long, value_name = "DIR")]
    text: Option<PathBuf>,

    /// How many peers.
    #[arg(short = 'n', long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(3..=32))]
    peers: u16,

    /// Show it in the browser as well; the mesh then stays until Enter is pressed.
    #[arg(long)]
    open: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Demo {
    /// A join that survives the peer that took it.
    Query,
    /// A dashboard over a stream that stays right while the peer that keeps it is killed.
    Streams,
}

impl DemoArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        match self.demo {
            Demo::Query => interruptible(steps::run_demo(self), async || {}).await,
            Demo::Streams => interruptible(streams::run_demo(self), async || {}).await,
        }
    }
}
