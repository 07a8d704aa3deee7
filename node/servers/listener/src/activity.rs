//! Tracks whether a connection is in use, so that an idle or stalled one can be closed.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::Protocol;

/// The use of one connection. Its socket, its requests and the listener share it.
#[derive(Clone)]
pub(crate) struct Activity(Arc<Mutex<ActivityState>>);

struct ActivityState {
    protocol: Protocol,
    /// Requests whose answers are not yet handed to the socket in full.
    requests: usize,
    /// Those whose answer's last frame still waits. In HTTP/2 flow control holds it back, and no write blocks.
    unread_answers: usize,
    /// Since when bytes of an answer have waited for the client to read.
    write_blocked: Option<Instant>,
    /// Since when a handler has waited for the client to send more of a body.
    body_awaited: Option<Instant>,
    /// Whether the last request's body has not been read to its end.
    has_unread_body: bool,
    last_used: Instant,
    /// When the first byte of the next request came.
    head_begun: Option<Instant>,
    is_closing: bool,
    is_cut: bool,
    /// The task that serves the connection.
    task: Option<Waker>,
}

/// What a connection is doing.
#[derive(Clone, Copy)]
pub(crate) enum Usage {
    /// Nothing is under way.
    Idle { since: Instant, head_begun: Option<Instant> },
    /// A request is under way, and waits for the client.
    Stalled { since: Instant },
    /// A request is under way, or the connection is closing.
    Busy,
}

impl ActivityState {
    fn is_idle(&self) -> bool {
        self.requests == 0 && self.write_blocked.is_none()
    }

    fn wake(&mut self) {
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }

    fn wait<T>(&mut self, cx: &Context<'_>) -> Poll<io::Result<T>> {
        if self.is_cut {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client has stalled")));
        }
        self.task = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Activity {
    pub(crate) fn new(protocol: Protocol) -> Self {
        Self(Arc::new(Mutex::new(ActivityState {
            protocol,
            requests: 0,
            unread_answers: 0,
            write_blocked: None,
            body_awaited: None,
            has_unread_body: false,
            last_used: Instant::now(),
            head_begun: None,
            is_closing: false,
            is_cut: false,
            task: None,
        })))
    }

    /// Whether anything but this handle is left of the connection.
    pub(crate) fn is_open(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(crate) fn usage(&self) -> Usage {
        let state = self.lock();
        let is_unread = state.protocol == Protocol::Http2 && state.unread_answers == state.requests.max(1);
        match state.write_blocked.or(state.body_awaited).or(is_unread.then_some(state.last_used)) {
            _ if state.is_cut => Usage::Busy,
            Some(since) => Usage::Stalled { since },
            None if state.is_idle() && !state.is_closing => {
                Usage::Idle { since: state.last_used, head_begun: state.head_begun }
            }
            None => Usage::Busy,
        }
    }

    /// Ends the connection's input, unless a whole request has arrived meanwhile.
    pub(crate) fn close(&self) {
        let mut state = self.lock();
        state.is_closing = state.is_idle();
        state.wake();
    }

    /// Fails every read and write that would wait. A handler sees an error in its body, not an end.
    pub(crate) fn cut(&self) {
        let mut state = self.lock();
        state.is_cut = true;
        state.wake();
    }

    /// Notes the outcome of a read, and returns what the reader is to see.
    pub(crate) fn read(&self, cx: &Context<'_>, outcome: Poll<io::Result<()>>) -> Poll<io::Result<()>> {
        let mut state = self.lock();
        if outcome.is_pending() {
            // A read of no bytes ends the connection.
            return if state.is_closing { Poll::Ready(Ok(())) } else { state.wait(cx) };
        }
        state.body_awaited = None;
        // Between its requests, HTTP/2 sends settings and pings.
        if state.requests == 0 && state.protocol == Protocol::Http1 {
            state.head_begun.get_or_insert_with(Instant::now);
        }
        outcome
    }

    /// Notes the outcome of a write, and returns what the writer is to see.
    pub(crate) fn wrote(&self, cx: &Context<'_>, outcome: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        let mut state = self.lock();
        if outcome.is_pending() {
            state.write_blocked.get_or_insert_with(Instant::now);
            return state.wait(cx);
        }
        state.write_blocked = None;
        if state.protocol == Protocol::Http1 {
            state.last_used = Instant::now();
        }
        outcome
    }

    /// Notes that the bytes so far were a handshake, and no part of a request.
    pub(crate) fn end_handshake(&self) {
        self.lock().head_begun = None;
    }

    pub(crate) fn begin_request(&self, has_body: bool) -> InUse {
        let mut state = self.lock();
        state.requests += 1;
        (state.head_begun, state.is_closing, state.has_unread_body) = (None, false, has_body);
        InUse { activity: self.clone(), is_unread: false }
    }

    pub(crate) fn set_body_awaited(&self, is_awaited: bool) {
        let mut state = self.lock();
        state.body_awaited = is_awaited.then(|| state.body_awaited.unwrap_or_else(Instant::now));
    }

    pub(crate) fn end_body(&self) {
        self.lock().has_unread_body = false;
    }

    pub(crate) fn has_unread_body(&self) -> bool {
        self.lock().has_unread_body
    }

    fn lock(&self) -> MutexGuard<'_, ActivityState> {
        self.0.lock()
    }
}

/// Marks a connection as in use from a request's head to its answer's last byte.
pub(crate) struct InUse {
    activity: Activity,
    is_unread: bool,
}

impl InUse {
    /// Notes that a frame of the answer was handed over, or that the next one is asked for.
    pub(crate) fn set_unread(&mut self, is_unread: bool) {
        let mut state = self.activity.lock();
        state.unread_answers = state.unread_answers + usize::from(is_unread) - usize::from(self.is_unread);
        (self.is_unread, state.last_used) = (is_unread, Instant::now());
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.set_unread(false);
        self.activity.lock().requests -= 1;
    }
}
