//! Submits a job and follows it to its end, at other peers if the first is lost.
//!
//! A request is sent again under its request id, so the mesh continues the same job and makes a write once. Each
//! peer sends the answer from its first byte, and the bytes that the caller has are skipped.

mod flags;
mod received;
mod request;

use shoal_gateway::view::JobStateView;
use shoal_gateway::{ClientError, Rows, SqlUpdate};
use shoal_types::{Error, JobOptions, JobTerms};
use tokio::time::{Instant, sleep};

pub use self::flags::{JobFlags, parse_duration_ms};
use self::received::ReceivedBytes;
pub use self::request::{Files, JobRequest};
use crate::failover::{Failover, RECOVERY_TIME_MAX, RETRY_AFTER};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::random;

/// A request is given up once so many peers were lost under it, unless its job has outlived them.
const LOSSES_MAX: usize = 2;

/// A job's error: from the mesh, or from this process.
pub enum SubmissionError {
    Peer(ClientError),
    Here(Failure),
}

/// The next thing that happens to a submission.
pub enum SubmissionUpdate {
    Update(SqlUpdate),
    /// Another peer answers from now on. Frames go on where they were, unless the caller
    /// [rewinds](Submission::rewind); events may come again.
    Moved,
}

/// A job that was submitted. Dropping it cancels an attached job.
pub struct Submission {
    sender: Sender,
    rows: Rows,
    received: ReceivedBytes,
}

impl Submission {
    /// Sends the request. It gets a request id unless `options` has one.
    pub async fn start(
        failover: Failover,
        request: JobRequest,
        mut options: JobOptions,
        terms: JobTerms,
    ) -> Result<Self, SubmissionError> {
        options.request_id = Some(options.request_id.map_or_else(random::job_request_id, Ok)?);
        failover.set_write(options.request_id.filter(|_| request.is_write()));
        let mut sender = Sender { failover, request, options, terms, job: None, losses: Vec::new() };
        let rows = sender.connect().await?;
        if rows.is_repeated() && !sender.options.is_resent {
            say(format_args!("note: job {} has this request id already, so nothing runs again", rows.job()));
        }
        Ok(Self { sender, rows, received: ReceivedBytes::default() })
    }

    /// The job's id. It changes if a short query begins anew at another peer.
    pub fn job(&self) -> &str {
        self.rows.job()
    }

    /// Waits for what happens next; `None` after the summary, and for a detached job.
    pub async fn next(&mut self) -> Result<Option<SubmissionUpdate>, SubmissionError> {
        loop {
            let update = match self.rows.next().await {
                Ok(Some(SqlUpdate::Frame(frame))) => match self.received.skip_repeated(frame)? {
                    Some(frame) => SqlUpdate::Frame(frame),
                    None => continue,
                },
                Ok(Some(SqlUpdate::Summary(job))) => {
                    self.sender.failover.set_job(None);
                    self.sender.failover.set_write(None);
                    if job.state == JobStateView::Done {
                        self.received.finish()?;
                    }
                    SqlUpdate::Summary(job)
                }
                Ok(Some(event)) => event,
                Ok(None) => return Ok(None),
                Err(error) if error.is_peer_lost() => {
                    self.sender.move_on(error, true).await?;
                    self.rows = self.sender.connect().await?;
                    self.received.expect_repeat();
                    return Ok(Some(SubmissionUpdate::Moved));
                }
                Err(error) => return Err(error.into()),
            };
            return Ok(Some(SubmissionUpdate::Update(update)));
        }
    }

    /// Passes the answer on from its first byte, after [`SubmissionUpdate::Moved`].
    pub fn rewind(&mut self) {
        self.received = ReceivedBytes::default();
    }

    /// Whether a part of the answer was passed on.
    pub fn has_rows(&self) -> bool {
        !self.received.is_empty()
    }
}

/// Sends one request, as often as that is safe.
struct Sender {
    failover: Failover,
    request: JobRequest,
    options: JobOptions,
    terms: JobTerms,
    job: Option<String>,
    /// The peers that were lost since the job was last seen to outlive one.
    losses: Vec<ClientError>,
}

