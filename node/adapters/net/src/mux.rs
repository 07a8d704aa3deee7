//! Many streams on one connection: yamux, with frames and windows of our choice.

mod gathering;
mod pacing;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::{Future, Ready, ready as now};
use std::iter;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::UpgradeInfo;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade};
use tokio::time::{Sleep, sleep};
use yamux::{Config, Connection, ConnectionError, Mode};

use self::gathering::GatheringWriter;
use self::pacing::{PacedConnection, PacedStream};

/// Streams of one connection, both directions together. A flow takes two, and
/// each side may take [`Limits::flows_per_peer`](crate::Limits) and its relayed ones; a
/// peer that goes past this loses the connection.
pub(crate) const STREAMS_MAX: usize = 10_240;

/// What a stream's window is at first: so much may be on its way, or wait for
/// a slow reader. Yamux keeps it free for each stream that there may be.
const STREAM_WINDOW_BYTES: usize = 256 << 10;

/// By how much the windows of all streams of one connection may grow together.
/// Yamux doubles that of a stream which is used up within two round trips. One
/// flow between sites fills a gigabit link at 100 ms with half of this, on a
/// local network windows hardly grow. Memory is taken only where a reader lags.
const WINDOW_GROWTH_BYTES_MAX: usize = 32 << 20;

/// What all streams of one connection may buffer for slow readers.
const WINDOW_BYTES_MAX: usize = STREAMS_MAX * STREAM_WINDOW_BYTES + WINDOW_GROWTH_BYTES_MAX;

/// The payload of one frame. At 128 KiB a frame costs little beside its bytes,
/// and takes about a millisecond of a gigabit link from other streams.
pub(crate) const FRAME_BYTES: usize = 128 << 10;

/// Streams that the other side has opened and this side has not looked at.
/// Yamux itself stops opening at as many.
const BACKLOG_MAX: usize = 256;

/// How long saying goodbye may take; the other side may have vanished.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Makes a [`Muxer`] of an encrypted connection.
#[derive(Clone)]
pub(crate) struct Mux(Config);

impl Mux {
    pub(crate) fn new() -> Self {
        let mut config = Config::default();
        // In this order: each checks itself against the other.
        config.set_max_connection_receive_window(None);
        config.set_max_num_streams(STREAMS_MAX);
        config.set_max_connection_receive_window(Some(WINDOW_BYTES_MAX));
        config.set_split_send_size(FRAME_BYTES);
        Self(config)
    }
}

impl UpgradeInfo for Mux {
    type Info = &'static str;
    type InfoIter = iter::Once<Self::Info>;

    fn protocol_info(&self) -> Self::InfoIter {
        iter::once("/yamux/1.0.0")
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for Mux {
    type Output = Muxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Self::Error>>;

    fn upgrade_inbound(self, connection: C, _: Self::Info) -> Self::Future {
        now(Ok(Muxer::new(connection, self.0, Mode::Server)))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for Mux {
    type Output = Muxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Self::Error>>;

    fn upgrade_outbound(self, connection: C, _: Self::Info) -> Self::Future {
        now(Ok(Muxer::new(connection, self.0, Mode::Client)))
    }
}

/// A yamux connection as libp2p drives it.
pub(crate) struct Muxer<C> {
    connection: Connection<GatheringWriter<PacedConnection<C>>>,
    is_slow: Arc<AtomicBool>,
    /// Yamux makes progress only while it is asked for inbound streams, which
    /// libp2p does not always want: they wait here.
    backlog: VecDeque<PacedStream>,
    waiting: Option<Waker>,
    closing: Option<Pin<Box<Sleep>>>,
}

impl<C: AsyncRead + AsyncWrite + Unpin> Muxer<C> {
    fn new(connection: C, config: Config, mode: Mode) -> Self {
        let is_slow = Arc::<AtomicBool>::default();
        let connection = GatheringWriter::new(PacedConnection::new(connection, is_slow.clone()));
        Self {
            connection: Connection::new(connection, config, mode),
            is_slow,
            backlog: VecDeque::new(),
            waiting: None,
            closing: None,
        }
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<PacedStream, ConnectionError>> {
        let next = self.connection.poll_next_inbound(cx).map(|next| next.unwrap_or(Err(ConnectionError::Closed)));
        next.map_ok(|stream| PacedStream { stream, is_slow: self.is_slow.clone() })
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Muxer<C> {
    type Substream = PacedStream;
    type Error = ConnectionError;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<PacedStream, ConnectionError>> {
        if let Some(stream) = self.backlog.pop_front() {
            return Poll::Ready(Ok(stream));
        }
        let next = self.poll_next(cx);
        if next.is_pending() {
            self.waiting = Some(cx.waker().clone());
        }
        next
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<PacedStream, ConnectionError>> {
        self.connection.poll_new_outbound(cx).map_ok(|stream| PacedStream { stream, is_slow: self.is_slow.clone() })
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        if let Poll::Ready(done) = self.connection.poll_close(cx) {
            return Poll::Ready(done);
        }
        self.closing.get_or_insert_with(|| Box::pin(sleep(CLOSE_TIMEOUT))).as_mut().poll(cx).map(Ok)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        let stream = ready!(self.poll_next(cx))?;
        if self.backlog.len() < BACKLOG_MAX {
            self.backlog.push_back(stream);
            if let Some(waker) = self.waiting.take() {
                waker.wake();
            }
        } else {
            tracing::debug!("the other side opens streams faster than they are taken: one is reset");
        }
        // There may be more at once.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
