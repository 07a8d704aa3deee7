//! Times a shuffle between peers that talk through a relay, beside the same over direct links.

use std::time::{Duration, Instant};

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::MeshOptions;
use shoal_gateway::Client;
use shoal_gateway::view::JobView;
use shoal_types::{JobOptions, Query};

use super::{TRIAL_ROWS, series, summary};
use crate::bench_mesh::start_mesh;
use crate::statistics::median;

/// Runs on each mesh, in turns. The median counts.
const RUNS: usize = 5;

const TASKS_PER_PEER: u64 = 4;

#[derive(Debug, Serialize)]
pub(super) struct RelayCost {
    pub(super) direct_seconds: f64,
    pub(super) relayed_seconds: f64,
    pub(super) ratio: f64,
    /// What the tasks of one run have fetched from each other.
    fetched_bytes: u64,
}

/// In one of two meshes only the first peer listens. The query grows until it takes `time`.
pub(super) async fn measure(peers: u16, time: Duration) -> Result<RelayCost, Failure> {
    let [direct, relayed] = [false, true].map(|is_relayed| MeshOptions { peers, is_relayed, ..MeshOptions::default() });
    let (direct, relayed) = futures::try_join!(start_mesh(&direct), start_mesh(&relayed))?;
    let cost = compare(&direct.client(1)?, &relayed.client(1)?, TASKS_PER_PEER * u64::from(peers), time).await;
    futures::join!(direct.stop(), relayed.stop());
    cost
}

async fn compare(direct: &Client, relayed: &Client, tasks: u64, time: Duration) -> Result<RelayCost, Failure> {
    // Every row is a group of its own, so all of them are shuffled.
    let query = |rows| {
        let groups =
            format!("SELECT value * 2654435761 AS key, count(*) AS n FROM ({}) GROUP BY 1", series(tasks, rows));
        Query::new(format!("SELECT sum(key % 7 * n) FROM ({groups})"))
    };
    let mut rows = TRIAL_ROWS;
    while run(direct, &query(rows)).await?.0 < time.as_secs_f64() {
        rows *= 2;
    }
    let query = query(rows);
    let (_, first) = run(relayed, &query).await?;
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..RUNS {
        for (client, times) in [direct, relayed].into_iter().zip(&mut times) {
            let (seconds, job) = run(client, &query).await?;
            if job.fingerprint != first.fingerprint {
                return Err(Failure::mesh("a relay has changed the answer", "report this, please"));
            }
            times.push(seconds);
        }
    }
    if relayed.usage().await?.iter().all(|peer| peer.relayed == 0) {
        return Err(Failure::mesh("no peer has used a relay", "report this, please"));
    }
    let [direct_seconds, relayed_seconds] = times.map(median);
    let ratio = relayed_seconds / direct_seconds;
    Ok(RelayCost { direct_seconds, relayed_seconds, ratio, fetched_bytes: first.fetched_bytes })
}

async fn run(client: &Client, query: &Query) -> Result<(f64, JobView), Failure> {
    let started = Instant::now();
    let job = summary(client.sql(query, &JobOptions::default()).await?).await?;
    Ok((started.elapsed().as_secs_f64(), job))
}
