//! Times a few changed rows from a source with a primary key, through a view with a group for each key, to a sink.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_cli::stdout;
use shoal_gateway::parse_request_id;
use shoal_types::{Format, ObjectName};
use tokio::sync::watch;

use super::latency::{PAUSE, serve_hook};
use crate::latency::{Latency, time_query};
use crate::processes::{cpu_seconds, written_bytes};

/// The rows that one push changes. They are spread evenly over the keys.
const CHANGED_ROWS: u32 = 100;

/// The pushes that are timed: enough for runs to be merged meanwhile.
const PUSHES: u32 = 100;

/// The rows of one push that fills the source.
const FILLING_ROWS: usize = 100_000;

/// How long rows may take to reach the sink.
const WAIT_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Serialize)]
pub(super) struct StepCost {
    keys: u32,
    changed_rows: u32,
    /// The first push after the source was filled, which finds the caches cold. It counts in no other figure.
    first_ms: f64,
    to_sink: Latency,
    /// The peer's means for a push, with merges and all else that it does meanwhile.
    cpu_ms: Option<f64>,
    written_bytes: Option<u64>,
}

/// A row of the view, as the sink sends it.
#[derive(Deserialize)]
struct Group {
    owner: u32,
    total: Option<u32>,
}

pub(super) async fn measure(mesh: &mut LocalMesh, keys: u32) -> Result<StepCost, Failure> {
    eprintln!("{CHANGED_ROWS} changes among {keys} keys");
    let (client, totals) = (mesh.client(0)?, Arc::new(watch::Sender::new(HashMap::new())));
    let mut received = totals.subscribe();
    let url = serve_hook(move |rows: Bytes| {
        let groups = serde_json::Deserializer::from_slice(&rows).into_iter::<Group>().map_while(Result::ok);
        totals.send_modify(|totals| totals.extend(groups.map(|group| (group.owner, group.total))));
    })
    .await?;
    for statement in [
        "CREATE SOURCE live.accounts (id BIGINT PRIMARY KEY, owner BIGINT, balance BIGINT)".to_owned(),
        "CREATE MATERIALIZED VIEW live.owners AS \
         SELECT owner, count(*) AS accounts, sum(balance) AS total FROM live.accounts GROUP BY owner"
            .into(),
        format!("CREATE SINK live.out FROM live.owners WITH (connector = 'http', url = '{url}', body = 'lines')"),
    ] {
        time_query(&client, statement).await?;
    }
    let (source, mut balance) = (ObjectName::new("live/accounts")?, 0);
    // It ends when the sink has the right total of each changed group.
    let mut push = async |ids: &[u32]| -> Result<Duration, Failure> {
        balance += 1;
        let row = |id| serde_json::json!({ "id": id, "owner": id, "balance": balance }).to_string() + "\n";
        let rows: String = ids.iter().map(row).collect();
        tokio::time::sleep(PAUSE).await;
        let began = Instant::now();
        client.append_rows(&source, Format::Json, parse_request_id(&balance.to_string())?, rows.into()).await?;
        let arrival = received.wait_for(|totals| ids.iter().all(|id| totals.get(id) == Some(&Some(balance))));
        match tokio::time::timeout(WAIT_MAX, arrival).await {
            Ok(Ok(_)) => Ok(began.elapsed()),
            _ => Err(Failure::mesh("the changes of a view have not reached its sink", "report this, please")),
        }
    };
    for ids in Vec::from_iter(0..keys).chunks(FILLING_ROWS) {
        push(ids).await?;
    }
    let spread = |from: u32| Vec::from_iter((0..CHANGED_ROWS).map(|n| (from + n * (keys / CHANGED_ROWS)) % keys));
    let first_ms = push(&spread(0)).await?.as_secs_f64() * 1e3;
    let (cpu_before, written_before, mut times) = (cpu_seconds(mesh), written_bytes(mesh), Vec::new());
    for number in 1..=PUSHES {
        times.push(push(&spread(number)).await?);
    }
    Ok(StepCost {
        keys,
        changed_rows: CHANGED_ROWS,
        first_ms,
        to_sink: Latency::of(&mut times),
        cpu_ms: cpu_seconds(mesh).zip(cpu_before).map(|(now, then)| (now - then) * 1e3 / f64::from(PUSHES)),
        written_bytes: written_bytes(mesh).zip(written_before).map(|(now, then)| (now - then) / u64::from(PUSHES)),
    })
}

pub(super) fn print(costs: &[StepCost]) -> Result<(), Failure> {
    let cells = |cost: &StepCost| -> Vec<String> {
        let known = [f64::from(cost.keys), cost.first_ms, cost.to_sink.p50_ms, cost.to_sink.p99_ms].map(Some);
        let figures = known.into_iter().chain([cost.cpu_ms, cost.written_bytes.map(|bytes| bytes as f64 / 1024.0)]);
        figures.map(|figure| figure.map_or("-".into(), |figure| format!("{figure:.0}"))).collect()
    };
    stdout::line(format!("\nFrom a push of {CHANGED_ROWS} changed rows, through GROUP BY, to a sink:"))?;
    let rows: Vec<_> = costs.iter().map(cells).collect();
    stdout::table(&["KEYS", "FIRST_MS", "P50_MS", "P99_MS", "CPU_MS", "WRITTEN_KIB"], &rows)
}
