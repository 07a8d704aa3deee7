//! An accepted socket, which reports its reads and writes to the connection's [`Activity`].

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::activity::Activity;

/// After this silence the kernel probes the client's machine. A dead one ends its requests within minutes.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(10));

/// How long the rest of a refused request is read and discarded.
const LINGER_MAX: Duration = Duration::from_secs(5);

pub(crate) struct Socket {
    stream: TcpStream,
    pub(crate) activity: Activity,
}

impl Socket {
    pub(crate) fn new(stream: TcpStream, activity: Activity) -> Self {
        if let Err(error) = stream.set_nodelay(true).and(SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)) {
            tracing::debug!(%error, "cannot set the options of a socket");
        }
        Self { stream, activity }
    }

    /// The next byte, which stays unread. `None` at the end of the input.
    pub(crate) async fn peek(&self) -> io::Result<Option<u8>> {
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        poll_fn(|cx| {
            let peeked = self.stream.poll_peek(cx, &mut buffer).map_ok(drop);
            self.activity.read(cx, peeked)
        })
        .await?;
        Ok(buffer.filled().first().copied())
    }

    /// Closes while the client may still be sending. A plain close would reset the
    /// connection, and the client would never see the answer (RFC 9112, section 9.6).
    pub(crate) async fn linger(&mut self) {
        if self.shutdown().await.is_ok() {
            let _ = timeout(LINGER_MAX, tokio::io::copy(self, &mut tokio::io::sink())).await;
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.activity.read(cx, read)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.activity.wrote(cx, written)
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
        self.activity.wrote(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
