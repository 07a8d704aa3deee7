//! Shows what the programs of a job wrote and reported besides their output.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write as _;

use shoal_gateway::view::RunReport;
use shoal_types::{ProgramLog, ProgramReport};

use crate::units::{count, counted};

/// Writes to stderr, whose reader may be gone.
pub fn tell(text: &str) {
    let _ = std::io::stderr().write_all(text.as_bytes());
}

/// The logs of processes, equal ones once. `written` is how many there were.
pub fn logs_text(logs: &[ProgramLog], written: u64) -> String {
    let mut by_text: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for log in logs {
        by_text.entry(&log.text).or_default().push(&log.program);
    }
    let mut groups: Vec<_> = by_text.into_iter().map(|(text, programs)| (programs[0], programs.len(), text)).collect();
    groups.sort_unstable();
    let mut whole = String::new();
    for (program, processes, text) in groups {
        let others = if processes > 1 { format!(", and {} more", count(processes as u64 - 1)) } else { String::new() };
        let _ = writeln!(whole, "==> {program}{others} <==\n{text}");
    }
    if let lost @ 1.. = written.saturating_sub(logs.len() as u64) {
        let _ = writeln!(whole, "warning: the standard error of {} is not kept", counted(lost, "process", "processes"));
    }
    whole
}

/// Statuses, counters, warnings and failed items, a line each.
pub fn report_text(report: &RunReport) -> String {
    let mut lines = Vec::new();
    for (status, processes) in &report.statuses {
        lines.push(format!("status: {status} ({})", counted(*processes, "process", "processes")));
    }
    for (group, counters) in &report.counters {
        if let (ProgramReport::REUSED, Some(reused), Some(all), 2) =
            (group.as_str(), counters.get("processes"), counters.get("processes in all"), counters.len())
        {
            let all = counted(all.unsigned_abs(), "process", "processes");
            lines.push(format!("reused the results of {} of {all}", count(reused.unsigned_abs())));
            continue;
        }
        lines.extend(counters.iter().map(|(name, sum)| format!("counter: {group}, {name} = {sum}")));
    }
    if report.skipped > 0 {
        lines.push(format!("skipped {} with output from before", counted(report.skipped, "item", "items")));
    }
    if report.retries > 0 {
        lines.push(format!("{} after failures", counted(report.retries, "retry", "retries")));
    }
    lines.extend(report.warnings.iter().map(|warning| format!("warning: {warning}")));
    if report.dropped > 0 {
        let more = if report.dropped > report.dropped_files.len() as u64 { ", …" } else { "" };
        let (files, names) = (counted(report.dropped, "file", "files"), report.dropped_files.join(", "));
        lines.push(format!("warning: deleted {files} that programs left in their working directories: {names}{more}"));
        lines.push("hint: --collect . keeps all files".to_owned());
    }
    lines.extend(report.failures.iter().map(|failure| format!("failed: {}: {}", failure.item, failure.reason)));
    if let unlisted @ 1.. = report.failed.saturating_sub(report.failures.len() as u64) {
        lines.push(format!("failed: {} more", count(unlisted)));
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_logs_are_shown_once_and_lost_ones_are_counted() {
        let log = |program: &str, text: &str| ProgramLog { program: program.into(), text: text.into() };
        assert_eq!(
            logs_text(&[log("a", "same"), log("c", "other"), log("b", "same")], 5),
            "==> a, and 1 more <==\nsame\n==> c <==\nother\nwarning: the standard error of 2 processes is not kept\n"
        );
        assert_eq!(logs_text(&[], 0) + &report_text(&RunReport::default()), "");
    }
}
