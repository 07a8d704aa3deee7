//! Ends a connection at the header of an oversized message, which the client library would buffer whole.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use shoal_arrow::batches::RECORD_BYTES_MAX;
use shoal_types::Error;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::tls::Socket;

/// A message begins with its kind and its length, which counts its own four bytes.
const HEADER_BYTES: usize = 5;

pub(super) struct MessageLimit {
    socket: Box<dyn Socket>,
    refusal: Arc<OnceLock<Error>>,
    header_read: usize,
    /// The last four bytes of headers.
    length: u32,
    body_left: usize,
}

impl MessageLimit {
    pub(super) fn new(socket: Box<dyn Socket>, refusal: Arc<OnceLock<Error>>) -> Self {
        Self { socket, refusal, header_read: 0, length: 0, body_left: 0 }
    }

    fn check(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        loop {
            let skipped = self.body_left.min(bytes.len());
            self.body_left -= skipped;
            let [byte, rest @ ..] = &bytes[skipped..] else { return Ok(()) };
            bytes = rest;
            self.length = self.length << 8 | u32::from(*byte);
            self.header_read += 1;
            if self.header_read == HEADER_BYTES {
                (self.header_read, self.body_left) = (0, self.length.saturating_sub(4) as usize);
            }
            if self.body_left > RECORD_BYTES_MAX {
                let what = format!("a row of the database has more than {} MiB", RECORD_BYTES_MAX >> 20);
                self.refusal.get_or_init(|| Error::invalid(what, "leave its longest column out"));
                return Err(io::Error::other("a message is too long"));
            }
        }
    }
}

impl AsyncRead for MessageLimit {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        Poll::Ready(self.check(&buffer.filled()[before..]))
    }
}

impl AsyncWrite for MessageLimit {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
