//! Runs SQL for a program, and reads a query as the source of a pipeline.
//!
//! A query that only scans is read in place: each task has an engine run one of its partitions. For any other, a peer
//! with the engine copies the rows into temporary files while the job is planned. Either way, every attempt sees one
//! snapshot.

mod scan;
mod terminator;

use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shoal_columns::{BlockRows, Column, FORMAT, ORDERED_FORMAT};
use shoal_ports::TableFile;
use shoal_runtime::Peer;
use shoal_types::{ChunkId, Error, JobOptions, QuerySource, Result, wire};

use super::context::TaskContext;
use super::graph::Origin;
use super::rows::until_error;
use super::source::{PlanContext, SourcePart, SourceSpec};
use crate::encoding::encode_json;
use crate::{Dataset, Rows, Sources};

/// The rows make a task for each MiB up to this many tasks, and then one for each [`TASK_BYTES_MAX`].
const SMALL_TASKS_MAX: u64 = 16;
const TASK_BYTES_MIN: u64 = 1 << 20;
const TASK_BYTES_MAX: u64 = 16 << 20;
const TASKS_MAX: u64 = 16_384;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct QuerySpec {
    sql: String,
    /// The values of its placeholders, as JSON.
    params: Result<String>,
}

/// The part of a file's rows that corresponds to a range of its bytes.
#[derive(Serialize, Deserialize)]
struct FileShare {
    inline: Bytes,
    chunks: Vec<ChunkId>,
    range: Range<u64>,
}

/// Runs a statement on a peer with the engine, and returns all its rows.
#[doc(hidden)]
pub fn run_statement<T: DeserializeOwned, P: Serialize>(
    peer: &Peer,
    sql: &str,
    params: &P,
    options: JobOptions,
) -> impl Future<Output = Result<Vec<T>>> + Send + use<T, P> {
    let (peer, title, source) = (peer.clone(), sql.to_owned(), to_json(params).map(|params| source_of(sql, &params)));
    async move {
        let blocks = Column::decode_all(&peer.statement_rows(source?, title, options).await?)?;
        blocks.into_iter().flat_map(|block| BlockRows::new(block, 0..usize::MAX)).collect()
    }
}

impl Sources {
    /// Reads the rows of a SQL query, and so Parquet files and tables. The mesh needs a peer of `shoal up`.
    ///
    /// A struct takes columns by name, a tuple by position, and any other type the only column. All tasks of a job see
    /// one snapshot. They scan a table in place, and the rows of a join, an aggregate or a sort are stored first.
    #[track_caller]
    pub fn sql<T: DeserializeOwned + 'static>(&self, query: impl Into<String>) -> Dataset<T> {
        self.sql_with(query, ())
    }

    /// Like [`Sources::sql`], with the values of placeholders: a tuple for `$1`, or a struct or a map for `$name`.
    #[track_caller]
    pub fn sql_with<T: DeserializeOwned + 'static>(
        &self,
        query: impl Into<String>,
        params: impl Serialize,
    ) -> Dataset<T> {
        let spec = SourceSpec::Query(QuerySpec { sql: query.into(), params: to_json(&params) });
        Dataset::new("sql", Origin::Source { spec, partitions: self.partitions }, |task| match &task.scan {
            Some(fragment) => scan::read(task, fragment.clone()),
            None => read_shares(task),
        })
    }
}

impl QuerySpec {
    pub(crate) fn source(&self) -> Result<QuerySource> {
        Ok(source_of(&self.sql, &self.params.clone()?))
    }

