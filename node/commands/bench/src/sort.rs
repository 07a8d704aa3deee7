use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Instant;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use clap::{Args, ValueEnum};
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::stdout;
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_cli::units::{bytes, parse_bytes};
use shoal_engine::AnswerReader;
use shoal_gateway::{Client, SqlUpdate};
use shoal_host::cores;
use shoal_runtime::PutCondition;
use shoal_types::{Format, JobOptions, ObjectName, Query};
use tokio::process::Command;

use super::processes::peak_bytes;
use super::versus::HINT;
use crate::bench_mesh::start_mesh;
use crate::options::OutputOptions;
use crate::statistics::median;

/// A TeraSort: lines of 100 bytes with random keys, sorted by the mesh and by `sort` or DuckDB.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench sort --mb 1000
  shoal bench sort --mb 6400 --peers 2 --memory 512MiB --task-memory 64MiB --versus duckdb --python venv/bin/python")]
pub(super) struct SortArgs {
    /// Megabytes of text.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    mb: u32,

    /// How many peers, on this machine: they share its cores.
    #[arg(short = 'n', long, default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=64))]
    peers: u16,

    /// Memory of each peer [default: an equal share of the machine's].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    memory: Option<u64>,

    /// Memory of one task. The other side gets as much for each peer, or their --memory if that is given.
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = parse_bytes)]
    task_memory: u64,

    /// What to compare with.
    #[arg(long, value_enum, default_value = "sort")]
    versus: Versus,

    /// The Python that has the packages duckdb and pyarrow.
    #[arg(long, value_name = "PATH", default_value = "python3")]
    python: PathBuf,

    /// Runs, of which the median counts.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Versus {
    /// The command of GNU coreutils.
    Sort,
    /// DuckDB in one process, from Python.
    Duckdb,
}

#[derive(Debug, Serialize)]
struct Report {
    megabytes: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    task_memory_bytes: u64,
    /// The highest peak memory among the peers.
    peak_bytes: u64,
    versus: &'static str,
    mesh_seconds: f64,
    sort_seconds: f64,
    /// The mesh's time divided by the baseline's. Below 1, the mesh is faster.
    ratio: f64,
}

const LINE_BYTES: u32 = 100;

const SQL: &str = "SELECT line FROM lines('sort/lines.txt') ORDER BY line";

impl SortArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let options = MeshOptions { peers: self.peers, memory_bytes: self.memory, ..MeshOptions::default() };
        let mesh = start_mesh(&options).await?;
        let outcome = self.measure(&mesh).await;
        mesh.stop().await;
        self.output.print(&outcome?, Report::print)
    }

    async fn measure(&self, mesh: &LocalMesh) -> Result<Report, Failure> {
        let lines = u64::from(self.mb) * 1_000_000 / u64::from(LINE_BYTES);
        let (path, dir) = (mesh.dir().join("lines.txt"), mesh.dir().to_owned());
        let made = path.clone();
        let written = tokio::task::spawn_blocking(move || write_lines(&made, lines)).await;
        let written = written.map_err(|error| Failure::request(error, ""))?;
        written.map_err(|error| Failure::request(format!("cannot write '{}': {error}", path.display()), ""))?;
        let client = mesh.client(0)?;
        let body = Upload::new(Source::File(path.clone())).open(progress(None)).await?;
        client.put(&ObjectName::new("sort/lines.txt")?, Some(Format::Text), &PutCondition::Always, body).await?;
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        let memory = self.memory.unwrap_or(self.task_memory).saturating_mul(u64::from(self.peers));
        let (versus, mut other, hint) = match self.versus {
            Versus::Sort => ("sort", sort(&path, &dir, memory), "it is a part of GNU coreutils"),
            Versus::Duckdb => ("duckdb", duckdb(&self.python, &path, &dir, memory), HINT),
        };
        for _ in 0..self.runs {
            ours.push(sort_on_mesh(&client, self.task_memory, lines).await?);
            theirs.push(time_command(&mut other, hint).await?);
        }
        let (mesh_seconds, sort_seconds) = (median(ours), median(theirs));
        Ok(Report {
            megabytes: lines as f64 * f64::from(LINE_BYTES) / 1e6,
            peers: self.peers,
            cores: cores(),
            runs: self.runs,
            task_memory_bytes: self.task_memory,
            peak_bytes: peak_bytes(mesh),
            versus,
            mesh_seconds,
            sort_seconds,
            ratio: mesh_seconds / sort_seconds,
        })
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!(
            "a sort of {:.0} MB, {} peers, {} cores, median of {} runs",
            self.megabytes, self.peers, self.cores, self.runs
        );
        eprintln!("no peer used more than {} of memory", bytes(self.peak_bytes));
        let row = |who: &str, seconds: f64| {
            vec![who.into(), format!("{seconds:.1}"), format!("{:.2}", seconds / self.sort_seconds)]
        };
        let rows = vec![row("mesh", self.mesh_seconds), row(self.versus, self.sort_seconds)];
        stdout::table(&["WHO", "SECONDS", "RATIO"], &rows)
    }
}

