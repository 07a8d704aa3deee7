//! Interrupts a delivery of changes when its peer has been frozen.
//!
//! Another peer may have sent newer values meanwhile. After the error, the pipe reads the sink's mark before it
//! goes on. This is no fence: what has been handed to a connection still arrives.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::RowWriter;
use shoal_types::{Error, Result};
use tokio::time::sleep;

const TICK: Duration = Duration::from_millis(200);

/// A longer time between two ticks counts as a freeze.
const GAP_MAX: Duration = Duration::from_secs(2);

/// The writer must be able to go on after a delivery that was cancelled.
pub(crate) struct StopAfterFreeze(pub(crate) Box<dyn RowWriter>);

impl RowWriter for StopAfterFreeze {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        let (mut delivery, mut tick, mut polled_at) = (self.0.deliver(rows), sleep(TICK).boxed(), Instant::now());
        std::future::poll_fn(move |context| {
            if polled_at.elapsed() > GAP_MAX {
                let error = Error::invalid("the peer stood still during a delivery", "check its machine's load");
                return Err(error).into();
            }
            polled_at = Instant::now();
            while tick.poll_unpin(context).is_ready() {
                tick = sleep(TICK).boxed();
            }
            delivery.poll_unpin(context)
        })
        .boxed()
    }

    fn unconfirmed_rows(&self) -> Option<usize> {
        self.0.unconfirmed_rows()
    }
}
