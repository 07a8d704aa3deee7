//! Reuses the stream of a half that has ended, in the other direction. Opening one costs more than a small flow.
//!
//! ```text
//!   writer                              reader
//!     | frames | end | LISTENS  --------> |   keeps the stream
//!     | <------- 1 kind | first bytes ... |   later, as the writer of another flow
//! ```
//!
//! A reader that has read `LISTENS` knows that the stream is empty and that its other end waits. So nothing is
//! acknowledged. A peer that reuses no streams neither sends that byte nor reads it.

use std::sync::Arc;

use futures::{AsyncReadExt, FutureExt};
use libp2p::Stream;
use parking_lot::{Mutex, MutexGuard};
use shoal_types::Result;

use super::{accept, accept_back};
use crate::link::{BACK, FLOW, Link};
use crate::shared::NetState;

/// Follows the end of a half: its writer waits for another flow on this stream.
pub(super) const LISTENS: u8 = 1;

/// The streams that a link keeps for later flows. Each costs a few KiB at both ends.
const IDLE_MAX: usize = 8;

/// The stream of a longer half is closed: its window may have grown, at the cost of the others.
pub(super) const CARRIED_BYTES_MAX: usize = 64 << 10;

/// The direction of a flow that a stream carries.
#[derive(Clone, Copy)]
pub(super) enum StreamKind {
    Flow = 0,
    Back = 1,
}

/// Streams whose other end waits for a flow.
#[derive(Default)]
pub(super) struct IdleStreams(Mutex<Vec<Stream>>);

impl IdleStreams {
    /// Keeps a stream that was read to its end, or resets it.
    pub(super) fn offer(&self, mut stream: Stream) {
        let mut next = [0];
        let listens = matches!(stream.read(&mut next).now_or_never(), Some(Ok(1))) && next == [LISTENS];
        let mut idle = self.lock();
        if listens && idle.len() < IDLE_MAX {
            idle.push(stream);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Stream>> {
        self.0.lock()
    }
}

/// Returns an idle stream or a new one, and the bytes that must be written to it first.
pub(super) async fn take_or_open(link: &Link, kind: StreamKind) -> Result<(Stream, Vec<u8>)> {
    let idle = link.flows.idle.lock().pop();
    match (idle, kind) {
        (Some(stream), _) => Ok((stream, vec![kind as u8])),
        (None, StreamKind::Flow) => Ok((link.stream(FLOW).await?, Vec::new())),
        (None, StreamKind::Back) => Ok((link.stream(BACK).await?, Vec::new())),
    }
}

/// Waits on the stream of a half that has ended, until the other side reuses or resets it.
pub(super) fn listen(shared: Arc<NetState>, link: &Arc<Link>, mut stream: Stream) {
    let serving = link.clone();
    link.spawn(async move {
        let mut kind = [0];
        match stream.read_exact(&mut kind).await {
            Ok(()) if kind == [StreamKind::Flow as u8] => accept(shared, serving, stream).await,
            Ok(()) if kind == [StreamKind::Back as u8] => accept_back(serving, stream).await,
            Ok(()) | Err(_) => {}
        }
    });
}
