//! Measures the scheduler: its rate of tasks, the cost of a death and of a relay, a guest's start, and small queries.

mod relay;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_gateway::view::{EventView, JobView, TimedEvent};
use shoal_gateway::{Client, Rows, SqlUpdate};
use shoal_host::cores;
use shoal_types::{JobOptions, Query};

use super::latency::{Latency, time_query};
use crate::bench_mesh::start_mesh;
use crate::options::OutputOptions;
use crate::statistics::median;

/// Empty tasks a second, what a death and a relay cost, how soon a guest works, and a small query beside a large job.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench jobs
  shoal bench jobs --peers 5 --seconds 30 --json")]
pub(super) struct JobsArgs {
    /// How many peers, on this machine: they share its cores.
    #[arg(short = 'n', long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(3..=64))]
    peers: u16,

    /// About how long the large job takes without a death.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(2..=3_600))]
    seconds: u16,

    /// Tasks of the job whose tasks are empty. Each costs more in a longer job, whose plan is larger.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(2..=5_000))]
    tasks: u16,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    peers: u16,
    cores: usize,
    empty_tasks_per_second: f64,
    /// The large job without a death.
    job_seconds: f64,
    /// How much longer it takes if that peer is killed at half time.
    killed_worker_seconds: f64,
    killed_coordinator_seconds: f64,
    /// From the start of a guest's process until it begins a task of a running job.
    guest_first_task_seconds: f64,
    relay: relay::RelayCost,
    small_alone: Latency,
    small_beside: Latency,
}

/// Runs of the job of empty tasks, of which the median counts.
const EMPTY_RUNS: usize = 41;

/// The large job has so many tasks for each peer.
const LARGE_TASKS_PER_PEER: u64 = 32;

/// Rows of each task in the first trial of the large job's speed.
const TRIAL_ROWS: u64 = 10_000;

/// About how long the job would take that a guest joins. It is cancelled once the guest has finished a task.
/// On a busy machine it may end before that, and the next length is tried.
const GUEST_JOB_SECONDS: [f64; 3] = [20.0, 80.0, 320.0];

/// Runs of the small query on the idle mesh.
const ALONE_RUNS: usize = 100;

/// The pause between two small queries, so that they take little from the large job.
const SMALL_PAUSE: Duration = Duration::from_millis(10);

/// The peer that takes each job, a peer that only works, and the peer that is asked for answers.
const COORDINATOR: usize = 0;
const WORKER: usize = 1;
const READER: usize = 2;

/// The large job, and how it ends without a death.
struct LargeJob {
    query: Query,
    tasks: u64,
    rows_per_task: u64,
    time: Duration,
    fingerprint: Option<String>,
}

