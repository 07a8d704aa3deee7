//! The threads that talk to other stores.
//!
//! They are apart from the engine's, so that no connection times out behind a busy task, and
//! from the peer's, so that no download delays a heartbeat.

use std::sync::OnceLock;

use futures::future::{BoxFuture, FutureExt};
use shoal_types::{Error, Result};
use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

/// The process's runtime for remote files. It starts at the first request.
pub(crate) fn runtime() -> Result<&'static Runtime> {
    static RUNTIME: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
    let runtime = RUNTIME.get_or_init(|| Builder::new_multi_thread().thread_name("shoal-remote").enable_all().build());
    runtime.as_ref().map_err(|error| Error::invalid(format!("no threads for remote files: {error}"), ""))
}

/// Starts `work` at once. Dropping the returned future cancels it.
pub(crate) fn start<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> BoxFuture<'static, Result<T>> {
    let task = runtime().map(|runtime| AbortOnDropHandle::new(runtime.spawn(work.in_current_span())));
    async move { task?.await.map_err(|_| Error::bug("the client of a remote store panicked"))? }.boxed()
}

/// Like [`start`], once the returned future is polled.
pub(crate) fn run<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> BoxFuture<'static, Result<T>> {
    async move { start(work).await }.boxed()
}
