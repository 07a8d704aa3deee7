//! Keeps a short message from waiting behind long ones on a slow line.
//!
//! Streams take turns by frames. Once a write has waited long for the line, they write short frames, and TLS buffers
//! only one of them.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

/// A line is slow if a write waits for so long, which it does below some 10 Mbit/s.
const SLOW_WAIT_MIN: Duration = Duration::from_millis(50);

/// It counts as slow for so long afterwards.
const SLOW_FOR: Duration = Duration::from_secs(10);

/// An eighth of a second at 1 Mbit/s.
const SLOW_FRAME_BYTES: usize = 16 << 10;

/// A connection that tells its streams whether its line is slow.
pub(super) struct PacedConnection<C> {
    connection: C,
    is_slow: Arc<AtomicBool>,
    slow_until: Option<Instant>,
    waits_since: Option<Instant>,
}

impl<C: AsyncWrite + Unpin> PacedConnection<C> {
    pub(super) fn new(connection: C, is_slow: Arc<AtomicBool>) -> Self {
        Self { connection, is_slow, slow_until: None, waits_since: None }
    }

    fn poll_paced<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut C>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.slow_until.take_if(|until| Instant::now() >= *until).is_some() {
            self.is_slow.store(false, Relaxed);
        }
        if self.slow_until.is_some() {
            let flushed = Pin::new(&mut self.connection).poll_flush(cx);
            ready!(self.note_wait(flushed))?;
        }
        let written = write(Pin::new(&mut self.connection), cx);
        self.note_wait(written)
    }

    fn note_wait<T>(&mut self, polled: Poll<T>) -> Poll<T> {
        if self.waits_since.is_some_and(|since| since.elapsed() >= SLOW_WAIT_MIN) {
            self.slow_until = Some(Instant::now() + SLOW_FOR);
            self.is_slow.store(true, Relaxed);
        }
        self.waits_since = polled.is_pending().then(|| self.waits_since.unwrap_or_else(Instant::now));
        polled
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for PacedConnection<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_paced(cx, |connection, cx| connection.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_paced(cx, |connection, cx| connection.poll_write_vectored(cx, parts))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.connection).poll_flush(cx);
        self.note_wait(flushed)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_close(cx)
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for PacedConnection<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_read(cx, buffer)
    }
}

/// A stream of a [`PacedConnection`]. Each write is one frame.
pub(crate) struct PacedStream {
    pub(super) stream: yamux::Stream,
    pub(super) is_slow: Arc<AtomicBool>,
}

impl AsyncWrite for PacedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let bytes_max = if self.is_slow.load(Relaxed) { SLOW_FRAME_BYTES } else { usize::MAX };
        Pin::new(&mut self.stream).poll_write(cx, &bytes[..bytes.len().min(bytes_max)])
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

impl AsyncRead for PacedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}
