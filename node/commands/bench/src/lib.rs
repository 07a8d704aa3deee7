//! The commands `shoal bench` and `shoal generate`.
//!
//! [`BenchArgs`] lists the benchmarks, one module each. Most start a local mesh
//! and measure it in turn with a baseline. [`tpch_data`] and [`sample_text`] make
//! their input, and that of `shoal demo`.
//!
//! This crate is internal to Shoal and may change in any release.

mod bench_mesh;
mod breadth;
pub mod generate;
mod jobs;
mod latency;
mod nexmark;
mod options;
mod placement;
mod processes;
mod programs;
mod remote;
mod s3;
mod sample_data;
pub mod sample_text;
mod scale;
mod sort;
mod spark;
mod statistics;
mod store;
mod suite;
mod tables;
mod tasks;
mod text;
mod tpcds;
mod tpch;
pub mod tpch_data;
mod versus;

use clap::{Args, Subcommand};
use shoal_cli::CommandFuture;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::interruptible;

pub use bench_mesh::{repeat_while_in_trouble, start_mesh};

/// Measure a mesh on this machine against a baseline, on the same data and in the same run.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tpch --sf 1 --versus datafusion
  shoal bench tpch --sf 1 --peers 3 --queries 1,6,9 --json
  shoal bench tpcds --python venv/bin/python
  shoal bench groupby --python venv/bin/python
  shoal bench weblog --python venv/bin/python --versus polars
  shoal bench breadth --python venv/bin/python
  shoal bench scale
  shoal bench spark --python venv/bin/python
  shoal bench text --mb 256 --peers 3
  shoal bench tasks --mb 256
  shoal bench sort --mb 1000 --peers 2
  shoal bench tables --python venv/bin/python
  shoal bench remote --python duck/bin/python
  shoal bench latency --versus old/shoal
  shoal bench jobs
  shoal bench nexmark --python venv/bin/python
  shoal bench programs --mb 256
  shoal bench placement
  shoal bench store --peers 1,3
  shoal bench s3 --minio servers/bin/minio --garage servers/bin/garage

Ratios are what counts: both sides are measured in turn, so that a busy machine slows both.")]
pub struct BenchArgs {
    #[command(subcommand)]
    what: Benchmark,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    Tpch(tpch::TpchArgs),
    Tpcds(tpcds::TpcdsArgs),
    /// Group-bys as in db-benchmark, a CSV file and a large answer: first and later runs, beside another engine.
    Groupby(suite::SuiteArgs),
    /// A web log as in ClickBench, windows and skewed joins: first and later runs, beside another engine.
    Weblog(suite::SuiteArgs),
    Breadth(breadth::BreadthArgs),
    Scale(scale::ScaleArgs),
    Spark(spark::SparkArgs),
    Text(text::TextArgs),
    Tasks(tasks::TasksArgs),
    Sort(sort::SortArgs),
    Tables(tables::TablesArgs),
    Remote(remote::RemoteArgs),
    Latency(latency::LatencyArgs),
    Jobs(jobs::JobsArgs),
    Nexmark(nexmark::NexmarkArgs),
    Programs(programs::ProgramsArgs),
    Placement(placement::PlacementArgs),
    Store(store::StoreArgs),
    S3(s3::S3Args),
}

impl BenchArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let work = async {
            match self.what {
                Benchmark::Tpch(args) => args.run().await,
                Benchmark::Tpcds(args) => args.run().await,
                Benchmark::Groupby(args) => args.run(suite::GROUPBY).await,
                Benchmark::Weblog(args) => args.run(suite::WEBLOG).await,
                Benchmark::Breadth(args) => args.run().await,
                Benchmark::Scale(args) => args.run().await,
                Benchmark::Spark(args) => args.run().await,
                Benchmark::Text(args) => args.run().await,
                Benchmark::Tasks(args) => args.run().await,
                Benchmark::Sort(args) => args.run().await,
                Benchmark::Tables(args) => args.run().await,
                Benchmark::Remote(args) => args.run().await,
                Benchmark::Latency(args) => args.run().await,
                Benchmark::Jobs(args) => args.run().await,
                Benchmark::Nexmark(args) => args.run().await,
                Benchmark::Programs(args) => args.run().await,
                Benchmark::Placement(args) => args.run().await,
                Benchmark::Store(args) => args.run().await,
                Benchmark::S3(args) => args.run().await,
            }
        };
        interruptible(work, async || {}).await
    }
}
