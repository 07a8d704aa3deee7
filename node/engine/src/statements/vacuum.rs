//! `VACUUM`: removes the files that no recent version of a table uses, and those of failed writes.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use chrono::Utc;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Error, JobPlan, Result};

use super::request::{StatementRequest, batch};

/// The table property that says how long removed files stay.
pub(super) const RETENTION: &str = "delta.deletedFileRetentionDuration";

/// Delta's default for it.
const RETAIN_HOURS: u64 = 7 * 24;

/// The files that are removed at the same time.
const REMOVALS_AT_ONCE: usize = 16;

pub(super) async fn plan(
    request: &StatementRequest<'_>,
    retain_hours: Option<u64>,
    is_dry_run: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let hours = match (retain_hours, table.snapshot.metadata.properties.get(RETENTION)) {
        (Some(hours), _) => hours,
        (None, None) => RETAIN_HOURS,
        (None, Some(interval)) => hours_of(interval).ok_or_else(|| {
            Error::invalid(format!("{RETENTION} is '{interval}', which is not understood"), "say RETAIN 168 HOURS")
        })?,
    };
    let now_ms = Utc::now().timestamp_millis().unsigned_abs();
    let files = table.log.unreferenced_files(&table.snapshot, hours.saturating_mul(3_600_000), now_ms).await?;
    if !is_dry_run {
        let store = request.catalog.store()?;
        let removals: Vec<_> = files.iter().map(|file| store.remove(file)).collect();
        stream::iter(removals).buffer_unordered(REMOVALS_AT_ONCE).try_collect::<()>().await?;
    }
    let names = StringArray::from_iter_values(files.iter().map(|file| &file.file.name));
    let bytes = Int64Array::from_iter_values(files.iter().map(|file| file.bytes.cast_signed()));
    request.answer(&batch([("file", Arc::new(names)), ("bytes", Arc::new(bytes))])?)
}

/// Reads `interval 30 days`.
fn hours_of(interval: &str) -> Option<u64> {
    let interval = interval.to_ascii_lowercase();
    let (count, unit) = interval.trim().trim_start_matches("interval").trim().split_once(' ')?;
    let (_, hours) =
        [("hour", 1), ("day", 24), ("week", 168)].into_iter().find(|(name, _)| unit.trim_end_matches('s') == *name)?;
    count.parse::<u64>().ok()?.checked_mul(hours)
}
