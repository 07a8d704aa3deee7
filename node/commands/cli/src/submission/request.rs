use bytes::Bytes;
use futures::stream::BoxStream;
use shoal_gateway::view::RunRequest;
use shoal_gateway::{Client, ClientError, Rows};
use shoal_types::{Error, JobOptions, Query};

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
            Self::Sql { query, .. } => client.sql(query, job_options).await,
            Self::InSession { query, session, .. } => client.submit_in_session(query, session, job_options).await,
            Self::Script(script) => client.submit_script(script, job_options).await,
            Self::Run { request, files } => client.run(request, job_options, files()).await,
            Self::Result { job } => client.job_result(job).await,
        }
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
