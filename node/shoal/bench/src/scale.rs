//! `shoal bench scale`: what more peers gain, and the processor time that they cost.

mod pinning;

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_cli::units::count;
use shoal_engine::fingerprint;
use shoal_host::memory_bytes;

use self::pinning::{choose_cores, pin};
use crate::bench_mesh::{start_mesh, temporary_dir};
use crate::options::RunOptions;
use crate::processes::cpu_seconds;
use crate::statistics::{geometric_mean, median};
use crate::suite::{DataOptions, GROUPBY, NamedQuery, WEBLOG, choose_queries, time_on_mesh};
use crate::versus::{put_tables, yes_or_no};

/// The first runs of a query decode its columns and fill the caches. They are not counted.
const WARM_UP_RUNS: u32 = 2;

/// What more peers gain: one peer against several, each pinned to a core, in time and in processor time.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench scale
  shoal bench scale --peers 4 --rows 20000000 --queries join,top-urls --json

It needs Linux. With fewer cores than peers, they share the cores, and only the ratio of processor time tells
what separate machines would gain.")]
pub(crate) struct ScaleArgs {
    #[command(flatten)]
    tables: DataOptions,

    /// How many peers are compared with one.
    #[arg(short = 'n', long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(2..=64))]
    peers: u16,

    /// Which queries of 'groupby' and 'weblog', by name or by kind.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "two-texts,many-numbers,like,distinct-by-group,top-urls,lag,small-side,hot-key"
    )]
    queries: Vec<String>,

    #[command(flatten)]
    options: RunOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    rows: u64,
    seed: u64,
    peers: u16,
    /// The core of each peer. The single peer has the first.
    cores: Vec<usize>,
    runs: u16,
    queries: Vec<Row>,
    /// The sums of the queries' seconds.
    all: Row,
    geometric_mean: f64,
}

#[derive(Debug, Serialize)]
struct Row {
    query: &'static str,
    one_peer_seconds: f64,
    all_peers_seconds: f64,
    gain: f64,
    /// The mean processor time of a run, summed over the peers.
    one_peer_cpu_seconds: f64,
    all_peers_cpu_seconds: f64,
    /// The second over the first. N machines do the work of N divided by this. `None` if the runs were too short.
    cpu_ratio: Option<f64>,
    /// Whether all runs gave the same bits.
    equal: bool,
}

impl ScaleArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let queries = choose_queries(&[GROUPBY, WEBLOG], &self.queries)?;
        let cores: Vec<usize> = choose_cores(self.peers.into())?.into_iter().cycle().take(self.peers.into()).collect();
        let temporary = temporary_dir()?;
        let files = self.tables.files(&queries, &self.options, temporary.path()).await?;
        let meshes =
            [self.start_pinned(1, &cores, &files).await?, self.start_pinned(self.peers, &cores, &files).await?];
        let mut rows = Vec::new();
        for query in queries {
            rows.push(self.measure(query, &meshes).await?);
        }
        for mesh in meshes {
            mesh.stop().await;
        }
        let seconds = |of: fn(&Row) -> f64| rows.iter().map(of).sum();
        let totals = [seconds(|row| row.one_peer_seconds), seconds(|row| row.all_peers_seconds)];
        let cpu_totals = [seconds(|row| row.one_peer_cpu_seconds), seconds(|row| row.all_peers_cpu_seconds)];
        let report = Report {
            rows: self.tables.rows,
            seed: self.tables.seed,
            peers: self.peers,
            cores,
            runs: self.options.runs,
            all: Row::new("all", totals, cpu_totals, rows.iter().all(|row| row.equal)),
            geometric_mean: geometric_mean(rows.iter().map(|row| row.gain)),
            queries: rows,
        };
        self.options.output.print(&report, Report::print)
    }

    /// Starts a mesh with the tables. The peers of both meshes are alike: one core, one slot, the same memory.
    async fn start_pinned(&self, peers: u16, cores: &[usize], files: &[PathBuf]) -> Result<LocalMesh, Failure> {
        let memory_bytes = Some(memory_bytes() / (u64::from(self.peers) + 1));
        let mesh = start_mesh(&MeshOptions { peers, slots: Some(1), memory_bytes, ..MeshOptions::default() }).await?;
        put_tables(&mesh.client(0)?, files).await?;
        for (peer, core) in mesh.children.iter().zip(cores) {
            let pid = peer.pid().ok_or_else(|| Failure::mesh(format!("{} has ended", peer.name()), ""))?;
            pin(pid, *core)?;
        }
        Ok(mesh)
    }

    /// Runs a query on both meshes in turn.
    async fn measure(&self, query: NamedQuery, meshes: &[LocalMesh; 2]) -> Result<Row, Failure> {
        let clients = [meshes[0].client(0)?, meshes[1].client(0)?];
        let (mut times, mut cpu_times, mut answers) = ([Vec::new(), Vec::new()], [0.0; 2], Vec::new());
        for run in 0..WARM_UP_RUNS + u32::from(self.options.runs) {
            for (at, (mesh, client)) in meshes.iter().zip(&clients).enumerate() {
                let cpu =
                    || cpu_seconds(mesh).ok_or_else(|| Failure::mesh("a peer's processor time cannot be read", ""));
                let before = cpu()?;
                let (seconds, answer) = time_on_mesh(client, query).await?;
                if run >= WARM_UP_RUNS {
                    times[at].push(seconds);
                    cpu_times[at] += (cpu()? - before) / f64::from(self.options.runs);
                }
                answers.push(fingerprint(&answer)?);
            }
        }
        let row =
            Row::new(query.name, times.map(median), cpu_times, answers.iter().all(|answer| *answer == answers[0]));
        eprintln!("{}: {:.3} s against {:.3} s", row.query, row.all_peers_seconds, row.one_peer_seconds);
        Ok(row)
    }
}

impl Row {
    fn new(query: &'static str, [one, all]: [f64; 2], [one_cpu, all_cpu]: [f64; 2], equal: bool) -> Self {
        Self {
            query,
            one_peer_seconds: one,
            all_peers_seconds: all,
            gain: one / all,
            one_peer_cpu_seconds: one_cpu,
            all_peers_cpu_seconds: all_cpu,
            cpu_ratio: (one_cpu > 0.0).then(|| all_cpu / one_cpu),
            equal,
        }
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        let Self { peers, cores, runs, .. } = self;
        eprintln!("{} rows, one peer against {peers}, each with one slot, on the cores {cores:?}", count(self.rows));
        eprintln!("after {WARM_UP_RUNS} runs, the median of {runs} more; peers keep plans and decoded Parquet columns");
        eprintln!("'all' has the total seconds; the geometric mean of the gains is {:.2}", self.geometric_mean);
        let cells = |row: &Row| {
            let [one, all] = [row.one_peer_seconds, row.all_peers_seconds].map(|seconds| format!("{seconds:.3}"));
            let cpu_ratio = row.cpu_ratio.map_or_else(|| "-".into(), |ratio| format!("{ratio:.2}"));
            vec![row.query.into(), one, all, format!("{:.2}", row.gain), yes_or_no(row.equal), cpu_ratio]
        };
        let rows: Vec<_> = self.queries.iter().chain([&self.all]).map(cells).collect();
        stdout::table(&["QUERY", "1_PEER_S", &format!("{peers}_PEERS_S"), "GAIN", "EQUAL", "CPU_RATIO"], &rows)
    }
}
