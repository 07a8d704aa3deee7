//! Pushes the events through each query's view, until the view has taken all of them in.

use std::time::{Duration, Instant};

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_gateway::{Client, parse_request_id};
use shoal_host::cores;
use shoal_types::{Format, JobOptions, ObjectName, Query, ViewMode};

use super::NexmarkArgs;
use super::events::{self, Push, SOURCE_NAMES};
use super::flink::Flink;
use crate::jobs::summary;
use crate::latency::time_query;
use crate::versus::{PythonEngine, ResultSummary, query_on_mesh};

macro_rules! queries {
    ($($number:literal)*) => { [$(($number, include_str!(concat!("queries/q", $number, ".sql")))),*] };
}

/// The queries that run incrementally, by their numbers in Nexmark.
pub(super) const QUERIES: [(u32, &str); 14] = queries![0 1 2 5 8 10 12 13 14 17 21 22 118 120];

/// A variant of a query has its number plus this. Spark runs none.
const VARIANTS: u32 = 100;

const SOURCES: &str = include_str!("sources.sql");
const SPARK_PROGRAM: &str = include_str!("spark_streaming.py");

/// The pause between two looks at whether a view has caught up.
const POLL_EVERY: Duration = Duration::from_millis(10);

#[derive(Debug, Default, Serialize)]
pub(super) struct Throughput {
    pub(super) query: u32,
    pub(super) events_per_core_second: f64,
    pub(super) spark_events_per_core_second: Option<f64>,
    /// Shoal's rate over Spark's.
    pub(super) ratio: Option<f64>,
    pub(super) flink_events_per_core_second: Option<f64>,
    /// Shoal's rate over Flink's.
    pub(super) flink_ratio: Option<f64>,
}

pub(super) async fn measure(args: &NexmarkArgs, mesh: &mut LocalMesh) -> Result<Vec<Throughput>, Failure> {
    let (client, folder) = (mesh.client(0)?, mesh.dir().join("events"));
    let pushes = events::generate(args.events as usize, args.python.as_ref().map(|_| folder.as_path()))
        .map_err(|error| Failure::request(format!("cannot make the events: {error:#}"), ""))?;
    let rate = |seconds: f64| f64::from(args.events) / seconds / cores() as f64;
    let (mut rates, mut answers) = (Vec::new(), Vec::new());
    for (query, sql) in QUERIES.into_iter().filter(|(query, _)| args.queries.is_empty() || args.queries.contains(query))
    {
        let answer = run_view(&client, query, sql, &pushes, args.flink).await?;
        eprintln!("q{query}: {:.2} s", answer.seconds);
        rates.push(Throughput { query, events_per_core_second: rate(answer.seconds), ..Throughput::default() });
        answers.push(answer);
    }
    // Afterwards and not in turn: a JVM goes on compiling and collecting while it is idle.
    if args.flink {
        let mut flink = Flink::start(&mesh.dir().join("flink"), &pushes).await?;
        for (ours, answer) in rates.iter_mut().zip(answers) {
            let Some(theirs) = flink.run(ours.query).await? else { continue };
            if !answer.agrees_with(&theirs) {
                let what = format!("q{} gives {answer:?}, and in Flink {theirs:?}", ours.query);
                return Err(Failure::request(what, "report this, please"));
            }
            eprintln!("q{} in Flink: {:.2} s", ours.query, theirs.seconds);
            ours.flink_events_per_core_second = Some(rate(theirs.seconds));
            ours.flink_ratio = Some(theirs.seconds / answer.seconds);
        }
    }
    let Some(python) = &args.python else { return Ok(rates) };
    let mut spark = PythonEngine::with_program(SPARK_PROGRAM, "pyspark", python, &[folder])?;
    for ours in rates.iter_mut().filter(|ours| ours.query < VARIANTS) {
        let answer = spark.ask(&format!("q{}", ours.query)).await;
        let seconds = answer.map_err(|failure| failure.hinting("it needs Java 17, and: pip install pyspark"))?.seconds;
        eprintln!("q{} in Spark: {seconds:.2} s", ours.query);
        ours.spark_events_per_core_second = Some(rate(seconds));
        ours.ratio = Some(ours.events_per_core_second / rate(seconds));
    }
    Ok(rates)
}

/// Times one view over new sources, and checks it against the direct query.
async fn run_view(
    client: &Client,
    query: u32,
    sql: &str,
    pushes: &[Push],
    with_sums: bool,
) -> Result<ResultSummary, Failure> {
    // Each query has a bucket of its own.
    let bucket = format!("q{query}");
    let in_bucket = |text: &str| text.replace("nexmark.", &format!("{bucket}."));
    for statement in shoal_engine::statements(&in_bucket(SOURCES)) {
        time_query(client, statement.sql).await?;
    }
    let (view, sql) = (ObjectName::new(format!("{bucket}/answer"))?, in_bucket(sql));
    time_query(client, format!("CREATE MATERIALIZED VIEW '{view}' AS {sql}")).await?;
    if client.stream(&view).await?.stream.mode == Some(ViewMode::Recomputed) {
        return Err(Failure::request(format!("q{query} does not run incrementally"), "report this, please"));
    }
    let began = Instant::now();
    for (number, push) in pushes.iter().enumerate() {
        let source = ObjectName::new(format!("{bucket}/{}", push.source))?;
        client.append_rows(&source, Format::Arrow, parse_request_id(&number.to_string())?, push.arrow.clone()).await?;
    }
    loop {
        let state = client.stream(&view).await?.stream;
        if let Some(error) = state.error {
            return Err(Failure::request(format!("q{query}: {error}"), ""));
        }
        if state.behind_rows == 0 {
            break;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
    let time = began.elapsed();
    let fingerprint = async |sql: String| {
        Ok::<_, Failure>(summary(client.sql(&Query::new(sql), &JobOptions::default()).await?).await?.fingerprint)
    };
    if fingerprint(format!("FROM '{view}'")).await? != fingerprint(sql.replace("EMIT ON WINDOW CLOSE", "")).await? {
        return Err(Failure::request(format!("the view of q{query} differs from its query"), "report this, please"));
    }
    let rows = if with_sums { query_on_mesh(client, &format!("FROM '{view}'")).await?.0 } else { Vec::new() };
    client.remove(&view, shoal_runtime::PutCondition::Always).await?;
    for source in SOURCE_NAMES {
        time_query(client, format!("DROP SOURCE {bucket}.{source}")).await?;
    }
    Ok(ResultSummary::of(time.as_secs_f64(), &rows))
}
