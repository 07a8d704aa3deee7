//! Runs queries alternately on a mesh and on a baseline engine, over the same files.

mod baseline;
mod python;
mod summary;

use std::path::{Path, PathBuf};
use std::time::Instant;

use arrow::array::RecordBatch;
use serde::Serialize;
use shoal_engine::AnswerReader;
use shoal_gateway::view::JobView;
use shoal_gateway::{Client, SqlUpdate};
use shoal_host::cores;
use shoal_runtime::PutCondition;
use shoal_types::{JobOptions, ObjectName, Query};

pub(super) use self::baseline::{BaselineEngine, Versus};
pub(super) use self::python::{HINT, PythonEngine};
pub(super) use self::summary::ResultSummary;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_cli::units::bytes;

use crate::statistics::{geometric_mean, median};

/// A mesh and another engine that have the same tables.
pub(super) struct Comparison {
    client: Client,
    other: BaselineEngine,
    /// Counted runs of each query, after one that is not counted.
    runs: u16,
    /// The folder of the files, if each run is a new process that reads them.
    cold_folder: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    sf: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    /// The highest peak memory among the peers.
    peak_bytes: u64,
    queries: Vec<Row>,
    mesh_seconds: f64,
    versus_seconds: f64,
    ratio: f64,
    /// Of the queries' ratios: a short query weighs as much as a long one.
    geometric_mean: f64,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    query: u8,
    mesh_seconds: f64,
    versus_seconds: f64,
    ratio: f64,
    stages: usize,
    tasks: u32,
    /// Whether the results agree: bit for bit with DataFusion, and by row count and column sums
    /// with the others.
    equal: bool,
}

/// How a table says whether answers are equal.
pub(super) fn yes_or_no(equal: bool) -> String {
    if equal { "yes" } else { "NO" }.to_owned()
}

/// The table name of a file: its stem.
pub(super) fn table_of(file: &Path) -> &str {
    file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default()
}

impl Comparison {
    /// Puts the files into the mesh, and registers them with the baseline engine.
    pub(super) async fn start(
        client: Client,
        versus: Versus,
        python: &Path,
        files: &[PathBuf],
        runs: u16,
    ) -> Result<Self, Failure> {
        put_tables(&client, files).await?;
        let other = BaselineEngine::start(versus, python, files).await?;
        Ok(Self { client, other, runs, cold_folder: None })
    }

    /// Times a new `shoal sql` process in the place of the mesh. Links each file into a
    /// folder of its table's name below `folder`, where the queries find it.
    pub(super) fn time_new_processes(&mut self, files: &[PathBuf], folder: PathBuf) -> std::io::Result<()> {
        for file in files {
            let table = folder.join(table_of(file));
            std::fs::create_dir_all(&table)?;
            std::os::unix::fs::symlink(file.canonicalize()?, table.join("rows.parquet"))?;
        }
        self.cold_folder = Some(folder);
        Ok(())
    }

    /// Runs a query on both, in turn.
    pub(super) async fn query(&mut self, number: u8, sql: &str) -> Result<Row, Failure> {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        let (mut shape, mut equal) = ((0, 0), true);
        for run in 0..=self.runs {
            let started = Instant::now();
            let (batches, stages, tasks) = query_on_mesh(&self.client, sql).await?;
            let mesh_seconds = match &self.cold_folder {
                Some(folder) => seconds_in_new_process(folder, sql).await?,
                None => started.elapsed().as_secs_f64(),
            };
            let (versus_seconds, same) = self.other.run(sql, &batches).await?;
            equal &= same;
            shape = (stages, tasks);
            // The first run is a warm-up: it reads files and footers cold.
            if run > 0 {
                ours.push(mesh_seconds);
                theirs.push(versus_seconds);
            }
        }
        let (mesh_seconds, versus_seconds) = (median(ours), median(theirs));
        eprintln!("Q{number}: {mesh_seconds:.3} s against {versus_seconds:.3} s");
        let (ratio, (stages, tasks)) = (mesh_seconds / versus_seconds, shape);
        Ok(Row { query: number, mesh_seconds, versus_seconds, ratio, stages, tasks, equal })
    }
}

