//! `VACUUM`: removes the files that no recent version of a table uses, and those of failed writes.

use std::sync::Arc;

use arrow::array::{Int64Array, StringArray};
use shoal_arrow::wall_clock;
use shoal_types::{Error, ErrorCode, JobPlan, Result};

use super::request::{StatementRequest, batch};
use super::undrop::delete_expired;

pub(super) async fn plan(
    request: &StatementRequest<'_>,
    retain_ms: Option<u64>,
    is_forced: bool,
    is_dry_run: bool,
) -> Result<JobPlan> {
    let table = request.catalog.table(request.name).await?;
    let name = request.name.as_sql();
    let of_table = table.snapshot.metadata.file_retention_ms().map_err(|error| {
        Error::invalid(error.to_string(), format!("name a retention: VACUUM {name} RETAIN 168 HOURS FORCE"))
    });
    let retain_ms = match retain_ms {
        None => of_table?,
        Some(asked_ms) if is_forced || is_dry_run => asked_ms,
        Some(asked_ms) => match of_table? {
            least_ms if asked_ms >= least_ms => asked_ms,
            least_ms => {
                return Err(Error::invalid(
                    format!(
                        "{} keeps removed files for {} hours; \
                         a shorter retention can delete the files of a write under way",
                        request.name,
                        hours(least_ms)
                    ),
                    format!(
                        "if nothing else uses the table now, say VACUUM {name} RETAIN {} HOURS FORCE",
                        hours(asked_ms)
                    ),
                )
                .with_code(ErrorCode::ShortRetention));
            }
        },
    };
    let now_ms = wall_clock::expiry_ms();
    let mut files = table.log.unreferenced_files(&table.snapshot, retain_ms, now_ms).await?;
    if !is_dry_run {
        files = table.log.vacuum(&table.snapshot, &files).await?;
        delete_expired(&table.log).await;
    }
    let names = StringArray::from_iter_values(files.iter().map(|file| &file.file.name));
    let bytes = Int64Array::from_iter_values(files.iter().map(|file| file.bytes.cast_signed()));
    request.answer(&batch([("file", Arc::new(names)), ("bytes", Arc::new(bytes))])?)
}

/// Rounds up to thousandths of an hour.
fn hours(ms: u64) -> f64 {
    ms.div_ceil(3_600) as f64 / 1_000.0
}
