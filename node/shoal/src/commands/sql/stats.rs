use shoal_cli::units;
use shoal_gateway::view::{JobView, RunReport};
use shoal_types::ProgramReport;

use super::origin::Origin;

/// Formats a query's statistics for `--stats`.
pub(super) fn format(job: &JobView, origin: &Origin, report: &RunReport) -> String {
    let rows = job.rows.map_or_else(|| "-".into(), |rows| rows.to_string());
    let tables = origin.describe().map(|tables| format!("tables       {tables}\n")).unwrap_or_default();
    let [reused, verified] = [ProgramReport::REUSED, ProgramReport::VERIFIED].map(|group| counters(report, group));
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
         {reused}{verified}{tables}",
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

/// A line with the counters of a group, if there are any.
fn counters(report: &RunReport, group: &str) -> String {
    let Some(counters) = report.counters.get(group) else { return String::new() };
    let counters: Vec<_> = counters.iter().map(|(name, count)| format!("{name}: {count}")).collect();
    format!("{group:<13}{}\n", counters.join(", "))
}
