//! Writes the rows of a pipeline to a table, or as Parquet.
//!
//! The tasks stage typed blocks. The coordinator then has a peer with the engine write them, in one statement.

use futures::future::{BoxFuture, FutureExt};
use serde::{Deserialize, Serialize};
use shoal_columns::{Column, StagedWrite, WriteTarget};
use shoal_types::{Error, JobId, ProgramOutput, QuerySource, Result};

use super::destination::Destination;
use super::file_sink::FileSink;
use crate::request::JobInput;
use crate::{Counters, Job, Submission};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TableSink {
    name: String,
    target: WriteTarget,
}

/// A job that writes a table or Parquet files. Awaiting it runs the job to its end.
#[must_use = "nothing is written until it is awaited"]
pub struct TableWrite(Submission<u64>);

/// What a [`TableWrite`] has written.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    pub job: JobId,
    pub rows: u64,
    pub counters: Counters,
}

impl TableSink {
    pub(crate) fn staging(job: JobId) -> FileSink {
        FileSink::columns(staging_folder(job))
    }

    /// The statement that writes what `job` has staged. Without a job, it only checks the write.
    pub(crate) fn statement(&self, columns: Column, job: Option<JobId>) -> Result<QuerySource> {
        StagedWrite { name: self.name.clone(), target: self.target, columns, staged: job.map(staging_folder) }
            .to_source()
    }
}

fn staging_folder(job: JobId) -> String {
    format!("{}staged/", shoal_runtime::query_rows_folder(job))
}

impl<T> Submission<T> {
    /// Appends a pipeline's rows to a table in one commit, and creates the table if it is missing.
    ///
    /// The columns follow from the row type, and meet those of an existing table by name. `table` is a name such as
    /// `shop.orders`, a folder or a URL. The mesh needs a peer of `shoal up`.
    pub fn append_table(self, table: &str) -> TableWrite {
        self.write(table, WriteTarget::AppendTable)
    }

    /// Like [`Submission::append_table`], and removes the earlier rows. The table keeps its columns and constraints.
    pub fn overwrite_table(self, table: &str) -> TableWrite {
        self.write(table, WriteTarget::OverwriteTable)
    }

    /// Like [`Submission::overwrite_table`], and also replaces the table's definition.
    pub fn replace_table(self, table: &str) -> TableWrite {
        self.write(table, WriteTarget::ReplaceTable)
    }

    /// Stores a pipeline's rows in an empty folder as Parquet files, all of them or none.
    pub fn store_parquet(self, folder: &str) -> TableWrite {
        self.write(folder, WriteTarget::StoreParquet)
    }

    /// Like [`Submission::store_parquet`], and replaces all that is in the folder.
    pub fn overwrite_parquet(self, folder: &str) -> TableWrite {
        self.write(folder, WriteTarget::OverwriteParquet)
    }

    fn write(self, name: &str, target: WriteTarget) -> TableWrite {
        let name = name.trim_start_matches("shoal://").to_owned();
        TableWrite(self.with_request(|mut request| {
            let (JobInput::Pipeline(input), None) = (&mut request.input, &request.head.output) else {
                let hint = "write the task as a Pipeline, and give it one destination";
                return Err(Error::invalid("only a pipeline writes tables and Parquet", hint));
            };
            request.head.output =
                Some(ProgramOutput { folder: name.clone(), overwrites: false, ending: String::new() });
            input.destination = Destination::Table(TableSink { name, target });
            Ok(request.giving())
        }))
    }
}

impl TableWrite {
    /// Starts the job without waiting for its end. Its only result is the number of rows.
    pub async fn start(self) -> Result<Job<u64>> {
        self.0.await
    }
}

impl IntoFuture for TableWrite {
    type Output = Result<Written>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        async move {
            let started = self.start().await?;
            let job = started.id();
            let (rows, counters) = started.counted().await?;
            Ok(Written { job, rows: rows.iter().sum(), counters })
        }
        .boxed()
    }
}
