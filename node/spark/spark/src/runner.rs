//! Runs the plans of a session as jobs of the mesh, with its caller's rights.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::ipc::reader::StreamReader;
use shoal_arrow::answer_reader::AnswerReader;
use shoal_runtime::{Answer, DescriptionDetail, Peer, SourceDescription};
use shoal_spark_plan::{KeptRelation, Plan, Query, RelationId, RelationKind, Settings, StructField, Write};
use shoal_spark_resolver::{answer_fields, fill_values, source_with_sealed_passwords, values_query};
use shoal_types::{Error, JobOptions, JobWork, QuerySource, RequestId, Result};

use crate::cache::{CacheUse, PlanShape, SessionFacts};
use crate::listings::{Listings, written_folder};
use crate::repeats::RunningCommand;
use crate::session::{LOCAL_BYTES_MAX, Session};
use crate::title::title;

/// What one request runs its plans with.
#[derive(Clone)]
pub(crate) struct PlanRunner {
    pub peer: Peer,
    pub session: Arc<Session>,
    /// Set while it performs a command of a stored session.
    pub command: Option<RunningCommand>,
}

/// The answer of a job, as it comes. Dropping it cancels the job.
pub(crate) struct JobRows {
    answer: Answer,
    reader: AnswerReader,
    read_bytes: usize,
    /// The cached rows that it reads are not deleted before it ends.
    inputs: Vec<KeptRelation>,
    /// The folder that it writes. The session's caches of that are emptied when it ends.
    output: Option<(Arc<Session>, String)>,
}

impl PlanRunner {
    /// Makes a query that stands by itself. That runs a job for each pivot whose values are not given.
    pub(crate) async fn query(&self, mut plan: Plan, root: RelationId, write: Option<Write>) -> Result<Query> {
        self.session.bind(&mut plan)?;
        self.expand_stored(&mut plan).await?;
        let title = title(self.session.state().config.given("spark.app.name"), &plan, write.as_ref());
        let (functions, key) = (self.session.functions_of(&plan)?, self.peer.caller().key().map(|key| key.id));
        self.session.pin_draws(&mut plan, |name| functions.contains_key(name))?;
        let settings = Settings { functions, key, ..self.session.settings() };
        let mut query = Query { plan, root, settings, write, title };
        while let Some(values) = values_query(&query)? {
            let batches = self.column_values(&values).await?;
            fill_values(&mut query, &batches)?;
        }
        Box::pin(self.pin_versions(&mut query)).await?;
        Ok(query)
    }

    /// Runs the query for the values that a DataFrame makes columns of, once.
    async fn column_values(&self, query: &Query) -> Result<Vec<RecordBatch>> {
        let Query { plan, root, settings, .. } = query;
        let Some(owner) = plan.client_id_of(*root) else { return self.run(query, None).await?.collect().await };
        let facts = SessionFacts { listings: &Listings::default(), origins: Default::default() };
        let key = (owner, PlanShape::of(plan, *root, settings, &facts)?.of_rows(plan, *root));
        if let Some(known) = self.session.state().column_values.get(&key) {
            return Ok(known.to_vec());
        }
        let values = self.run(query, None).await?.collect().await?;
        let bytes = values.iter().map(RecordBatch::get_array_memory_size).sum();
        let values = self.session.hold(values, bytes)?;
        Ok(self.session.state().column_values.add(key, values, bytes).to_vec())
    }

    /// Starts a query. Writes with the same `request_id` are one job.
    pub(crate) async fn run(&self, query: &Query, request_id: Option<RequestId>) -> Result<JobRows> {
        self.run_as_it_is(&*self.with_kept_inputs(query, CacheUse::Fill).await?, request_id).await
    }

    /// Like [`PlanRunner::run`], without the session's caches and listings.
    pub(crate) async fn run_as_it_is(&self, query: &Query, request_id: Option<RequestId>) -> Result<JobRows> {
        let mut rows = self.submit(self.source_of(query)?, &query.title, request_id).await?;
        rows.output = written_folder(query).map(|folder| (Arc::clone(&self.session), folder));
        rows.inputs.extend(query.plan.all_relations()?.iter().filter_map(|relation| match &relation.kind {
            RelationKind::Kept(kept) => Some(kept.clone()),
            _ => None,
        }));
        Ok(rows)
    }