/// Puts each file into the mesh, as the table of its name.
pub(super) async fn put_tables(client: &Client, files: &[PathBuf]) -> Result<(), Failure> {
    for path in files {
        let name = ObjectName::new(format!("{}/{}", table_of(path), path.file_name().unwrap_or_default().display()))?;
        let body = Upload::new(Source::File(path.clone())).open(progress(None)).await?;
        client.put(&name, None, &PutCondition::Always, body).await?;
    }
    Ok(())
}

/// Runs a query on the mesh. Returns its rows and its numbers of stages and tasks.
pub(super) async fn query_on_mesh(client: &Client, sql: &str) -> Result<(Vec<RecordBatch>, usize, u32), Failure> {
    let (batches, job) = rows_and_job(client, sql).await?;
    Ok((batches, job.stages.len(), job.tasks()))
}

pub(super) async fn rows_and_job(client: &Client, sql: &str) -> Result<(Vec<RecordBatch>, JobView), Failure> {
    let mut rows = client.sql(&Query::new(sql), &JobOptions::default()).await?;
    let (mut reader, mut batches) = (AnswerReader::new(), Vec::new());
    while let Some(update) = rows.next().await? {
        match update {
            SqlUpdate::Event(_) => {}
            SqlUpdate::Frame(frame) => batches.extend(reader.push(frame)?),
            SqlUpdate::Summary(job) => return Ok((batches, *job)),
        }
    }
    Err(Failure::mesh("the answer ended before it was whole", ""))
}

/// Runs a query in a process that has decoded and planned nothing. Its start is counted.
async fn seconds_in_new_process(folder: &Path, sql: &str) -> Result<f64, Failure> {
    let failed = |why: String| Failure::request(format!("shoal sql failed: {why}"), "");
    let shoal = std::env::current_exe().map_err(|error| failed(error.to_string()))?;
    let mut command = tokio::process::Command::new(shoal);
    command.args(["sql", "--local", "--format", "csv", "--", sql]).current_dir(folder).kill_on_drop(true);
    let started = Instant::now();
    let output = command.output().await.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    Ok(started.elapsed().as_secs_f64())
}

impl Report {
    pub(super) fn new(sf: f64, peers: u16, runs: u16, peak_bytes: u64, queries: Vec<Row>) -> Self {
        let mesh_seconds: f64 = queries.iter().map(|row| row.mesh_seconds).sum();
        let versus_seconds: f64 = queries.iter().map(|row| row.versus_seconds).sum();
        let ratio = mesh_seconds / versus_seconds;
        let geometric_mean = geometric_mean(queries.iter().map(|row| row.ratio));
        let cores = cores();
        Self { sf, peers, cores, runs, peak_bytes, queries, mesh_seconds, versus_seconds, ratio, geometric_mean }
    }

    pub(super) fn print(&self, benchmark: &str, versus: Versus) -> Result<(), Failure> {
        let seconds = |value: f64| format!("{value:.3}");
        let mut rows: Vec<Vec<String>> = self
            .queries
            .iter()
            .map(|row| {
                vec![
                    format!("Q{}", row.query),
                    seconds(row.mesh_seconds),
                    seconds(row.versus_seconds),
                    format!("{:.2}", row.ratio),
                    row.stages.to_string(),
                    row.tasks.to_string(),
                    yes_or_no(row.equal),
                ]
            })
            .collect();
        rows.push(vec![
            "all".into(),
            seconds(self.mesh_seconds),
            seconds(self.versus_seconds),
            format!("{:.2}", self.ratio),
            String::new(),
            String::new(),
            yes_or_no(self.queries.iter().all(|row| row.equal)),
        ]);
        let Self { sf, peers, cores, runs, .. } = self;
        eprintln!("{benchmark} SF {sf}, {peers} peers, {cores} cores, median of {runs} runs, all files read before");
        eprintln!("no peer used more than {} of memory", bytes(self.peak_bytes));
        eprintln!("'all' has the total seconds; the geometric mean of the ratios is {:.2}", self.geometric_mean);
        let other = versus.column_title();
        stdout::table(&["QUERY", "MESH_S", other, "RATIO", "STAGES", "TASKS", "EQUAL"], &rows)
    }
}
