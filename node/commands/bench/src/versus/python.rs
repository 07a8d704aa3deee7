//! Runs queries in a Python process: in DuckDB or Polars as a baseline, or on a mesh.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use shoal_cli::failure::Failure;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::summary::ResultSummary;

const PROGRAM: &str = include_str!("run_queries.py");

/// A Python process that has the tables and answers queries one at a time.
pub(crate) struct PythonEngine {
    queries: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    /// The engine's Python package.
    name: &'static str,
    /// Dropping this kills the process.
    _process: Child,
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

    /// Starts the package `shoal` as a client of the first of these gateways.
    pub(crate) fn with_mesh(python: &Path, gateways: &[String]) -> Result<Self, Failure> {
        Self::with_program(PROGRAM, "shoal", python, gateways)
    }

    /// Starts another program that answers each line with a [`ResultSummary`].
    pub(crate) fn with_program(
        program: &str,
        name: &'static str,
        python: &Path,
        args: &[impl AsRef<OsStr>],
    ) -> Result<Self, Failure> {
        Self::of_command(Command::new(python).args(["-c", program, name]).args(args), name)
    }

    /// Starts such a program in any language.
    pub(crate) fn of_command(command: &mut Command, name: &'static str) -> Result<Self, Failure> {
        let program = command.as_std().get_program().to_owned();
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| Failure::usage(format!("cannot start '{}': {error}", program.display()), HINT))?;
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
