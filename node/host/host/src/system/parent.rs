//! What this process has to do with others.

use std::time::Duration;
use std::{io, thread};

use rustix::process::{Pid, Signal, getpid, getppid, kill_process, setsid};
use shoal_types::{Error, Result};

/// How often a process looks for its parent, where the kernel sends no signal.
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// Has this process killed once its parent, which is `pid`, is gone, however it went.
/// Nothing acknowledged is lost by that.
pub fn end_with_parent(pid: u32) -> Result<()> {
    let is_signalled = ask_for_death_signal();
    // It may have gone before the kernel was asked.
    if !is_parent(pid) {
        return Err(Error::invalid(format!("process {pid} is not this one's parent, or is gone"), ""));
    }
    if !is_signalled {
        watch_parent(pid).map_err(|error| Error::invalid(format!("cannot be tied to process {pid}: {error}"), ""))?;
    }
    Ok(())
}

/// Has this process outlive the terminal from which it was started.
pub fn leave_session() -> Result<()> {
    setsid().map(drop).map_err(|error| Error::invalid(format!("this process cannot leave its terminal: {error}"), ""))
}

/// Returns whether the kernel will kill this process at its parent's death. That also ends a frozen process.
fn ask_for_death_signal() -> bool {
    #[cfg(target_os = "linux")]
    return rustix::process::set_parent_process_death_signal(Some(Signal::KILL)).is_ok();
    #[cfg(not(target_os = "linux"))]
    false
}

/// Starts a thread that kills this process once it has another parent, as every orphan gets.
fn watch_parent(pid: u32) -> io::Result<()> {
    let watch = move || {
        while is_parent(pid) {
            thread::sleep(LOOK_EVERY);
        }
        kill_process(getpid(), Signal::KILL)
    };
    thread::Builder::new().name("parent".into()).spawn(watch).map(drop)
}

fn is_parent(pid: u32) -> bool {
    getppid().map(Pid::as_raw_pid) == i32::try_from(pid).ok()
}

#[cfg(test)]
mod tests {
    use std::env;
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    /// The test runs itself again below a shell, and kills that.
    #[test]
    fn a_process_that_watches_its_parent_ends_with_it() {
        if let Ok(parent) = env::var("WATCHED_PARENT") {
            watch_parent(parent.parse().unwrap()).unwrap();
            thread::sleep(2 * LOOK_EVERY);
            eprintln!("watching");
            thread::sleep(Duration::from_secs(60));
            return eprintln!("survived");
        }
        let mut shell = Command::new("sh")
            .args(["-c", r#"WATCHED_PARENT=$$ "$0" --nocapture that_watches_its_parent >/dev/null & wait"#])
            .arg(env::current_exe().unwrap())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(shell.stderr.take().unwrap()).lines().map(|line| line.unwrap());
        assert_eq!(lines.next().as_deref(), Some("watching"));
        shell.kill().unwrap();
        shell.wait().unwrap();
        assert_eq!(lines.next(), None);
    }
}
