//! Measures streams with the Nexmark auction: events a second, latency, and the cost of a death.

mod events;
mod flink;
mod latency;
mod step_cost;
mod throughput;

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_host::cores;

use self::latency::Latencies;
use self::step_cost::StepCost;
use self::throughput::{QUERIES, Throughput};
use crate::bench_mesh::start_mesh;
use crate::options::OutputOptions;

/// Events a second by query, beside Spark and Flink; the time from a push to a query and to a sink; a keeper's death.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench nexmark
  shoal bench nexmark --python v/bin/python      beside Spark: v/bin/pip install pyspark, and Java 17
  shoal bench nexmark --flink                    beside Flink: needs Maven, and Java 17
  shoal bench nexmark --keys 10000,1000000       also the cost of 100 changed rows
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

    /// Compare with Flink 2.3, which Maven fetches.
    #[arg(long)]
    flink: bool,

    /// Also time pushes of 100 changed rows through a view with so many keys, on one peer.
    #[arg(long, value_delimiter = ',', value_name = "N,…", value_parser = clap::value_parser!(u32).range(100..=10_000_000))]
    keys: Vec<u32>,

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
    steps: Vec<StepCost>,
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
        let mut steps = Vec::new();
        for keys in &self.keys {
            steps.push(on_new_mesh(1, async |mesh| step_cost::measure(mesh, *keys).await).await?);
        }
        let report = Report { peers: self.peers, cores: cores(), events: self.events, queries, latencies, steps };
        self.output.print(&report, Report::print)
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!(
            "Nexmark, {} events, {} peers, {} cores; thousands of events a second and core",
            self.events, self.peers, self.cores
        );
        let mut headings = vec!["QUERY"];
        let mut rows: Vec<_> = self.queries.iter().map(|query| vec![format!("q{}", query.query)]).collect();
        let mut add_column = |heading, digits: usize, figure: fn(&Throughput) -> Option<f64>| {
            if self.queries.iter().any(|query| figure(query).is_some()) {
                headings.push(heading);
                for (row, query) in rows.iter_mut().zip(&self.queries) {
                    row.push(figure(query).map_or("-".into(), |figure| format!("{figure:.digits$}")));
                }
            }
        };
        add_column("SHOAL", 0, |query| Some(query.events_per_core_second / 1e3));
        add_column("SPARK", 0, |query| Some(query.spark_events_per_core_second? / 1e3));
        add_column("RATIO", 1, |query| query.ratio);
        add_column("FLINK", 0, |query| Some(query.flink_events_per_core_second? / 1e3));
        add_column("FLINK_RATIO", 2, |query| query.flink_ratio);
        stdout::table(&headings, &rows)?;
        if headings.contains(&"FLINK") {
            eprintln!(
                "Shoal takes the events over HTTP, and syncs them and its results. Flink has them in memory as Avro,\n\
                 and stores nothing. Its time is the better of two runs, from the first event on. No start-up counts."
            );
        }
        self.latencies.as_ref().map_or(Ok(()), Latencies::print)?;
        if self.steps.is_empty() { Ok(()) } else { step_cost::print(&self.steps) }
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
