//! Handles SIGINT and SIGTERM. Clients also handle SIGHUP, which means that their terminal closed.

use std::fmt::Display;
use std::io::Write;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::failure::Failure;

/// The time limit of a client's clean-up after an interrupt. It covers a local cancel, and is short
/// enough for a person to wait.
const CLEAN_UP_TIME_MAX: Duration = Duration::from_secs(3);

/// The signals that ask a process to end.
pub struct Interrupts {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
}

impl Interrupts {
    /// Installs handlers, so that SIGINT and SIGTERM arrive here and do not end the process.
    pub fn listen() -> Result<Self, Failure> {
        let (interrupt, terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        Ok(Self { interrupt, terminate, hangup: None })
    }

    /// Also handles SIGHUP, unless the parent process set it to be ignored, as `nohup` does.
    fn listen_at_terminal() -> Result<Self, Failure> {
        // If the signal's disposition cannot be read, leave it alone.
        let is_ignored = std::fs::read_to_string("/proc/self/status")
            .map_or(true, |status| ignores(&status, SignalKind::hangup().as_raw_value()));
        let hangup = if is_ignored { None } else { Some(listen(SignalKind::hangup())?) };
        Ok(Self { hangup, ..Self::listen()? })
    }

    /// Waits for the next signal and returns its number.
    pub async fn next(&mut self) -> i32 {
        let hung_up = async { self.hangup.as_mut()?.recv().await };
        tokio::select! {
            Some(()) = self.interrupt.recv() => SignalKind::interrupt().as_raw_value(),
            Some(()) = self.terminate.recv() => SignalKind::terminate().as_raw_value(),
            Some(()) = hung_up => SignalKind::hangup().as_raw_value(),
            else => std::future::pending().await,
        }
    }

    /// Ends the process at the next signal, without waiting for anything.
    pub fn end_at_next(mut self, first: i32) {
        tokio::spawn(async move {
            self.next().await;
            std::process::exit(128 + first);
        });
    }

    /// Ends the process at the next signal, or when the clean-up takes too long. A write to a full
    /// pipe can block it forever.
    pub fn end_soon(mut self, signal: i32) {
        // A closed terminal sends SIGHUP twice: from the shell and from the kernel.
        self.hangup = None;
        tokio::spawn(async move {
            let signal = tokio::time::timeout(CLEAN_UP_TIME_MAX, self.next()).await.unwrap_or(signal);
            std::process::exit(128 + signal);
        });
    }
}

fn listen(kind: SignalKind) -> Result<Signal, Failure> {
    signal(kind).map_err(|error| Failure::request(format!("cannot listen for signals: {error}"), ""))
}

/// Whether `status`, the text of `/proc/PID/status`, lists `signal` as ignored. See proc(5).
fn ignores(status: &str, signal: i32) -> bool {
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
}

/// Prints a line on stderr. Unlike `eprintln!`, it does not panic if the terminal has closed.
pub fn say(text: impl Display) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// Runs `work` until it finishes or a signal arrives.
///
/// On a signal, `work` is dropped, which cancels it, and `clean_up` runs.
pub async fn interruptible<T>(
    work: impl Future<Output = Result<T, Failure>>,
    clean_up: impl AsyncFnOnce(),
) -> Result<T, Failure> {
    let (told, mut signalled) = tokio::sync::watch::channel(None);
    let mut interrupts = Interrupts::listen_at_terminal()?;
    tokio::spawn(async move {
        let signal = interrupts.next().await;
        interrupts.end_soon(signal);
        // The receiver is gone once the work is done.
        let _ = told.send(Some(signal));
    });
    let signal = {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            outcome = &mut work => return outcome,
            signal = signalled.wait_for(Option::is_some) => signal.ok().and_then(|signal| *signal),
        }
    };
    clean_up().await;
    say("interrupted");
    Err(Failure::signalled(signal.unwrap_or(SignalKind::interrupt().as_raw_value())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whether_a_signal_is_ignored_is_read_from_what_the_kernel_says() {
        let status = "Name:\tshoal\nSigBlk:\t0000000000000001\nSigIgn:\t0000000000001001\n";
        assert!(ignores(status, 1) && ignores(status, 13));
        assert!(!ignores(status, 2) && !ignores("Name:\tshoal\n", 1));
    }
}
