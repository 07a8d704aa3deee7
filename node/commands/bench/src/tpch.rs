use std::path::{Path, PathBuf};

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::units::parse_bytes;
use shoal_engine::tpch_query;

use super::processes::peak_bytes;
use super::versus::{Comparison, Report, Versus};
use crate::bench_mesh::start_mesh;
use crate::generate::parse_scale;
use crate::options::{PeerOptions, RunOptions};
use crate::tpch_data;

/// The queries of TPC-H: seconds on the mesh and by the other engine, on the same files.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tpch --sf 1 --versus datafusion
  shoal bench tpch --sf 1 --versus duckdb --python venv/bin/python
  shoal bench tpch --sf 1 --versus duckdb --python venv/bin/python --cold
  shoal bench tpch --sf 10 --peers 3 --queries 1,6,18 --data /tmp/tpch --json")]
pub(super) struct TpchArgs {
    #[command(flatten)]
    tpch: TpchOptions,

    #[command(flatten)]
    mesh: PeerOptions,

    /// Memory of each peer [default: an equal share of the machine's].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    memory: Option<u64>,

    /// What to compare with.
    #[arg(long, value_enum, default_value = "datafusion")]
    versus: Versus,

    /// The Python that has the packages duckdb and pyarrow, or polars.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Time a first run: a new `shoal sql` process over the files for each run, with no decoded columns and no plan.
    #[arg(long, conflicts_with_all = ["peers", "memory"])]
    cold: bool,

    #[command(flatten)]
    options: RunOptions,
}

#[derive(Debug, Args)]
pub(super) struct TpchOptions {
    /// The scale factor.
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    pub(super) sf: f64,

    /// Which queries; by default all.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(1..=22))]
    queries: Vec<u8>,
}

impl TpchArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let options = MeshOptions { memory_bytes: self.memory, ..self.mesh.mesh_options() };
        let mesh = start_mesh(&options).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        let report = outcome?;
        let title = if self.cold { "TPC-H, a new process for each run," } else { "TPC-H" };
        self.options.output.print(&report, |report| report.print(title, self.versus))
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let files = self.tpch.files(&self.tpch.dir(&self.options, mesh)).await?;
        let mut comparison =
            Comparison::start(mesh.client(0)?, self.versus, &self.python, &files, self.options.runs).await?;
        if self.cold {
            let linked = comparison.time_new_processes(&files, mesh.dir().join("tables"));
            linked.map_err(|error| Failure::request(format!("cannot link the tables: {error}"), ""))?;
        }
        let mut rows = Vec::new();
        for (number, sql) in self.tpch.queries() {
            rows.push(comparison.query(number, sql).await?);
        }
        Ok(Report::new(self.tpch.sf, self.mesh.peers, self.options.runs, peak_bytes(mesh), rows))
    }
}

impl TpchOptions {
    /// The chosen queries, each with its number.
    pub(super) fn queries(&self) -> Vec<(u8, &'static str)> {
        let numbers = (1..=22).filter(|number| self.queries.is_empty() || self.queries.contains(number));
        numbers.filter_map(|number| Some((number, tpch_query(usize::from(number))?))).collect()
    }

    /// The folder of the tables.
    pub(super) fn dir(&self, options: &RunOptions, mesh: &LocalMesh) -> PathBuf {
        options.data_dir(mesh.dir(), &format!("tpch-sf{}", self.sf))
    }

    /// Returns the files of all tables, and generates those that are not in `dir`.
    pub(super) async fn files(&self, dir: &Path) -> Result<Vec<PathBuf>, Failure> {
        let mut files = Vec::new();
        for table in tpch_data::TABLES {
            files.push(generate(table, self.sf, dir).await?);
        }
        Ok(files)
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
