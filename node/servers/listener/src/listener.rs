//! The listening socket, and the handle of a listener that serves.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use shoal_budget::{Account, ClientBudget};
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::acceptor::Acceptor;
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
    pub fn serve(self, router: Router, limits: Limits, budget: &ClientBudget) -> Serving {
        self.serve_over(Protocol::Http1, router, limits, budget)
    }

    /// Serves `router` until stopped.
    pub fn serve_over(self, protocol: Protocol, router: Router, limits: Limits, budget: &ClientBudget) -> Serving {
        // This prepares the handlers once, instead of at each request.
        let (router, stopping) = (router.with_state(()), CancellationToken::new());
        let server = Arc::new(Server { protocol, router, tls: self.tls.clone(), limits, stopping: stopping.clone() });
        self.start(protocol, limits, budget, stopping, move |socket, connection, memory| {
            let server = server.clone();
            async move { server.serve(socket, connection, memory).await }
        })
    }

    /// Hands each connection to `serve` until stopped.
    pub fn serve_streams<F>(
        self,
        limits: Limits,
        budget: &ClientBudget,
        serve: impl Fn(ClientStream) -> F + Send + 'static,
    ) -> Serving
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (tls, stopping) = (self.tls.clone(), CancellationToken::new());
        // Its activity is tracked as that of one request of HTTP/1.
        self.start(Protocol::Http1, limits, budget, stopping.clone(), move |socket, connection, _| {
            serve(ClientStream::new(socket, connection, tls.clone(), limits, stopping.clone()))
        })
    }

    fn start<F: Future<Output = ()> + Send + 'static>(
        self,
        protocol: Protocol,
        limits: Limits,
        budget: &ClientBudget,
        stopping: CancellationToken,
        serve: impl Fn(Socket, Connection, Account) -> F + Send + 'static,
    ) -> Serving {
        let tasks = TaskTracker::new();
        let acceptor = Acceptor::new(self.listener, protocol, self.tls.is_some(), limits, budget.clone());
        tasks.spawn(stopping.clone().run_until_cancelled_owned(acceptor.run(tasks.clone(), serve)));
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
