//! Writes lineitem and merges changes into it, in turn on a mesh and in the baselines.

use std::path::{Path, PathBuf};

use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::LocalMesh;
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_runtime::PutCondition;
use shoal_types::ObjectName;

use super::{Row, Sample, time_statement};
use crate::versus::PythonEngine;

const PROGRAM: &str = include_str!("baselines.py");

const WRITE: &str = "CREATE TABLE bench.lineitem AS SELECT * FROM 'source/lineitem.parquet'";

const MERGE: &str = "MERGE INTO bench.lineitem t USING 'source/changes.parquet' c \
    ON t.l_orderkey = c.l_orderkey AND t.l_linenumber = c.l_linenumber \
    WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *";

/// What the baselines report of their own output.
const TOTALS: &str = "SELECT count(*), sum(l_quantity) FROM bench.lineitem";

/// The baselines, and the samples so far.
pub(super) struct WriteBenchmark {
    lineitem: PathBuf,
    changes: PathBuf,
    duckdb: PythonEngine,
    deltalake: PythonEngine,
    duckdb_writes: Vec<Sample>,
    deltalake_writes: Vec<Sample>,
    merges: Vec<Sample>,
}

impl WriteBenchmark {
    /// Starts the baselines, which write below `scratch`, and makes the changes to merge.
    pub(super) async fn start(python: &Path, lineitem: PathBuf, scratch: &Path) -> Result<Self, Failure> {
        let changes = scratch.join("changes.parquet");
        let paths = [lineitem.clone(), changes.clone(), scratch.to_owned()];
        let mut duckdb = PythonEngine::with_program(PROGRAM, "duckdb", python, &paths)?;
        duckdb.ask("changes").await?;
        let deltalake = PythonEngine::with_program(PROGRAM, "deltalake", python, &paths)?;
        let (duckdb_writes, deltalake_writes, merges) = Default::default();
        Ok(Self { lineitem, changes, duckdb, deltalake, duckdb_writes, deltalake_writes, merges })
    }

    /// Runs everything once, on a mesh that is empty.
    pub(super) async fn run(&mut self, mesh: &LocalMesh) -> Result<(), Failure> {
        let client = mesh.client(0)?;
        for (name, file) in [("source/lineitem.parquet", &self.lineitem), ("source/changes.parquet", &self.changes)] {
            let body = Upload::new(Source::File(file.clone())).open(progress(None)).await?;
            client.put(&ObjectName::new(name)?, None, &PutCondition::Always, body).await?;
        }
        let (mesh_seconds, _) = time_statement(&client, WRITE).await?;
        let (_, totals) = time_statement(&client, TOTALS).await?;
        for (engine, samples) in
            [(&mut self.duckdb, &mut self.duckdb_writes), (&mut self.deltalake, &mut self.deltalake_writes)]
        {
            let theirs = engine.ask("write").await?;
            samples.push(Sample { mesh_seconds, versus_seconds: theirs.seconds, equal: theirs.matches(&totals) });
        }
        let (mesh_seconds, _) = time_statement(&client, MERGE).await?;
        let (_, totals) = time_statement(&client, TOTALS).await?;
        let theirs = self.deltalake.ask("merge").await?;
        self.merges.push(Sample { mesh_seconds, versus_seconds: theirs.seconds, equal: theirs.matches(&totals) });
        Ok(())
    }

    pub(super) fn rows(self) -> Vec<Row> {
        vec![
            Row::of_medians("write lineitem", "DuckDB COPY", &self.duckdb_writes),
            Row::of_medians("write lineitem", "deltalake", &self.deltalake_writes),
            Row::of_medians("merge 1 %", "deltalake", &self.merges),
        ]
    }
}
