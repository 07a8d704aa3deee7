//! One process: how it begins, and how all of it ends.

use std::os::fd::AsFd;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use shoal_ports::Program;
use shoal_types::{Error, Result};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};

use crate::family::Family;
use crate::folder::Folder;
use crate::limits::LOOK_EVERY;
use crate::messages::describe;
use crate::watchdog::Watchdog;

/// Holds a command back until a first line of input says that it is marked, and that the
/// watchdog knows of it. If the peer dies before, the input ends, and the command never begins.
const GATE: &str = "read -r _ || exit; ";

/// Run before each command: no core dumps are left, and the kernel ends programs
/// before peers where memory runs out.
const PREPARE: &str = "ulimit -c 0; { echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null; ";

/// Where commands are looked for where the peer itself has no `PATH`.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The last bytes of its standard error that are kept of a program, and those that an
/// error repeats.
pub(crate) const STDERR_BYTES: usize = 64 << 10;
const LAST_WORDS_BYTES: usize = 8 << 10;

/// A process that leads a group. Dropping it kills the group at once, and the rest of its
/// family with its folder.
#[derive(Debug)]
pub(crate) struct Process {
    group: Pid,
    is_over: bool,
    watchdog: Arc<Watchdog>,
    // They go in this order, after the group.
    child: Child,
    folder: Folder,
}

/// The ends of its pipes.
pub(crate) struct Pipes {
    pub(crate) stdin: ChildStdin,
    pub(crate) stdout: ChildStdout,
    pub(crate) stderr: ChildStderr,
}

impl Process {
    pub(crate) fn start(program: &Program, folder: Folder, watchdog: &Arc<Watchdog>) -> Result<(Self, Pipes)> {
        let mut process = Self::spawn(program, folder, Stdio::piped(), watchdog)?;
        let pipes = (process.child.stdin.take(), process.child.stdout.take(), process.take_stderr());
        let (Some(stdin), Some(stdout), Some(stderr)) = pipes else { return Err(Error::bug("a program has no pipes")) };
        Self::open_gate(&stdin);
        Ok((process, Pipes { stdin, stdout, stderr }))
    }

