//! Tracks whether a connection is in use, so that an idle one can be closed.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use axum::body::{Body, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use tokio::time::Instant;

/// The use of one connection. Its socket, its requests and the listener share it.
#[derive(Clone)]
pub(crate) struct Activity(Arc<Mutex<State>>);

struct State {
    /// Requests whose answers are not yet handed to the socket in full.
    requests: usize,
    /// Whether bytes of an answer wait for a slow reader.
    is_write_blocked: bool,
    last_used: Instant,
    /// When the first byte of the next request came.
    head_begun: Option<Instant>,
    is_closing: bool,
    reader: Option<Waker>,
}

/// A connection on which nothing is under way.
#[derive(Clone, Copy)]
pub(super) struct Idle {
    pub(super) since: Instant,
    pub(super) head_begun: Option<Instant>,
}

impl State {
    fn is_idle(&self) -> bool {
        self.requests == 0 && !self.is_write_blocked
    }
}

impl Activity {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            requests: 0,
            is_write_blocked: false,
            last_used: Instant::now(),
            head_begun: None,
            is_closing: false,
            reader: None,
        })))
    }

    /// Whether anything but this handle is left of the connection.
    pub(super) fn is_open(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// `None` while the connection is in use or closing.
    pub(super) fn idle(&self) -> Option<Idle> {
        let state = self.lock();
        (state.is_idle() && !state.is_closing).then_some(Idle { since: state.last_used, head_begun: state.head_begun })
    }

    /// Ends the connection's input, unless a whole request has arrived meanwhile.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        state.is_closing = state.is_idle();
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    /// Notes that bytes have come.
    pub(super) fn read(&self) {
        let mut state = self.lock();
        if state.requests == 0 {
            state.head_begun.get_or_insert_with(Instant::now);
        }
    }

    /// Notes that no bytes are there. Is ready if the input is to end.
    pub(super) fn poll_closed(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        state.reader = Some(cx.waker().clone());
        if state.is_closing { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Notes the outcome of a write, and returns it.
    pub(super) fn wrote<T>(&self, outcome: Poll<T>) -> Poll<T> {
        let mut state = self.lock();
        (state.is_write_blocked, state.last_used) = (outcome.is_pending(), Instant::now());
        outcome
    }

    fn begin_request(self) -> InUse {
        let mut state = self.lock();
        state.requests += 1;
        (state.head_begun, state.is_closing) = (None, false);
        drop(state);
        InUse(self)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Marks a connection as in use from a request's head to its answer's last byte.
pub(crate) async fn track(ConnectInfo(activity): ConnectInfo<Activity>, request: Request, next: Next) -> Response {
    let in_use = activity.begin_request();
    next.run(request).await.map(|body| Body::new(TrackedBody { body, _in_use: in_use }))
}

struct InUse(Activity);

impl Drop for InUse {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.requests -= 1;
        state.last_used = Instant::now();
    }
}

struct TrackedBody {
    body: Body,
    _in_use: InUse,
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
