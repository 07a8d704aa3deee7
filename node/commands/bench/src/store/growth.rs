//! Measures how latency, memory and the time to restart grow with the number of objects.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::stream::{self, StreamExt, TryStreamExt};
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_gateway::Client;
use shoal_runtime::PutCondition;
use shoal_types::ObjectName;

use super::scratch::Scratch;
use super::setup::Load;
use super::small;
use super::throughput::{Attempt, Job, Throughput, repeat};
use crate::bench_mesh::{repeat_while_in_trouble, start_mesh};
use crate::processes;
use crate::statistics::median;

const PEERS: u16 = 3;

/// Concurrent puts while the mesh is filled. There are enough that many share a sync.
const PUTS_AT_ONCE: usize = 192;

/// Progress is reported after so many puts.
const PUTS_PER_REPORT: u64 = 100_000;

const RESTARTS: usize = 3;

/// How long a restarted peer runs before it is stopped again.
const UPTIME: Duration = Duration::from_secs(2);

/// The results for one number of objects.
#[derive(Debug, Serialize)]
#[serde(tag = "what", rename = "growth")]
struct GrowthRow {
    objects: u64,
    /// The rate at which the mesh was filled up to that number.
    fill_puts_per_second: f64,
    small_put: Option<Throughput>,
    small_get: Option<Throughput>,
    /// The most resident memory of any peer, after the puts and gets.
    resident_bytes: u64,
    /// The median time from the start of a peer until it has answered a get.
    restart_seconds: f64,
}

/// A row of the table: its label, its unit, and the function that gets its value.
type Line = (&'static str, &'static str, fn(&GrowthRow) -> Option<f64>);

const LINES: [Line; 7] = [
    ("filling", "puts/s", |row| Some(row.fill_puts_per_second)),
    ("put, p50", "ms", |row| Some(row.small_put.as_ref()?.p50_ms)),
    ("put, p99", "ms", |row| Some(row.small_put.as_ref()?.p99_ms)),
    ("get, p50", "ms", |row| Some(row.small_get.as_ref()?.p50_ms)),
    ("get, p99", "ms", |row| Some(row.small_get.as_ref()?.p99_ms)),
    ("memory of a peer", "MiB", |row| Some(row.resident_bytes as f64 / f64::from(1 << 20))),
    ("restart", "s", |row| Some(row.restart_seconds)),
];

/// Fills one mesh up to each of the `counts`, and prints the results.
pub(super) async fn run(
    scratch: &Scratch,
    mut counts: Vec<u64>,
    memory_bytes: Option<u64>,
    load: Load,
    json: bool,
) -> Result<(), Failure> {
    counts.sort_unstable();
    counts.dedup();
    let dir = Some(scratch.path().join("mesh"));
    let options = MeshOptions { peers: PEERS, dir, replicas: Some(PEERS.into()), memory_bytes, ..Default::default() };
    let mut mesh = start_mesh(&options).await?;
    let measured = async {
        let mut rows: Vec<GrowthRow> = Vec::new();
        for count in counts {
            let row = measure(&mut mesh, rows.last().map_or(0, |row| row.objects)..count, load).await?;
            if json {
                stdout::json_line(&row)?;
            }
            rows.push(row);
        }
        if json { Ok(()) } else { print_table(&rows) }
    };
    let outcome = measured.await;
    mesh.stop().await;
    outcome
}

