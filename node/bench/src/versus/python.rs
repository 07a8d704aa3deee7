//! Runs DuckDB or Polars in a Python process, as a baseline.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use serde::Deserialize;
use shoal_cli::failure::Failure;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

const PROGRAM: &str = include_str!("run_queries.py");

/// The tolerance for column sums: this fraction of the sum, or this much per row. Averages are
/// floats, whose last digits depend on the order of computation.
const DIFFERENCE_MAX: f64 = 1e-6;

/// A Python process that has the tables and answers queries one at a time.
pub(crate) struct PythonEngine {
    queries: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    /// The engine's Python package.
    name: &'static str,
    /// Dropping this kills the process.
    _process: Child,
}

/// The engine's summary of a result: time, row count and column sums.
#[derive(Debug, Deserialize)]
pub(crate) struct ResultSummary {
    pub(crate) seconds: f64,
    rows: usize,
    sums: Vec<Option<f64>>,
}

impl PythonEngine {
    /// Starts the engine `name` with a Python that has its package.
    pub(crate) fn start(name: &'static str, python: &Path, files: &[PathBuf]) -> Result<Self, Failure> {
        Self::with_program(PROGRAM, name, python, files)
    }

    /// Starts DuckDB without tables, and with the S3 server at `address` as the place of `s3://` URLs.
    pub(crate) fn with_httpfs(python: &Path, address: &str) -> Result<Self, Failure> {
        Self::with_program(PROGRAM, "duckdb", python, &["--s3", address])
    }

    /// Starts another program that answers each line with a [`ResultSummary`].
    pub(crate) fn with_program(
        program: &str,
        name: &'static str,
        python: &Path,
        args: &[impl AsRef<OsStr>],
    ) -> Result<Self, Failure> {
        let mut process = Command::new(python)
            .args(["-c", program, name])
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Failure::usage(format!("cannot start '{}': {error}", python.display()), HINT))?;
        let (Some(queries), Some(answers)) = (process.stdin.take(), process.stdout.take()) else {
            return Err(Failure::request("a process without pipes", ""));
        };
        Ok(Self { queries, answers: BufReader::new(answers).lines(), name, _process: process })
    }

    pub(crate) async fn ask(&mut self, sql: &str) -> Result<ResultSummary, Failure> {
        let name = self.name;
        let ended = || Failure::request(format!("{name} has ended: what it said is above"), HINT);
        let line = format!("{}\n", serde_json::Value::from(sql));
        self.queries.write_all(line.as_bytes()).await.map_err(|_| ended())?;
        let answer = self.answers.next_line().await.ok().flatten().ok_or_else(ended)?;
        serde_json::from_str(&answer).map_err(|error| Failure::request(format!("the answer of {name}: {error}"), ""))
    }
}

/// The hint on installing the packages.
pub(crate) const HINT: &str = "name a Python that has it: python3 -m venv v && v/bin/pip install duckdb pyarrow polars deltalake, then --python v/bin/python";

impl ResultSummary {
    /// Whether `batches` have the same row count and the same sums of numeric columns.
    pub(crate) fn matches(&self, batches: &[RecordBatch]) -> bool {
        let rows: usize = batches.iter().map(RecordBatch::num_rows).sum();
        let same = |(at, theirs): (usize, &Option<f64>)| {
            let Some(theirs) = theirs else { return true };
            let ours: f64 = batches.iter().map(|batch| total(batch, at)).sum();
            (ours - theirs).abs() <= DIFFERENCE_MAX * theirs.abs().max(rows as f64)
        };
        rows == self.rows && self.sums.iter().enumerate().all(same)
    }
}

fn total(batch: &RecordBatch, column: usize) -> f64 {
    let column = batch.columns().get(column).and_then(|column| cast(column, &DataType::Float64).ok());
    column.and_then(|column| arrow::compute::sum(column.as_primitive::<Float64Type>())).unwrap_or(0.0)
}
