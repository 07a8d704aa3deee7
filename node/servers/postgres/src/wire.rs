//! The socket of a connection, with the messages that have come and the replies that wait.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use pgwire::messages::DecodeContext;
pub(crate) use pgwire::messages::PgWireFrontendMessage as Message;
use shoal_budget::Charge;
use shoal_listener::ClientStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::decode::utf8;
use crate::error::{PgError, Result, state};
use crate::replies::Replies;

/// The longest message before the client has been admitted.
pub(crate) const STARTUP_BYTES_MAX: usize = 10_000;

/// The longest message after that. The data of a COPY is read in pieces, and has no limit.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// How much is read or written at a time.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// The memory of a message, as a multiple of its length: its buffer and its decoded copy.
const DECODED_TIMES: usize = 2;

/// A message's type and length.
const HEADER_BYTES: usize = 5;

/// How long a client has to read the last error.
const CLOSING_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Wire {
    pub stream: ClientStream,
    pub replies: Replies,
    /// The memory of the message that is read or answered. It is set once the client has been admitted.
    pub charge: Option<Charge>,
    input: BytesMut,
    /// The bytes of a CopyData message that are still to come.
    copy_bytes: usize,
}

impl Wire {
    pub(crate) fn new(stream: ClientStream) -> Self {
        Self { stream, replies: Replies::default(), charge: None, input: BytesMut::new(), copy_bytes: 0 }
    }

    /// Waits for the next message, and returns its type.
    pub(crate) async fn peek(&mut self) -> Result<u8> {
        if self.input.is_empty() {
            self.charge_message(0)?;
        }
        self.fill(1).await.map(|()| if self.copy_bytes > 0 { b'd' } else { self.input[0] })
    }

    /// Reads a message. Nothing is lost if the future is dropped.
    pub(crate) async fn next(&mut self) -> Result<Message> {
        let kind = self.peek().await?;
        if kind == b'd' {
            if self.copy_bytes == 0 {
                self.copy_bytes = self.body_length(usize::MAX).await?;
                self.input.advance(HEADER_BYTES);
            }
            let piece = self.input.split_to(self.copy_bytes.min(self.input.len()));
            self.copy_bytes -= piece.len();
            return Ok(Message::CopyData(pgwire::messages::copy::CopyData::new(piece.freeze())));
        }
        let mut frame = self.frame(MESSAGE_BYTES_MAX).await?;
        if let Some(at) = b"QP".iter().position(|with_text| *with_text == kind) {
            // pgwire would replace the bytes that are not UTF-8.
            utf8(frame[HEADER_BYTES..].split(|byte| *byte == 0).nth(at).unwrap_or_default())?;
        }
        let mut context = DecodeContext::default();
        (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, false);
        let message = Message::decode(&mut frame, &context).ok().flatten();
        message.ok_or_else(|| PgError::protocol(format!("a message of type {:?} is invalid", char::from(kind))).fatal())
    }

    pub(crate) async fn password(&mut self) -> Result<String> {
        match &self.frame(STARTUP_BYTES_MAX).await?[..] {
            [b'p', _, _, _, _, password @ .., 0] => Ok(String::from_utf8_lossy(password).into_owned()),
            _ => Err(PgError::protocol("a password was expected")),
        }
    }

    /// Returns once the client has hung up. Behind a long pipeline that goes unnoticed.
    pub(crate) async fn hung_up(&mut self) -> PgError {
        match self.fill(BUFFER_BYTES).await {
            Ok(()) => std::future::pending().await,
            Err(error) => error,
        }
    }

    /// Sends the replies. Nothing is lost if the future is dropped.
    pub(crate) async fn flush(&mut self) -> Result<()> {
        while !self.replies.bytes.is_empty() {
            let written = self.stream.write(&self.replies.bytes).await.ok().filter(|written| *written > 0);
            self.replies.bytes.drain(..written.ok_or_else(gone)?);
        }
        self.replies.bytes.shrink_to(2 * BUFFER_BYTES);
        self.stream.flush().await.map_err(|_| gone())
    }

    /// Ends the connection, with the reason if there is one.
    pub(crate) async fn close(mut self, error: Option<PgError>) {
        if let Some(error) = error {
            self.replies.error(&error.fatal());
        }
        let closing = async {
            self.flush().await.ok()?;
            self.stream.shutdown().await.ok()?;
            // Unread bytes would reset the connection, and the client would not see the reason.
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.ok()
        };
        let _ = timeout(CLOSING_MAX, closing).await;
    }

    async fn frame(&mut self, bytes_max: usize) -> Result<BytesMut> {
        let length = HEADER_BYTES + self.body_length(bytes_max).await?;
        self.charge_message(length)?;
        self.fill(length).await?;
        let frame = self.input.split_to(length);
        if length > BUFFER_BYTES {
            // The large buffer goes with its message.
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(frame)
    }

    /// A refusal ends the connection, since the rest of the message stays unread.
    fn charge_message(&mut self, length: usize) -> Result<()> {
        let Some(charge) = &mut self.charge else { return Ok(()) };
        charge.resize(DECODED_TIMES * length.saturating_sub(BUFFER_BYTES)).map_err(|error| PgError::from(error).fatal())
    }

    async fn body_length(&mut self, bytes_max: usize) -> Result<usize> {
        self.fill(HEADER_BYTES).await?;
        match ((&self.input[1..]).get_u32() as usize).checked_sub(4) {
            Some(length) if length <= bytes_max => Ok(length),
            Some(length) => {
                let what = format!("a message has {length} bytes, and may have {bytes_max}");
                Err(PgError::limit(what, "send many rows with COPY FROM STDIN").fatal())
            }
            None => Err(PgError::protocol("a message has an invalid length").fatal()),
        }
    }

    async fn fill(&mut self, bytes: usize) -> Result<()> {
        while self.input.len() < bytes {
            if self.input.capacity() == self.input.len() {
                self.input.reserve(BUFFER_BYTES);
            }
            self.stream.read_buf(&mut self.input).await.ok().filter(|read| *read > 0).ok_or_else(gone)?;
        }
        Ok(())
    }
}

fn gone() -> PgError {
    PgError::new(state::CONNECTION_FAILURE, "the connection was closed").fatal()
}
