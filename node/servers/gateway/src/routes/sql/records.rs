//! Sends the updates of a job as [records](crate::record), several in one piece.
//!
//! Each piece is a write to a socket and wakes the client, which costs more than a small task.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream, Fuse};
use futures::{FutureExt, StreamExt};
use shoal_runtime::Update;
use shoal_types::Result;
use tokio::time::{Instant, timeout_at};

use crate::record::Record;
use crate::view::{ErrorView, EventView, JobView, TimedEvent};

/// How long a record waits for others. The first ones and the last one do not wait.
const WAIT_MAX: Duration = Duration::from_millis(5);

/// A piece is sent once it has so many bytes. A longer payload is not copied, and is a piece of its own.
const PIECE_BYTES: usize = 16 << 10;

/// The updates as bytes; a failure is the last record, not a broken stream.
pub(super) fn body(updates: BoxStream<'static, Result<Update>>) -> BoxStream<'static, Result<Bytes>> {
    let pieces = Pieces { updates: updates.fuse(), long_payload: None, has_begun: false };
    stream::try_unfold(pieces, async |mut pieces| Ok(pieces.next().await?.map(|piece| (piece, pieces)))).boxed()
}

struct Pieces {
    updates: Fuse<BoxStream<'static, Result<Update>>>,
    /// The payload whose head has ended the last piece.
    long_payload: Option<Bytes>,
    has_begun: bool,
}

impl Pieces {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        if let Some(payload) = self.long_payload.take() {
            return Ok(Some(payload));
        }
        let (mut piece, mut next) = (BytesMut::new(), self.updates.next().await);
        let deadline = std::mem::replace(&mut self.has_begun, true).then(|| Instant::now() + WAIT_MAX);
        while let Some(update) = next {
            for part in record_of(update).encode()? {
                match part.len() > PIECE_BYTES {
                    true => self.long_payload = Some(part),
                    false => piece.extend_from_slice(&part),
                }
            }
            next = match deadline {
                _ if self.long_payload.is_some() || piece.len() >= PIECE_BYTES => None,
                Some(deadline) => timeout_at(deadline, self.updates.next()).await.unwrap_or(None),
                None => self.updates.next().now_or_never().flatten(),
            };
        }
        Ok((!piece.is_empty()).then(|| piece.freeze()))
    }
}

fn record_of(update: Result<Update>) -> Record {
    match update {
        Ok(Update::Event(at_ms, event)) => Record::Event(TimedEvent { at_ms, event: EventView::from(&event) }),
        Ok(Update::Frame(frame)) => Record::Frame(frame),
        Ok(Update::Summary(summary)) => Record::Summary(Box::new(JobView::from(&*summary))),
        Err(error) => Record::Error(ErrorView::from(&error)),
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    #[tokio::test]
    async fn small_records_share_a_piece_and_arrive_although_nothing_follows() {
        let frames = [1, 2, PIECE_BYTES + 1, 3, 4].map(|bytes| Bytes::from(vec![7; bytes]));
        let updates = stream::iter(frames.clone()).map(|frame| Ok(Update::Frame(frame))).chain(stream::pending());
        let pieces: Vec<Bytes> = body(updates.boxed()).take(3).try_collect().await.unwrap();
        let records = frames.map(|frame| Record::Frame(frame).encode().unwrap().concat());
        assert_eq!(pieces.concat(), records.concat());
        assert_eq!(pieces[1].len(), PIECE_BYTES + 1);
    }
}
