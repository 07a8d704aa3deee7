//! A SQL query as a source.
//!
//! While the job is planned, a peer with the engine copies the query's rows into temporary CSV files. Tasks read those,
//! so every attempt sees one snapshot. CSV keeps what JSON would lose: NaN, infinity and the digits of decimals.

mod terminator;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, QuerySource, Result};

use super::files::{CsvOptions, CsvRows, QUERY_NULL, RowFormat, plan_files, read_splits};
use super::source::{PlanContext, SourcePart, SourceSpec};
use crate::{Dataset, Sources};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct QuerySpec {
    sql: String,
}

impl Sources {
    /// Reads the rows of a SQL query, and so Parquet files and tables. The mesh needs a peer of `shoal up`.
    ///
    /// A struct takes columns by name, a tuple by position, and any other type the only column. The query runs once for
    /// each job. Its rows are stored in the mesh until the job ends, so select only the columns that you need.
    pub fn sql<T: DeserializeOwned + 'static>(&self, query: impl Into<String>) -> Dataset<T> {
        self.dataset("sql", SourceSpec::Query(QuerySpec { sql: query.into() }), |task| {
            read_splits(task, |split, read| CsvRows::open(split, read, &CsvOptions::of_query()))
        })
    }
}

impl QuerySpec {
    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let planning = &context.planning;
        let job = planning.job().ok_or_else(|| Error::bug("a query source is planned without a job"))?;
        // A successor of the coordinator, and a second use of the query, find the same statement by this index.
        let index = xxhash_rust::xxh3::xxh3_64(format!("{job} {}", self.sql).as_bytes()) as u32;
        let folder = format!("{}{index:08x}/", shoal_runtime::query_rows_folder(job));
        planning.run_statement(index, QuerySource::sql(&self.copy_statement(&folder))).await?;
        let files = planning.resolve(folder).await?;
        plan_files(files, &RowFormat::Csv(CsvOptions::of_query()), context, partitions).await
    }

    fn copy_statement(&self, folder: &str) -> String {
        let query = terminator::strip_terminator(&self.sql);
        // Several files are written in parallel, but only one file keeps an order.
        let mut words = query.split(|letter: char| !letter.is_ascii_alphabetic() && letter != '_');
        let file = if words.any(|word| word.eq_ignore_ascii_case("order")) { "rows.csv" } else { "" };
        // The line break ends a trailing comment.
        format!("COPY ({query}\n) TO '{folder}{file}' (FORMAT csv, NULL '{QUERY_NULL}', OVERWRITE)")
    }
}
