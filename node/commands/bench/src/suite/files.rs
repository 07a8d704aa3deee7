//! Writes the tables of the suites as Parquet, CSV and JSON lines.

use std::fs::{self, File};
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use arrow::array::RecordBatchWriter;
use arrow::{csv, json};
use clap::Args;
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use shoal_cli::failure::Failure;

use super::queries::NamedQuery;
use super::tables::{DataSet, TABLES, Table};
use crate::options::RunOptions;
use crate::versus::table_of;

/// Rows of a row group, as DuckDB writes them.
const ROW_GROUP_ROWS: usize = 122_880;

#[derive(Debug, Args)]
pub(crate) struct DataOptions {
    /// Rows of each large table. The CSV has half of them, the JSON lines a fifth.
    #[arg(long, default_value_t = 5_000_000, value_parser = clap::value_parser!(u64).range(1_000..=2_000_000_000))]
    pub(crate) rows: u64,

    /// The same seed gives the same tables.
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
}

impl DataOptions {
    /// Returns the files that the queries read, and generates those that an earlier run has not left.
    pub(crate) async fn files(
        &self,
        queries: &[NamedQuery],
        options: &RunOptions,
        temporary: &Path,
    ) -> Result<Vec<PathBuf>, Failure> {
        let data = DataSet { seed: self.seed, rows: self.rows };
        let dir = options.data_dir(temporary, &format!("rows{}-seed{}", data.rows, data.seed));
        fs::create_dir_all(&dir).map_err(|error| Failure::file("make the directory", &dir, &error))?;
        let mut files = Vec::new();
        for table in TABLES {
            let path = dir.join(table.file);
            if !queries.iter().any(|query| query.reads(table_of(&path))) {
                continue;
            }
            files.push(path.clone());
            if !path.exists() {
                let file = table.file;
                eprintln!("making {file}");
                let made = tokio::task::spawn_blocking(move || generate(&table, data, &path)).await;
                made.unwrap_or_else(|error| Err(error.into()))
                    .map_err(|error| Failure::request(format!("cannot make '{file}': {error:#}"), ""))?;
            }
        }
        Ok(files)
    }
}

fn generate(table: &Table, data: DataSet, path: &Path) -> anyhow::Result<()> {
    // Generate under a temporary name, in case this is interrupted.
    let making = path.with_extension("making");
    let mut file = BufWriter::new(File::create(&making)?);
    match path.extension().and_then(|ending| ending.to_str()) {
        Some("csv") => write_rows(csv::Writer::new(&mut file), table, data)?,
        Some("jsonl") => write_rows(json::LineDelimitedWriter::new(&mut file), table, data)?,
        _ => {
            let properties = WriterProperties::builder()
                .set_compression(Compression::SNAPPY)
                .set_max_row_group_row_count(Some(ROW_GROUP_ROWS));
            let schema = (table.batch)(data, 0..0)?.schema();
            write_rows(ArrowWriter::try_new(&mut file, schema, Some(properties.build()))?, table, data)?;
        }
    }
    file.into_inner()?;
    Ok(fs::rename(making, path)?)
}

fn write_rows(mut writer: impl RecordBatchWriter, table: &Table, data: DataSet) -> anyhow::Result<()> {
    let rows = data.rows / table.divisor;
    for first in (0..rows).step_by(ROW_GROUP_ROWS) {
        writer.write(&(table.batch)(data, first..rows.min(first + ROW_GROUP_ROWS as u64))?)?;
    }
    Ok(writer.close()?)
}
