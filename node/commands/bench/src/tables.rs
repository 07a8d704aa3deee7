//! `shoal bench tables`: what writing a table costs, and what a long log costs its readers.

mod long_log;
mod writing;

use std::path::PathBuf;
use std::time::Instant;

use arrow::array::RecordBatch;
use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_cli::units::bytes;
use shoal_gateway::Client;
use shoal_host::cores;

use self::writing::WriteBenchmark;
use crate::bench_mesh::start_mesh;
use crate::generate::parse_scale;
use crate::options::{OutputOptions, PeerOptions};
use crate::processes::peak_bytes;
use crate::statistics::median;
use crate::tpch;
use crate::versus::query_on_mesh;

/// Delta tables: writing TPC-H's lineitem, a MERGE of 1 %, and a small query after many commits.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tables --python venv/bin/python
  shoal bench tables --sf 0.1 --commits 200 --peers 3 --python venv/bin/python --json")]
pub(super) struct TablesArgs {
    /// The scale factor: 1 is 6 million rows.
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    sf: f64,

    /// Commits of the table that is compared with one of 10.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(10..=100_000))]
    commits: u32,

    #[command(flatten)]
    mesh: PeerOptions,

    /// The Python that has the packages deltalake, duckdb and pyarrow.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Runs of each write, of which the median counts.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// Where the generated file is kept for the next time; by default it goes with the run.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    sf: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    /// The highest peak memory among the peers that wrote and merged.
    peak_bytes: u64,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    what: String,
    versus: String,
    mesh_seconds: f64,
    versus_seconds: f64,
    /// The mesh's time divided by the baseline's. Below 1, the mesh is faster.
    ratio: f64,
    /// Whether both sides had the same result in every run.
    equal: bool,
}

/// One run of both sides.
struct Sample {
    mesh_seconds: f64,
    versus_seconds: f64,
    equal: bool,
}

impl TablesArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let report = self.measure().await?;
        self.output.print(&report, Report::print)
    }

    async fn measure(&self) -> Result<Report, Failure> {
        let scratch = tempfile::tempdir()
            .map_err(|error| Failure::request(format!("cannot make a temporary directory: {error}"), ""))?;
        let data = self.data.as_deref().unwrap_or(scratch.path()).join(format!("tpch-sf{}", self.sf));
        let lineitem = tpch::generate("lineitem", self.sf, &data).await?;
        let mut writing = WriteBenchmark::start(&self.python, lineitem, scratch.path()).await?;
        let options = self.mesh.mesh_options();
        let mut peak = 0;
        // A new mesh for each run: a peer would keep the decoded columns, which the others decode each time.
        for _ in 0..self.runs {
            let mesh = start_mesh(&options).await?;
            let outcome = writing.run(&mesh).await;
            peak = peak.max(peak_bytes(&mesh));
            mesh.stop().await;
            outcome?;
        }
        let mut rows = writing.rows();
        let mesh = start_mesh(&options).await?;
        let outcome = long_log::measure(&mesh, self.commits).await;
        mesh.stop().await;
        rows.push(outcome?);
        Ok(Report { sf: self.sf, peers: self.mesh.peers, cores: cores(), runs: self.runs, peak_bytes: peak, rows })
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        let Self { sf, peers, cores, runs, .. } = self;
        eprintln!("tables, lineitem at SF {sf}, {peers} peers, {cores} cores, median of {runs} runs");
        eprintln!("no peer used more than {} of memory", bytes(self.peak_bytes));
        let cells = |row: &Row| {
            vec![
                row.what.clone(),
                row.versus.clone(),
                format!("{:.4}", row.mesh_seconds),
                format!("{:.4}", row.versus_seconds),
                format!("{:.2}", row.ratio),
                if row.equal { "yes" } else { "NO" }.to_owned(),
            ]
        };
        let rows: Vec<_> = self.rows.iter().map(cells).collect();
        stdout::table(&["WHAT", "VERSUS", "MESH_S", "VERSUS_S", "RATIO", "EQUAL"], &rows)
    }
}

impl Row {
    fn of_medians(what: &str, versus: &str, samples: &[Sample]) -> Self {
        let mesh_seconds = median(samples.iter().map(|sample| sample.mesh_seconds).collect());
        let versus_seconds = median(samples.iter().map(|sample| sample.versus_seconds).collect());
        let (ratio, equal) = (mesh_seconds / versus_seconds, samples.iter().all(|sample| sample.equal));
        Self { what: what.into(), versus: versus.into(), mesh_seconds, versus_seconds, ratio, equal }
    }
}

/// Runs a statement. Returns the seconds taken, and its rows.
async fn time_statement(client: &Client, sql: &str) -> Result<(f64, Vec<RecordBatch>), Failure> {
    let started = Instant::now();
    let (batches, ..) = query_on_mesh(client, sql).await?;
    Ok((started.elapsed().as_secs_f64(), batches))
}
