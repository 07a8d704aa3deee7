//! TCP as links use it: counted, with keepalive, then encrypted and multiplexed.

mod options;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use futures::{AsyncRead, AsyncWrite};
use libp2p::Transport as _;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::transport::timeout::TransportTimeout;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::tcp;
use shoal_types::Result;
use socket2::SockRef;
use tokio_util::io::poll_read_buf;

use crate::Limits;
use crate::mux::Mux;
use crate::throttle::Throttle;
use crate::tls::Tls;

/// One system call reads up to this many bytes. TLS asks for only 4 KiB at a time.
const READ_BYTES_MAX: usize = 256 << 10;

/// What has passed through all sockets of this peer, and who was turned away.
#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) sent_bytes: AtomicU64,
    pub(crate) received_bytes: AtomicU64,
    pub(crate) refused: AtomicU64,
}

/// TCP, TLS and yamux, with a time limit on the making of a connection.
pub(crate) fn transport(
    key: &Keypair,
    limits: &Limits,
    counters: Arc<Counters>,
) -> Result<Boxed<(libp2p::PeerId, StreamMuxerBox)>> {
    let silence = limits.silence;
    let tcp = tcp::tokio::Transport::new(tcp::Config::new().nodelay(true));
    let tcp = TransportTimeout::with_outgoing_timeout(tcp, limits.connect);
    Ok(tcp
        .map(move |stream, _| Socket::new(stream, silence, counters))
        .upgrade(Version::V1Lazy)
        .authenticate(Tls::new(key)?)
        .multiplex(Mux::new())
        .timeout(limits.handshake)
        .boxed())
}

/// A TCP stream that counts what passes, and reads ahead.
struct Socket {
    stream: tcp::tokio::TcpStream,
    /// Bytes that nobody has asked for yet. It holds no memory while there are none.
    unread: BytesMut,
    counters: Arc<Counters>,
    reading: Throttle,
    writing: Throttle,
}

impl Socket {
    fn new(stream: tcp::tokio::TcpStream, silence: Duration, counters: Arc<Counters>) -> Self {
        // A socket on which this fails is merely slower to break.
        if let Err(error) = options::configure(&SockRef::from(&stream.0), silence) {
            tracing::debug!(%error, "keepalive could not be set");
        }
        let [reading, writing] = Throttle::pair();
        Self { stream, unread: BytesMut::new(), counters, reading, writing }
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut tcp::tokio::TcpStream>, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        ready!(self.writing.poll_turn(cx));
        let bytes = ready!(write(Pin::new(&mut self.stream), cx))?;
        self.counters.sent_bytes.fetch_add(bytes as u64, Relaxed);
        self.writing.charge(bytes);
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if self.unread.is_empty() {
            ready!(self.reading.poll_turn(cx));
            ready!(self.stream.0.poll_read_ready(cx))?;
            let mut read = BytesMut::with_capacity(READ_BYTES_MAX);
            let bytes = ready!(poll_read_buf(Pin::new(&mut self.stream.0), cx, &mut read))?;
            self.counters.received_bytes.fetch_add(bytes as u64, Relaxed);
            self.reading.charge(bytes);
            self.unread = read;
        }
        let bytes = buffer.len().min(self.unread.len());
        self.unread.copy_to_slice(&mut buffer[..bytes]);
        if self.unread.is_empty() {
            self.unread = BytesMut::new();
        }
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_send(cx, |stream, cx| stream.poll_write(cx, buffer))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_send(cx, |stream, cx| stream.poll_write_vectored(cx, buffers))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}
