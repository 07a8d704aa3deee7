//! Inserts the rows of files or a pipe into a table, in one commit.
//!
//! The inputs are put into the table's staging folder, and one `INSERT` reads them there. `VACUUM` collects those of a
//! command that was killed.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::ipc::reader::StreamReader;
use futures::{StreamExt, stream};
use shoal_formats::detection::format_of_head;
use shoal_gateway::view::JobStateView;
use shoal_gateway::{Client, SqlUpdate};
use shoal_ports::STAGING_FOLDER;
use shoal_runtime::{ContentOptions, PutCondition};
use shoal_types::{Error, Format, JobOptions, ObjectName, Query, RequestId};

use super::to_source::{format_of_name, read_in_background};
use crate::failover::Failover;
use crate::failure::Failure;
use crate::interrupt::{interruptible, say};
use crate::submission::{JobRequest, Submission, SubmissionError, SubmissionUpdate};
use crate::transfer::Source;
use crate::units;

pub(super) struct TableAppend {
    pub(super) failover: Failover,
    pub(super) table: ObjectName,
    pub(super) format: Option<Format>,
    pub(super) id: RequestId,
}

impl TableAppend {
    pub(super) async fn run(self, inputs: Vec<Source>) -> Result<(), Failure> {
        let mut staged = Vec::new();
        let work = async {
            for (number, input) in inputs.iter().enumerate() {
                staged.extend(self.stage(&self.failover.client(), number, input).await?);
            }
            if staged.is_empty() { Ok(0) } else { self.insert(&staged).await.map_err(|error| self.failure(error)) }
        };
        let again = async || say(format!("hint: {}", self.unknown_hint()));
        let inserted = interruptible(work, again).await;
        // After trouble in the mesh, the job may still read them.
        for name in staged.iter().filter(|_| !inserted.as_ref().is_err_and(Failure::is_mesh_error)) {
            let _ = self.failover.client().remove(name, PutCondition::Always).await;
        }
        eprintln!("{} appended to {}", units::counted(inserted?, "row", "rows"), self.table);
        Ok(())
    }

    /// Stores an input, unless it is empty.
    async fn stage(&self, client: &Client, number: usize, input: &Source) -> Result<Option<ObjectName>, Failure> {
        let (mut pieces, shown) = (read_in_background(input.clone()), input.to_string());
        let unreadable = move |error: std::io::Error| Error::invalid(format!("cannot read {shown}: {error}"), "");
        let Some(head) = pieces.recv().await.transpose().map_err(&unreadable)? else { return Ok(None) };
        let format = self.format.or_else(|| format_of_name(input)).unwrap_or_else(|| format_of_head(&head));
        if !matches!(format, Format::Csv | Format::Json | Format::Parquet | Format::Avro | Format::Arrow) {
            let what = format!("'{}' is a table, which takes rows and no {}", self.table, format.as_str());
            return Err(Failure::usage(what, "send CSV with a header, JSON, Parquet, Avro or Arrow"));
        }
        // The statement names these objects, and a repeat under the same id must be the same statement.
        let name = format!("{}/{STAGING_FOLDER}/{}-{number}.{}", self.table, self.id, format.as_str());
        let rest = stream::poll_fn(move |context| pieces.poll_recv(context));
        let body = stream::iter([Ok(head)]).chain(rest).map(move |piece| piece.map_err(&unreadable));
        let name = ObjectName::new(name)?;
        client.put(&name, ContentOptions::from(format), PutCondition::Always, body).await?;
        Ok(Some(name))
    }

    /// Returns the number of inserted rows.
    async fn insert(&self, staged: &[ObjectName]) -> Result<u64, SubmissionError> {
        let reads: Vec<_> = staged.iter().map(|name| format!("SELECT * FROM {}", quoted(name.as_str()))).collect();
        let sql = format!("INSERT INTO {} BY NAME {}", quoted(self.table.as_str()), reads.join(" UNION ALL BY NAME "));
        let options = JobOptions { request_id: Some(self.id), ..JobOptions::default() };
        Ok(inserted_rows(&answer(self.failover.clone(), &sql, false, options).await?).unwrap_or(0))
    }

    fn failure(&self, error: SubmissionError) -> Failure {
        let failure = Failure::from(error);
        if failure.is_mesh_error() { failure.hinting(self.unknown_hint()) } else { failure }
    }

    fn unknown_hint(&self) -> String {
        format!("nothing or all of it was appended; to go on, run it again with --id {}", self.id)
    }
}

pub(super) fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Runs a statement whose answer is small.
pub(super) async fn answer(
    failover: Failover,
    sql: &str,
    only_reads: bool,
    options: JobOptions,
) -> Result<Vec<RecordBatch>, SubmissionError> {
    let request = JobRequest::Sql { query: Query::new(sql), only_reads };
    let (mut submission, mut frames) = (Submission::start(failover, request, options).await?, vec![]);
    while let Some(update) = submission.next().await? {
        match update {
            SubmissionUpdate::Update(SqlUpdate::Frame(frame)) => frames.extend_from_slice(&frame),
            SubmissionUpdate::Update(SqlUpdate::Summary(job)) if job.state == JobStateView::Done => {
                return Ok(StreamReader::try_new(&frames[..], None)
                    .into_iter()
                    .flatten()
                    .map_while(Result::ok)
                    .collect());
            }
            SubmissionUpdate::Update(_) | SubmissionUpdate::Moved => {}
        }
    }
    Err(Failure::mesh("the statement did not come to its end", "").into())
}

fn inserted_rows(answer: &[RecordBatch]) -> Option<u64> {
    let inserted = answer.first()?.column_by_name("inserted")?.as_primitive_opt::<Int64Type>()?.iter().next()??;
    inserted.try_into().ok()
}
