//! A connection of a protocol that is not HTTP, and that begins TLS by itself.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

use crate::activity::{Activity, InUse};
use crate::socket::Socket;
use crate::{Connection, Limits, Tls};

/// The bytes to and from a client. Until [`ClientStream::keep_open`] it has the limits of a request's head.
pub struct ClientStream {
    bytes: Either<Socket, Box<TlsStream<Socket>>>,
    connection: Connection,
    tls: Option<Tls>,
    limits: Limits,
    stopping: CancellationToken,
    activity: Activity,
    _in_use: Option<InUse>,
}

impl ClientStream {
    pub(crate) fn new(
        socket: Socket,
        connection: Connection,
        tls: Option<Tls>,
        limits: Limits,
        stopping: CancellationToken,
    ) -> Self {
        let activity = socket.activity.clone();
        Self { bytes: Either::Left(socket), connection, tls, limits, stopping, activity, _in_use: None }
    }

    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Whether the listener wants TLS, and it has not begun. A face then serves nothing.
    pub fn lacks_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// Takes the client's handshake, if the stream [lacks TLS](Self::lacks_tls).
    pub async fn start_tls(mut self) -> io::Result<Self> {
        self.bytes = match (self.bytes, self.tls.take()) {
            (Either::Left(socket), Some(tls)) => {
                let handshake = async { tls.identity().await.plain_acceptor().accept(socket).await };
                Either::Right(Box::new(timeout(self.limits.head, handshake).await??))
            }
            (bytes, _) => bytes,
        };
        Ok(self)
    }

    /// Lets the connection be idle for any time, since it holds a session. It is still cut if the client stops reading.
    pub fn keep_open(&mut self) {
        self._in_use = Some(self.activity.begin_request(false));
    }

    /// Ends when the listener stops.
    pub fn stopping(&self) -> impl Future<Output = ()> + use<> {
        self.stopping.clone().cancelled_owned()
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_read(cx, buf)
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_shutdown(cx)
    }
}