    /// Starts the shell, which waits for [`Process::open_gate`].
    pub(crate) fn spawn(program: &Program, folder: Folder, input: Stdio, watchdog: &Arc<Watchdog>) -> Result<Self> {
        let failed = |why: &str| {
            let hint = "the machine may have too many processes, or no /bin/sh";
            Error::invalid(format!("{} cannot be started: {why}", describe(program)), hint)
        };
        let path = std::env::var_os("PATH").unwrap_or_else(|| PATH.into());
        let child = Command::new("/bin/sh")
            .arg("-c")
            .arg(format!("{GATE}{PREPARE}{}", program.command))
            .current_dir(folder.path())
            .env_clear()
            .env("PATH", path)
            .env("LANG", "C.UTF-8")
            .env("HOME", folder.path())
            .env("TMPDIR", folder.path())
            .envs(program.environment.iter().map(|(name, value)| (name, value)))
            .process_group(0)
            .kill_on_drop(true)
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| failed(&error.to_string()))?;
        let group =
            child.id().and_then(|pid| Pid::from_raw(pid.cast_signed())).ok_or_else(|| failed("it has no id"))?;
        folder.family().mark.put_on(group);
        watchdog.began(group);
        Ok(Self { group, is_over: false, watchdog: watchdog.clone(), child, folder })
    }

    /// Lets the command begin.
    pub(crate) fn open_gate(input: impl AsFd) {
        // The pipe is empty, so this does not wait. It fails if the shell has refused the
        // command, which its exit code tells.
        let _ = rustix::io::write(input, b"\n");
    }

    pub(crate) fn take_stderr(&mut self) -> Option<ChildStderr> {
        self.child.stderr.take()
    }

    /// Its working directory.
    pub(crate) fn folder(&self) -> &Folder {
        &self.folder
    }

    pub(crate) fn folder_mut(&mut self) -> &mut Folder {
        &mut self.folder
    }

    /// It and all that it has started.
    pub(crate) fn family(&self) -> Family {
        Family { leader: (!self.is_over).then_some(self.group), ..self.folder.family().clone() }
    }

    /// Waits until the command has ended, and ends what it has left in its group.
    pub(crate) async fn ended(&mut self) -> Result<ExitStatus> {
        let group = self.group;
        // It is looked at before its id is given up, which may then be another's.
        let wait = move || waitid(WaitId::Pid(group), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).map(drop);
        let failed = |error: std::io::Error| Error::invalid(format!("cannot wait for a program: {error}"), "");
        // The runtime's blocking threads are few, and serve the disk. Long-lived programs would take them all.
        let (tell, ended) = tokio::sync::oneshot::channel();
        std::thread::Builder::new().name("shoal-wait".into()).spawn(move || tell.send(wait())).map_err(failed)?;
        // Whatever fails here, the wait below tells.
        let _ = ended.await;
        self.end();
        self.child.wait().await.map_err(failed)
    }

    /// Ends what has left the group.
    pub(crate) async fn end_strays(&self) {
        let family = self.family();
        // An error means that this process is ending itself.
        let _ = tokio::task::spawn_blocking(move || family.kill()).await;
    }

    /// Once the command has ended, ends what it has started, which may hold its pipes open.
    /// Unlike [`Process::ended`] it polls, so dropping it leaves no thread waiting.
    pub(crate) async fn end_orphans(&mut self) {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
        while matches!(waitid(WaitId::Pid(self.group), options), Ok(None)) {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.end();
        self.end_strays().await;
    }

    fn end(&mut self) {
        if !std::mem::replace(&mut self.is_over, true) {
            // There may be nobody left.
            let _ = kill_process_group(self.group, Signal::KILL);
            self.watchdog.ended(self.group);
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// The end of what a program writes to its standard error.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tail(Arc<Mutex<Vec<u8>>>);

impl Tail {
    /// Reads to the end, or until it is dropped.
    pub(crate) async fn follow(&self, mut stderr: impl AsyncRead + Unpin) {
        let mut piece = [0; 4096];
        while let Ok(bytes @ 1..) = stderr.read(&mut piece).await {
            self.push(&piece[..bytes]);
        }
    }

    pub(crate) fn push(&self, bytes: &[u8]) {
        let mut kept = self.0.lock();
        kept.extend_from_slice(bytes);
        let beyond = kept.len().saturating_sub(STDERR_BYTES);
        kept.drain(..beyond);
    }

    /// What is kept.
    pub(crate) fn text(&self) -> String {
        self.last(STDERR_BYTES)
    }

    /// The end of it, for an error.
    pub(crate) fn last_words(&self) -> String {
        self.last(LAST_WORDS_BYTES)
    }

    /// At most so many bytes, from the beginning of a line if that is not all.
    fn last(&self, most: usize) -> String {
        let kept = self.0.lock();
        let end = &kept[kept.len().saturating_sub(most)..];
        let cut = if end.len() < most { 0 } else { end.iter().position(|byte| *byte == b'\n').unwrap_or(0) };
        String::from_utf8_lossy(&end[cut..]).trim().to_owned()
    }

    /// Like [`Tail::last`], without a last line that is still being written.
    pub(crate) fn whole_lines(&self, most: usize) -> String {
        let mut kept = self.0.lock().clone();
        let (most, bytes) = (most.min(STDERR_BYTES), kept.len());
        kept.truncate(kept.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        let most = most.saturating_sub(bytes - kept.len());
        Self(Arc::new(Mutex::new(kept))).last(most)
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_does_not_begin_if_its_peer_dies_before_the_watchdog_knows_of_it() {
        let mut shell = std::process::Command::new("/bin/sh");
        let output = shell.args(["-c", &format!("{GATE}echo begun")]).stdin(Stdio::null()).output().unwrap();
        assert!(output.stdout.is_empty() && !output.status.success(), "{output:?}");
    }
}