    fn source_of(&self, query: &Query) -> Result<QuerySource> {
        source_with_sealed_passwords(query, &self.peer.secrets().1.current)
    }

    /// Plans a query without running it.
    pub(crate) async fn describe(&self, query: &Query, detail: DescriptionDetail) -> Result<SourceDescription> {
        let caching = if matches!(detail, DescriptionDetail::Files) { CacheUse::Ignore } else { CacheUse::Read };
        self.describe_as_it_is(&*self.with_kept_inputs(query, caching).await?, detail).await
    }

    pub(crate) async fn describe_as_it_is(
        &self,
        query: &Query,
        detail: DescriptionDetail,
    ) -> Result<SourceDescription> {
        let mut batch = crate::streaming::as_batch_query(query)?;
        if let Some(batch) = &mut batch {
            self.expand_stored(&mut batch.plan).await?;
        }
        let query = batch.as_ref().unwrap_or(query);
        self.peer.describe_source(self.source_of(query)?, detail).await
    }

    /// Checks a query, and returns its columns.
    pub(crate) async fn fields(&self, query: &Query) -> Result<Vec<StructField>> {
        described_fields(self.describe(query, DescriptionDetail::Columns).await?)
    }

    /// Returns the stages of a query as text.
    pub(crate) async fn explain(&self, query: &Query) -> Result<String> {
        let stages = self.describe(query, DescriptionDetail::Stages).await?.stages;
        let stages: Vec<_> = stages.iter().map(|stage| stage.trim_end()).collect();
        Ok(format!("== Physical Plan ==\n{}\n", stages.join("\n")))
    }
}

pub(crate) fn described_fields(description: SourceDescription) -> Result<Vec<StructField>> {
    let reader = StreamReader::try_new(Cursor::new(description.schema), None);
    answer_fields(&reader.map_err(|error| Error::bug(format!("a described schema: {error}")))?.schema())
}

/// Whether this is the answer of a write that has changed nothing, as in the mode `ignore`.
fn is_skipped_write(answer: &RecordBatch) -> bool {
    answer.column_by_name("version").is_some_and(|version| version.null_count() > 0)
}

/// Replaces the advice to repeat a write under its request id, which a Spark program cannot give.
fn without_request_id(error: Error) -> Error {
    match error.is_unknown_outcome() {
        true => error.with_hint("before you write again, look at the output, or at DESCRIBE HISTORY of the table"),
        false => error,
    }
}

impl JobRows {
    pub(crate) fn of(answer: Answer) -> Self {
        Self { answer, reader: AnswerReader::new(), read_bytes: 0, inputs: Vec::new(), output: None }
    }

    pub(crate) async fn start(
        peer: &Peer,
        source: QuerySource,
        title: &str,
        request_id: Option<RequestId>,
    ) -> Result<Self> {
        let work = JobWork::Source { source, query: shoal_types::Query::new(title) };
        let options = JobOptions { request_id, ..JobOptions::default() };
        loop {
            match peer.submit(work.clone(), options, Vec::new()).await {
                Err(Error::Busy { retry_after_ms, .. }) => {
                    tokio::time::sleep(Duration::from_millis(retry_after_ms)).await
                }
                answer => return answer.map(Self::of),
            }
        }
    }

    /// Returns the next batch, or `None` once the job is done. Do not call it after that.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(frame) = self.answer.next_frame(without_request_id).await? {
            self.read_bytes += frame.len();
            if let Some(batch) = self.reader.push(frame)? {
                self.output.take_if(|_| is_skipped_write(&batch));
                return Ok(Some(batch));
            }
        }
        if let Some((session, folder)) = self.output.take() {
            session.table_changed(&folder);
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
                let what = format!("this call keeps at most {} MiB of rows", LOCAL_BYTES_MAX >> 20);
                return Err(Error::invalid(what, "write the rows to a table or to files, and read those"));
            }
            batches.push(batch);
        }
        Ok(batches)
    }
}
