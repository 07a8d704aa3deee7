//! Measures streams with the Nexmark auction: events a second, latency, and the cost of a death.

mod events;
mod latency;
mod throughput;

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_host::cores;

use self::latency::Latencies;
use self::throughput::{QUERIES, Throughput};
use crate::bench_mesh::start_mesh;
use crate::options::OutputOptions;

/// Events a second by query, beside Spark; the time from a push to a query and to a sink; a keeper's death.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench nexmark
  shoal bench nexmark --python v/bin/python      beside Spark: v/bin/pip install pyspark, and Java 17
  shoal bench nexmark --events 10000000 --queries 0,5,17 --pushes 0 --json")]
pub(super) struct NexmarkArgs {
    /// Events for each query.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=100_000_000))]
    events: u32,

    /// The numbers of the queries; by default all that run incrementally.
    #[arg(long, value_delimiter = ',', value_name = "N,…")]
    queries: Vec<u32>,

    /// How many peers take the events. Latency and the death are measured on three.
    #[arg(short = 'n', long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    peers: u16,

    /// A Python that has pyspark, to compare with its structured streaming.
    #[arg(long, value_name = "PATH")]
    python: Option<PathBuf>,

    /// Single rows whose latency is measured; 0 leaves that and the death out.
    #[arg(long, default_value_t = 200)]
    pushes: u32,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    peers: u16,
    cores: usize,
    events: u32,
    queries: Vec<Throughput>,
    latencies: Option<Latencies>,
}

impl NexmarkArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let known = QUERIES.map(|(number, _)| number);
        if let Some(unknown) = self.queries.iter().find(|number| !known.contains(number)) {
            return Err(Failure::usage(format!("there is no query {unknown} here"), format!("there are {known:?}")));
        }
        let queries = on_new_mesh(self.peers, async |mesh| throughput::measure(&self, mesh).await).await?;
        let latencies = match self.pushes {
            0 => None,
            pushes => Some(on_new_mesh(3, async |mesh| latency::measure(mesh, pushes).await).await?),
        };
        let report = Report { peers: self.peers, cores: cores(), events: self.events, queries, latencies };
        self.output.print(&report, Report::print)
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!(
            "Nexmark, {} events, {} peers, {} cores; thousands of events a second and core",
            self.events, self.peers, self.cores
        );
        let cells = |query: &Throughput| -> Vec<String> {
            let rates = [Some(query.events_per_core_second), query.spark_events_per_core_second];
            let rates = rates.into_iter().flatten().map(|rate| format!("{:.0}", rate / 1e3));
            let ratio = query.ratio.map(|ratio| format!("{ratio:.1}"));
            std::iter::once(format!("q{}", query.query)).chain(rates).chain(ratio).collect()
        };
        let rows: Vec<_> = self.queries.iter().map(cells).collect();
        stdout::table(&["QUERY", "SHOAL", "SPARK", "RATIO"][..rows.first().map_or(0, Vec::len)], &rows)?;
        self.latencies.as_ref().map_or(Ok(()), Latencies::print)
    }
}

async fn on_new_mesh<T>(
    peers: u16,
    measure: impl AsyncFnOnce(&mut LocalMesh) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut mesh = start_mesh(&MeshOptions { peers, ..MeshOptions::default() }).await?;
    let outcome = measure(&mut mesh).await;
    mesh.stop().await;
    outcome
}
