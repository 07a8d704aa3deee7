//! Keeps what was read from a pipe, so that a short upload can be sent again.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;
use shoal_types::{Error, Result};

/// An upload that has read more than this cannot be sent again.
const KEPT_BYTES_MAX: usize = 16 << 20;

/// A stream that can start over while little of it was read. It never reads ahead of its reader.
pub(crate) struct Replay(Arc<Mutex<State>>);

struct State {
    rest: BoxStream<'static, Result<Bytes>>,
    /// All that was read. `None` once that is too much, or reading has failed.
    kept: Option<Vec<u8>>,
    /// Counts the rewinds. A broken connection may still poll the body of an earlier attempt.
    attempt: u32,
}

impl Replay {
    pub(crate) fn new(pipe: BoxStream<'static, Result<Bytes>>) -> Self {
        Self(Arc::new(Mutex::new(State { rest: pipe.fuse().boxed(), kept: Some(Vec::new()), attempt: 0 })))
    }

    /// Ends the present body with an error, and returns whether another can be made.
    pub(crate) fn rewind(&self) -> bool {
        let mut state = self.0.lock();
        state.attempt += 1;
        state.kept.is_some()
    }

    /// The bytes from their start. Each call but the first needs a successful [`Replay::rewind`] before it.
    pub(crate) fn body(&self) -> BoxStream<'static, Result<Bytes>> {
        let shared = self.0.clone();
        let state = self.0.lock();
        let attempt = state.attempt;
        let start = match &state.kept {
            Some(kept) => (!kept.is_empty()).then(|| Ok(Bytes::copy_from_slice(kept))),
            None => Some(Err(Error::bug("the start of a pipe is needed again, and was not kept"))),
        };
        stream::iter(start).chain(stream::poll_fn(move |context| shared.lock().poll_piece(attempt, context))).boxed()
    }
}

impl State {
    fn poll_piece(&mut self, attempt: u32, context: &mut Context<'_>) -> Poll<Option<Result<Bytes>>> {
        if attempt != self.attempt {
            return Poll::Ready(Some(Err(Error::Cancelled)));
        }
        let next = ready!(self.rest.poll_next_unpin(context));
        match (&next, &mut self.kept) {
            (Some(Ok(piece)), Some(kept)) if kept.len() + piece.len() <= KEPT_BYTES_MAX => {
                kept.extend_from_slice(piece)
            }
            (Some(_), kept) => *kept = None,
            (None, _) => {}
        }
        Poll::Ready(next)
    }
}
