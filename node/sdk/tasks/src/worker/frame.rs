//! The frames on the socket between a peer and its worker.
//!
//! ```text
//!   kind, 1 byte | channel, 8 bytes | length, 4 bytes | payload
//! ```

use std::io::{self, ErrorKind, Read, Write};

use bytes::{Buf, Bytes};

/// The longest payload. Any chunk fits, so chunks are never reassembled.
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 << 20;

const HEADER_BYTES: usize = 13;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: Kind,
    pub(super) channel: u64,
    pub(super) payload: Bytes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Open,
    /// A piece of a message that continues in the next frame.
    Part,
    /// A message, or its last piece.
    Message,
    /// Ends a sequence of messages.
    End,
    /// Carries an error in place of the next message.
    Failure,
    /// Reports how many bytes the receiver has consumed.
    Credit,
    /// Asks the other side to stop its work and to close the channel.
    Cancel,
    Close,
}

impl Kind {
    pub(super) const ALL: [Self; 8] =
        [Self::Open, Self::Part, Self::Message, Self::End, Self::Failure, Self::Credit, Self::Cancel, Self::Close];
}

impl Frame {
    pub(super) fn write(&self, output: &mut impl Write) -> io::Result<()> {
        output.write_all(&[self.kind as u8])?;
        output.write_all(&self.channel.to_le_bytes())?;
        output.write_all(&(self.payload.len() as u32).to_le_bytes())?;
        output.write_all(&self.payload)
    }

    pub(super) fn read(input: &mut impl Read) -> io::Result<Self> {
        let mut header = [0; HEADER_BYTES];
        input.read_exact(&mut header)?;
        let mut header = &header[..];
        let kind = *Kind::ALL.get(usize::from(header.get_u8())).ok_or(ErrorKind::InvalidData)?;
        let channel = header.get_u64_le();
        let length = header.get_u32_le() as usize;
        if length > PAYLOAD_BYTES_MAX {
            return Err(ErrorKind::InvalidData.into());
        }
        let mut payload = Vec::with_capacity(length);
        if input.take(length as u64).read_to_end(&mut payload)? < length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(Self { kind, channel, payload: payload.into() })
    }

    /// The share of its channel's window that the frame takes. Empty frames also occupy memory.
    pub(super) fn cost(&self) -> u64 {
        self.payload.len() as u64 + 64
    }
}
