use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_gateway::view::{RunOptions, RunRequest};
use shoal_gateway::{Client, ClientError, Rows};
use shoal_types::{Error, ErrorCode, JobOptions, Query};

/// Reads the files that go along with programs, each time from their start.
pub type Files = Box<dyn Fn() -> BoxStream<'static, Result<Bytes, Error>> + Send + Sync>;

/// A request that is answered with the updates of a job.
pub enum JobRequest {
    Sql {
        query: Query,
        only_reads: bool,
    },
    InSession {
        query: Query,
        session: String,
        /// Whether others see what it changes.
        is_write: bool,
    },
    Script(Query),
    Run {
        request: Box<RunRequest>,
        options: RunOptions,
        files: Files,
    },
    /// The stored answer of a job that was submitted before.
    Result {
        job: String,
    },
}

impl JobRequest {
    pub(super) async fn send(&self, client: &Client, job_options: &JobOptions) -> Result<Rows, ClientError> {
        match self {
            Self::Sql { query, .. } => client.submit_sql(query, job_options).await,
            Self::InSession { query, session, .. } => {
                client.submit_in_session(query, session, job_options).await.map_err(|error| if_older(error, client))
            }
            Self::Script(script) => {
                client.submit_script(script, job_options).await.map_err(|error| if_older(error, client))
            }
            Self::Run { request, options, files } => client.submit_run(request, options, job_options, files()).await,
            Self::Result { job } => client.job_result(job).await,
        }
    }

    /// Asks for the peer's version before an upload, because a refusal may get lost behind a large body.
    pub(super) async fn is_known_to_refuse_options(&self, client: &Client) -> bool {
        if !matches!(self, Self::Run { request, .. } if !request.files.is_empty() || request.each.is_some()) {
            return false;
        }
        let Ok(status) = client.status().await else { return false };
        status.this().is_some_and(|peer| peer.version.starts_with("0.1.") || peer.version.starts_with("0.2."))
    }

    pub(super) fn is_write(&self) -> bool {
        match self {
            Self::Sql { only_reads, .. } => !only_reads,
            Self::InSession { is_write, .. } => *is_write,
            Self::Script(_) => true,
            Self::Run { request, .. } => request.output.is_some(),
            Self::Result { .. } => false,
        }
    }
}

/// Explains the refusal of a peer that knows no sessions.
fn if_older(error: ClientError, client: &Client) -> ClientError {
    if !matches!(&error, ClientError::Shoal(error) if error.is(ErrorCode::UnknownField)) {
        return error;
    }
    let what = format!("the peer at {} is older than this command, and has no sessions", client.address());
    Error::invalid(what, "update the peer; or do without transactions, SET, USE and detached scripts").into()
}
