//! The async runtime and its threads.

use std::time::Duration;

use crate::failure::Failure;

/// The most blocking threads. Calls to a disk that hangs may hold some 200 of them, and the rest do other work.
const BLOCKING_THREADS_MAX: usize = 256;

/// How long an idle blocking thread is kept. The threads take calls in turn, so with a longer time a light load would
/// keep all threads of the largest burst, each with pages of the allocator that no other thread can use.
const BLOCKING_IDLE: Duration = Duration::from_millis(100);

/// Builds the runtime for everything except queries, which run on the engine's own.
pub fn async_runtime() -> Result<tokio::runtime::Runtime, Failure> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(cores().clamp(2, 8))
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .thread_keep_alive(BLOCKING_IDLE)
        .thread_name("shoal")
        .enable_all()
        .build()
        .map_err(|error| Failure::request(format!("cannot start threads: {error}"), ""))
}

/// The number of cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
