//! Reads the updates of a job, from a mesh or from the peer in this process.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::StreamExt;
use futures::stream::BoxStream;
use shoal_cli::answer::{Progress, Sink};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::say;
use shoal_cli::submission::{Submission, SubmissionError, SubmissionUpdate};
use shoal_engine::{AnswerReader, SqlSession};
use shoal_gateway::SqlUpdate;
use shoal_gateway::view::{EventView, JobStateView, JobView, TimedEvent};
use shoal_runtime::Update;
use shoal_types::Error;

use super::carried_session::SessionReader;

/// Where the updates of a job come from.
pub(crate) enum Source<'a> {
    Peer(&'a mut Submission),
    Here(BoxStream<'static, shoal_types::Result<Update>>),
}

/// Takes the events and rows of a job.
pub(crate) trait Receiver {
    fn event(&mut self, _event: EventView) {}

    fn begin(&mut self, _schema: &SchemaRef) -> Result<(), Failure> {
        Ok(())
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure>;

    /// Discards what it has taken if that is possible, and returns whether it was.
    fn restart(&mut self) -> bool;
}

impl Source<'_> {
    /// Passes the answer to `receiver` and shows progress. Returns the summary of a job that is done.
    pub(crate) async fn receive(self, receiver: &mut impl Receiver) -> Result<JobView, SubmissionError> {
        Ok(self.receive_in_session(receiver).await?.0)
    }

    /// Like [`Self::receive`]. Also returns the session after the statement, if that has changed it.
    pub(super) async fn receive_in_session(
        mut self,
        receiver: &mut impl Receiver,
    ) -> Result<(JobView, Option<SqlSession>), SubmissionError> {
        let mut receiver = SessionReader::new(receiver);
        let received = self.pass_on(&mut receiver).await;
        let is_cut = match &received {
            Err(SubmissionError::Here(failure)) => failure.is_mesh_error(),
            Err(SubmissionError::Peer(error)) => error.is_peer_lost(),
            Ok(_) => false,
        };
        if is_cut && matches!(&self, Self::Peer(submission) if submission.has_rows()) && !receiver.restart() {
            say("the rows written so far are not the whole answer");
        }
        Ok((received?, receiver.into_next()))
    }

    async fn pass_on(&mut self, receiver: &mut impl Receiver) -> Result<JobView, SubmissionError> {
        let (mut reader, mut progress, mut has_begun) = (AnswerReader::new(), Progress::new(), false);
        while let Some(arrival) = progress.while_waiting(self.next()).await? {
            match arrival {
                SubmissionUpdate::Update(SqlUpdate::Event(event)) => {
                    progress.event(&event.event);
                    receiver.event(event.event);
                }
                SubmissionUpdate::Update(SqlUpdate::Frame(frame)) => {
                    progress.clear();
                    let batch = reader.push(frame)?;
                    if !has_begun && let Some(schema) = reader.schema() {
                        receiver.begin(&schema)?;
                        has_begun = true;
                    }
                    if let Some(batch) = batch {
                        receiver.write(&batch)?;
                    }
                }
                SubmissionUpdate::Update(SqlUpdate::Summary(job)) => {
                    progress.clear();
                    return match (job.state, job.error.clone()) {
                        (JobStateView::Failed, Some(error)) => Err(error.into_error().into()),
                        (JobStateView::Cancelled, _) => Err(Error::Cancelled.into()),
                        _ => {
                            reader.finish()?;
                            Ok(*job)
                        }
                    };
                }
                // Starting over also works for an answer that differs from run to run.
                SubmissionUpdate::Moved => {
                    if let Self::Peer(submission) = self
                        && receiver.restart()
                    {
                        submission.rewind();
                        (reader, has_begun) = (AnswerReader::new(), false);
                    }
                }
            }
        }
        Err(Error::bug("an answer without a summary").into())
    }

    async fn next(&mut self) -> Result<Option<SubmissionUpdate>, SubmissionError> {
        let updates = match self {
            Self::Peer(submission) => return submission.next().await,
            Self::Here(updates) => updates,
        };
        Ok(updates.next().await.transpose()?.map(|update| {
            SubmissionUpdate::Update(match update {
                Update::Event(at_ms, event) => SqlUpdate::Event(TimedEvent { at_ms, event: EventView::from(&event) }),
                Update::Frame(frame) => SqlUpdate::Frame(frame),
                Update::Summary(job) => SqlUpdate::Summary(Box::new(JobView::from(&*job))),
            })
        }))
    }
}

impl Receiver for Sink {
    fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        Sink::begin(self, schema)
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure> {
        Sink::write(self, rows)
    }

    fn restart(&mut self) -> bool {
        Sink::restart(self)
    }
}

/// Takes the answer of a write. The write is made by then, so a sink that fails must not fail the statement.
pub(super) struct WriteAnswer(pub(super) Result<Sink, Failure>);

impl WriteAnswer {
    fn attempt(&mut self, step: impl FnOnce(&mut Sink) -> Result<(), Failure>) -> Result<(), Failure> {
        if let Ok(Err(failure)) = self.0.as_mut().map(step) {
            self.0 = Err(failure);
        }
        Ok(())
    }

    pub(super) fn finish(self) {
        if let Err(Failure::Message { message, .. }) = self.0.and_then(Sink::finish) {
            say(format_args!("warning: the statement is done, but its answer is lost: {message}"));
        }
    }
}

impl Receiver for WriteAnswer {
    fn begin(&mut self, schema: &SchemaRef) -> Result<(), Failure> {
        self.attempt(|sink| sink.begin(schema))
    }

    fn write(&mut self, rows: &RecordBatch) -> Result<(), Failure> {
        self.attempt(|sink| sink.write(rows))
    }

    fn restart(&mut self) -> bool {
        self.0.as_mut().is_ok_and(Sink::restart)
    }
}

/// Keeps the events of a job, and discards its rows.
#[derive(Default)]
pub(super) struct Events {
    events: Vec<EventView>,
    has_restarted: bool,
}

impl Events {
    /// The summary keeps only the first events. It stands in where the peer that sent them was lost.
    pub(super) fn of(self, job: &JobView) -> Vec<EventView> {
        if self.has_restarted { job.events.iter().map(|timed| timed.event.clone()).collect() } else { self.events }
    }
}

impl Receiver for Events {
    fn event(&mut self, event: EventView) {
        self.events.push(event);
    }

    fn write(&mut self, _rows: &RecordBatch) -> Result<(), Failure> {
        Ok(())
    }

    fn restart(&mut self) -> bool {
        self.has_restarted = true;
        true
    }
}
