use shoal_cli::units;
use shoal_gateway::view::JobView;

use super::origin::Origin;

/// Formats a query's statistics for `--stats`.
pub(super) fn format(job: &JobView, origin: &Origin) -> String {
    let rows = job.rows.map_or_else(|| "-".into(), |rows| rows.to_string());
    let tables = origin.describe().map(|tables| format!("tables       {tables}\n")).unwrap_or_default();
    format!(
        "job          {}\n\
         time         {}\n\
         stages       {}\n\
         tasks        {}\n\
         reruns       {}\n\
         rows         {rows}\n\
         fingerprint  {}\n\
         read         {} where it lay, {} from other peers\n\
         exchanged    {}\n\
         {tables}",
        job.id,
        units::duration(job.elapsed_ms),
        job.stages.len(),
        job.tasks(),
        job.reruns(),
        job.fingerprint.as_deref().unwrap_or("-"),
        units::bytes(job.scanned_local_bytes),
        units::bytes(job.scanned_remote_bytes),
        units::bytes(job.fetched_bytes),
    )
}
