//! The frames of relays. They travel as gossip, as calls and as the headers of flows.
//!
//! ```text
//!   +--------+-------------------+---------------------+
//!   | MARKER | Envelope, postcard| the frame it carries|
//!   +--------+-------------------+---------------------+
//! ```

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::wire::FRAME_BYTES_MAX;
use shoal_types::{Error, PeerId, PeerInfo, Result, wire};

/// The first byte. Other frames begin with their version.
const MARKER: u8 = b'R';

/// What a frame means to a relay or to its users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Envelope {
    /// To a relay: pass the frame on. A call has so much time.
    Forward { to: PeerId, limit_ms: u32 },
    /// From a relay: the frame comes from that peer.
    Deliver { from: PeerId },
    /// A call between the two ends that opens a route. The answer is the receiver's [`PeerInfo`].
    Hello {
        #[serde(with = "wire::named")]
        info: Box<PeerInfo>,
        search: u64,
    },
    /// To a relay: whether the sender reaches that peer through it from now on.
    Use { peer: PeerId, is_used: bool },
    /// From a relay: it has no link to that peer.
    Lost { peer: PeerId },
    /// From a relay, in place of the answer to a call.
    Failed(#[serde(with = "wire::named")] Error),
}

impl Envelope {
    /// Whether a frame begins with an envelope.
    pub fn is_around(frame: &[u8]) -> bool {
        frame.first() == Some(&MARKER)
    }

    /// Puts a frame, perhaps an empty one, into this envelope.
    ///
    /// # Errors
    /// [`Error::BadFrame`] if the two are too long together.
    pub fn wrap(&self, content: &[u8]) -> Result<Bytes> {
        let mut frame = postcard::serialize_with_flavor(self, vec![MARKER])
            .map_err(|error| Error::bug(format!("cannot encode an envelope: {error}")))?;
        frame.extend_from_slice(content);
        match frame.len() <= FRAME_BYTES_MAX {
            true => Ok(frame.into()),
            false => Err(Error::BadFrame { what: format!("{} bytes, too many for a relay", content.len()) }),
        }
    }

    /// Splits a frame into its envelope and its content, without copying. `None` if it has no valid envelope.
    pub fn open(frame: &Bytes) -> Option<(Self, Bytes)> {
        let (envelope, content) = postcard::take_from_bytes(frame.strip_prefix(&[MARKER])?).ok()?;
        Some((envelope, frame.slice(frame.len() - content.len()..)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_comes_out_as_it_went_in_and_is_no_envelope_itself() {
        let (frame, from) = (wire::named::encode(&"a request").unwrap(), PeerId::from_bytes([1; 32]));
        let envelope = Envelope::Deliver { from };
        assert!(!Envelope::is_around(&frame) && Envelope::open(&frame).is_none());
        assert!(envelope.wrap(&vec![0; FRAME_BYTES_MAX]).is_err());
        assert_eq!(Envelope::open(&envelope.wrap(&frame).unwrap()), Some((envelope, frame)));
    }
}
