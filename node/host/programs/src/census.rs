//! The processes of this machine, as the kernel lists them under `/proc`. Where there is no
//! such directory, the list is empty.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use crate::mark::Mark;

/// How long a snapshot counts as recent.
const RECENT_FOR: Duration = Duration::from_millis(200);

/// The pause between two snapshots. One takes about a millisecond for a hundred processes,
/// and serves all programs that have ended during the pause.
const PAUSE: Duration = Duration::from_millis(10);

/// How often one snapshot lists `/proc` while processes end under its hands.
const LISTINGS_MAX: usize = 8;

/// How long killed processes are waited for.
const DYING_TIME_MAX: Duration = Duration::from_secs(5);

/// Flags in a `stat`: the process has forked and not loaded a program; it is a kernel thread.
const PF_FORKNOEXEC: u64 = 0x40;
const PF_KTHREAD: u64 = 0x20_0000;

/// Takes snapshots of all processes, and shares each among callers that ask at about the
/// same time. Its methods block for some milliseconds.
#[derive(Debug, Default)]
pub(crate) struct Census(Mutex<Option<Arc<Snapshot>>>);

/// A live process.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) pid: Pid,
    pub(crate) stat: Stat,
    pub(crate) mark: Option<Mark>,
    working_dir: Option<PathBuf>,
}

/// What `/proc/PID/stat` says of a live process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stat {
    parent: Option<Pid>,
    pub(crate) group: Option<Pid>,
    flags: u64,
}

#[derive(Debug)]
struct Snapshot {
    began: Instant,
    ended: Instant,
    entries: Vec<Entry>,
}

impl Census {
    /// The processes that `is_wanted` chooses and their descendants, by a recent snapshot.
    pub(crate) fn find(&self, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Pid> {
        let now = Instant::now();
        self.since(now.checked_sub(RECENT_FOR).unwrap_or(now)).with_descendants(is_wanted)
    }

    /// The marks in a recent snapshot, each once.
    pub(crate) fn marks(&self) -> HashSet<Mark> {
        let now = Instant::now();
        self.since(now.checked_sub(RECENT_FOR).unwrap_or(now)).entries.iter().filter_map(|entry| entry.mark).collect()
    }

    /// Kills the processes that `is_wanted` chooses and their descendants, and waits until
    /// they are gone. Returns whether it is certain that none is left.
    pub(crate) fn kill(&self, is_wanted: impl Fn(&Entry) -> bool) -> bool {
        let began = Instant::now();
        // They may fork between a snapshot and their death, so only an empty result ends this.
        loop {
            let snapshot = self.since(Instant::now());
            let found = snapshot.with_descendants(&is_wanted);
            let refused = found.iter().filter(|pid| kill_process(**pid, Signal::KILL) == Err(Errno::PERM)).count();
            if refused == found.len() || began.elapsed() > DYING_TIME_MAX {
                return found.is_empty() && !snapshot.entries.is_empty();
            }
        }
    }

    /// A snapshot that began no earlier than `moment`.
    fn since(&self, moment: Instant) -> Arc<Snapshot> {
        loop {
            let mut last = self.0.lock();
            let pause = match &*last {
                Some(snapshot) if snapshot.began >= moment => return Arc::clone(snapshot),
                Some(snapshot) => PAUSE.saturating_sub(snapshot.ended.elapsed()),
                None => Duration::ZERO,
            };
            if pause.is_zero() {
                return Arc::clone(last.insert(Arc::new(Snapshot::take())));
            }
            drop(last);
            std::thread::sleep(pause);
        }
    }
}

impl Snapshot {
    fn take() -> Self {
        let began = Instant::now();
        let (mut listed, mut entries) = (HashSet::new(), Vec::new());
        for _ in 0..LISTINGS_MAX {
            let mut has_ended = false;
            for pid in pids().filter(|pid| listed.insert(*pid)) {
                match Stat::of(pid) {
                    Some(stat) if stat.flags & PF_KTHREAD != 0 => {}
                    Some(stat) => match Entry::of(pid, stat) {
                        Some(entry) => entries.push(entry),
                        None => has_ended = true,
                    },
                    None => has_ended = true,
                }
            }
            // A process that has just ended may have left a child that the listing missed.
            if !has_ended {
                break;
            }
        }
        Self { began, ended: Instant::now(), entries }
    }

