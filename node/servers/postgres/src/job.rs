//! A statement while it runs as a job of the mesh.

use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use shoal_arrow::answer_reader::AnswerReader;
use shoal_runtime::{Answer, Peer};
use shoal_sql::Session;
use shoal_types::{Error, JobId, JobOptions, JobWork, Query, QuerySource, RequestId, Result};

/// How much of a statement the job's title has.
const TITLE_CHARS_MAX: usize = 2_000;

/// Dropping it cancels the job.
pub(crate) struct Job {
    answer: Answer,
    reader: AnswerReader,
    is_write: bool,
}

impl Job {
    /// Returns the time to wait if the peer's queue is full.
    pub(crate) async fn submit(peer: &Peer, source: &QuerySource, text: &str) -> Result<Result<Self, Duration>> {
        let is_write = shoal_sql::may_write(source);
        // With an id, a peer that takes a write over commits it once.
        let request_id = is_write.then(|| RequestId::from_bytes(rand::random()));
        let query = Query::new(text.chars().take(TITLE_CHARS_MAX).collect::<String>());
        let work = JobWork::Source { source: source.clone(), query };
        match peer.submit(work, JobOptions { request_id, ..JobOptions::default() }, Vec::new()).await {
            Err(Error::Busy { retry_after_ms, .. }) => Ok(Err(Duration::from_millis(retry_after_ms))),
            Err(error) => Err(in_doubt(error, is_write)),
            Ok(answer) => Ok(Ok(Self { answer, reader: AnswerReader::new(), is_write })),
        }
    }

    pub(crate) fn id(&self) -> JobId {
        self.answer.job
    }

    /// The answer's columns, once [`Job::next`] has returned.
    pub(crate) fn schema(&self) -> Result<SchemaRef> {
        self.reader.schema().ok_or_else(|| Error::bug("an answer without a schema"))
    }

    /// Takes the session that the answer brings.
    pub(crate) fn update(&self, session: &mut Session) -> Result<()> {
        if let Some(next) = Session::of_answer(&*self.schema()?)? {
            *session = next;
        }
        Ok(())
    }

    /// Returns the next batch, or `None` when the job is done. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while let Some(frame) = self.answer.next_frame(|error| in_doubt(error, self.is_write)).await? {
            if let Some(batch) = self.reader.push(frame)?.filter(|batch| batch.num_rows() > 0) {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// Reads the rest of a short answer.
    pub(crate) async fn read_into(&mut self, batches: &mut Vec<RecordBatch>) -> Result<()> {
        while let Some(batch) = self.next().await? {
            batches.push(batch);
        }
        Ok(())
    }
}

/// A client cannot repeat a write under its request id, so it must not be told that trying again is safe.
fn in_doubt(error: Error, is_write: bool) -> Error {
    if is_write && error.is_in_doubt() && !error.is_unknown_outcome() {
        Error::unknown_outcome(error, "")
    } else {
        error
    }
}
