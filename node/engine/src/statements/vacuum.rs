//! `VACUUM`: removes the files that no recent version of a table uses, and those of failed writes.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use chrono::Utc;
use shoal_types::{Error, JobPlan, Result};

use super::request::{StatementRequest, batch};
use super::undrop::delete_expired;

pub(super) const HOUR_MS: u64 = 3_600_000;

pub(super) async fn plan(
    request: &StatementRequest<'_>,
    retain_hours: Option<u64>,
    is_forced: bool,
    is_dry_run: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let name = request.name.as_sql();
    let of_table = table.snapshot.metadata.file_retention_ms().map_err(|error| {
        Error::invalid(error.to_string(), format!("name a retention: VACUUM {name} RETAIN 168 HOURS FORCE"))
    });
    let retain_ms = match retain_hours {
        None => of_table?,
        Some(hours) if is_forced || is_dry_run => hours.saturating_mul(HOUR_MS),
        Some(hours) => match (hours.saturating_mul(HOUR_MS), of_table?) {
            (asked_ms, least_ms) if asked_ms >= least_ms => asked_ms,
            (_, least_ms) => {
                return Err(Error::invalid(
                    format!(
                        "{} keeps removed files for {} hours; a shorter retention can delete the files of a write \
                         under way",
                        request.name,
                        least_ms.div_ceil(HOUR_MS)
                    ),
                    format!("if nothing else uses the table now, say VACUUM {name} RETAIN {hours} HOURS FORCE"),
                ));
            }
        },
    };
    let now_ms = Utc::now().timestamp_millis().unsigned_abs();
    let mut files = table.log.unreferenced_files(&table.snapshot, retain_ms, now_ms).await?;
    if !is_dry_run {
        files = table.log.vacuum(&table.snapshot, &files).await?;
        delete_expired(&table.log).await;
    }
    let names = StringArray::from_iter_values(files.iter().map(|file| &file.file.name));
    let bytes = Int64Array::from_iter_values(files.iter().map(|file| file.bytes.cast_signed()));
    request.answer(&batch([("file", Arc::new(names)), ("bytes", Arc::new(bytes))])?)
}
