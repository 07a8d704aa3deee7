//! Time limits that end a stalled transfer, and spare a slow one.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, Either, FutureExt, select};
use parking_lot::Mutex;
use shoal_cluster::common::node::Node;
use shoal_ports::FlowReader;
use shoal_types::{Error, Result};

use crate::chunks::Chunks;

/// Progress extends a time limit to so many times its length at most.
const EXTENDED_TIMES_MAX: u32 = 60;

/// When a peer last took a frame of a long chunk, or acknowledged a chunk.
#[derive(Default)]
pub(super) struct SendProgress(Mutex<Duration>);

impl SendProgress {
    pub(super) fn last(&self) -> Duration {
        *self.0.lock()
    }

    pub(super) fn note(&self, now: Duration) {
        *self.0.lock() = now;
    }
}

impl Chunks {
    /// Awaits a send until its peer has made no progress for `limit`. Chunks wait behind each other, so all count.
    pub(super) async fn send_until_stalled(
        &self,
        progress: &SendProgress,
        limit: Duration,
        send: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let (clock, mut send) = (&self.ports.clock, pin!(send));
        let began = clock.now();
        let mut deadline = began + limit;
        loop {
            if let Either::Left((sent, _)) = select(&mut send, clock.sleep(deadline.saturating_sub(clock.now()))).await
            {
                return sent;
            }
            let extended = (progress.last() + limit).min(began + limit * EXTENDED_TIMES_MAX);
            if extended <= deadline {
                return Err(Error::Timeout {
                    what: "sending a chunk".into(),
                    ms: (deadline - began).as_millis() as u64,
                });
            }
            deadline = extended;
        }
    }

    /// Gives each frame of a flow a time limit.
    pub(super) fn read_until_stalled(&self, reader: Box<dyn FlowReader>, limit: Duration) -> Box<dyn FlowReader> {
        Box::new(TimedReader { node: self.node.clone(), reader, limit })
    }
}

struct TimedReader {
    node: Arc<Node>,
    reader: Box<dyn FlowReader>,
    limit: Duration,
}

impl FlowReader for TimedReader {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Bytes>>> {
        self.node.timeout("fetching a chunk", self.limit, self.reader.next()).boxed()
    }
}
