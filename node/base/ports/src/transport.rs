use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_types::{Error, PeerId, PeerInfo, Result, Secrets};

/// Links to other peers: authenticated, encrypted, and admitted by the secret of the mesh.
///
/// Incoming events arrive as [`Inbound`] on a channel that is created with the transport.
/// Control messages (gossip, calls) and bulk data (flows) never delay each other.
pub trait Transport: Send + Sync {
    /// This peer.
    fn local(&self) -> PeerId;

    /// The addresses at which others can reach this peer, as `HOST:PORT`.
    fn addresses(&self) -> Vec<String>;

    /// Sets the secrets that admit new links. Existing links stay.
    ///
    /// # Errors
    /// [`Error::Invalid`] for one that is too easily guessed; then nothing changes.
    fn admit_by(&self, secrets: &Secrets) -> Result<()>;

    /// Sets the attributes that this peer sends when a link opens. Its id and addresses are
    /// filled in.
    fn present(&self, info: PeerInfo);

    /// Sends a small frame (at most [`shoal_types::wire::GOSSIP_BYTES_MAX`])
    /// without waiting. It may be lost.
    fn gossip(&self, to: PeerId, frame: Bytes);

    /// Sends a request (at most [`shoal_types::wire::FRAME_BYTES_MAX`]) and waits for its
    /// answer. [`Error::Unreachable`] if there is no link and none can be made.
    /// [`Error::Timeout`] if no answer came in time; the request may have been carried out.
    fn call(&self, to: PeerId, request: Bytes, timeout: Duration) -> BoxFuture<'static, Result<Bytes>>;

    /// Opens a two-way flow of frames. `header` describes its purpose.
    fn open(&self, to: PeerId, header: Bytes) -> BoxFuture<'static, Result<Flow>>;

    /// Addresses of `peer`, tried when there is no link to it.
    fn learn(&self, peer: PeerId, addresses: &[String]);

    /// Dials the address of an unknown peer. It appears as [`Inbound::Up`] or
    /// [`Inbound::Refused`].
    fn dial(&self, address: String);

    /// Checks whether an address accepts connections, without sending anything.
    /// [`Error::Timeout`] and [`Error::Invalid`] say why not.
    fn knock(&self, address: String) -> BoxFuture<'static, Result<()>>;

    /// Why the last dial of a peer made no link, if that very peer has answered it.
    fn refusal_by(&self, _peer: PeerId) -> Option<String> {
        None
    }

    /// The address of a peer that has answered a dial with the protocol of an earlier release, if there was one.
    fn earlier_release_at(&self) -> Option<String> {
        None
    }

    /// Forgets a peer's addresses and closes its links.
    fn forget(&self, peer: PeerId);

    /// Counters since the start.
    fn stats(&self) -> TransportStats;

    /// Closes every link and the listening ports.
    fn close(&self) -> BoxFuture<'static, ()>;
}

/// An incoming event.
pub enum Inbound {
    /// A link to an admitted peer was opened.
    Up {
        peer: PeerId,
        info: Arc<PeerInfo>,
    },
    /// The last link to a peer was closed.
    Down {
        peer: PeerId,
    },
    Gossip {
        from: PeerId,
        frame: Bytes,
    },
    Call {
        from: PeerId,
        request: Bytes,
        reply: Reply,
    },
    Open {
        from: PeerId,
        header: Bytes,
        flow: Flow,
    },
    /// A peer was not admitted, or did not admit this one: its address, and the reason in
    /// words.
    Refused {
        address: String,
        why: String,
    },
    /// The address of a possible peer, found on the local network.
    Found {
        address: String,
    },
}

/// Takes the answer to a call. If it is dropped unanswered, the caller gets a failure.
pub struct Reply(Box<dyn FnOnce(Bytes) + Send>);

impl Reply {
    pub fn new(answer: impl FnOnce(Bytes) + Send + 'static) -> Self {
        Self(Box::new(answer))
    }

    pub fn send(self, answer: Bytes) {
        (self.0)(answer);
    }
}

/// A two-way flow of frames. Each direction ends by itself. A half that is dropped before its
/// end resets it, and the other side gets [`Error::Unreachable`].
pub struct Flow {
    pub writer: Box<dyn FlowWriter>,
    pub reader: Box<dyn FlowReader>,
}

/// The sending half.
pub trait FlowWriter: Send {
    /// Sends one frame (at most [`shoal_types::wire::FRAME_BYTES_MAX`]). Waits while the
    /// receiver lags.
    fn send(&mut self, frame: Bytes) -> BoxFuture<'_, Result<()>>;

    /// Ends the flow. Returns when that has been sent.
    fn finish(self: Box<Self>) -> BoxFuture<'static, Result<()>>;
}

/// The receiving half.
pub trait FlowReader: Send {
    /// The next frame; `None` after the end. An error if the sender reset the flow or was lost.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>, Error>>;
}

/// Counters since the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TransportStats {
    pub sent_bytes: u64,
    pub received_bytes: u64,
    /// Connections that were not admitted.
    pub refused: u64,
}