impl JobsArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let (empty_tasks_per_second, large, small_alone, small_beside) = self
            .on_new_mesh(async |mesh| {
                let client = mesh.client(COORDINATOR)?;
                eprintln!("empty tasks");
                let rate = self.empty_tasks_per_second(&client).await?;
                eprintln!("a large job");
                let large = self.large_job(mesh).await?;
                eprintln!("small queries beside it");
                let alone = small_queries(&client, |runs| runs < ALONE_RUNS).await?;
                let beside = small_queries_beside(&client, &large.query).await?;
                Ok((rate, large, alone, beside))
            })
            .await?;
        eprintln!("a worker is killed");
        let killed_worker_seconds = self.on_new_mesh(async |mesh| large.cost_of_death(mesh, WORKER).await).await?;
        eprintln!("the coordinator is killed");
        let killed_coordinator_seconds =
            self.on_new_mesh(async |mesh| large.cost_of_death(mesh, COORDINATOR).await).await?;
        eprintln!("a guest joins");
        let guest_first_task_seconds = self.guest_first_task_seconds(&large).await?;
        eprintln!("a shuffle over a relay");
        let relay = relay::measure(self.peers, Duration::from_secs(self.seconds.into()) / 20).await?;
        let report = Report {
            peers: self.peers,
            cores: cores(),
            empty_tasks_per_second,
            job_seconds: large.time.as_secs_f64(),
            killed_worker_seconds,
            killed_coordinator_seconds,
            guest_first_task_seconds,
            relay,
            small_alone,
            small_beside,
        };
        self.output.print(&report, Report::print)
    }

    async fn on_new_mesh<T>(
        &self,
        measure: impl AsyncFnOnce(&mut LocalMesh) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut mesh = start_mesh(&MeshOptions { peers: self.peers, ..MeshOptions::default() }).await?;
        let outcome = measure(&mut mesh).await;
        mesh.stop().await;
        outcome
    }

    async fn guest_first_task_seconds(&self, large: &LargeJob) -> Result<f64, Failure> {
        for job_seconds in GUEST_JOB_SECONDS {
            let first_task = self.on_new_mesh(async |mesh| large.first_task_of_guest(mesh, job_seconds).await);
            if let Some(seconds) = first_task.await? {
                return Ok(seconds);
            }
        }
        Err(Failure::mesh("the job has ended before the guest ran a task", "report this, please"))
    }

    /// Each branch of a union is a task. Planning is not counted: the first event follows it.
    async fn empty_tasks_per_second(&self, client: &Client) -> Result<f64, Failure> {
        let query = Query::new(sum_of_series(self.tasks.into(), 1));
        let mut rates = Vec::new();
        for _ in 0..EMPTY_RUNS {
            let mut rows = client.sql(&query, &JobOptions::default()).await?;
            rows.next().await?;
            let planned = Instant::now();
            let tasks: u32 = summary(rows).await?.stages.iter().map(|stage| stage.tasks).sum();
            if tasks < u32::from(self.tasks) {
                return Err(Failure::mesh(format!("{tasks} tasks ran, not {}", self.tasks), "report this, please"));
            }
            rates.push(f64::from(tasks) / planned.elapsed().as_secs_f64());
        }
        Ok(median(rates))
    }

    /// Grows a job until its time can be told, scales it to `--seconds`, and runs that once.
    async fn large_job(&self, mesh: &LocalMesh) -> Result<LargeJob, Failure> {
        let (client, wanted) = (mesh.client(COORDINATOR)?, f64::from(self.seconds));
        let tasks = LARGE_TASKS_PER_PEER * u64::from(self.peers);
        let mut rows = TRIAL_ROWS;
        let rows_per_task = loop {
            let seconds = time_query(&client, sum_of_series(tasks, rows)).await?.as_secs_f64();
            if seconds > wanted / 8.0 {
                break (rows as f64 * wanted / seconds) as u64;
            }
            rows *= 3;
        };
        let query = Query::new(sum_of_series(tasks, rows_per_task));
        let started = Instant::now();
        let job = detach(mesh, &query).await?;
        let fingerprint = result(mesh, &job).await?.fingerprint;
        Ok(LargeJob { query, tasks, rows_per_task, time: started.elapsed(), fingerprint })
    }
}

impl LargeJob {
    /// The seconds that it takes longer if a peer is killed at half time.
    async fn cost_of_death(&self, mesh: &mut LocalMesh, victim: usize) -> Result<f64, Failure> {
        let (started, reader) = (Instant::now(), mesh.client(READER)?);
        let job = detach(mesh, &self.query).await?;
        tokio::time::sleep((self.time / 2).saturating_sub(started.elapsed())).await;
        mesh.children[victim].kill();
        if summary(reader.job_result(&job).await?).await?.fingerprint != self.fingerprint {
            return Err(Failure::mesh("a death has changed the answer", "report this, please"));
        }
        Ok(started.elapsed().as_secs_f64() - self.time.as_secs_f64())
    }

