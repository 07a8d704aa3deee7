//! The listening socket, with a bound on the connections that it serves.
//!
//! Only connections that make progress can keep a client waiting: an idle or
//! stalled one is closed when its place is needed.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::activity::{Activity, Usage};
use crate::connection::Server;
use crate::socket::Socket;
use crate::{ClientStream, Connection, Limits, Protocol, Tls};

/// A socket that listens and does not serve yet: a peer wants to know its
/// addresses before it starts. Connections that come early wait.
pub struct Listener {
    listener: TcpListener,
    address: SocketAddr,
    tls: Option<Tls>,
}

impl Listener {
    /// Listens on `address`; port 0 takes a free one.
    ///
    /// # Errors
    /// Those of the socket, and an address beyond loopback without `tls`.
    pub async fn bind(address: SocketAddr, tls: Option<Tls>) -> io::Result<Self> {
        if tls.is_none() && !address.ip().is_loopback() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "without TLS it serves loopback only"));
        }
        let listener = TcpListener::bind(address).await?;
        Ok(Self { address: listener.local_addr()?, listener, tls })
    }

    /// Where it listens, the port being the real one.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn is_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Serves `router` over HTTP/1.1 until stopped.
    pub fn serve(self, router: Router, limits: Limits) -> Serving {
        self.serve_over(Protocol::Http1, router, limits)
    }

    /// Serves `router` until stopped.
    pub fn serve_over(self, protocol: Protocol, router: Router, limits: Limits) -> Serving {
        // This prepares the handlers once, instead of at each request.
        let (router, stopping) = (router.with_state(()), CancellationToken::new());
        let server = Arc::new(Server { protocol, router, tls: self.tls.clone(), limits, stopping: stopping.clone() });
        self.start(protocol, limits, stopping, move |socket, connection| {
            let server = server.clone();
            async move { server.serve(socket, connection).await }
        })
    }

    /// Hands each connection to `serve` until stopped.
    pub fn serve_streams<F>(self, limits: Limits, serve: impl Fn(ClientStream) -> F + Send + 'static) -> Serving
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (tls, stopping) = (self.tls.clone(), CancellationToken::new());
        // Its activity is tracked as that of one request of HTTP/1.
        self.start(Protocol::Http1, limits, stopping.clone(), move |socket, connection| {
            serve(ClientStream::new(socket, connection, tls.clone(), limits, stopping.clone()))
        })
    }

    fn start<F: Future<Output = ()> + Send + 'static>(
        self,
        protocol: Protocol,
        limits: Limits,
        stopping: CancellationToken,
        serve: impl Fn(Socket, Connection) -> F + Send + 'static,
    ) -> Serving {
        let tasks = TaskTracker::new();
        let acceptor = Acceptor {
            listener: self.listener,
            protocol,
            is_tls: self.tls.is_some(),
            limits,
            room: Arc::new(Semaphore::new(limits.connections)),
            open: Vec::new(),
            checked: Instant::now(),
            tasks: tasks.clone(),
        };
        tasks.spawn(stopping.clone().run_until_cancelled_owned(acceptor.run(serve)));
        Serving { address: self.address, stopping: stopping.drop_guard(), tasks }
    }
}

/// A listener that serves. Dropping it stops it without waiting.
pub struct Serving {
    address: SocketAddr,
    stopping: DropGuard,
    tasks: TaskTracker,
}

impl Serving {
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Takes no more requests, and waits at most `grace` for those under way.
    /// What is left then ends with the peer.
    pub async fn stop(self, grace: Duration) {
        drop(self.stopping);
        self.tasks.close();
        let _ = timeout(grace, self.tasks.wait()).await;
    }
}

/// Takes a connection only while there is room.
struct Acceptor {
    listener: TcpListener,
    protocol: Protocol,
    is_tls: bool,
    limits: Limits,
    room: Arc<Semaphore>,
    open: Vec<Activity>,
    /// When the time limits were last checked.
    checked: Instant,
    tasks: TaskTracker,
}

impl Acceptor {
    async fn run<F: Future<Output = ()> + Send + 'static>(mut self, serve: impl Fn(Socket, Connection) -> F) {
        loop {
            let (stream, client) = self.accept().await;
            let Ok(address) = stream.local_addr() else { continue };
            let permit = self.make_room().await;
            let activity = Activity::new(self.protocol);
            self.open.push(activity.clone());
            let served = serve(Socket::new(stream, activity), Connection::new(client, address, self.is_tls));
            self.tasks.spawn(async move {
                served.await;
                drop(permit);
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

    fn close_expired(&mut self) {
        let limits = self.limits;
        if self.checked.elapsed() < limits.grace {
            return;
        }
        self.checked = Instant::now();
        self.open.retain(Activity::is_open);
        for activity in &self.open {
            match activity.usage() {
                Usage::Idle { head_begun: Some(begun), .. } if begun.elapsed() > limits.head => activity.close(),
                Usage::Idle { since, .. } if since.elapsed() > limits.idle => activity.close(),
                Usage::Stalled { since } if since.elapsed() > limits.stall_max => activity.cut(),
                Usage::Idle { .. } | Usage::Stalled { .. } | Usage::Busy => {}
            }
        }
    }

    async fn make_room(&mut self) -> OwnedSemaphorePermit {
        loop {
            if self.room.available_permits() == 0 {
                self.close_expired();
                self.evict();
            }
            if let Ok(Ok(permit)) = timeout(self.limits.grace, self.room.clone().acquire_owned()).await {
                return permit;
            }
        }
    }

    /// Closes the connection that has been idle longest, or else cuts the one that has stalled longest.
    fn evict(&self) {
        let limits = self.limits;
        let candidates =
            self.open.iter().filter(|activity| activity.is_open()).filter_map(|activity| match activity.usage() {
                Usage::Idle { since, .. } if since.elapsed() >= limits.grace => Some((false, since, activity)),
                Usage::Stalled { since } if since.elapsed() >= limits.stall => Some((true, since, activity)),
                Usage::Idle { .. } | Usage::Stalled { .. } | Usage::Busy => None,
            });
        match candidates.min_by_key(|(is_stalled, since, _)| (*is_stalled, *since)) {
            Some((false, _, activity)) => activity.close(),
            Some((true, _, activity)) => activity.cut(),
            None => {}
        }
    }
}
