//! Admits the connections of a listener, within its limits and the peer's budget for clients.
//!
//! Only connections that make progress can keep a client waiting: an idle or stalled one is closed when its place or
//! its memory is needed. If no place comes free, the waiting clients are refused.

use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use shoal_budget::{Account, Charge, Client, ClientBudget, Purpose};
use shoal_types::Error;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

use crate::activity::{Activity, Usage};
use crate::socket::Socket;
use crate::{Connection, Limits, Protocol};

/// The memory of a connection with a small request or answer.
const CONNECTION_BYTES: usize = 96 << 10;

/// The size of two pools of connections beyond the limit. One admits other machines while a single machine holds most
/// of the places. The other sends refusals.
const SPARE_CONNECTIONS: usize = 64;

/// How long a client has to hear that it is refused.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(5);

pub(crate) struct Acceptor {
    listener: TcpListener,
    protocol: Protocol,
    is_tls: bool,
    limits: Limits,
    budget: ClientBudget,
    places: Arc<Semaphore>,
    spare_places: Arc<Semaphore>,
    refusal_places: Arc<Semaphore>,
    /// Notified when a connection has ended.
    ended: Arc<Notify>,
    open: Vec<(IpAddr, Activity)>,
    /// Since when clients have waited without any being admitted.
    full_since: Option<Instant>,
    /// When the time limits were last checked, and the budget's refusals by then.
    checked: (Instant, u64),
}

impl Acceptor {
    pub(crate) fn new(
        listener: TcpListener,
        protocol: Protocol,
        is_tls: bool,
        limits: Limits,
        budget: ClientBudget,
    ) -> Self {
        Self {
            listener,
            protocol,
            is_tls,
            limits,
            places: Arc::new(Semaphore::new(limits.connections)),
            spare_places: Arc::new(Semaphore::new(SPARE_CONNECTIONS)),
            refusal_places: Arc::new(Semaphore::new(SPARE_CONNECTIONS)),
            ended: Arc::default(),
            open: Vec::new(),
            full_since: None,
            checked: (Instant::now(), budget.refusals()),
            budget,
        }
    }

    pub(crate) async fn run<F: Future<Output = ()> + Send + 'static>(
        mut self,
        tasks: TaskTracker,
        serve: impl Fn(Socket, Connection, Account) -> F,
    ) {
        loop {
            let (stream, client) = self.accept().await;
            let Ok(listener) = stream.local_addr() else { continue };
            let memory = self.budget.account(Client::Machine { address: client.ip(), listener }, Purpose::Connections);
            let (place, charge) = self.admit(client.ip(), &memory).await;
            let activity = Activity::new(self.protocol);
            self.open.push((client.ip(), activity.clone()));
            let connection = Connection::new(client, listener, self.is_tls, charge.as_ref().err().cloned());
            let (served, ended) = (serve(Socket::new(stream, activity), connection, memory), self.ended.clone());
            tasks.spawn(async move {
                let _ = timeout(if charge.is_ok() { Duration::MAX } else { REFUSAL_TIME_MAX }, served).await;
                drop((place, charge));
                ended.notify_waiters();
            });
        }
    }

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            self.close_expired();
            // Axum's accept waits out errors such as too many open files.
            let accepting = axum::serve::Listener::accept(&mut self.listener);
            if let Ok(accepted) = timeout(self.limits.grace, accepting).await {
                return accepted;
            }
        }
    }

    /// Waits for a place, and returns it with the connection's memory, or with the reason to refuse the client.
    async fn admit(&mut self, client: IpAddr, memory: &Account) -> (OwnedSemaphorePermit, Result<Charge, Error>) {
        let ended = self.ended.clone();
        loop {
            let ended = pin!(ended.notified());
            let why = match (self.find_place(client), memory.try_charge(CONNECTION_BYTES)) {
                (Some(place), Some(charge)) => {
                    self.full_since = None;
                    return (place, Ok(charge));
                }
                (None, _) => format!("all of its {} connections at this address are in use", self.limits.connections),
                (_, None) => "it has no memory for more connections".into(),
            };
            self.close_expired();
            if !self.evict()
                && self.full_since.get_or_insert_with(Instant::now).elapsed() >= self.limits.queue
                && let Ok(place) = self.refusal_places.clone().try_acquire_owned()
            {
                return (place, Err(self.budget.overloaded(why)));
            }
            let _ = timeout(self.limits.grace, ended).await;
        }
    }

    fn find_place(&self, client: IpAddr) -> Option<OwnedSemaphorePermit> {
        self.places.clone().try_acquire_owned().ok().or_else(|| {
            let own = self.open.iter().filter(|(address, activity)| *address == client && activity.is_open()).count();
            (2 * own < self.limits.connections).then(|| self.spare_places.clone().try_acquire_owned().ok())?
        })
    }

    /// Enforces the time limits. For each charge that the budget has refused, it also cuts a stalled connection.
    fn close_expired(&mut self) {
        let (limits, (checked, refusals)) = (self.limits, self.checked);
        if checked.elapsed() < limits.grace {
            return;
        }
        self.checked = (Instant::now(), self.budget.refusals());
        self.open.retain(|(_, activity)| activity.is_open());
        let mut stalled = Vec::new();
        for (_, activity) in &self.open {
            match activity.usage() {
                Usage::Idle { head_begun: Some(begun), .. } if begun.elapsed() > limits.head => activity.close(),
                Usage::Idle { since, .. } if since.elapsed() > limits.idle => activity.close(),
                Usage::Stalled { since } if since.elapsed() > limits.stall_max => activity.cut(),
                Usage::Stalled { since } if since.elapsed() >= limits.stall => stalled.push((since, activity)),
                Usage::Idle { .. } | Usage::Stalled { .. } | Usage::Busy => {}
            }
        }
        stalled.sort_by_key(|(since, _)| *since);
        stalled.iter().zip(refusals..self.checked.1).for_each(|((_, activity), _)| activity.cut());
    }

    /// Closes the connection that has been idle longest, or else cuts the one that has stalled longest. Returns whether
    /// there was one.
    fn evict(&self) -> bool {
        let limits = self.limits;
        let open = self.open.iter().map(|(_, activity)| activity).filter(|activity| activity.is_open());
        let candidates = open.filter_map(|activity| match activity.usage() {
            Usage::Idle { since, .. } if since.elapsed() >= limits.grace => Some((false, since, activity)),
            Usage::Stalled { since } if since.elapsed() >= limits.stall => Some((true, since, activity)),
            Usage::Idle { .. } | Usage::Stalled { .. } | Usage::Busy => None,
        });
        match candidates.min_by_key(|(is_stalled, since, _)| (*is_stalled, *since)) {
            Some((false, _, activity)) => activity.close(),
            Some((true, _, activity)) => activity.cut(),
            None => return false,
        }
        true
    }
}
