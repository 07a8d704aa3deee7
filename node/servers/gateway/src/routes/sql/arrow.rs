//! The answer as an Arrow IPC stream, which any Arrow library reads.
//!
//! Such a reader takes a stream that just ends for a shorter table. So a
//! failure after the first row breaks the chunked body, which HTTP clients
//! report, and the end mark is sent only once the job is done.

use axum::body::Body;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use shoal_runtime::Update;
use shoal_types::{Error, JobState, Result};

pub(super) const CONTENT_TYPE: &str = "application/vnd.apache.arrow.stream";

/// The end mark of an Arrow IPC stream.
const END: &[u8] = &[0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];

/// The body, once there is a first message.
///
/// # Errors
/// What fails before it: then the answer can still have the error's status.
pub(super) async fn body(updates: BoxStream<'static, Result<Update>>) -> Result<Body> {
    let mut messages = messages(updates).boxed();
    let first = messages.next().await.transpose()?;
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(messages)))
}

fn messages(updates: impl Stream<Item = Result<Update>>) -> impl Stream<Item = Result<Bytes>> {
    let ended = stream::iter([Err(Error::bug("an answer without a summary"))]);
    let messages = updates.chain(ended).filter_map(async |update| match update {
        Ok(Update::Event(..)) => None,
        Ok(Update::Frame(frame)) => Some((false, Ok(frame))),
        Ok(Update::Summary(job)) => Some((
            true,
            match job.state {
                JobState::Failed(error) => Err(error),
                JobState::Cancelled => Err(Error::Cancelled),
                JobState::Planning | JobState::Running | JobState::Done => Ok(Bytes::from_static(END)),
            },
        )),
        Err(error) => Some((true, Err(error))),
    });
    // Nothing follows the end mark or a failure.
    messages
        .scan(false, |is_over, (is_last, message)| {
            let passed = (!*is_over).then_some(message);
            *is_over |= is_last;
            futures::future::ready(passed)
        })
        .fuse()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_answer_that_fails_has_no_end_mark() {
        let frame = || Ok(Update::Frame(Bytes::from_static(b"rows")));
        let failed = [frame(), Err(Error::Cancelled), frame()];
        for updates in [failed.to_vec(), vec![frame()]] {
            let sent: Vec<_> = messages(stream::iter(updates)).collect().await;
            assert!(matches!(&sent[..], [Ok(rows), Err(_)] if rows.as_ref() == b"rows"), "{sent:?}");
        }
        assert!(body(stream::iter([Err(Error::Cancelled)]).boxed()).await.is_err());
    }
}