/// Writes lines of ten random letters, the line's number and padding.
fn write_lines(path: &Path, lines: u64) -> std::io::Result<()> {
    let mut file = BufWriter::with_capacity(1 << 20, File::create(path)?);
    let filling = ".".repeat(53);
    for line in 0..lines {
        let mut key = *blake3::hash(&line.to_le_bytes()).as_bytes();
        key.iter_mut().for_each(|byte| *byte = b'A' + *byte % 26);
        let key = std::str::from_utf8(&key[..10]).unwrap_or_default();
        writeln!(file, "{key}  {line:032}  {filling}")?;
    }
    file.flush()
}

/// Sorts on the mesh and checks the rows as they arrive. Returns the seconds taken.
async fn sort_on_mesh(client: &Client, task_memory: u64, lines: u64) -> Result<f64, Failure> {
    let started = Instant::now();
    let mut rows =
        client.sql(&Query { task_memory_bytes: task_memory, ..Query::new(SQL) }, &JobOptions::default()).await?;
    let (mut reader, mut count, mut last) = (AnswerReader::new(), 0, String::new());
    while let Some(update) = rows.next().await? {
        match update {
            SqlUpdate::Event(_) => {}
            SqlUpdate::Frame(frame) => {
                if let Some(batch) = reader.push(frame)? {
                    count += batch.num_rows() as u64;
                    last = check_order(&batch, last)?;
                }
            }
            SqlUpdate::Summary(_) if count == lines => return Ok(started.elapsed().as_secs_f64()),
            SqlUpdate::Summary(_) => {
                return Err(Failure::mesh(format!("{count} of {lines} lines came back"), "report this, please"));
            }
        }
    }
    Err(Failure::mesh("the answer ended before it was whole", ""))
}

/// Checks that the batch is sorted and follows `last`. Returns its last line.
fn check_order(batch: &RecordBatch, last: String) -> Result<String, Failure> {
    let lines = cast(batch.column(0), &DataType::Utf8View).map_err(|error| Failure::request(error, ""))?;
    let lines = lines.as_string_view();
    let (first, sorted) = (lines.iter().next().flatten(), lines.iter().is_sorted());
    if !sorted || first.is_some_and(|first| first < last.as_str()) {
        return Err(Failure::mesh("the lines came back in a wrong order", "report this, please"));
    }
    Ok(if lines.is_empty() { last } else { lines.value(lines.len() - 1).to_owned() })
}

fn sort(path: &Path, dir: &Path, memory: u64) -> Command {
    let mut sort = Command::new("sort");
    sort.env("LC_ALL", "C").args(["-S", &format!("{}K", memory >> 10), &format!("--parallel={}", cores())]);
    sort.arg("-T").arg(dir).arg("-o").args([&dir.join("sorted.txt"), path]);
    sort
}

fn duckdb(python: &Path, path: &Path, dir: &Path, memory: u64) -> Command {
    let mut duckdb = Command::new(python);
    duckdb.args(["-c", include_str!("sort/sort_lines.py")]).args([path, &dir.join("duckdb")]).arg(memory.to_string());
    duckdb
}

/// Runs a command and returns the seconds taken. `hint` says how to install it.
async fn time_command(command: &mut Command, hint: &str) -> Result<f64, Failure> {
    let name = command.as_std().get_program().display().to_string();
    let started = Instant::now();
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true).status().await;
    let status = status.map_err(|error| Failure::usage(format!("cannot start '{name}': {error}"), hint))?;
    if !status.success() {
        return Err(Failure::request(format!("'{name}' ended with {status}"), "what it said is above"));
    }
    Ok(started.elapsed().as_secs_f64())
}
