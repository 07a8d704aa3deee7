//! Asks a mesh from this process or from Python, and times the answer.

use std::path::Path;
use std::time::Instant;

use arrow::array::RecordBatch;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_engine::fingerprint;
use shoal_gateway::Client;

use super::queries::NamedQuery;
use crate::versus::{PythonEngine, ResultSummary, query_on_mesh};

const PACKAGE_HINT: &str = "--from-python needs the package shoal: install its wheel, or put python/src on PYTHONPATH";

pub(super) enum MeshClient {
    Rust(Client),
    Python(Box<PythonEngine>),
}

impl MeshClient {
    /// Connects to the first peer: with the package `shoal` of this Python, if one is given.
    pub(super) fn connect(mesh: &LocalMesh, python: Option<&Path>) -> Result<Self, Failure> {
        Ok(match python {
            Some(python) => Self::Python(Box::new(PythonEngine::with_mesh(python, &mesh.gateways())?)),
            None => Self::Rust(mesh.client(0)?),
        })
    }

    pub(super) async fn summarize(&mut self, query: NamedQuery) -> Result<ResultSummary, Failure> {
        match self {
            Self::Rust(client) => {
                let (seconds, answer) = time_on_mesh(client, query).await?;
                let mut summary = ResultSummary::of(seconds, &answer);
                summary.fingerprint = Some(fingerprint(&answer)?.to_string());
                Ok(summary)
            }
            Self::Python(engine) => {
                engine.ask(query.sql).await.map_err(|failure| failure.about(query.name).hinting(PACKAGE_HINT))
            }
        }
    }
}

/// Returns the seconds until all rows of a query are here, and the rows.
async fn time_on_mesh(client: &Client, query: NamedQuery) -> Result<(f64, Vec<RecordBatch>), Failure> {
    let started = Instant::now();
    let (batches, ..) = query_on_mesh(client, query.sql).await.map_err(|failure| failure.about(query.name))?;
    Ok((started.elapsed().as_secs_f64(), batches))
}