/// Adds the objects with these numbers, and measures the mesh.
async fn measure(mesh: &mut LocalMesh, added: Range<u64>, load: Load) -> Result<GrowthRow, Failure> {
    let clients = (0..PEERS.into()).map(|at| mesh.client(at)).collect::<Result<Vec<Client>, _>>()?;
    let (objects, began) = (added.end, Instant::now());
    fill(&clients, added.clone()).await?;
    let fill_puts_per_second = (added.end - added.start) as f64 / began.elapsed().as_secs_f64();

    eprintln!("{objects} objects: puts, gets and restarts");
    let jobs = |operation| {
        let next = Arc::<AtomicU64>::default();
        let job = |client: &Client| RandomAccess { client: client.clone(), operation, objects, next: next.clone() };
        clients.iter().cycle().take(load.jobs.into()).map(job).collect::<Vec<_>>()
    };
    let (small_put, _) = repeat(jobs(Operation::Put), load.time).await?;
    let (small_get, _) = repeat(jobs(Operation::Get), load.time).await?;
    let resident_bytes = processes::resident_bytes(mesh).into_iter().max().unwrap_or(0);
    let mut restarts = Vec::new();
    for _ in 0..RESTARTS {
        restarts.push(time_restart(mesh).await?.as_secs_f64());
        tokio::time::sleep(UPTIME).await;
    }
    Ok(GrowthRow {
        objects,
        fill_puts_per_second,
        small_put,
        small_get,
        resident_bytes,
        restart_seconds: median(restarts),
    })
}

async fn fill(clients: &[Client], numbers: Range<u64>) -> Result<(), Failure> {
    let (last, puts) = (numbers.end, stream::iter(clients.iter().cycle().zip(numbers)));
    let put = async |(client, number): (&Client, u64)| {
        if number.is_multiple_of(PUTS_PER_REPORT) {
            eprintln!("filling: {number} of {last} objects");
        }
        let name = name_of(number)?;
        repeat_while_in_trouble(async || Ok(small::put(client, &name, &PutCondition::Always, number).await?)).await?;
        Ok::<_, Failure>(())
    };
    puts.map(put).buffer_unordered(PUTS_AT_ONCE).try_collect().await
}

async fn time_restart(mesh: &mut LocalMesh) -> Result<Duration, Failure> {
    let started = mesh.restart_last().await?;
    let (client, name) = (mesh.client(usize::from(PEERS) - 1)?, name_of(0)?);
    repeat_while_in_trouble(async || small::get(&client, &name).await).await?;
    Ok(started.elapsed())
}

/// Scatters consecutive numbers over the order of names, which is the worst case for the store's B-tree.
fn name_of(number: u64) -> Result<ObjectName, Failure> {
    Ok(ObjectName::new(format!("objects/{:016x}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15)))?)
}

#[derive(Clone, Copy)]
enum Operation {
    /// Replaces an object, so that their number stays.
    Put,
    Get,
}

/// Operates on one object after the other, in an order that visits each once before any twice.
struct RandomAccess {
    client: Client,
    operation: Operation,
    objects: u64,
    /// Shared by all jobs.
    next: Arc<AtomicU64>,
}

impl Job for RandomAccess {
    async fn attempt(&mut self) -> Result<Attempt, Failure> {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        match self.operation {
            Operation::Put => {
                small::put(&self.client, &name_of(turn % self.objects)?, &PutCondition::Always, !turn).await?;
            }
            // Gets begin in the middle, away from the objects that were just written.
            Operation::Get => small::get(&self.client, &name_of((self.objects / 2 + turn) % self.objects)?).await?,
        }
        Ok(Attempt::Done)
    }
}

/// Prints a column for each number of objects, and the ratio of the last to the first.
fn print_table(rows: &[GrowthRow]) -> Result<(), Failure> {
    let counts = rows.iter().map(|row| row.objects.to_string());
    let header: Vec<String> =
        ["OBJECTS".into()].into_iter().chain(counts).chain(["UNIT".into(), "RATIO".into()]).collect();
    let cell = |value: Option<f64>| value.map_or_else(|| "-".into(), |value| format!("{value:.2}"));
    let line = |(label, unit, of): &Line| {
        let ratio = rows.last().and_then(of).zip(rows.first().and_then(of)).map(|(last, first)| last / first);
        let figures = rows.iter().map(|row| cell(of(row)));
        [(*label).into()].into_iter().chain(figures).chain([(*unit).into(), cell(ratio)]).collect()
    };
    stdout::table(&Vec::from_iter(header.iter().map(String::as_str)), &Vec::from_iter(LINES.iter().map(line)))
}
