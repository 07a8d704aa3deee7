mod postgres;
mod reused;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_gateway::{Client, SqlUpdate};
use shoal_host::cores;
use shoal_runtime::PutCondition;
use shoal_types::{JobOptions, ObjectName, Query};

use self::postgres::{PsqlRuns, Server};
use super::tpch::generate;
use crate::bench_mesh::{start_mesh, start_mesh_with_faces};
use crate::options::{OutputOptions, PeerOptions};
use crate::statistics::percentile;

/// Milliseconds that a small query takes on a running mesh, beside a mesh of another release.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench latency
  shoal bench latency --peers 3 --versus old/shoal --json
  shoal bench latency --postgres postgresql://localhost/test")]
pub(super) struct LatencyArgs {
    #[command(flatten)]
    mesh: PeerOptions,

    /// Counted runs of each query.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    runs: u32,

    /// Another `shoal` binary, of which a second mesh is started.
    #[arg(long, value_name = "PATH")]
    versus: Option<PathBuf>,

    /// Also time the queries and a binary COPY with psql, on the mesh and on the PostgreSQL at this URL.
    #[arg(long, value_name = "URL")]
    postgres: Option<String>,

    /// Rows of that COPY.
    #[arg(long, default_value_t = 5_000_000, requires = "postgres")]
    copy_rows: u64,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    peers: u16,
    cores: usize,
    runs: u32,
    queries: Vec<Row>,
    /// A larger query whose answer is kept.
    reused: Row,
    /// By PostgreSQL's protocol, where `versus` is PostgreSQL.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    postgres: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    query: &'static str,
    mesh: Latency,
    versus: Option<Latency>,
    /// The mesh's median divided by the other mesh's. Below 1, this mesh is faster.
    ratio: Option<f64>,
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Latency {
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
}

/// The queries, with their names. `{n}` changes in each run, so that no plan is reused.
const QUERIES: [(&str, &str); 3] = [
    ("repeated", "SELECT n_regionkey, count(*) FROM nation GROUP BY 1"),
    ("new constant", "SELECT count(*) FROM nation WHERE n_nationkey < {n}"),
    ("no table", "SELECT {n}"),
];

/// The number of runs on one mesh before the other takes its turn. The first turn is a warm-up.
const TURN_RUNS: u32 = 50;

impl LatencyArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let options = |program| MeshOptions { program, ..self.mesh.mesh_options() };
        let face = self.postgres.as_ref().map(|_| "postgres");
        let mut meshes = vec![start_mesh_with_faces(&options(None), face.as_slice()).await?];
        if self.versus.is_some() {
            meshes.push(start_mesh(&options(self.versus.clone())).await?);
        }
        let outcome = self.measure(&meshes).await;
        for mesh in meshes {
            mesh.stop().await;
        }
        let report = outcome?;
        self.output.print(&report, Report::print)
    }

    async fn measure(&self, meshes: &[LocalMesh]) -> Result<Report, Failure> {
        let table = generate("nation", 1.0, meshes[0].dir()).await?;
        let mut clients = Vec::new();
        for mesh in meshes {
            clients.push(put_table(mesh, "nation", &table).await?);
        }
        let mut queries = Vec::new();
        for (query, sql) in QUERIES {
            let mut times = vec![Vec::new(); clients.len()];
            let end = TURN_RUNS + self.runs;
            for first in (0..end).step_by(TURN_RUNS as usize) {
                for (client, times) in clients.iter().zip(&mut times) {
                    for run in first..end.min(first + TURN_RUNS) {
                        times.push(time_query(client, sql.replace("{n}", &run.to_string())).await?);
                    }
                }
            }
            let latencies: Vec<_> = times.iter_mut().map(|all| Latency::of(&mut all[TURN_RUNS as usize..])).collect();
            queries.push(Row::new(query, latencies[0], latencies.get(1).copied()));
        }
        let postgres = self.measure_with_psql(&meshes[0]).await?;
        let reused = Row::new("reused answer", reused::measure(self.mesh.mesh_options(), self.runs).await?, None);
        Ok(Report { peers: self.mesh.peers, cores: cores(), runs: self.runs, queries, reused, postgres })
    }

    async fn measure_with_psql(&self, mesh: &LocalMesh) -> Result<Vec<Row>, Failure> {
        let (Some(theirs), Some(ours)) = (&self.postgres, mesh.urls("postgres").into_iter().next()) else {
            return Ok(Vec::new());
        };
        let psql = PsqlRuns { runs: self.runs, copy_rows: self.copy_rows, dir: mesh.dir() };
        let (theirs, ours) = (psql.measure(Server::Postgres, theirs).await?, psql.measure(Server::Mesh, &ours).await?);
        Ok(ours
            .into_iter()
            .zip(theirs)
            .map(|((query, ours), (_, theirs))| Row::new(query, ours, Some(theirs)))
            .collect())
    }
}

impl Row {
    fn new(query: &'static str, mesh: Latency, versus: Option<Latency>) -> Self {
        Self { query, mesh, versus, ratio: versus.map(|versus| mesh.p50_ms / versus.p50_ms) }
    }
}

impl Latency {
    pub(super) fn of(times: &mut [Duration]) -> Self {
        times.sort_unstable();
        let ms = |percent| percentile(times, percent).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3);
        Self { p50_ms: ms(50), p99_ms: ms(99) }
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!("small queries, one at a time, {} peers, {} cores, {} runs", self.peers, self.cores, self.runs);
        Self::print_rows(self.queries.iter().chain([&self.reused]))?;
        if self.postgres.is_empty() {
            return Ok(());
        }
        eprintln!("with psql, versus PostgreSQL");
        Self::print_rows(self.postgres.iter())
    }

    fn print_rows<'a>(rows: impl Iterator<Item = &'a Row>) -> Result<(), Failure> {
        let cells = |row: &Row| -> Vec<String> {
            let times = [Some(row.mesh), row.versus].into_iter().flatten().flat_map(|its| [its.p50_ms, its.p99_ms]);
            let figures = times.chain(row.ratio).map(|figure| format!("{figure:.2}"));
            std::iter::once(row.query.to_owned()).chain(figures).collect()
        };
        let mut rows: Vec<_> = rows.map(cells).collect();
        let columns = rows.first().map_or(0, Vec::len);
        rows.iter_mut().for_each(|row| row.resize(columns, "-".into()));
        let header = ["QUERY", "P50_MS", "P99_MS", "VERSUS_P50_MS", "VERSUS_P99_MS", "RATIO"];
        stdout::table(&header[..columns], &rows)
    }
}

/// Puts a table into the mesh, and returns a client.
async fn put_table(mesh: &LocalMesh, name: &str, table: &Path) -> Result<Client, Failure> {
    let client = mesh.client(0)?;
    let body = Upload::new(Source::File(table.to_owned())).open(progress(None)).await?;
    client.put(&ObjectName::new(format!("{name}/{name}.parquet"))?, None, &PutCondition::Always, body).await?;
    Ok(client)
}

/// Runs a query and returns the time until its answer is complete.
pub(super) async fn time_query(client: &Client, sql: String) -> Result<Duration, Failure> {
    let started = Instant::now();
    let mut rows = client.sql(&Query::new(sql), &JobOptions::default()).await?;
    let mut is_whole = false;
    while let Some(update) = rows.next().await? {
        is_whole |= matches!(update, SqlUpdate::Summary(_));
    }
    if !is_whole {
        return Err(Failure::mesh("the answer ended before it was whole", ""));
    }
    Ok(started.elapsed())
}
