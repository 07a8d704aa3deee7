//! Gathers the small writes of a connection, so that they leave as one TLS record in one system call.
//!
//! Yamux writes a frame's header and body apart, and flushes after each frame. It goes on to its next frame while a
//! flush is pending. So a flush is put off once, and takes place when nothing was written since.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::{AsyncRead, AsyncWrite};

/// Writes are gathered up to the size of a TLS record. A larger one is not copied.
const GATHERED_BYTES_MAX: usize = 16 << 10;

/// What an idle connection keeps of its memory.
const KEPT_BYTES: usize = 1 << 10;

pub(super) struct GatheringWriter<C> {
    connection: C,
    gathered: Vec<u8>,
    /// Whether something was gathered since the last call of `poll_flush`.
    has_grown: bool,
}

impl<C: AsyncWrite + Unpin> GatheringWriter<C> {
    pub(super) fn new(connection: C) -> Self {
        Self { connection, gathered: Vec::new(), has_grown: false }
    }

    /// Writes all gathered bytes, and perhaps some of `more`. Returns how many of those.
    fn poll_write_gathered(&mut self, cx: &mut Context<'_>, more: &[u8]) -> Poll<io::Result<usize>> {
        while !self.gathered.is_empty() {
            let parts = [IoSlice::new(&self.gathered), IoSlice::new(more)];
            let written = ready!(Pin::new(&mut self.connection).poll_write_vectored(cx, &parts))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            let own = self.gathered.drain(..written.min(self.gathered.len())).len();
            if written > own {
                return Poll::Ready(Ok(written - own));
            }
        }
        Poll::Ready(Ok(0))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for GatheringWriter<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.gathered.len() + bytes.len() <= GATHERED_BYTES_MAX {
            self.gathered.extend_from_slice(bytes);
            self.has_grown = true;
            return Poll::Ready(Ok(bytes.len()));
        }
        match ready!(self.poll_write_gathered(cx, bytes))? {
            0 => Pin::new(&mut self.connection).poll_write(cx, bytes),
            written => Poll::Ready(Ok(written)),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if std::mem::take(&mut self.has_grown) && !self.gathered.is_empty() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(self.poll_write_gathered(cx, &[]))?;
        self.gathered.shrink_to(KEPT_BYTES);
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_gathered(cx, &[]))?;
        Pin::new(&mut self.connection).poll_close(cx)
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for GatheringWriter<C> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_read(cx, buffer)
    }
}

#[cfg(test)]
mod tests {
    use futures::AsyncWriteExt;
    use futures::executor::block_on;
    use proptest::prelude::*;

    use super::*;

    /// Takes at most `bytes_max` at once, and is not ready for every other write.
    struct Narrow {
        writes: Vec<Vec<u8>>,
        bytes_max: usize,
        is_ready: bool,
    }

    impl AsyncWrite for Narrow {
        fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
        }

        fn poll_write_vectored(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            parts: &[IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            self.is_ready = !self.is_ready;
            if !self.is_ready {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let taken: Vec<u8> = parts.iter().flat_map(|part| part.iter().copied()).take(self.bytes_max).collect();
            let count = taken.len();
            self.writes.push(taken);
            Poll::Ready(Ok(count))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Writes pieces of these sizes and flushes. Returns the writes that have arrived, once their bytes are checked.
    fn writes_of(sizes: &[usize], bytes_max: usize) -> Vec<Vec<u8>> {
        let pieces: Vec<Vec<u8>> = sizes.iter().map(|size| (0..*size).map(|at| (at % 251) as u8).collect()).collect();
        let mut writer = GatheringWriter::new(Narrow { writes: Vec::new(), bytes_max, is_ready: false });
        block_on(async {
            for piece in &pieces {
                writer.write_all(piece).await.unwrap();
            }
            writer.flush().await.unwrap();
        });
        assert!(writer.connection.writes.concat() == pieces.concat());
        writer.connection.writes
    }

    #[test]
    fn headers_leave_with_their_bodies() {
        assert_eq!(writes_of(&[12, 100, 12, 12, 65_536], usize::MAX).len(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn all_bytes_arrive_in_order_however_few_are_taken_at_once(
            sizes in proptest::collection::vec(prop_oneof![0..20usize, 0..20_000usize], 1..8),
            bytes_max in 100..30_000usize,
        ) {
            writes_of(&sizes, bytes_max);
        }
    }
}
