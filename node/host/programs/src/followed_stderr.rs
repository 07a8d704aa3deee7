//! Reads the standard error of a program that outlives its tasks.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use shoal_types::ProgramReport;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::process::ChildStderr;
use tokio::task::AbortHandle;

use crate::process::Tail;
use crate::stderr::Stderr;

const PIECE_BYTES: usize = 4096;

/// The most that a pipe holds.
const PIPE_BYTES_MAX: usize = 1 << 20;

/// A pipe that is read until this is dropped.
pub(crate) struct FollowedStderr {
    reader: Arc<Mutex<Reader>>,
    follower: AbortHandle,
}

struct Reader {
    pipe: ChildStderr,
    stderr: Stderr,
}

impl FollowedStderr {
    pub(crate) fn new(pipe: ChildStderr, log: Tail) -> Self {
        let reader = Arc::new(Mutex::new(Reader { pipe, stderr: Stderr::logging_to(log) }));
        let followed = reader.clone();
        let follow = async move { while poll_fn(|cx| followed.lock().poll_piece(cx)).await {} };
        Self { reader, follower: tokio::spawn(follow).abort_handle() }
    }

    /// Logs all that is written by now, and returns the counters since the last call.
    pub(crate) fn take_report(&self) -> ProgramReport {
        let (mut reader, mut piece) = (self.reader.lock(), [0; PIECE_BYTES]);
        for _ in 0..PIPE_BYTES_MAX / PIECE_BYTES {
            // The pipe does not block.
            let Ok(bytes @ 1..) = rustix::io::read(&reader.pipe, &mut piece[..]) else { break };
            reader.stderr.push(&piece[..bytes]);
        }
        reader.stderr.take_report()
    }
}

impl Drop for FollowedStderr {
    fn drop(&mut self) {
        self.follower.abort();
    }
}

impl Reader {
    /// Reads once, and returns whether more may come.
    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let mut piece = [0; PIECE_BYTES];
        let mut piece = ReadBuf::new(&mut piece);
        let read = ready!(Pin::new(&mut self.pipe).poll_read(cx, &mut piece));
        self.stderr.push(piece.filled());
        Poll::Ready(read.is_ok() && !piece.filled().is_empty())
    }
}