    fn with_descendants(&self, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Pid> {
        let (mut found, mut children) = (Vec::new(), HashMap::<Pid, Vec<Pid>>::new());
        for entry in &self.entries {
            if is_wanted(entry) {
                found.push(entry.pid);
            } else if let Some(parent) = entry.stat.parent {
                children.entry(parent).or_default().push(entry.pid);
            }
        }
        let mut next = 0;
        while let Some(parent) = found.get(next).copied() {
            found.extend(children.remove(&parent).unwrap_or_default());
            next += 1;
        }
        found
    }
}

impl Entry {
    /// `None` if the process has ended meanwhile.
    fn of(pid: Pid, stat: Stat) -> Option<Self> {
        let dir = dir_of(pid);
        let (limits, working_dir) = (text(&dir.join("limits")), fs::read_link(dir.join("cwd")).ok());
        let is_there = !limits.is_empty() || Stat::of(pid).is_some();
        is_there.then(|| Self { pid, stat, mark: Mark::in_limits(&limits), working_dir })
    }

    /// Whether its working directory is `dir` or below it.
    pub(crate) fn works_in(&self, dir: &Path) -> bool {
        self.working_dir.as_ref().is_some_and(|working_dir| working_dir.starts_with(dir))
    }
}

impl Stat {
    /// `None` if the process has ended.
    pub(crate) fn of(pid: Pid) -> Option<Self> {
        Self::parse(&text(&dir_of(pid).join("stat")))
    }

    /// Whether the process still runs the program of the one that forked it.
    pub(crate) fn is_fork(&self) -> bool {
        self.flags & PF_FORKNOEXEC != 0
    }

    fn parse(stat: &str) -> Option<Self> {
        // A process whose first thread has ended shows as a zombie, but its other threads run.
        let is_zombie = matches!(field(stat, 3)?, "Z" | "X") && number(stat, 20)? <= 1;
        let pid = |at| Pid::from_raw(number(stat, at)?.try_into().ok()?);
        (!is_zombie).then_some(Self { parent: pid(4), group: pid(5), flags: number(stat, 9)? })
    }
}

/// The ids of all processes.
pub(crate) fn pids() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

pub(crate) fn dir_of(pid: Pid) -> PathBuf {
    format!("/proc/{}", pid.as_raw_pid()).into()
}

/// A file under `/proc`; empty if it cannot be read. The name of a process in it is cut after
/// 15 bytes, so it need not be UTF-8.
pub(crate) fn text(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// A numeric field of a `stat`, by its number in proc(5).
pub(crate) fn number(stat: &str, at: usize) -> Option<u64> {
    field(stat, at)?.parse().ok()
}

/// The second field is a name that may have spaces and parentheses.
fn field(stat: &str, at: usize) -> Option<&str> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(at - 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zombie_has_ended_unless_its_threads_run_on() {
        let stat = |state, threads| format!("7 (a) b) {state} 1 42 42 0 -1 64 0 0 0 0 0 0 0 0 20 0 {threads} 0");
        let live = Stat { parent: Pid::from_raw(1), group: Pid::from_raw(42), flags: PF_FORKNOEXEC };
        assert_eq!(Stat::parse(&stat("S", 1)), Some(live));
        assert_eq!(Stat::parse(&stat("Z", 2)), Some(live));
        assert_eq!((Stat::parse(&stat("Z", 1)), Stat::parse("")), (None, None));
    }
}
