//! The processes of one program: its shell, and all that descend from it.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::census::{Census, Entry, Stat, dir_of, number, pids, text};
use crate::folder::remove_tree;
use crate::mark::{Mark, Marks};
use crate::shared_limit::SharedLimit;

/// How long processes are waited for that are just loading another program.
const EXEC_TIME_MAX: Duration = Duration::from_secs(2);

/// Recognises the processes of one program, wherever they have gone.
///
/// The mark finds them all. Group, folder and parentage find those that have lost it, and
/// stand in where the kernel has no marks. The methods block for some milliseconds.
#[derive(Debug, Clone)]
pub(crate) struct Family {
    pub(crate) census: Arc<Census>,
    pub(crate) shared_limit: Option<Arc<SharedLimit>>,
    pub(crate) mark: Mark,
    pub(crate) folder: PathBuf,
    /// The shell, which leads the group; `None` once its id may be another process's.
    pub(crate) leader: Option<Pid>,
}

impl Family {
    /// Its processes, as of a moment ago.
    pub(crate) fn members(&self) -> Vec<Pid> {
        self.census.find(|entry| self.includes(entry))
    }

    /// Kills its processes. Returns whether it is certain that none is left.
    pub(crate) fn kill(&self) -> bool {
        self.census.kill(|entry| self.includes(entry))
    }

    /// Whether the program has left processes running beside its command. The command is
    /// the shell, and the programs that hold its input: the pipe with this inode.
    pub(crate) fn has_strays(&self, input_inode: u64) -> bool {
        let pipe = PathBuf::from(format!("pipe:[{input_inode}]"));
        let holds_input = |pid| {
            let mut open = fs::read_dir(dir_of(pid).join("fd")).into_iter().flatten().flatten();
            open.any(|file| fs::read_link(file.path()).is_ok_and(|target| target == pipe))
        };
        let is_stray = |pid| Stat::of(pid).is_some_and(|stat| stat.is_fork() || !holds_input(pid));
        self.members().into_iter().any(|pid| Some(pid) != self.leader && is_stray(pid))
    }

    fn includes(&self, entry: &Entry) -> bool {
        entry.mark == Some(self.mark)
            || self.leader.is_some() && entry.stat.group == self.leader
            || entry.works_in(&self.folder)
    }
}

/// Ends every process that a peer has started for programs below this directory, and removes
/// their folders: at the peer's end, and before it begins again after it was killed.
pub fn end_programs(dir: &Path) {
    let Ok(dir) = dir.canonicalize() else { return };
    let marks = Marks::noted_in(&dir);
    let is_marked = |entry: &Entry| marks.zip(entry.mark).is_some_and(|(marks, mark)| marks.contains(mark));
    Census::default().kill(|entry| is_marked(entry) || entry.works_in(&dir));
    kill_all_at_home_in(&dir);
    for folder in fs::read_dir(dir.join("tasks")).into_iter().flatten().flatten() {
        remove_tree(&folder.path());
    }
}

/// Kills the processes whose `HOME` is below `dir`. This finds programs without a mark.
fn kill_all_at_home_in(dir: &Path) {
    let home = [b"HOME=", dir.as_os_str().as_bytes(), b"/"].concat();
    // Kernels of some sandboxes do not tell whether an environment is whole.
    let is_told = environment(Path::new("/proc/self")).1;
    let began = Instant::now();
    let mut unknown: Vec<_> = pids().collect();
    loop {
        unknown.retain(|pid| {
            let (variables, is_whole) = environment(&dir_of(*pid));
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
    let stat = text(&process.join("stat"));
    let [memory, code, start, end] = [23, 26, 50, 51].map(|at| number(&stat, at).unwrap_or(0));
    let is_whole = memory == 0 || (code != 0 && start + variables.len() as u64 == end);
    (variables, is_whole)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_program_is_ended_while_it_loads_another() {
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
}
