//! Explains why a worker has ended.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use shoal_programs::{ResidentEnd, describe_size};
use shoal_types::Error;

/// The shell's exit code for a file that it cannot execute.
const NOT_EXECUTABLE: i32 = 126;

/// The exit code of the dynamic loader if a shared library is missing.
const NOT_LOADABLE: i32 = 127;

pub(crate) const SHIP_FIRST: &str =
    "call shoal_mesh::ship on the first line of main, because a worker has neither your arguments nor your environment";

const OLD_LIBRARY_OR_SHIP_FIRST: &str = "if the message names a shared library, update that on the peer or link it \
    statically; otherwise call shoal_mesh::ship on the first line of main";

#[derive(Debug, Clone)]
pub(crate) struct Death {
    pub(crate) cause: Cause,
    pub(crate) last_words: String,
    pub(crate) memory_bytes_max: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Process(ResidentEnd),
    /// It has closed its socket, or written an invalid frame.
    BrokenLink,
    KilledByPeer,
}

impl Death {
    /// Whether something other than the worker's own code has probably ended it.
    pub(crate) fn is_external(&self) -> bool {
        let signal = self.status().and_then(|status| status.signal());
        self.cause == Cause::KilledByPeer || matches!(signal, Some(libc::SIGKILL | libc::SIGTERM))
    }

    /// Whether a second start may succeed. A file cannot be executed while a concurrent fork has it open for writing.
    pub(crate) fn may_start_later(&self) -> bool {
        self.is_external() || self.exit_code() == Some(NOT_EXECUTABLE)
    }

    /// The error of the call that has ended the worker.
    pub(crate) fn call_error(&self, call: &str) -> Error {
        let (how, hint) = self.describe();
        Error::task_failed(format!("{call} failed: its worker process {how}{}", quote(&self.last_words)), hint)
    }

    /// The error of a worker that has ended before its handshake.
    pub(crate) fn start_error(&self, program: &str) -> Error {
        let (how, hint) = self.describe();
        let hint = match self.exit_code() {
            Some(NOT_EXECUTABLE) => "the peer's data directory must not be mounted with noexec",
            Some(NOT_LOADABLE) => "install the program's shared libraries on the peer, or link them statically",
            // The loader ends so if a shared library is too old.
            Some(1) => OLD_LIBRARY_OR_SHIP_FIRST,
            Some(_) => SHIP_FIRST,
            None => hint,
        };
        Error::invalid(format!("'{program}' {how} before it was ready as a worker{}", quote(&self.last_words)), hint)
    }

    fn describe(&self) -> (String, &'static str) {
        match self.cause {
            Cause::Process(ResidentEnd::Exited(status)) => describe_status(status),
            Cause::Process(ResidentEnd::MemoryLimit) => (
                format!("used more than {} of memory and was killed", describe_size(self.memory_bytes_max)),
                "if it needs more, raise Tasks::worker_memory",
            ),
            Cause::Process(ResidentEnd::SharedMemoryLimit) => (
                "was killed because the peer and its programs were about to exceed the memory of their container"
                    .into(),
                "give the container more memory, or the peer fewer --slots",
            ),
            Cause::Process(ResidentEnd::ProcessLimit) => (
                "started too many processes and was killed".into(),
                "look for a loop that starts processes and does not wait for them",
            ),
            Cause::BrokenLink => {
                ("broke the connection to its peer".into(), "a task must use only file descriptors that it has opened")
            }
            Cause::KilledByPeer => ("was stopped by its peer".into(), "run the job again"),
        }
    }

    fn exit_code(&self) -> Option<i32> {
        self.status()?.code()
    }

    fn status(&self) -> Option<ExitStatus> {
        if let Cause::Process(ResidentEnd::Exited(status)) = self.cause { Some(status) } else { None }
    }
}

fn describe_status(status: ExitStatus) -> (String, &'static str) {
    if let Some(code) = status.code() {
        return (format!("exited with code {code}"), "return an error instead of calling std::process::exit");
    }
    let hint = match status.signal() {
        Some(libc::SIGABRT) => "look for unbounded recursion, a huge allocation, or a panic that cannot unwind",
        Some(libc::SIGKILL) => "the machine may have run out of memory: give the peer fewer --slots, or use less",
        Some(libc::SIGILL) => "the peer's processor may lack instructions: build without -C target-cpu=native",
        Some(libc::SIGSEGV | libc::SIGBUS) => "look for a fault in unsafe code or in a C library",
        _ => "",
    };
    let verb = if status.signal() == Some(libc::SIGABRT) { "aborted with" } else { "was killed by" };
    (format!("{verb} {}", status.to_string().replace(':', "")), hint)
}

pub(crate) fn quote(last_words: &str) -> String {
    if last_words.is_empty() { String::new() } else { format!("; its last output:\n{last_words}") }
}
