//! Lets the synchronous code of a task wait for asynchronous work.

use std::sync::Arc;

use futures::channel::oneshot;
use futures::future::{self, Either, FutureExt};
use shoal_types::{Error, Result};

use crate::TaskThreads;
use crate::cancellation::cancelled;

/// Blocks the thread of a task until the work is done.
///
/// In the simulator the work runs on another thread, and other tasks run during the wait. Therefore the caller must
/// use ports only inside the future, and must hold no lock that another task could need.
///
/// # Errors
/// That of the work, or [`Error::Cancelled`] as soon as the task is cancelled or its peer stops.
pub fn wait_for<T: Send + 'static>(
    threads: &Arc<dyn TaskThreads>,
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let (done, mut outcome) = oneshot::channel();
    // Cancellation is polled first, so that a cancelled task starts no work.
    let race = future::select(cancelled(), work.boxed()).map(|winner| {
        if let Either::Right((result, _)) = winner {
            drop(done.send(result));
        }
    });
    threads.block_on(race.boxed());
    outcome.try_recv().ok().flatten().unwrap_or(Err(Error::Cancelled))
}
