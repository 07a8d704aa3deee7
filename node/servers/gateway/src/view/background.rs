use serde::{Deserialize, Serialize};
use shoal_messages::LoopReport;
use shoal_runtime::LoopStatus;

/// A background loop of a peer. The fields are those of [`LoopStatus`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LoopView {
    pub name: String,
    pub last_success_ms: Option<u64>,
    pub last_error_ms: Option<u64>,
    pub last_error: Option<String>,
    pub failures_in_a_row: u64,
    pub panics: u64,
}

impl LoopView {
    pub(crate) fn of_report(report: LoopReport) -> Self {
        let LoopReport { name, last_success_ms, last_error_ms, last_error, failures_in_a_row, panics } = report;
        Self { name, last_success_ms, last_error_ms, last_error, failures_in_a_row, panics }
    }
}

impl From<LoopStatus> for LoopView {
    fn from(status: LoopStatus) -> Self {
        let LoopStatus { name, last_success_ms, last_error_ms, last_error, failures_in_a_row, panics, .. } = status;
        Self { name: name.into(), last_success_ms, last_error_ms, last_error, failures_in_a_row, panics }
    }
}
