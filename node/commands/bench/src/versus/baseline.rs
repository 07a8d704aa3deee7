//! The engines that a mesh is compared with.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Instant;

use arrow::array::RecordBatch;
use clap::ValueEnum;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_engine::{PlainSession, fingerprint, plain_query, plain_session};
use shoal_host::cores;

use super::python::PythonEngine;
use super::summary::ResultSummary;
use super::table_of;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Versus {
    /// DataFusion in one process, with its own settings.
    Datafusion,
    /// DuckDB in one process, from Python.
    Duckdb,
    /// Polars in one process, from Python.
    Polars,
}

/// The baseline engine, with the same tables as the mesh.
pub(crate) enum BaselineEngine {
    DataFusion(PlainSession),
    Python(Box<PythonEngine>),
}

impl Versus {
    /// The title of its seconds in a table.
    pub(crate) fn column_title(self) -> &'static str {
        match self {
            Self::Datafusion => "DATAFUSION_S",
            Self::Duckdb => "DUCKDB_S",
            Self::Polars => "POLARS_S",
        }
    }
}

impl BaselineEngine {
    /// Starts an engine in which each file is a table: Parquet, CSV or JSON lines.
    pub(crate) async fn start(versus: Versus, python: &Path, files: &[PathBuf]) -> Result<Self, Failure> {
        Ok(match versus {
            Versus::Datafusion => Self::DataFusion(datafusion(files).await?),
            Versus::Duckdb => Self::Python(Box::new(PythonEngine::start("duckdb", python, files)?)),
            Versus::Polars => Self::Python(Box::new(PythonEngine::start("polars", python, files)?)),
        })
    }

    /// Runs a query. Returns the seconds taken, and whether the result matches `ours`: DataFusion's bit for bit.
    pub(super) async fn run(&mut self, sql: &str, ours: &[RecordBatch]) -> Result<(f64, bool), Failure> {
        match self {
            Self::DataFusion(plain) => {
                let (seconds, rows) = time_in_datafusion(plain, sql).await?;
                Ok((seconds, fingerprint(ours)? == fingerprint(&rows)?))
            }
            Self::Python(engine) => engine.ask(sql).await.map(|said| (said.seconds, said.matches(ours))),
        }
    }

    /// Runs a query whose floats may differ from ours in their last bits.
    pub(crate) async fn summarize(&mut self, sql: &str) -> Result<ResultSummary, Failure> {
        match self {
            Self::DataFusion(plain) => {
                time_in_datafusion(plain, sql).await.map(|(seconds, rows)| ResultSummary::of(seconds, &rows))
            }
            Self::Python(engine) => engine.ask(sql).await,
        }
    }
}

async fn datafusion(files: &[PathBuf]) -> Result<PlainSession, Failure> {
    let plain = plain_session(NonZeroUsize::new(cores()).unwrap_or(NonZeroUsize::MIN));
    for path in files {
        let format = match path.extension().and_then(|ending| ending.to_str()) {
            Some("csv") => "CSV",
            Some("jsonl") => "JSON",
            _ => "PARQUET",
        };
        let ddl = format!("CREATE EXTERNAL TABLE {} STORED AS {format} LOCATION '{}'", table_of(path), path.display());
        time_in_datafusion(&plain, &ddl).await?;
    }
    Ok(plain)
}

async fn time_in_datafusion(plain: &PlainSession, sql: &str) -> Result<(f64, Vec<RecordBatch>), Failure> {
    let started = Instant::now();
    let rows = plain_query(plain, sql).await.map_err(|error| Failure::request(format!("DataFusion: {error}"), ""))?;
    Ok((started.elapsed().as_secs_f64(), rows))
}
