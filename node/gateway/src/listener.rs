//! The listening socket, with a bound on the connections that it serves.
//!
//! Only connections in use can keep a client waiting: an idle one is closed when its place is needed.

mod activity;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::connect_info::{Connected, IntoMakeServiceWithConnectInfo};
use axum::serve::{IncomingStream, Listener};
use axum::{Router, middleware};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use self::activity::Activity;

/// The bounds on connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    /// Connections served at once. Clients beyond it wait in the kernel's queue.
    /// A query and a transfer each hold one: hundreds at once is more than one
    /// machine's users start.
    connections: usize,
    /// How long a connection may be idle. Pools of clients close theirs before, after 90 s or less.
    idle: Duration,
    /// How long the head of a request may take, from its first byte.
    head: Duration,
    /// How long a connection is idle before it must make room: its request may be on the way.
    /// Also the interval at which the limits are checked.
    grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 512,
            idle: Duration::from_secs(120),
            head: Duration::from_secs(20),
            grace: Duration::from_secs(1),
        }
    }
}

/// Makes a router tell the listener which connections are in use.
pub(crate) fn tracked(router: Router) -> IntoMakeServiceWithConnectInfo<Router, Activity> {
    router.layer(middleware::from_fn(activity::track)).into_make_service_with_connect_info()
}

/// Takes a connection only while there is room.
pub(crate) struct BoundedListener {
    listener: TcpListener,
    limits: Limits,
    room: Arc<Semaphore>,
    open: Vec<Activity>,
}

impl BoundedListener {
    pub(crate) fn new(listener: TcpListener, limits: Limits) -> Self {
        Self { listener, limits, room: Arc::new(Semaphore::new(limits.connections)), open: Vec::new() }
    }

    fn close_expired(&mut self) {
        self.open.retain(Activity::is_open);
        for activity in &self.open {
            let Some(idle) = activity.idle() else { continue };
            let is_head_slow = idle.head_begun.is_some_and(|begun| begun.elapsed() > self.limits.head);
            if is_head_slow || idle.since.elapsed() > self.limits.idle {
                activity.close();
            }
        }
    }

    async fn make_room(&self) -> OwnedSemaphorePermit {
        loop {
            if self.room.available_permits() == 0 {
                let idle = self.open.iter().filter_map(|activity| Some((activity.idle()?.since, activity)));
                if let Some((since, idlest)) = idle.min_by_key(|(since, _)| *since)
                    && since.elapsed() >= self.limits.grace
                {
                    idlest.close();
                }
            }
            if let Ok(Ok(permit)) = timeout(self.limits.grace, self.room.clone().acquire_owned()).await {
                return permit;
            }
        }
    }
}

impl Listener for BoundedListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let (stream, address) = loop {
            self.close_expired();
            // The listener's own accept waits out errors such as too many open files.
            if let Ok(accepted) = timeout(self.limits.grace, Listener::accept(&mut self.listener)).await {
                break accepted;
            }
        };
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "cannot set TCP_NODELAY");
        }
        let permit = self.make_room().await;
        let activity = Activity::new();
        self.open.push(activity.clone());
        (Connection { stream, activity, _permit: permit }, address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Connected<IncomingStream<'_, BoundedListener>> for Activity {
    fn connect_info(stream: IncomingStream<'_, BoundedListener>) -> Self {
        stream.io().activity.clone()
    }
}

/// A connection that gives its place back when it closes.
pub(crate) struct Connection {
    stream: TcpStream,
    activity: Activity,
    _permit: OwnedSemaphorePermit,
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if read.is_pending() {
            // A read of no bytes ends the connection.
            return self.activity.poll_closed(cx).map(Ok);
        }
        self.activity.read();
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.activity.wrote(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.activity.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests;
