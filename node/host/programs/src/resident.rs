//! A long-lived process that serves many jobs at once over a socket.

use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::ExitStatus;

use shoal_ports::Program;
use shoal_types::{Error, Result};

use crate::folder::Folder;
use crate::limits::{Excess, wait_for_excess};
use crate::process::Process;
use crate::programs::Machine;
use crate::shared_log::SharedLog;

/// Moves the socket to descriptor 3, and joins the standard output with the standard error.
const REDIRECT: &str = "exec 3<&0 </dev/null >&2; ";

/// A process with the folder, environment and watchdog of other programs. Dropping it kills all that it has started.
pub struct ResidentProcess {
    process: Process,
    socket: UnixStream,
    log: SharedLog,
    memory_bytes: u64,
}

/// Why a [`ResidentProcess`] cannot go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResidentEnd {
    Exited(ExitStatus),
    MemoryLimit,
    SharedMemoryLimit,
    ProcessLimit,
}

impl ResidentProcess {
    pub(crate) fn start(mut program: Program, folder: Folder, machine: &Machine) -> Result<Self> {
        let (socket, other_end) = UnixStream::pair().map_err(|error| {
            Error::invalid(format!("cannot make a socket for a program: {error}"), "raise the limit on open files")
        })?;
        program.command.insert_str(0, REDIRECT);
        let mut process = Process::spawn(&program, folder, OwnedFd::from(other_end).into(), &machine.watchdog)?;
        let output = process.take_stderr().ok_or_else(|| Error::bug("a program has no standard error"))?;
        Process::open_gate(&socket);
        let log = SharedLog::follow(output, machine.logs.clone());
        Ok(Self { process, socket, log, memory_bytes: program.limits.memory_bytes })
    }

    /// The blocking socket whose other end is the process's descriptor 3.
    pub fn socket(&self) -> &UnixStream {
        &self.socket
    }

    pub fn log(&self) -> &SharedLog {
        &self.log
    }

    /// Waits until the process exits or exceeds a limit. The limits are checked only during this call.
    pub async fn watch(&mut self) -> Result<ResidentEnd> {
        let family = self.process.family();
        tokio::select! {
            status = self.process.ended() => status.map(ResidentEnd::Exited),
            excess = wait_for_excess(family, self.memory_bytes) => Ok(match excess {
                Excess::Memory => ResidentEnd::MemoryLimit,
                Excess::SharedMemory => ResidentEnd::SharedMemoryLimit,
                Excess::Processes => ResidentEnd::ProcessLimit,
            }),
        }
    }
}

impl Drop for ResidentProcess {
    fn drop(&mut self) {
        // This wakes the threads that use the socket, even if a fork of the process still holds the other end.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}
