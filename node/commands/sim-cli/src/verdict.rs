//! Prints a run's report, and chooses the exit code.

use std::path::Path;

use serde_json::{Value, json};
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_sim::Report;

/// Writes the run as one page of SVG.
pub(super) fn plot(report: &Report, path: &Path) -> Result<(), Failure> {
    std::fs::write(path, report.plot()).map_err(|error| Failure::file("write", path, &error))?;
    eprintln!("plot in {}", path.display());
    Ok(())
}

/// Prints the report as JSON lines. The fields of `more` are added to the last line, the verdict.
pub(super) fn lines(report: &Report, more: Value) -> Result<(), Failure> {
    let mut lines: Vec<Value> = report.json_lines().collect();
    if let (Some(Value::Object(verdict)), Value::Object(more)) = (lines.last_mut(), more) {
        verdict.insert("peak_memory_bytes".to_owned(), json!(peak_memory()));
        verdict.extend(more);
    }
    lines.iter().try_for_each(stdout::line)
}

/// The exit code for a run, which a signal may have ended early.
pub(super) fn outcome(holds: bool, signal: Option<i32>) -> Result<(), Failure> {
    match signal {
        Some(signal) => Err(Failure::signalled(signal)),
        None if holds => Ok(()),
        // The violations are already printed.
        None => Err(Failure::Silent(1)),
    }
}

/// The peak resident memory of this process, if the system reports it.
fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1024)
}
