//! What processes use, as the kernel tells it under `/proc`. Where there is no
//! such directory, nothing is known of them.

use std::collections::HashMap;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

/// How long a census counts as new. All processes of the machine are looked at
/// for one, which takes milliseconds.
const CURRENT_FOR: Duration = Duration::from_millis(200);

/// How long processes are waited for that are just loading another program.
const EXEC_TIME_MAX: Duration = Duration::from_secs(2);

/// What a process group uses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Use {
    pub(crate) processes: usize,
    pub(crate) memory_bytes: u64,
}

/// The process groups of this machine, looked at for all who ask at about the same time.
#[derive(Debug, Default)]
pub(crate) struct Census(Mutex<Option<(Instant, HashMap<i32, Use>)>>);

impl Census {
    /// What a group uses. Blocks for some milliseconds at times.
    pub(crate) fn of(&self, group: Pid) -> Use {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last.as_ref().is_none_or(|(at, _)| at.elapsed() > CURRENT_FOR) {
            let groups = take();
            *last = Some((Instant::now(), groups));
        }
        last.as_ref().and_then(|(_, groups)| groups.get(&group.as_raw_pid()).copied()).unwrap_or_default()
    }
}

fn take() -> HashMap<i32, Use> {
    let mut groups: HashMap<i32, Use> = HashMap::new();
    for (_, dir) in processes() {
        let read = |name: &str| fs::read_to_string(dir.join(name)).unwrap_or_default();
        let (Some(group), Some(bytes)) = (group_of(&read("stat")), own_bytes(&read("status"))) else { continue };
        let group = groups.entry(group).or_default();
        group.processes += 1;
        group.memory_bytes += bytes;
    }
    groups
}

/// Ends every process whose working directory is `dir` or below it.
pub(crate) fn end_all_in(dir: &Path) {
    for (pid, process) in processes() {
        if fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd.starts_with(dir)) {
            // It may have ended just now.
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

/// Ends every process that a peer has started for programs below this directory, wherever
/// it works by now: at the peer's end, and before it begins again after it was killed.
pub fn end_programs(dir: &Path) {
    end_all_in(dir);
    let Ok(dir) = dir.canonicalize() else { return };
    let home = [b"HOME=", dir.as_os_str().as_bytes(), b"/"].concat();
    // Kernels of some sandboxes do not tell whether an environment is whole.
    let is_told = environment(Path::new("/proc/self")).1;
    let began = Instant::now();
    let mut unknown: Vec<_> = processes().collect();
    loop {
        unknown.retain(|(pid, process)| {
            let (variables, is_whole) = environment(process);
            let is_ours = variables.split(|byte| *byte == 0).any(|variable| variable.starts_with(&home));
            if is_ours {
                // It may have ended just now.
                let _ = kill_process(*pid, Signal::KILL);
            }
            !is_ours && !is_whole
        });
        if unknown.is_empty() || !is_told || began.elapsed() > EXEC_TIME_MAX {
            return;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// The environment of a process, and whether that is all there is to read.
/// During an `exec` it reads empty or cut off.
fn environment(process: &Path) -> (Vec<u8>, bool) {
    let Ok(variables) = fs::read(process.join("environ")) else { return (Vec::new(), true) };
    let stat = fs::read_to_string(process.join("stat")).unwrap_or_default();
    let [memory, code, start, end] = [23, 26, 50, 51].map(|number| field(&stat, number).unwrap_or(0));
    let is_whole = memory == 0 || (code != 0 && start + variables.len() as u64 == end);
    (variables, is_whole)
}

fn processes() -> impl Iterator<Item = (Pid, PathBuf)> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        Some((Pid::from_raw(pid)?, entry.path()))
    })
}

/// The process group in a `stat`.
fn group_of(stat: &str) -> Option<i32> {
    field(stat, 5)?.try_into().ok()
}

/// A field of a `stat` by its number in proc(5). The second is a name that may
/// have blanks and parentheses.
fn field(stat: &str, number: usize) -> Option<u64> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(number - 3)?.parse().ok()
}

/// The memory in a `status` that is the process's own, and no part of a file.
fn own_bytes(status: &str) -> Option<u64> {
    let kib = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        line?.trim().strip_suffix(" kB")?.parse::<u64>().ok()
    };
    Some((kib("RssAnon")? + kib("RssShmem")?) << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernels_figures_are_read() {
        assert_eq!(group_of("7 (a) b) S 1 42 42 0 -1"), Some(42));
        assert_eq!(own_bytes("Name:\ta\nRssAnon:\t     300 kB\nRssFile:\t 5 kB\nRssShmem:\t 1 kB\n"), Some(301 << 10));
        assert_eq!((group_of(""), own_bytes("Name:\tkthreadd\n")), (None, None));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_program_is_ended_while_it_loads_another() {
        use std::os::unix::process::ExitStatusExt;

        const AGAIN: &str = r#"[ "$0" = 5000 ] || exec /bin/sh -c "$AGAIN" $(($0 + 1))"#;
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap().join("home");
        for round in 0..100 {
            let mut shell = std::process::Command::new("/bin/sh");
            let mut child = shell.args(["-c", AGAIN, "0"]).env("AGAIN", AGAIN).env("HOME", &home).spawn().unwrap();
            end_programs(dir.path());
            assert_eq!(child.wait().unwrap().signal(), Some(9), "round {round}");
        }
    }

    #[test]
    fn a_group_that_is_there_uses_memory() {
        let Some(group) = group_of(&fs::read_to_string("/proc/self/stat").unwrap_or_default()) else { return };
        let found = Census::default().of(Pid::from_raw(group).unwrap());
        assert!(found.processes > 0 && found.memory_bytes > 0, "{found:?}");
    }
}
