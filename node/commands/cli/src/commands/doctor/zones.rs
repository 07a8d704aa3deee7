//! Says how many failures the mesh tolerates, and what would let it survive the loss of a zone.

use shoal_gateway::view::PlacementReport;

use super::findings::{Finding, Grade};
use crate::fault_tolerance;

/// Gives advice only, which never changes the exit code.
pub(super) fn check(report: &PlacementReport) -> Vec<Finding> {
    let mut findings = vec![Finding::fine("failures", fault_tolerance::summary(report))];
    for advice in fault_tolerance::advice(report) {
        findings.push(Finding::new("zones", Grade::Odd, advice.what, advice.remedy));
    }
    findings
}
