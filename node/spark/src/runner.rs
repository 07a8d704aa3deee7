//! Runs the plans of a session as jobs of the mesh, with its caller's rights.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::ipc::reader::StreamReader;
use shoal_arrow::answer_reader::AnswerReader;
use shoal_runtime::{Answer, DescriptionDetail, Peer, SourceDescription};
use shoal_spark_plan::{Plan, Query, RelationId, Settings, StructField, Write};
use shoal_spark_resolver::{answer_fields, fill_values, source_with_sealed_passwords, values_query};
use shoal_types::{Error, JobOptions, JobWork, QuerySource, RequestId, Result};

use crate::session::{LOCAL_BYTES_MAX, Session};
use crate::title::title;

/// What one request runs its plans with.
pub(crate) struct PlanRunner {
    pub peer: Peer,
    pub session: Arc<Session>,
}

/// The answer of a job, as it comes. Dropping it cancels the job.
pub(crate) struct JobRows {
    answer: Answer,
    reader: AnswerReader,
    read_bytes: usize,
}

impl PlanRunner {
    /// Makes a query that stands by itself. That runs a job for each pivot whose values are not given.
    pub(crate) async fn query(&self, mut plan: Plan, root: RelationId, write: Option<Write>) -> Result<Query> {
        self.session.bind(&mut plan)?;
        let title = title(self.session.state().config.given("spark.app.name"), &plan, write.as_ref());
        let (functions, key) = (self.session.functions_of(&plan)?, self.peer.caller().key().map(|key| key.id));
        let settings = Settings { functions, key, ..self.session.settings() };
        let mut query = Query { plan, root, settings, write, title };
        while let Some(values) = values_query(&query)? {
            let batches = self.run(&values, None).await?.collect().await?;
            fill_values(&mut query, &batches)?;
        }
        Ok(query)
    }

    /// Starts a query. Writes with the same `request_id` are one job.
    pub(crate) async fn run(&self, query: &Query, request_id: Option<RequestId>) -> Result<JobRows> {
        self.submit(self.source_of(query)?, &query.title, request_id).await
    }

    fn source_of(&self, query: &Query) -> Result<QuerySource> {
        source_with_sealed_passwords(query, &self.peer.secrets().1.current)
    }

    /// Starts a job of any front end, once the queue has room.
    pub(crate) async fn submit(
        &self,
        source: QuerySource,
        title: &str,
        request_id: Option<RequestId>,
    ) -> Result<JobRows> {
        let work = JobWork::Source { source, query: shoal_types::Query::new(title) };
        let options = JobOptions { request_id, ..JobOptions::default() };
        loop {
            match self.peer.submit(work.clone(), options, Vec::new()).await {
                Err(Error::Busy { retry_after_ms, .. }) => {
                    tokio::time::sleep(Duration::from_millis(retry_after_ms)).await
                }
                answer => return Ok(JobRows { answer: answer?, reader: AnswerReader::new(), read_bytes: 0 }),
            }
        }
    }

    /// Plans a query without running it.
    pub(crate) async fn describe(&self, query: &Query, detail: DescriptionDetail) -> Result<SourceDescription> {
        self.peer.describe_source(self.source_of(query)?, detail).await
    }

    /// Checks a query, and returns its columns.
    pub(crate) async fn fields(&self, query: &Query) -> Result<Vec<StructField>> {
        let schema = self.describe(query, DescriptionDetail::Columns).await?.schema;
        let reader = StreamReader::try_new(Cursor::new(schema), None);
        answer_fields(&reader.map_err(|error| Error::bug(format!("a described schema: {error}")))?.schema())
    }

    /// Returns the stages of a query as text.
    pub(crate) async fn explain(&self, query: &Query) -> Result<String> {
        let stages = self.describe(query, DescriptionDetail::Stages).await?.stages;
        let stages: Vec<_> = stages.iter().map(|stage| stage.trim_end()).collect();
        Ok(format!("== Physical Plan ==\n{}\n", stages.join("\n")))
    }
}

/// Replaces the advice to repeat a write under its request id, which a Spark program cannot give.
fn without_request_id(error: Error) -> Error {
    match &error {
        Error::Invalid { what, .. } if error.is_unknown_outcome() => {
            Error::invalid(what, "before you write again, look at the output, or at DESCRIBE HISTORY of the table")
        }
        _ => error,
    }
}

impl JobRows {
    /// Returns the next batch, or `None` once the job is done. Do not call it after that.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(frame) = self.answer.next_frame(without_request_id).await? {
            self.read_bytes += frame.len();
            if let Some(batch) = self.reader.push(frame)? {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// Returns the columns of an answer of the front end for Spark, once [`JobRows::next`] has returned.
    pub(crate) fn fields(&self) -> Result<Vec<StructField>> {
        let schema: Arc<Schema> = self.reader.schema().ok_or_else(|| Error::bug("an answer without a schema"))?;
        answer_fields(&schema)
    }

    /// Reads an answer that the service itself needs.
    pub(crate) async fn collect(&mut self) -> Result<Vec<RecordBatch>> {
        let mut batches = Vec::new();
        while let Some(batch) = self.next().await? {
            if self.read_bytes > LOCAL_BYTES_MAX {
                let what = format!("show and checkpoint keep at most {} MiB of rows", LOCAL_BYTES_MAX >> 20);
                return Err(Error::invalid(what, "write the rows to a table or to files, and read those"));
            }
            batches.push(batch);
        }
        Ok(batches)
    }
}
