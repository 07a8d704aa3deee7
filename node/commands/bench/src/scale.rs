//! `shoal bench scale`: what more peers gain, and the processor time that they cost.

mod pinning;

use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions, Network};
use shoal_cli::stdout;
use shoal_cli::units::{count, parse_bytes};
use shoal_engine::fingerprint;
use shoal_host::memory_bytes;

use self::pinning::{choose_cores, pin};
use crate::bench_mesh::{start_mesh, temporary_dir};
use crate::options::RunOptions;
use crate::processes::cpu_seconds;
use crate::statistics::{geometric_mean, median};
use crate::suite::{DataOptions, GROUPBY, NamedQuery, WEBLOG, choose_queries};
use crate::versus::{put_tables, rows_and_job, yes_or_no};

/// The first runs of a query decode its columns and fill the caches. They are not counted.
const WARM_UP_RUNS: u32 = 2;

/// What more peers gain: one peer against several, each pinned to a core, in time and in processor time.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench scale
  shoal bench scale --peers 4 --rows 20000000 --queries join,top-urls --json
  shoal bench scale --link 125MB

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

    /// Gives each peer a host name of its own, so that they compress what they exchange, as on separate machines.
    #[arg(long)]
    hosts: bool,

    /// Gives each peer a host name and a link of so many bytes a second; a gigabit is 125MB.
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    link: Option<u64>,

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
    has_hosts: bool,
    link_bytes_per_second: Option<u64>,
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
    /// What the tasks of the last run have fetched from other peers.
    exchanged_bytes: u64,
    /// The mesh's time over what those bytes need, if the links share them evenly. `None` without a limit or bytes.
    link_ratio: Option<f64>,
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
        let all = Row::new("all", totals, cpu_totals, rows.iter().all(|row| row.equal));
        let report = Report {
            rows: self.tables.rows,
            seed: self.tables.seed,
            peers: self.peers,
            cores,
            has_hosts: self.network().has_hosts,
            link_bytes_per_second: self.link,
            runs: self.options.runs,
            all: self.with_exchange(all, rows.iter().map(|row| row.exchanged_bytes).sum()),
            geometric_mean: geometric_mean(rows.iter().map(|row| row.gain)),
            queries: rows,
        };
        self.options.output.print(&report, Report::print)
    }

    fn network(&self) -> Network {
        Network { has_hosts: self.hosts || self.link.is_some(), link_bytes_per_second: self.link }
    }

    fn with_exchange(&self, row: Row, exchanged_bytes: u64) -> Row {
        let rate = self.link.filter(|_| exchanged_bytes > 0).map(|rate| rate as f64 * f64::from(self.peers));
        Row {
            exchanged_bytes,
            link_ratio: rate.map(|rate| row.all_peers_seconds * rate / exchanged_bytes as f64),
            ..row
        }
    }

    /// Starts a mesh with the tables. The peers of both meshes are alike: one core, one slot, the same memory.
    async fn start_pinned(&self, peers: u16, cores: &[usize], files: &[PathBuf]) -> Result<LocalMesh, Failure> {
        let memory_bytes = Some(memory_bytes() / (u64::from(self.peers) + 1));
        let options =
            MeshOptions { peers, slots: Some(1), memory_bytes, network: self.network(), ..Default::default() };
        let mesh = start_mesh(&options).await?;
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
        let mut exchanged_bytes = 0;
        for run in 0..WARM_UP_RUNS + u32::from(self.options.runs) {
            for (at, (mesh, client)) in meshes.iter().zip(&clients).enumerate() {
                let cpu =
                    || cpu_seconds(mesh).ok_or_else(|| Failure::mesh("a peer's processor time cannot be read", ""));
                let (before, started) = (cpu()?, Instant::now());
                let (answer, job) = rows_and_job(client, query.sql).await.map_err(|it| it.about(query.name))?;
                let seconds = started.elapsed().as_secs_f64();
                exchanged_bytes = job.fetched_bytes;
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
        Ok(self.with_exchange(row, exchanged_bytes))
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
            exchanged_bytes: 0,
            link_ratio: None,
        }
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        let Self { peers, cores, runs, .. } = self;
        eprintln!("{} rows, one peer against {peers}, each with one slot, on the cores {cores:?}", count(self.rows));
        eprintln!("after {WARM_UP_RUNS} runs, the median of {runs} more; peers keep plans and decoded Parquet columns");
        eprintln!("'all' has the total seconds; the geometric mean of the gains is {:.2}", self.geometric_mean);
        let has_link = self.link_bytes_per_second.is_some();
        let cells = |row: &Row| -> Vec<String> {
            let [one, all] = [row.one_peer_seconds, row.all_peers_seconds].map(|seconds| format!("{seconds:.3}"));
            let [cpu, link] =
                [row.cpu_ratio, row.link_ratio].map(|it| it.map_or_else(|| "-".into(), |it| format!("{it:.2}")));
            let cells = [row.query.into(), one, all, format!("{:.2}", row.gain), yes_or_no(row.equal), cpu];
            cells.into_iter().chain(has_link.then_some(link)).collect()
        };
        let rows: Vec<_> = self.queries.iter().chain([&self.all]).map(cells).collect();
        let head = ["QUERY", "1_PEER_S", &format!("{peers}_PEERS_S"), "GAIN", "EQUAL", "CPU_RATIO", "LINK_RATIO"];
        stdout::table(&head[..head.len() - usize::from(!has_link)], &rows)
    }
}
