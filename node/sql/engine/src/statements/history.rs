//! `DESCRIBE HISTORY`: the commits of a table, newest first.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray, TimestampMillisecondArray};
use shoal_types::{JobPlan, Result};

use super::request::{StatementRequest, batch};

pub(super) async fn plan(request: &StatementRequest<'_>, limit: Option<u64>) -> Result<JobPlan> {
    let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let commits = request.catalog.table(request.name).await?.log.history(limit).await?;
    let commits = || commits.iter();
    let times = TimestampMillisecondArray::from_iter_values(commits().map(|commit| commit.timestamp_ms));
    request.answer(&batch([
        ("version", Arc::new(Int64Array::from_iter_values(commits().map(|commit| commit.version.cast_signed())))),
        ("timestamp", Arc::new(times.with_timezone(shoal_optimizer::UTC))),
        ("operation", Arc::new(StringArray::from_iter_values(commits().map(|commit| &commit.operation)))),
        ("parameters", Arc::new(StringArray::from_iter_values(commits().map(|commit| &commit.parameters)))),
        ("metrics", Arc::new(StringArray::from_iter_values(commits().map(|commit| &commit.metrics)))),
    ])?)
}
