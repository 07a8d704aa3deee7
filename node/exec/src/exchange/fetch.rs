//! Fetches outputs from another peer.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use futures::future::{self, BoxFuture};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_ports::FrameStream;
use shoal_types::{Error, Result};
use tokio::sync::mpsc;

/// The number of frames that are read ahead from one peer.
const FRAMES_AHEAD: usize = 4;

/// Receives the frames of several outputs. An empty frame ends each output.
pub(super) struct RemoteFetch(Arc<Mutex<mpsc::Receiver<Result<Bytes>>>>);

impl RemoteFetch {
    /// Receives frames in the background, until they end or the reader is dropped.
    pub(super) fn start(frames: BoxFuture<'static, Result<FrameStream>>, fetched_bytes: Arc<AtomicU64>) -> Self {
        let (to_reader, arrived) = mpsc::channel(FRAMES_AHEAD);
        let mut frames = stream::once(frames).try_flatten().chain(stream::iter([Ok(Bytes::new())]));
        tokio::spawn(async move {
            let receive = async {
                while let Some(frame) = frames.next().await {
                    fetched_bytes.fetch_add(frame.as_ref().map_or(0, Bytes::len) as u64, Ordering::Relaxed);
                    let is_broken = frame.is_err();
                    if to_reader.send(frame).await.is_err() || is_broken {
                        break;
                    }
                }
            };
            future::select(pin!(receive), pin!(to_reader.closed())).await;
        });
        Self(Arc::new(Mutex::new(arrived)))
    }

    /// Returns the frames of the next output. The caller must have read all earlier outputs to their end.
    pub(super) fn next_output(&self) -> FrameStream {
        let arrived = Arc::clone(&self.0);
        let frames = stream::poll_fn(move |cx| {
            arrived.lock().unwrap_or_else(PoisonError::into_inner).poll_recv(cx).map(|frame| match frame {
                Some(Ok(frame)) if frame.is_empty() => None,
                Some(frame) => Some(frame),
                None => Some(Err(Error::BadFrame { what: "an exchange ended before its last output".into() })),
            })
        });
        frames.boxed()
    }
}