impl Sender {
    async fn connect(&mut self) -> Result<Rows, SubmissionError> {
        let deadline = Instant::now() + RECOVERY_TIME_MAX;
        loop {
            let error =
                match self.request.send(&self.failover.client().with_terms(self.terms.clone()), &self.options).await {
                    Ok(rows) => {
                        if self.job.replace(rows.job().to_owned()).as_deref() == Some(rows.job()) {
                            self.losses.clear();
                        }
                        let is_attached =
                            !self.options.is_detached && !matches!(self.request, JobRequest::Result { .. });
                        self.failover.set_job(is_attached.then(|| rows.job()));
                        return Ok(rows);
                    }
                    Err(error) => error,
                };
            let may_have_arrived = matches!(error, ClientError::Cut { .. } | ClientError::Silent { .. });
            let has_time = Instant::now() < deadline;
            if may_have_arrived {
                self.move_on(error, true).await?;
            } else if error.is_peer_lost() && has_time {
                self.move_on(error, false).await?;
                sleep(RETRY_AFTER).await;
            } else if error.may_pass() && self.options.is_resent && has_time {
                sleep(RETRY_AFTER).await;
            } else {
                return Err(self.give_up(error));
            }
        }
    }

    /// Turns to another peer, unless the request must not or cannot be sent again.
    async fn move_on(&mut self, error: ClientError, may_have_arrived: bool) -> Result<(), SubmissionError> {
        if may_have_arrived {
            self.options.is_resent = true;
            self.losses.push(error.clone());
        }
        if !self.failover.switch().await {
            return Err(self.give_up(error));
        }
        if self.losses.len() >= LOSSES_MAX && !self.has_job_survived().await {
            let losses: Vec<String> = self.losses.iter().map(ToString::to_string).collect();
            let what = format!("two peers were lost under this request, so no other is asked: {}", losses.join("; "));
            let mut hint = "the request may be what ends them: read their logs before you repeat it".to_owned();
            if self.is_write() {
                hint = format!("{hint}; {}", self.remedy());
            }
            return Err(Failure::mesh(what, hint).into());
        }
        self.failover.announce(&error);
        Ok(())
    }

    /// Whether the mesh still knows the job. It then bounds the job's attempts itself.
    async fn has_job_survived(&self) -> bool {
        let Some(job) = &self.job else { return false };
        !matches!(self.failover.client().job(job).await, Err(ClientError::Shoal(Error::NotFound { .. })))
    }

    fn give_up(&self, error: ClientError) -> SubmissionError {
        let is_open = (self.options.is_resent && (error.may_pass() || error.is_peer_lost())) || error.is_in_doubt();
        match &self.job {
            // The peer knows best what is to be done.
            _ if matches!(&error, ClientError::Shoal(error) if error.is_unknown_outcome()) => error.into(),
            _ if is_open && self.is_write() => Failure::from(error).hinting(self.remedy()).into(),
            Some(job) if is_open => {
                let hint = format!("the job may go on without this peer; at any other: shoal job result {job}");
                Failure::from(error).hinting(hint).into()
            }
            _ => error.into(),
        }
    }

    /// Whether the job must not be started twice.
    fn is_write(&self) -> bool {
        self.options.is_detached || self.request.is_write()
    }

    /// What to do about a write that this client cannot follow.
    fn remedy(&self) -> String {
        let id = self.options.request_id.map(|id| id.to_string()).unwrap_or_default();
        format!("the job may go on; repeat it at any peer with --request-id {id}, and it is made once")
    }
}

impl From<ClientError> for SubmissionError {
    fn from(error: ClientError) -> Self {
        Self::Peer(error)
    }
}

impl From<Error> for SubmissionError {
    fn from(error: Error) -> Self {
        Self::Peer(error.into())
    }
}

impl From<Failure> for SubmissionError {
    fn from(failure: Failure) -> Self {
        Self::Here(failure)
    }
}

impl From<SubmissionError> for Failure {
    fn from(trouble: SubmissionError) -> Self {
        match trouble {
            SubmissionError::Peer(error) => error.into(),
            SubmissionError::Here(failure) => failure,
        }
    }
}
