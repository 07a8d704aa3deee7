use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use shoal_cli::failure::Failure;
use shoal_gateway::view::{EventView, JobView, MemberView, StatusView, TimedEvent};
use shoal_gateway::{Client, ClientError, Rows, SqlUpdate};
use shoal_runtime::Update;
use shoal_types::{Error, Health, Result};
use tokio::task::JoinHandle;

/// The time limit for a lost peer's last status.
const STATUS_TIME_MAX: Duration = Duration::from_secs(1);

/// The time limit for another peer to show that it is there.
const PROBE_TIME_MAX: Duration = Duration::from_secs(10);

/// Where the updates of a query come from.
pub(crate) enum Source {
    Peer(Box<Rows>),
    Here(BoxStream<'static, Result<Update>>),
}

impl Source {
    pub(crate) async fn next(&mut self) -> Result<Option<SqlUpdate>, ClientError> {
        match self {
            Self::Peer(rows) => rows.next().await,
            Self::Here(updates) => match updates.next().await.transpose()? {
                None => Ok(None),
                Some(Update::Event(at_ms, event)) => {
                    Ok(Some(SqlUpdate::Event(TimedEvent { at_ms, event: EventView::from(&event) })))
                }
                Some(Update::Frame(frame)) => Ok(Some(SqlUpdate::Frame(frame))),
                Some(Update::Summary(job)) => Ok(Some(SqlUpdate::Summary(Box::new(JobView::from(&*job))))),
            },
        }
    }
}

/// A query's error: from the peer that ran it, or from this process's output.
pub(crate) enum Trouble {
    Peer(ClientError),
    Here(Failure),
}

impl Trouble {
    /// Explains the trouble of a statement that writes. It is never sent twice.
    pub(crate) fn of_write(self) -> Self {
        match self {
            Self::Peer(error) if may_have_arrived(&error) => Self::Here(Failure::mesh(
                format!("the outcome of the statement is unknown: {error}"),
                "it was not sent again; before you repeat it, see whether it took effect with: DESCRIBE HISTORY 'TABLE'",
            )),
            other => other,
        }
    }

    /// Explains the trouble of a second try, after `first` has ended the first one. There is no third.
    pub(crate) fn after(self, first: &ClientError) -> Self {
        match self {
            Self::Peer(error) if may_have_arrived(&error) => Self::Here(Failure::mesh(
                format!("two peers were lost under this request, so no other is asked: {first}; {error}"),
                "the request may be what ends them: read their logs before you repeat it",
            )),
            other => other,
        }
    }
}

/// Whether a peer was lost that may have got the request. One that refused the connection has not.
fn may_have_arrived(error: &ClientError) -> bool {
    error.is_peer_lost() && !matches!(error, ClientError::NoPeer { .. })
}

impl From<ClientError> for Trouble {
    fn from(error: ClientError) -> Self {
        Self::Peer(error)
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Peer(error.into())
    }
}

impl From<Failure> for Trouble {
    fn from(failure: Failure) -> Self {
        Self::Here(failure)
    }
}

impl From<Trouble> for Failure {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Peer(error) => error.into(),
            Trouble::Here(failure) => failure,
        }
    }
}

/// The peers to fall back on. They are requested up front, while the first peer still answers.
pub(crate) struct Others {
    status: JoinHandle<Result<StatusView, ClientError>>,
}

impl Others {
    pub(crate) fn of(client: &Client) -> Self {
        let client = client.clone();
        Self { status: tokio::spawn(async move { client.status().await }) }
    }

    /// Picks another peer on this machine that answers. Gateways on other machines are unreachable.
    pub(crate) async fn pick(self, lost: &str) -> Option<Client> {
        let status = tokio::time::timeout(STATUS_TIME_MAX, self.status).await.ok()?.ok()?.ok()?;
        let near = |member: &&MemberView| member.state == Health::Alive && !member.is_self && member.pid.is_some();
        for member in status.members.iter().filter(near) {
            let gateway = member.gateway.as_deref().filter(|gateway| *gateway != lost);
            if let Some(Ok(client)) = gateway.map(Client::new)
                && let Ok(Ok(_)) = tokio::time::timeout(PROBE_TIME_MAX, client.status()).await
            {
                return Some(client);
            }
        }
        None
    }
}