    /// The seconds from a guest's start until it begins a task of a job that was running before, if it does.
    async fn first_task_of_guest(&self, mesh: &mut LocalMesh, job_seconds: f64) -> Result<Option<f64>, Failure> {
        let client = mesh.client(COORDINATOR)?;
        let members = client.status().await?.members;
        let rows_per_task = self.rows_per_task as f64 * job_seconds / self.time.as_secs_f64();
        let mut rows =
            client.sql(&Query::new(sum_of_series(self.tasks, rows_per_task as u64)), &JobOptions::default()).await?;
        // Its first event says that it is planned.
        rows.next().await?;
        let started = Instant::now();
        let first_task = async {
            while let Some(update) = rows.next().await? {
                // A task that is handed out may still wait for its fragment or a slot. Only its end tells when it began.
                if let SqlUpdate::Event(TimedEvent { event: EventView::Finished { peer, elapsed_ms, .. }, .. }) = update
                    && members.iter().all(|member| member.id != peer)
                {
                    return Ok(Some(started.elapsed().saturating_sub(Duration::from_millis(elapsed_ms)).as_secs_f64()));
                }
            }
            Ok(None)
        };
        Ok(futures::try_join!(mesh.start_guest(), first_task)?.1)
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!("jobs, {} peers, {} cores", self.peers, self.cores);
        let row = |what: &str, figure: f64, digits: usize, unit: &str| {
            vec![what.to_owned(), format!("{figure:.digits$}"), unit.to_owned()]
        };
        let rows = [
            row("empty tasks", self.empty_tasks_per_second, 0, "/s"),
            row("large job", self.job_seconds, 1, "s"),
            row("a killed worker adds", self.killed_worker_seconds, 1, "s"),
            row("a killed coordinator adds", self.killed_coordinator_seconds, 1, "s"),
            row("a guest's first task after", self.guest_first_task_seconds, 1, "s"),
            row("a shuffle, direct", self.relay.direct_seconds, 2, "s"),
            row("a shuffle, relayed", self.relay.relayed_seconds, 2, "s"),
            row("relayed over direct", self.relay.ratio, 2, "times"),
            row("small query alone, p50", self.small_alone.p50_ms, 1, "ms"),
            row("small query alone, p99", self.small_alone.p99_ms, 1, "ms"),
            row("small query beside it, p50", self.small_beside.p50_ms, 1, "ms"),
            row("small query beside it, p99", self.small_beside.p99_ms, 1, "ms"),
        ];
        stdout::table(&["WHAT", "FIGURE", "UNIT"], &rows)
    }
}

/// A query of so many tasks that only compute, each over so many rows.
fn sum_of_series(tasks: u64, rows: u64) -> String {
    format!("SELECT sum(value % 7 * (value % 11)) FROM ({})", series(tasks, rows))
}

/// A query of consecutive numbers, so many from each task.
fn series(tasks: u64, rows: u64) -> String {
    let series: Vec<String> =
        (0..tasks).map(|task| format!("SELECT * FROM range({}, {})", task * rows, (task + 1) * rows)).collect();
    series.join(" UNION ALL ")
}

/// Runs a query of two stages again and again, while `goes_on` says so for the number of runs.
async fn small_queries(client: &Client, goes_on: impl Fn(usize) -> bool) -> Result<Latency, Failure> {
    let mut times = Vec::new();
    while times.is_empty() || goes_on(times.len()) {
        times.push(time_query(client, sum_of_series(2, 100 + times.len() as u64)).await?);
        tokio::time::sleep(SMALL_PAUSE).await;
    }
    Ok(Latency::of(&mut times))
}

async fn small_queries_beside(client: &Client, large: &Query) -> Result<Latency, Failure> {
    let mut rows = client.sql(large, &JobOptions::default()).await?;
    // Its first event says that it is planned.
    rows.next().await?;
    let is_over = AtomicBool::new(false);
    let large = async {
        let ended = summary(rows).await;
        is_over.store(true, Relaxed);
        ended
    };
    Ok(futures::try_join!(large, small_queries(client, |_| !is_over.load(Relaxed)))?.1)
}

/// Submits a job that runs without its client, and returns its id.
async fn detach(mesh: &LocalMesh, query: &Query) -> Result<String, Failure> {
    let options = JobOptions { is_detached: true, ..JobOptions::default() };
    Ok(mesh.client(COORDINATOR)?.sql(query, &options).await?.job().to_owned())
}

async fn result(mesh: &LocalMesh, job: &str) -> Result<JobView, Failure> {
    summary(mesh.client(READER)?.job_result(job).await?).await
}

/// Reads an answer to its end.
pub(super) async fn summary(mut rows: Rows) -> Result<JobView, Failure> {
    while let Some(update) = rows.next().await? {
        if let SqlUpdate::Summary(job) = update {
            return Ok(*job);
        }
    }
    Err(Failure::mesh("the answer ended before it was whole", ""))
}
