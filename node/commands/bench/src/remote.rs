//! `shoal bench remote`: TPC-H over files in a slow S3 server, the first time and from the cache.

mod report;
mod s3_server;
mod table_urls;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use arrow::array::RecordBatch;
use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_gateway::Client;

use self::report::{Cost, Report, Row, Sample};
use self::s3_server::{BUCKET, S3Server};
use self::table_urls::with_urls;
use crate::bench_mesh::start_mesh;
use crate::options::{PeerOptions, RunOptions};
use crate::tpch::TpchOptions;
use crate::versus::{PythonEngine, put_tables, query_on_mesh};

/// TPC-H from a slow S3 server on this machine: beside DuckDB's httpfs, and from the cache beside stored tables.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  python3 -m venv duck && duck/bin/pip install duckdb-extension-httpfs pyarrow
  shoal bench remote --python duck/bin/python
  shoal bench remote --python duck/bin/python --peers 3 --delay-ms 50 --queries 1,6,9 --json

DuckDB's extension httpfs must be installed: the benchmark downloads nothing.")]
pub(super) struct RemoteArgs {
    #[command(flatten)]
    tpch: TpchOptions,

    #[command(flatten)]
    mesh: PeerOptions,

    /// How long the server waits before each answer.
    #[arg(long, value_name = "MS", default_value_t = 20, value_parser = clap::value_parser!(u64).range(..=5_000))]
    delay_ms: u64,

    /// The Python that has the packages duckdb and pyarrow, and DuckDB's extension httpfs.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    #[command(flatten)]
    options: RunOptions,
}

/// A mesh and DuckDB, which both reach one server.
struct Contest {
    client: Client,
    duckdb: PythonEngine,
    server: S3Server,
}

impl RemoteArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let mesh = start_mesh(&self.mesh.mesh_options()).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        self.options.output.print(&outcome?, Report::print)
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let dir = self.tpch.dir(&self.options, mesh);
        let server = S3Server::start(dir.clone(), Duration::from_millis(self.delay_ms)).await?;
        let mut duckdb = PythonEngine::with_httpfs(&self.python, &server.address)?;
        // Fail before the tables are generated, if DuckDB lacks something.
        duckdb.ask("SELECT 1").await.map_err(|failure| failure.hinting("see 'shoal bench remote --help'"))?;
        let files = self.tpch.files(&dir).await?;
        let client = mesh.client(0)?;
        put_tables(&client, &files).await?;
        client.add_credential(server.credential(), false).await?;

        let mut contest = Contest { client, duckdb, server };
        let mut rows = Vec::new();
        for (number, sql) in self.tpch.queries() {
            let mut samples = Vec::new();
            for run in 0..self.options.runs {
                samples.push(contest.sample(sql, &format!("s3://{BUCKET}/q{number}-run{run}")).await?);
            }
            let row = Row::of_medians(number, &samples);
            eprintln!("Q{number}: {:.3} s against {:.3} s", row.first.seconds, row.duckdb.seconds);
            rows.push(row);
        }
        Ok(Report::new(self, rows))
    }
}

impl Contest {
    /// Runs a query in each way. Nobody has read `folder` yet, so no cache knows its files.
    async fn sample(&mut self, sql: &str, folder: &str) -> Result<Sample, Failure> {
        let remote_sql = with_urls(sql, folder);
        let (first, first_rows) = self.on_mesh(&remote_sql).await?;
        let (second, second_rows) = self.on_mesh(&remote_sql).await?;
        let answer = self.duckdb.ask(&remote_sql).await?;
        let duckdb = self.server.take_cost(answer.seconds);
        // The tables of the mesh get their second run too.
        self.on_mesh(sql).await?;
        let (stored, stored_rows) = self.on_mesh(sql).await?;
        let equal = [first_rows, second_rows, stored_rows].iter().all(|rows| answer.matches(rows));
        Ok(Sample { first, duckdb, second, stored_seconds: stored.seconds, equal })
    }

    async fn on_mesh(&self, sql: &str) -> Result<(Cost, Vec<RecordBatch>), Failure> {
        let started = Instant::now();
        let (rows, ..) = query_on_mesh(&self.client, sql).await?;
        Ok((self.server.take_cost(started.elapsed().as_secs_f64()), rows))
    }
}
