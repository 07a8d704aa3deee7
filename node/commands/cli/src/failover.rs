//! The peer that a client asks, and the other peers that can take its place.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use shoal_gateway::view::JobStateView;
use shoal_gateway::{Client, ClientError};
use shoal_types::RequestId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::interrupt::say;

/// The interval between requests for the members. Peers come and go during a long job.
const REFRESH_EVERY: Duration = Duration::from_secs(2);

/// The time limit for a lost peer's first status.
const STATUS_TIME_MAX: Duration = Duration::from_secs(1);

/// The time limit for a peer to show that it is there.
const PROBE_TIME_MAX: Duration = Duration::from_secs(10);

/// How long an interrupted command waits to hear how its write has ended.
const OUTCOME_TIME_MAX: Duration = Duration::from_secs(2);

/// How long a request is repeated while the mesh recovers from a death, and the pause between tries.
pub(crate) const RECOVERY_TIME_MAX: Duration = Duration::from_secs(30);
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(200);

/// A client that can go on at another peer. Clones go on together.
#[derive(Clone)]
pub struct Failover(Arc<FailoverState>);

struct FailoverState {
    client: Mutex<Client>,
    /// Whether the first status has come or failed.
    has_asked: watch::Sender<bool>,
    /// The attached job that an interrupt cancels.
    job: Mutex<Option<String>>,
    /// The request id of a write that was sent and has not been answered.
    write: Mutex<Option<RequestId>>,
}

impl Failover {
    /// Asks for the members in the background, while the peer still answers.
    pub fn new(client: Client) -> Self {
        // A job must know each time that it moves.
        let client = client.pinned();
        let shared = Arc::new(FailoverState {
            client: client.into(),
            has_asked: watch::Sender::new(false),
            job: Mutex::default(),
            write: Mutex::default(),
        });
        tokio::spawn(refresh(Arc::downgrade(&shared)));
        Self(shared)
    }

    /// The peer to ask now.
    pub fn client(&self) -> Client {
        self.0.client.lock().clone()
    }

    /// Sends a request that may be repeated, at other peers if need be.
    pub async fn ask<T>(&self, request: impl AsyncFn(Client) -> Result<T, ClientError>) -> Result<T, ClientError> {
        let (deadline, mut has_moved) = (Instant::now() + RECOVERY_TIME_MAX, false);
        loop {
            let error = match request(self.client()).await {
                Err(error) => error,
                answer => return answer,
            };
            if error.is_peer_lost() && (!has_moved || Instant::now() < deadline) && self.switch().await {
                self.announce(&error);
                has_moved = true;
            } else if has_moved && error.may_pass() && !error.is_peer_lost() && Instant::now() < deadline {
                sleep(RETRY_AFTER).await;
            } else {
                return Err(error);
            }
        }
    }

    /// Cancels the attached job, if there is one. Tells the user if a write was made all the same, or may be.
    pub async fn cancel_job(&self) {
        let (job, write) = (self.0.job.lock().take(), self.0.write.lock().take());
        let cancel = async {
            let (job, client) = (job?, self.client());
            // Ignore errors: the answer's connection is already closed, which cancels the job too.
            let _ = client.cancel(&job).await;
            if write.is_some() { client.job(&job).await.ok() } else { None }
        };
        let ended = timeout(OUTCOME_TIME_MAX, cancel).await.ok().flatten();
        let Some(id) = write else { return };
        match ended.filter(|job| job.shown_state() != "unknown").map(|job| job.state) {
            Some(JobStateView::Done) => say("warning: the write was made before it could be cancelled"),
            Some(JobStateView::Cancelled | JobStateView::Failed) => {}
            _ => say(format_args!(
                "warning: the write may still be made; repeat this statement alone with --request-id {id}, and it is \
                 made once"
            )),
        }
    }

    pub(crate) fn set_write(&self, request: Option<RequestId>) {
        *self.0.write.lock() = request;
    }

    pub(crate) fn set_job(&self, job: Option<&str>) {
        *self.0.job.lock() = job.map(str::to_owned);
    }

    /// Turns to another peer of the same mesh that answers, and returns whether there is one.
    pub(crate) async fn switch(&self) -> bool {
        let mut first = self.0.has_asked.subscribe();
        let _ = timeout(STATUS_TIME_MAX, async { first.wait_for(|has_asked| *has_asked).await.is_ok() }).await;
        let Some(other) = self.client().pinned_to_another().await else { return false };
        *self.0.client.lock() = other;
        true
    }

    /// Tells the user of a switch.
    pub(crate) fn announce(&self, cause: &ClientError) {
        say(format_args!("{cause}; asking the one at {}", self.client().address()));
    }
}

async fn refresh(shared: Weak<FailoverState>) {
    while let Some(shared) = shared.upgrade() {
        let client = shared.client.lock().clone();
        // This call updates the client's list of members. Its error is ignored: the job's request reports it.
        let _ = timeout(PROBE_TIME_MAX, client.status()).await;
        shared.has_asked.send_replace(true);
        drop(shared);
        sleep(REFRESH_EVERY).await;
    }
}
