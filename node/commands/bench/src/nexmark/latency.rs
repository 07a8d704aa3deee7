//! Times single rows from their push to a query and to a sink, and a view from its keeper's death to its next step.

use std::time::{Duration, Instant};

use axum::routing::post;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_cli::stdout;
use shoal_gateway::{Client, parse_request_id};
use shoal_types::{Format, ObjectName};
use tokio::sync::mpsc;

use crate::bench_mesh::repeat_while_in_trouble;
use crate::latency::{Latency, time_query};

/// The log is made this many times as long before the sink is timed again.
const LONG_LOG_FACTOR: u32 = 10;

/// The pause before each timed push, in which the work of the one before ends.
pub(super) const PAUSE: Duration = Duration::from_millis(50);

/// How long a row may take to reach the sink, or a view to move again.
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize)]
pub(super) struct Latencies {
    /// From the start of a push to the end of a query of an aggregating view.
    to_select: Latency,
    /// From the start of a push, through a filtering view, to the request of an HTTP sink.
    to_sink: Latency,
    to_sink_of_long_log: Latency,
    long_log_appends: u32,
    /// From the death of a view's keeper to the view's next commit.
    takeover_seconds: f64,
}

pub(super) async fn measure(mesh: &mut LocalMesh, pushes: u32) -> Result<Latencies, Failure> {
    let mut producer = Producer { client: mesh.client(0)?, pushes: 0 };
    let (url, mut deliveries) = serve_sink().await?;
    for statement in [
        "CREATE SOURCE live.bids (auction BIGINT, price BIGINT)".to_owned(),
        "CREATE MATERIALIZED VIEW live.top AS SELECT auction, max(price) AS top FROM live.bids GROUP BY auction".into(),
        "CREATE MATERIALIZED VIEW live.high AS SELECT * FROM live.bids WHERE price > 0".into(),
        format!("CREATE SINK live.alerts FROM live.high WITH (connector = 'http', url = '{url}')"),
    ] {
        time_query(&producer.client, statement).await?;
    }
    eprintln!("from a push to a query");
    let mut times = Vec::new();
    for _ in 0..pushes {
        tokio::time::sleep(PAUSE).await;
        let began = Instant::now();
        producer.push(0).await?;
        time_query(&producer.client, "FROM live.top".into()).await?;
        times.push(began.elapsed());
    }
    eprintln!("from a push to a sink");
    let to_sink = producer.time_to_sink(pushes, &mut deliveries).await?;
    eprintln!("the same behind a long log");
    while producer.pushes < pushes * LONG_LOG_FACTOR {
        producer.push(0).await?;
    }
    let long_log_appends = producer.pushes;
    let to_sink_of_long_log = producer.time_to_sink(pushes, &mut deliveries).await?;
    eprintln!("the keeper is killed");
    let takeover_seconds = producer.time_takeover(mesh).await?.as_secs_f64();
    Ok(Latencies {
        to_select: Latency::of(&mut times),
        to_sink,
        to_sink_of_long_log,
        long_log_appends,
        takeover_seconds,
    })
}

impl Latencies {
    pub(super) fn print(&self) -> Result<(), Failure> {
        let row =
            |what: String, times: Latency| vec![what, format!("{:.0}", times.p50_ms), format!("{:.0}", times.p99_ms)];
        let rows = [
            row("a query".into(), self.to_select),
            row("a sink".into(), self.to_sink),
            row(format!("a sink, after {} appends", self.long_log_appends), self.to_sink_of_long_log),
        ];
        stdout::line("")?;
        stdout::table(&["FROM A PUSH TO", "P50_MS", "P99_MS"], &rows)?;
        stdout::line(format!("\nA view moves again {:.1} s after its keeper is killed.", self.takeover_seconds))
    }
}

struct Producer {
    client: Client,
    pushes: u32,
}

impl Producer {
    /// Appends one bid. It reaches the sink if it has a price.
    async fn push(&mut self, price: u32) -> Result<u64, Failure> {
        self.pushes += 1;
        let (name, id) = (ObjectName::new("live/bids")?, parse_request_id(&self.pushes.to_string())?);
        let bid = serde_json::json!({ "auction": self.pushes % 100, "price": price }).to_string();
        let append = async || Ok(self.client.append_rows(&name, Format::Json, id, bid.clone().into()).await?);
        Ok(repeat_while_in_trouble(append).await?.append)
    }

    async fn time_to_sink(
        &mut self,
        pushes: u32,
        deliveries: &mut mpsc::Receiver<Instant>,
    ) -> Result<Latency, Failure> {
        let mut times = Vec::new();
        for _ in 0..pushes {
            tokio::time::sleep(PAUSE).await;
            // A delivery may be repeated.
            while deliveries.try_recv().is_ok() {}
            let began = Instant::now();
            self.push(1).await?;
            let arrived = tokio::time::timeout(WAIT_MAX, deliveries.recv()).await.ok().flatten();
            times.push(
                arrived.ok_or_else(|| Failure::mesh("a row has not reached the sink", "report this, please"))? - began,
            );
        }
        Ok(Latency::of(&mut times))
    }

    async fn time_takeover(&mut self, mesh: &mut LocalMesh) -> Result<Duration, Failure> {
        let view = ObjectName::new("live/top")?;
        let (keeper, members) = (self.client.stream(&view).await?.stream.keeper, self.client.status().await?.members);
        let keeper = members.into_iter().find(|member| Some(&member.id) == keeper.as_ref());
        if !keeper.is_some_and(|keeper| mesh.kill(&keeper.name)) {
            return Err(Failure::mesh("the view has no living keeper", "report this, please"));
        }
        let killed = Instant::now();
        self.client = mesh.living_client()?;
        let append = self.push(0).await?;
        while killed.elapsed() < WAIT_MAX {
            let state = repeat_while_in_trouble(async || Ok(self.client.stream(&view).await?.stream)).await?;
            if state.inputs.iter().all(|input| input.read >= append) {
                return Ok(killed.elapsed());
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(Failure::mesh("no peer has taken the view over", "report this, please"))
    }
}

/// Starts an HTTP server on loopback. Returns its URL, and the times at which requests arrive.
async fn serve_sink() -> Result<(String, mpsc::Receiver<Instant>), Failure> {
    let (sender, arrivals) = mpsc::channel(16);
    // A full queue holds only repeated deliveries.
    Ok((serve_hook(move |_| _ = sender.try_send(Instant::now())).await?, arrivals))
}

/// Starts an HTTP server on loopback that hands each body to `take`. Returns its URL.
pub(super) async fn serve_hook(take: impl Fn(bytes::Bytes) + Clone + Send + Sync + 'static) -> Result<String, Failure> {
    let failure = |error: std::io::Error| Failure::request(format!("cannot start the sink's server: {error}"), "");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.map_err(failure)?;
    let url = format!("http://{}/", listener.local_addr().map_err(failure)?);
    let routes = axum::Router::new().route("/", post(move |rows| async move { take(rows) }));
    tokio::spawn(axum::serve(listener, routes.layer(axum::extract::DefaultBodyLimit::disable())).into_future());
    Ok(url)
}
