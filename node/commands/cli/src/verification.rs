//! Shows what the verification of a job has found.

use std::time::Duration;

use shoal_gateway::Client;

use crate::program_report::tell;

/// How long a report is waited for. Its peer may have to ask others, of which one is frozen.
const REPORT_WAIT: Duration = Duration::from_secs(2);

/// Prints the warnings of verification, if an ended job has any. Returns whether its report came.
pub async fn tell_findings(client: &Client, job: &str) -> bool {
    let Ok(Ok(report)) = tokio::time::timeout(REPORT_WAIT, client.run_report(job)).await else { return false };
    for warning in report.warnings.iter().filter(|warning| warning.starts_with("verify:")) {
        tell(&format!("warning: {warning}\n"));
    }
    true
}

/// Says that the findings of a verified job could not be read.
pub fn tell_findings_unknown(job: &str) {
    tell(&format!("warning: verify: the job is verified; to learn whether a peer differed: shoal job logs {job}\n"));
}