    /// Is equal for queries with the same text and parameters.
    pub(crate) fn key(&self) -> Result<String> {
        Ok(format!("{} {}", self.params.clone()?, self.sql))
    }

    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let params = self.params.clone()?;
        let index = context.statement_index(&self.key()?)?;
        let folder = format!("{}{index:08x}/", shoal_runtime::query_rows_folder(context.job()?));
        context.planning.run_statement(index, source_of(&self.copy_statement(&folder), &params)).await?;
        let mut files = context.planning.resolve(folder).await?;
        // The number of a part may outgrow its digits.
        files.sort_by_key(|file| file.name.len());
        share_files(&files, partitions)
    }

    fn copy_statement(&self, folder: &str) -> String {
        let query = terminator::strip_terminator(&self.sql);
        // Several tasks write in parallel, but only one keeps an order.
        let mut words = query.split(|letter: char| !letter.is_ascii_alphabetic() && letter != '_');
        let format = if words.any(|word| word.eq_ignore_ascii_case("order")) { ORDERED_FORMAT } else { FORMAT };
        // The line break ends a trailing comment.
        format!("COPY ({query}\n) TO '{folder}' (FORMAT {format}, OVERWRITE)")
    }
}

fn to_json(params: &impl Serialize) -> Result<String> {
    let mut json = Vec::new();
    encode_json(params, &mut json).map(|()| String::from_utf8_lossy(&json).into_owned())
}

fn source_of(sql: &str, params: &str) -> QuerySource {
    match params {
        "null" => QuerySource::sql(sql),
        _ => {
            let bytes = format!(r#"{{"sql":{},"params":{params}}}"#, serde_json::Value::from(sql));
            QuerySource { front_end: "sql-with-parameters".into(), bytes: bytes.into() }
        }
    }
}

/// Gives each task an equal range of the bytes of all files.
fn share_files(files: &[TableFile], partitions: Option<u32>) -> Result<Vec<SourcePart>> {
    let manifests: Vec<_> = files.iter().filter_map(TableFile::manifest).collect();
    let total: u64 = manifests.iter().map(|manifest| manifest.bytes).sum();
    let by_size = total.div_ceil(TASK_BYTES_MAX).clamp((total / TASK_BYTES_MIN).clamp(1, SMALL_TASKS_MAX), TASKS_MAX);
    let tasks = partitions.map_or(by_size, u64::from);
    let (mut file, mut offset, mut parts) = (0, 0, Vec::new());
    for task in 0..tasks {
        let bytes = total / tasks + u64::from(task < total % tasks);
        let (mut missing, mut shares) = (bytes, Vec::new());
        while missing > 0 {
            let manifest = manifests[file];
            let range = offset..manifest.bytes.min(offset + missing);
            missing -= range.end - range.start;
            (file, offset) = if range.end == manifest.bytes { (file + 1, 0) } else { (file, range.end) };
            let chunks = manifest.chunks.iter().map(|chunk| chunk.id).collect();
            shares.push(FileShare { inline: manifest.inline.clone().unwrap_or_default(), chunks, range });
        }
        let chunks = shares.iter().flat_map(|share| share.chunks.clone()).collect();
        parts.push(SourcePart { description: wire::encode(&shares)?, chunks, bytes });
    }
    Ok(parts)
}

fn read_shares<T: DeserializeOwned + 'static>(task: &Rc<TaskContext>) -> Result<Rows<T>> {
    let context = task.clone();
    let read = move |FileShare { inline, chunks, range }| {
        let content = match chunks[..] {
            [] => inline,
            [chunk] => context.read_chunk(chunk, None)?,
            _ => {
                chunks.iter().map(|chunk| context.read_chunk(*chunk, None)).collect::<Result<Vec<_>>>()?.concat().into()
            }
        };
        let blocks = Column::decode_all(&content)?;
        let rows: u64 = blocks.iter().map(|block| block.rows as u64).sum();
        let row_at =
            |byte| (u128::from(rows) * u128::from(byte)).checked_div(content.len() as u128).unwrap_or(0) as usize;
        let (mut start, mut end) = (row_at(range.start), row_at(range.end));
        let rows = blocks.into_iter().flat_map(move |block| {
            let own = start..end;
            (start, end) = (start.saturating_sub(block.rows), end.saturating_sub(block.rows));
            BlockRows::<T>::new(block, own)
        });
        Ok::<_, Error>(until_error(&context, rows))
    };
    Ok(Rows::flattened(task, wire::decode::<Vec<FileShare>>(&task.part)?.into_iter().map(read)))
}
