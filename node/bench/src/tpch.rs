use std::path::{Path, PathBuf};

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_cli::units::parse_bytes;
use shoal_engine::tpch_query;

use super::processes::peak_bytes;
use super::versus::{Comparison, Report, Versus};
use crate::generate::parse_scale;
use crate::tpch_data;

/// The queries of TPC-H: seconds on the mesh and by the other engine, on the same files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tpch --sf 1 --versus datafusion
  shoal bench tpch --sf 1 --versus duckdb --python venv/bin/python
  shoal bench tpch --sf 1 --versus duckdb --python venv/bin/python --cold
  shoal bench tpch --sf 10 --peers 3 --queries 1,6,18 --data /tmp/tpch --json")]
pub(super) struct TpchArgs {
    /// The scale factor.
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    sf: f64,

    /// How many peers, on this machine: they share its cores.
    #[arg(short = 'n', long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    peers: u16,

    /// Memory of each peer [default: an equal share of the machine's].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    memory: Option<u64>,

    /// What to compare with.
    #[arg(long, value_enum, default_value = "datafusion")]
    versus: Versus,

    /// The Python that has the packages duckdb and pyarrow, or polars.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Which queries; by default all.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(1..=22))]
    queries: Vec<u8>,

    /// Counted runs of each query, after one that is not counted; the median is shown.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// Time a first run: a new `shoal sql` process over the files for each run, with no decoded columns and no plan.
    #[arg(long, conflicts_with_all = ["peers", "memory"])]
    cold: bool,

    /// Where the generated files are kept for the next time; by default they go with the run.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    #[arg(long)]
    json: bool,
}

impl TpchArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let options = MeshOptions { peers: self.peers, memory_bytes: self.memory, ..MeshOptions::default() };
        let mesh = crate::start_mesh(&options).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        let report = outcome?;
        let title = if self.cold { "TPC-H, a new process for each run," } else { "TPC-H" };
        if self.json { stdout::json(&report) } else { report.print(title, self.versus) }
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let dir = self.data.clone().unwrap_or_else(|| mesh.dir().join("data")).join(format!("tpch-sf{}", self.sf));
        let mut files = Vec::new();
        for table in tpch_data::TABLES {
            files.push(generate(table, self.sf, &dir).await?);
        }
        let mut comparison = Comparison::start(mesh.client(0)?, self.versus, &self.python, &files, self.runs).await?;
        if self.cold {
            let linked = comparison.time_new_processes(&files, mesh.dir().join("tables"));
            linked.map_err(|error| Failure::request(format!("cannot link the tables: {error}"), ""))?;
        }
        let mut rows = Vec::new();
        for number in 1..=22 {
            if (self.queries.is_empty() || self.queries.contains(&number))
                && let Some(sql) = tpch_query(usize::from(number))
            {
                rows.push(comparison.query(number, sql).await?);
            }
        }
        Ok(Report::new(self.sf, self.peers, self.runs, peak_bytes(mesh), rows))
    }
}

/// Returns a table's file, and generates it unless an earlier run did.
pub(super) async fn generate(table: &'static str, sf: f64, dir: &Path) -> Result<PathBuf, Failure> {
    let path = dir.join(format!("{table}.parquet"));
    if path.exists() {
        return Ok(path);
    }
    let dir = dir.to_owned();
    let made = tokio::task::spawn_blocking(move || -> anyhow::Result<PathBuf> {
        // Generate under a temporary name, in case this is interrupted.
        let making = dir.join(format!("making-{table}"));
        std::fs::create_dir_all(&making)?;
        let made = tpch_data::write(table, sf, &making, tpch_data::ROW_GROUP_ROWS)?;
        let path = dir.join(format!("{table}.parquet"));
        std::fs::rename(made, &path)?;
        std::fs::remove_dir(making)?;
        Ok(path)
    });
    let made = made.await.map_err(|error| Failure::request(format!("cannot make '{table}': {error}"), ""))?;
    made.map_err(|error| Failure::request(format!("cannot make '{table}': {error:#}"), ""))
}
