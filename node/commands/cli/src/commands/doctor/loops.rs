//! Reports the last success and the last error of each background loop.

use futures::future::join_all;
use shoal_gateway::Client;
use shoal_gateway::view::{LoopView, MemberView, StatusView};
use shoal_types::Health;

use super::findings::{Finding, Grade};
use crate::{terminal, units};

/// Fewer failures in a row are normal while members come and go.
const FAILURES_MIN: u64 = 3;

/// Library peers that are asked at once.
const ASKED_AT_ONCE: usize = 16;

/// Finds nothing for a key that is not an admin's.
pub(super) async fn check(client: &Client) -> Vec<Finding> {
    let loops = client.background_loops().await.unwrap_or_default();
    let is_idle = |status: &&LoopView| status.last_success_ms.is_none() && status.last_error_ms.is_none();
    let mut findings: Vec<Finding> = loops.iter().filter(|status| !is_idle(status)).map(judge).collect();
    let idle: Vec<&str> = loops.iter().filter(is_idle).map(|status| status.name.as_str()).collect();
    if !idle.is_empty() {
        findings.push(Finding::fine("loop", format!("no round to report yet: {}", idle.join(", "))));
    }
    findings
}

/// Reports the failing loops of library peers, which have no gateway at which to run this command.
pub(super) async fn check_library_peers(client: &Client, status: &StatusView) -> Vec<Finding> {
    let is_library =
        |member: &&MemberView| !member.is_self && member.state == Health::Alive && member.gateway.is_none();
    let members: Vec<&MemberView> = status.members.iter().filter(is_library).collect();
    let mut findings = Vec::new();
    for batch in members.chunks(ASKED_AT_ONCE) {
        let checks: Vec<_> = batch.iter().map(|member| check_member(client, member)).collect();
        findings.extend(join_all(checks).await.into_iter().flatten());
    }
    findings
}

/// Finds nothing at a peer that is unreachable. Another check reports that.
async fn check_member(client: &Client, member: &MemberView) -> Vec<Finding> {
    let mut loops = client.background_loops_of(&member.id).await.unwrap_or_default();
    for status in &mut loops {
        status.name = format!("{} on {}", status.name, member.name);
    }
    loops.iter().map(judge).filter(|finding| finding.grade != Grade::Fine).collect()
}

fn judge(status: &LoopView) -> Finding {
    let mut what = match status.last_success_ms {
        Some(ms) => format!("{}: last success at {} UTC", status.name, units::time(ms)),
        None => format!("{}: no success yet", status.name),
    };
    if status.panics > 0 {
        what += &format!("; restarted after {}", units::counted(status.panics, "panic", "panics"));
    }
    if let Some((ms, error)) = status.last_error_ms.zip(status.last_error.as_ref()) {
        what += &format!("; last error at {} UTC: {}", units::time(ms), terminal::printable(error));
    }
    let is_failing = status.failures_in_a_row >= FAILURES_MIN;
    let report = "a panic is a bug in Shoal: report it with the peer's log, and restart the peer if it recurs";
    match (status.panics, is_failing) {
        (0, false) => Finding::fine("loop", what),
        (0, true) => Finding::new("loop", Grade::Odd, what, "it retries by itself; for the cause, see: shoal health"),
        (FAILURES_MIN.., true) => Finding::new("loop", Grade::Wrong, what, report),
        (1.., _) => Finding::new("loop", Grade::Odd, what, report),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loop_that_keeps_panicking_is_wrong() {
        for (panics, failures, grade) in
            [(0, 1, Grade::Fine), (0, 3, Grade::Odd), (3, 0, Grade::Odd), (3, 3, Grade::Wrong)]
        {
            let mut status = LoopView::default();
            status.panics = panics;
            status.failures_in_a_row = failures;
            status.last_error_ms = Some(0);
            status.last_error = Some("the cause".into());
            let finding = judge(&status);
            assert!(finding.grade == grade && finding.what.ends_with("the cause"), "{finding:?}");
        }
    }
}
