use std::path::{Path, PathBuf};

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use tokio::process::Command;

use super::processes::peak_bytes;
use super::versus::{Comparison, HINT, Report, Versus};
use crate::bench_mesh::start_mesh;
use crate::generate::parse_scale;
use crate::options::{PeerOptions, RunOptions};

const PROGRAM: &str = include_str!("tpcds/make_tpcds.py");

/// The queries of TPC-DS: seconds on the mesh and by DuckDB, which also makes the tables.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tpcds --python venv/bin/python --data /tmp/tpcds
  shoal bench tpcds --python venv/bin/python --queries 3,42,67 --peers 3 --json")]
pub(super) struct TpcdsArgs {
    /// The scale factor.
    #[arg(long, default_value_t = 1.0, value_parser = parse_scale)]
    sf: f64,

    #[command(flatten)]
    mesh: PeerOptions,

    /// The Python that has the packages duckdb and pyarrow.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Which queries; by default all.
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u8).range(1..=99))]
    queries: Vec<u8>,

    #[command(flatten)]
    options: RunOptions,
}

impl TpcdsArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let mesh = start_mesh(&self.mesh.mesh_options()).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        self.options.output.print(&outcome?, |report| report.print("TPC-DS", Versus::Duckdb))
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let dir = self.options.data_dir(mesh.dir(), &format!("tpcds-sf{}", self.sf));
        if !dir.exists() {
            self.generate(&dir).await?;
        }
        let tables: Vec<PathBuf> =
            files(&dir)?.into_iter().filter(|file| file.extension().is_some_and(|end| end == "parquet")).collect();
        let mut comparison =
            Comparison::start(mesh.client(0)?, Versus::Duckdb, &self.python, &tables, self.options.runs).await?;
        let mut rows = Vec::new();
        for number in 1..=99 {
            if self.queries.is_empty() || self.queries.contains(&number) {
                let path = dir.join("queries").join(format!("{number:02}.sql"));
                let sql = std::fs::read_to_string(&path).map_err(|error| Failure::file("read", &path, &error))?;
                rows.push(comparison.query(number, &sql).await?);
            }
        }
        Ok(Report::new(self.sf, self.mesh.peers, self.options.runs, peak_bytes(mesh), rows))
    }

    /// Generates the tables and queries with DuckDB.
    async fn generate(&self, dir: &Path) -> Result<(), Failure> {
        // Generate under a temporary name, in case this is interrupted.
        let making = dir.with_file_name(format!("making-tpcds-sf{}", self.sf));
        let _ = std::fs::remove_dir_all(&making);
        std::fs::create_dir_all(&making).map_err(|error| Failure::file("make the directory", &making, &error))?;
        let mut program = Command::new(&self.python);
        program.args(["-c", PROGRAM]).arg(&making).arg(self.sf.to_string()).kill_on_drop(true);
        let ended = program.status().await;
        let ended = ended.map_err(|error| Failure::usage(format!("'{}': {error}", self.python.display()), HINT))?;
        if !ended.success() {
            return Err(Failure::request("DuckDB could not make the tables: what it said is above", HINT));
        }
        std::fs::rename(&making, dir).map_err(|error| Failure::file("make the directory", dir, &error))
    }
}

/// Lists a directory, sorted by name.
fn files(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = std::fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = entries.map_err(|error| Failure::file("read", dir, &error))?;
    files.sort();
    Ok(files)
}
