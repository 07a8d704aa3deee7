//! Ends the programs of a peer that is killed.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::OnceLock;

use parking_lot::Mutex;
use rustix::process::Pid;

use crate::census;
use crate::mark::Marks;

/// Reads process groups from its standard input, and kills them when that ends: the
/// peer is dead. Then it kills the processes whose limits match `$1`, in several rounds, since
/// they may fork meanwhile.
const SCRIPT: &str = r#"
groups=
while read -r what group; do
  case $what in
    began) groups="$groups $group" ;;
    ended)
      left=
      for known in $groups; do [ "$known" = "$group" ] || left="$left $known"; done
      groups=$left ;;
  esac
done
for group in $groups; do kill -9 "-$group"; done
for round in 1 2 3 4 5; do
  for limits in $(grep -ls "$1" /proc/[0-9]*/limits); do
    pid=${limits#/proc/}
    kill -9 "${pid%/limits}"
  done
done
"#;

/// A process that outlives this one, and then kills the programs that it has left. It
/// hears of the end by a pipe, which the kernel closes however a process ends. It is
/// started with the first program.
#[derive(Debug)]
pub(crate) struct Watchdog {
    marks: Marks,
    pipe: OnceLock<Option<Mutex<ChildStdin>>>,
}

impl Watchdog {
    pub(crate) fn new(marks: Marks) -> Self {
        Self { marks, pipe: OnceLock::new() }
    }

    pub(crate) fn began(&self, group: Pid) {
        self.tell("began", group);
    }

    /// To be told before the id can be another's.
    pub(crate) fn ended(&self, group: Pid) {
        self.tell("ended", group);
    }

    fn tell(&self, what: &str, group: Pid) {
        if let Some(pipe) = self.pipe.get_or_init(|| start(self.marks)) {
            let mut pipe = pipe.lock();
            // If it was killed, this peer does without.
            let _ = pipe.write_all(format!("{what} {}\n", group.as_raw_pid()).as_bytes());
        }
    }
}

fn start(marks: Marks) -> Option<Mutex<ChildStdin>> {
    if census::pids().next().is_none() {
        tracing::warn!("this system has no /proc: programs have no limit on memory, and their daemons are not ended");
    }
    let child = Command::new("/bin/sh")
        .args(["-c", SCRIPT, "watchdog", &marks.pattern()])
        .current_dir("/")
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        // Signals for the peer's group are not for it.
        .process_group(0)
        .spawn();
    if let Err(error) = &child {
        tracing::warn!(%error, "if this peer is killed, its programs may run on until it starts again");
    }
    child.ok()?.stdin.take().map(Mutex::new)
}
