//! Scripts of sqllogictest, run through the engine.
//!
//! A plain DataFusion session keeps the tables of a script, so that
//! they are plain files. They are put into a mesh as Parquet files whenever a query
//! names them, and the mesh answers it.

mod compare;
mod ours;
mod upstream;
mod writes;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::prelude::{SessionConfig, SessionContext};
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use sqllogictest::{Control, DefaultColumnType, QueryExpect, Record, SortMode};

use super::mesh::Mesh;
use compare::{cells, fits};

/// Rows of a row group: few, so that little tables have several.
const GROUP_ROWS: usize = 3;

/// What became of a script's queries.
#[derive(Debug, Default)]
struct Report {
    right: usize,
    /// Those that plain DataFusion does not answer as the script says either.
    odd: usize,
    wrong: Vec<Wrong>,
}

#[derive(Debug)]
struct Wrong {
    line: u32,
    sql: String,
    got: String,
}

struct Script {
    plain: SessionContext,
    meshes: Vec<Arc<Mesh>>,
    /// Tables that the meshes have as they are.
    known: HashSet<String>,
    /// Whether plain DataFusion is asked where an answer is not the script's.
    excuses: bool,
}

impl Script {
    fn new(meshes: Vec<Arc<Mesh>>, excuses: bool) -> Self {
        let config = SessionConfig::new().with_target_partitions(4).with_information_schema(true);
        Self { plain: SessionContext::new_with_config(config), meshes, known: HashSet::new(), excuses }
    }

    async fn run(&mut self, path: &Path) -> Report {
        let mut report = Report::default();
        let records = match sqllogictest::parse_file::<DefaultColumnType>(path) {
            Ok(records) => records,
            Err(error) => panic!("{}: {error}", path.display()),
        };
        let mut sorted = SortMode::NoSort;
        for record in records {
            match record {
                Record::Control(Control::SortMode(mode)) => sorted = mode,
                Record::Halt { .. } => break,
                Record::Statement { sql, .. } => self.state(&sql).await,
                Record::Query { sql, .. } if !asks(&sql) => self.state(&sql).await,
                Record::Query { sql, expected, loc, .. } => {
                    let got = match self.ask(&sql, &expected, sorted).await {
                        Ok(()) => {
                            report.right += 1;
                            continue;
                        }
                        Err(got) => got,
                    };
                    if self.excuses && !self.plainly_right(&sql, &expected, sorted).await {
                        report.odd += 1;
                    } else {
                        report.wrong.push(Wrong { line: loc.line(), sql, got });
                    }
                }
                _ => {}
            }
        }
        report
    }

    /// Lets the plain session change its tables; what it refuses, scripts expect to fail.
    async fn state(&mut self, sql: &str) {
        let words = words(sql);
        // Scripts write beside the crate that they come with.
        if words.contains("copy") || words.contains("scratch") {
            return;
        }
        self.known.retain(|table| !words.contains(table));
        if let Ok(frame) = self.plain.sql(sql).await {
            let _ = frame.collect().await;
        }
    }

    async fn ask(
        &mut self,
        sql: &str,
        expected: &QueryExpect<DefaultColumnType>,
        sorted: SortMode,
    ) -> Result<(), String> {
        self.bring(sql).await?;
        for mesh in &self.meshes {
            let answer = mesh.sql(sql).await;
            let rows = answer.map(|answer| cells(&answer.batches)).map_err(|error| error.to_string());
            check(rows, expected, sorted)?;
        }
        Ok(())
    }

    async fn plainly_right(&self, sql: &str, expected: &QueryExpect<DefaultColumnType>, sorted: SortMode) -> bool {
        let answer = match self.plain.sql(sql).await {
            Ok(frame) => frame.collect().await,
            Err(error) => Err(error),
        };
        let rows = answer.map(|batches| cells(&batches)).map_err(|error| error.to_string());
        check(rows, expected, sorted).is_ok()
    }

    /// Puts the tables that the query names into the meshes.
    async fn bring(&mut self, sql: &str) -> Result<(), String> {
        let Some(schema) = self.plain.catalog("datafusion").and_then(|catalog| catalog.schema("public")) else {
            return Ok(());
        };
        let words = words(sql);
        for table in schema.table_names() {
            if !words.contains(&table) || self.known.contains(&table) {
                continue;
            }
            let told = |error: datafusion::error::DataFusionError| error.to_string();
            let frame = self.plain.table(format!("\"{table}\"")).await.map_err(told)?;
            let schema: SchemaRef = Arc::new(frame.schema().as_arrow().clone());
            let bytes = parquet(&schema, &frame.collect().await.map_err(told)?)?;
            // No script has a table of the bucket's name, which would stand for all its files.
            self.meshes.iter().for_each(|mesh| mesh.put(&format!("script-tables/{table}.parquet"), bytes.clone()));
            self.known.insert(table);
        }
        Ok(())
    }
}

/// Whether the statement is one that the engine takes.
fn asks(sql: &str) -> bool {
    let first = sql.trim_start_matches(['(', ' ', '\n']).split_whitespace().next().unwrap_or_default();
    ["select", "with", "values", "from"].contains(&first.to_lowercase().as_str())
}

fn words(sql: &str) -> HashSet<String> {
    let words = sql.split(|sign: char| !sign.is_alphanumeric() && sign != '_');
    words.filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn parquet(schema: &SchemaRef, batches: &[RecordBatch]) -> Result<Vec<u8>, String> {
    let properties = WriterProperties::builder().set_max_row_group_row_count(Some(GROUP_ROWS)).build();
    let mut writer =
        ArrowWriter::try_new(Vec::new(), Arc::clone(schema), Some(properties)).map_err(|error| error.to_string())?;
    for batch in batches {
        // Sessions may find fewer NULLs than the table allows.
        let batch = batch.clone().with_schema(Arc::clone(schema)).map_err(|error| error.to_string())?;
        writer.write(&batch).map_err(|error| error.to_string())?;
    }
    writer.into_inner().map_err(|error| error.to_string())
}

fn check(
    rows: Result<Vec<Vec<String>>, String>,
    expected: &QueryExpect<DefaultColumnType>,
    sorted: SortMode,
) -> Result<(), String> {
    match (rows, expected) {
        (Err(_), QueryExpect::Error(_)) => Ok(()),
        (Ok(rows), QueryExpect::Error(_)) => Err(format!("{} rows in the place of an error", rows.len())),
        (Err(error), QueryExpect::Results { .. }) => Err(error),
        (Ok(rows), QueryExpect::Results { results, sort_mode, .. }) => fits(rows, results, sort_mode.unwrap_or(sorted)),
    }
}
