mod models;

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use arrow::array::AsArray;
use clap::Args;
use futures::stream;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_engine::AnswerReader;
use shoal_gateway::view::RunRequest;
use shoal_gateway::{Client, SqlUpdate};
use shoal_host::cores;
use shoal_runtime::PutCondition;
use shoal_types::{Format, JobOptions, ObjectName};
use tokio::process::Command;

use self::models::{ModelOptions, ModelReport};
use crate::bench_mesh::start_mesh;
use crate::options::{OutputOptions, PeerOptions};
use crate::sample_text;
use crate::statistics::median;

/// A word count with shell tools, as a job and as a local pipeline. Also tiny Python functions per second.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench programs --mb 256
  shoal bench programs --peers 3 --python venv/bin/python --json
  shoal bench programs --python venv/bin/python --embed 12800 --actors --versus ray")]
pub(super) struct ProgramsArgs {
    /// Megabytes of text.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=16_384))]
    mb: u16,

    #[command(flatten)]
    mesh: PeerOptions,

    /// Counted runs, after one that is not counted; the median is shown.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// Where the text comes from; by default text that is on every machine, over and over.
    #[arg(long, value_name = "DIR")]
    text: Option<PathBuf>,

    /// A Python that has the package shoal: functions are measured too.
    #[arg(long, value_name = "PATH")]
    python: Option<PathBuf>,

    #[command(flatten)]
    models: ModelOptions,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    megabytes: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    mesh_seconds: f64,
    pipeline_seconds: f64,
    /// The mesh's time divided by the pipeline's. Below 1, the mesh is faster.
    ratio: f64,
    /// Whether both gave the same counts.
    equal: bool,
    /// Calls per second of a trivial Python function, from one client.
    functions_per_second: Option<f64>,
    #[serde(flatten)]
    models: ModelReport,
}

/// Keeps ASCII letters only, so that both sides split and sort any text alike.
const WORDS: &str = "LC_ALL=C tr -cs '[:alpha:]' '\\n'";
const COUNTS: &str = "LC_ALL=C uniq -c";

const FUNCTIONS: &str = "
import sys, time, shoal
mesh = shoal.connect(sys.argv[1], python=sys.executable)
mesh.submit(abs, -1).result()
started = time.perf_counter()
for future in [mesh.submit(abs, -n) for n in range(20_000)]:
    future.result()
print(20_000 / (time.perf_counter() - started))
";

impl ProgramsArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let options = MeshOptions { allow_exec: true, ..self.mesh.mesh_options() };
        let mesh = start_mesh(&options).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        self.output.print(&outcome?, Report::print)
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let (from, wanted, path) = (self.text.clone(), usize::from(self.mb) * 1_000_000, mesh.dir().join("bench.txt"));
        let made = path.clone();
        let made = tokio::task::spawn_blocking(move || -> anyhow::Result<usize> {
            let (text, _) = sample_text::collect(from.as_deref(), wanted)?;
            std::fs::write(made, &text)?;
            Ok(text.len())
        });
        let made = made.await.map_err(|error| Failure::request(error, ""))?;
        let bytes =
            made.map_err(|error| Failure::request(format!("{error:#}"), "name a directory with text: --text DIR"))?;
        let client = mesh.client(0)?;
        let body = Upload::new(Source::File(path.clone())).open(progress(None)).await?;
        client.put(&ObjectName::new("text/bench.txt")?, Some(Format::Text), &PutCondition::Always, body).await?;
        let (mut ours, mut theirs, mut equal) = (Vec::new(), Vec::new(), true);
        for run in 0..=self.runs {
            let started = Instant::now();
            let counted = count_on_mesh(&client).await?;
            let mesh_seconds = started.elapsed().as_secs_f64();
            let started = Instant::now();
            equal &= counted == count_by_pipeline(&path).await?;
            if run > 0 {
                ours.push(mesh_seconds);
                theirs.push(started.elapsed().as_secs_f64());
            }
        }
        let (functions_per_second, models) = match (&self.python, mesh.gateways().first()) {
            (Some(python), Some(gateway)) => (
                Some(measure_functions(python, gateway).await?),
                self.models.measure(python, gateway, self.runs).await?,
            ),
            _ => (None, ModelReport::default()),
        };
        let (mesh_seconds, pipeline_seconds) = (median(ours), median(theirs));
        Ok(Report {
            megabytes: bytes as f64 / 1e6,
            peers: self.mesh.peers,
            cores: cores(),
            runs: self.runs,
            mesh_seconds,
            pipeline_seconds,
            ratio: mesh_seconds / pipeline_seconds,
            equal,
            functions_per_second,
            models,
        })
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!(
            "word count of {:.0} MB, {} peers, {} cores, median of {} runs, equal: {}",
            self.megabytes, self.peers, self.cores, self.runs, self.equal
        );
        if let Some(functions) = self.functions_per_second {
            eprintln!("{functions:.0} Python functions a second");
        }
        let row = |who: &str, seconds: f64| {
            vec![who.into(), format!("{seconds:.2}"), format!("{:.2}", seconds / self.pipeline_seconds)]
        };
        let rows = vec![row("mesh", self.mesh_seconds), row("pipeline", self.pipeline_seconds)];
        stdout::table(&["WHO", "SECONDS", "RATIO"], &rows)?;
        self.models.print()
    }
}

