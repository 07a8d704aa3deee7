//! Moves the logs that a start finds into the database, and refuses logs that have lost acknowledged records.

use std::cmp::Reverse;
use std::io::{self, ErrorKind};

use shoal_ports::Disk;
use shoal_types::Result;

use super::database::{self, Database, damaged};
use super::log::{self, RecoveredLog};
use super::log_end::{self, LogEnd};
use crate::health::Health;

pub(super) const LOG_FILES: [&str; 2] = ["registers.0.log", "registers.1.log"];

/// An empty file that exists once a start has dropped the last record of a log, although that was acknowledged.
const TORN_FILE: &str = "registers.torn";

/// Replays the logs, which must reach their `ends`. Returns the last generation that the database then has.
pub(super) fn replay(disk: &dyn Disk, health: &Health, database: &Database, ends: &[LogEnd]) -> Result<u64> {
    let complain = |error: io::Error| health.error("cannot open the registers' logs", &error);
    let checkpointed = database.checkpointed()?;
    let mut logs: Vec<(&str, RecoveredLog)> = Vec::new();
    for name in LOG_FILES {
        match disk.open(name, false).and_then(|file| log::read(&*file, checkpointed)) {
            Ok(log) => logs.extend(log.map(|log| (name, log))),
            // The ends tell whether it is needed.
            Err(error) if error.kind() == ErrorKind::NotFound && (checkpointed == 0 || !ends.is_empty()) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(damaged(name, "the file is missing, and with it the latest promises"));
            }
            Err(error) if error.kind() == ErrorKind::InvalidData => return Err(damaged(name, &error.to_string())),
            Err(error) => return Err(complain(error)),
        }
    }
    // Releases before 0.7.0 used the generation of an empty log again.
    logs.sort_by_key(|(_, log)| (log.generation, Reverse(log.records)));
    logs.dedup_by_key(|(_, log)| log.generation);
    for (generation, (_, log)) in (checkpointed..).zip(&logs) {
        if log.generation != generation + 1 {
            let why = format!("it ends with log {generation}, and the next one that is there is {}", log.generation);
            return Err(damaged(database::FILE, &why));
        }
    }
    let mut is_torn = false;
    for end in ends.iter().filter(|end| end.generation > checkpointed) {
        is_torn |= lacks_last_record(&logs, *end)?;
    }
    if is_torn {
        disk.open(TORN_FILE, true).map_err(complain)?;
    }
    // Also for a database that the last process had renamed just before it ended.
    disk.sync_dir("").map_err(complain)?;
    for (_, log) in &logs {
        database.checkpoint_below_the_reserve(&log.rows, log.generation)?;
    }
    Ok(checkpointed + logs.len() as u64)
}

/// Whether the very last record of all logs is lost. Any greater loss is an error.
fn lacks_last_record(logs: &[(&str, RecoveredLog)], end: LogEnd) -> Result<bool> {
    let LogEnd { generation, records } = end;
    let Some(at) = logs.iter().position(|(_, log)| log.generation == generation) else {
        return Err(damaged(&LOG_FILES.join(" or "), &format!("log {generation} is missing or has no valid header")));
    };
    let ((name, log), is_latest) = (&logs[at], at + 1 == logs.len());
    let error = || damaged(name, &format!("the log has {} of its {records} records", log.records));
    match records.saturating_sub(log.records) {
        0 => Ok(false),
        1 if is_latest => Ok(true),
        _ if is_latest => Err(error().with_hint(format!(
            "{}. It can also go on without its latest writes: delete the file '{}'",
            database::REMEDY,
            log_end::FILE
        ))),
        _ => Err(error()),
    }
}

/// Decides about a lost last record. It counts as a torn write unless `has_other_voters`, who rely on each vote.
pub(crate) fn check_torn_end(
    disk: &dyn Disk,
    health: &Health,
    has_other_voters: impl FnOnce() -> Result<bool>,
) -> Result<()> {
    let complain = |error: io::Error| health.error("cannot open the registers' logs", &error);
    if !disk.list("").map_err(complain)?.iter().any(|name| name == TORN_FILE) {
        return Ok(());
    }
    if has_other_voters()? {
        return Err(damaged(&LOG_FILES.join(" or "), "the last record of the log is lost").with_hint(
            "check the disk, and wait until 'shoal status' at another member shows no other member as dead; then \
             delete the file 'identity' in the data directory and start again, to join as a new member. The others \
             hold what it held",
        ));
    }
    tracing::warn!("the last record of the registers' log was damaged, and was dropped as a torn write");
    disk.remove(TORN_FILE).map_err(complain)
}
