//! Turns the panics of the `parquet` crate's decoders into errors. They index a page by the lengths that it claims.

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::{Stream, StreamExt};
use parquet::errors::ParquetError;

/// Returns the batches of a decoder. A panic ends them with an error.
pub fn guarded_batches<T, E: From<ParquetError>>(
    batches: impl Iterator<Item = Result<T, E>>,
) -> impl Iterator<Item = Result<T, E>> {
    let mut batches = Some(batches);
    std::iter::from_fn(move || {
        catch_unwind(AssertUnwindSafe(|| batches.as_mut()?.next())).unwrap_or_else(|_| {
            batches = None;
            Some(Err(damaged()))
        })
    })
}

/// Like [`guarded_batches`], for a decoder that fetches its pages.
pub fn guarded_stream<T, E: From<ParquetError>>(
    batches: impl Stream<Item = Result<T, E>>,
) -> impl Stream<Item = Result<T, E>> {
    AssertUnwindSafe(batches).catch_unwind().map(|batch| batch.unwrap_or_else(|_| Err(damaged())))
}

fn damaged<E: From<ParquetError>>() -> E {
    ParquetError::General("a page cannot be decoded, so the file is damaged".into()).into()
}