/// Runs the word count as a job, and returns its sorted lines.
async fn count_on_mesh(client: &Client) -> Result<Vec<String>, Failure> {
    let request = RunRequest {
        map: WORDS.into(),
        reduce: Some(COUNTS.into()),
        input: vec!["text/bench.txt".into()],
        ..RunRequest::default()
    };
    let mut rows = client.run(&request, &JobOptions::default(), stream::empty()).await?;
    let (mut reader, mut printed) = (AnswerReader::new(), Vec::new());
    while let Some(update) = rows.next().await? {
        match update {
            SqlUpdate::Event(_) => {}
            SqlUpdate::Frame(frame) => {
                if let Some(batch) = reader.push(frame)? {
                    let data = batch.column_by_name("data").and_then(|data| data.as_binary_opt::<i32>());
                    let data = data.ok_or_else(|| Failure::mesh("an answer without output", ""))?;
                    data.iter().flatten().for_each(|bytes| printed.extend_from_slice(bytes));
                }
            }
            SqlUpdate::Summary(_) => return Ok(sort_counts(&printed)),
        }
    }
    Err(Failure::mesh("the answer ended before it was whole", ""))
}

async fn count_by_pipeline(path: &Path) -> Result<Vec<String>, Failure> {
    let pipeline = format!("{WORDS} < \"$0\" | LC_ALL=C sort --parallel={} -S 1G | {COUNTS}", cores());
    Ok(sort_counts(&output(Command::new("sh").arg("-c").arg(pipeline).arg(path)).await?))
}

async fn measure_functions(python: &Path, gateway: &str) -> Result<f64, Failure> {
    let printed = output(Command::new(python).args(["-c", FUNCTIONS, gateway])).await?;
    let printed = String::from_utf8_lossy(&printed);
    printed.trim().parse().map_err(|_| Failure::request(format!("no figure, but '{printed}'"), ""))
}

/// Runs a command and returns its stdout. Its stderr goes to the terminal.
async fn output(command: &mut Command) -> Result<Vec<u8>, Failure> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).kill_on_drop(true).output().await;
    let output = output.map_err(|error| Failure::usage(format!("cannot start a command: {error}"), ""))?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(Failure::request(format!("a command ended with {}", output.status), "what it said is above")),
    }
}

/// Sorts the lines of counts and drops the count of empty words. `tr` prints an empty line for each
/// input that starts with a non-letter, and a mesh has several inputs.
fn sort_counts(lines: &[u8]) -> Vec<String> {
    let lines = String::from_utf8_lossy(lines);
    let has_word = |line: &&str| line.split_whitespace().nth(1).is_some();
    let mut lines: Vec<String> = lines.lines().filter(has_word).map(ToOwned::to_owned).collect();
    lines.sort_unstable();
    lines
}
