//! One peer as a child process.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use futures::future::join_all;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;

use super::{Network, WriteMode};
use crate::failure::Failure;
use crate::home::{ALLOW_REMOTE_VAR, ANSWER_CACHE_VAR, DIR_VAR, Home, INVITE_VAR, PeerFile, SECRET_VAR};

/// How long a child may take to stop before it is killed. It exceeds the peer's own time limit.
const STOP_TIME_MAX: Duration = Duration::from_secs(20);

/// The size of the log tail that is shown when a start fails.
const LOG_TAIL_BYTES: u64 = 2 << 10;

/// The options that all children share.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) program: Option<PathBuf>,
    pub(crate) secret_file: PathBuf,
    pub(crate) replicas: Option<u32>,
    pub(crate) slots: u32,
    pub(crate) memory_bytes: u64,
    pub(crate) answer_cache_bytes: Option<u64>,
    pub(crate) writing: WriteMode,
    pub(crate) allow_exec: bool,
    pub(crate) offer: Vec<String>,
    pub(crate) is_guest: bool,
    pub(crate) is_relayed: bool,
    pub(crate) network: Network,
    /// The options for other protocols than the gateway's.
    pub(crate) faces: Vec<String>,
}

/// A peer that this process started. Dropping it kills the process.
pub struct Child {
    name: String,
    home: Home,
    log: PathBuf,
    process: tokio::process::Child,
    announced: Option<PeerFile>,
    dead: bool,
    /// Whether it was sent SIGKILL. Its exit is seen only a moment later.
    killed: bool,
}

impl Child {
    /// Starts peer `number`. It joins the mesh at `join`, or forms a new one.
    pub(crate) fn spawn(number: u16, dir: &Path, join: Option<String>, options: &Options) -> Result<Self, Failure> {
        let name = format!("peer-{number}");
        fs::create_dir_all(dir).map_err(|error| Failure::file("make the directory", dir, &error))?;
        let log = dir.join("log");
        let open = || {
            OpenOptions::new()
                .create(true)
                .append(true)
                .open(&log)
                .map_err(|error| Failure::file("write", &log, &error))
        };
        let program = options
            .program
            .clone()
            .map_or_else(std::env::current_exe, Ok)
            .map_err(|error| Failure::request(format!("cannot find this program itself: {error}"), ""))?;
        let mut command = Command::new(&program);
        command.arg("up").arg("--dir").arg(dir).args(["--gateway", "127.0.0.1:0"]);
        match options.is_relayed && join.is_some() {
            true => command.arg("--no-listen"),
            false => command.args(["--listen", "127.0.0.1:0"]),
        };
        command.args(["--no-mdns", "--name", &name, "--zone", &name]).arg("--secret-file").arg(&options.secret_file);
        command.args(["--slots", &options.slots.to_string()]);
        // Not every release has this option.
        if options.program.is_none() {
            command.args(["--memory", &options.memory_bytes.to_string()]);
        }
        if let Some(replicas) = options.replicas {
            command.args(["--replicas", &replicas.to_string()]);
        }
        command.args(["--parent", &std::process::id().to_string()]);
        if !options.writing.synced {
            command.arg("--unsynced");
        }
        if options.writing.direct {
            command.arg("--direct-io");
        }
        if options.allow_exec {
            command.arg("--allow-exec").args(&options.offer);
        }
        if options.is_guest {
            command.arg("--guest");
        }
        command.args(&options.faces);
        // Variables, because not every release has the options.
        command.envs(options.answer_cache_bytes.map(|bytes| (ANSWER_CACHE_VAR, bytes.to_string())));
        command.envs(options.network.has_hosts.then_some((shoal_mesh::host::HOST_NAME_VAR, &name)));
        command.envs(options.network.link_bytes_per_second.map(|rate| (shoal_net::LINK_RATE_VAR, rate.to_string())));
        if std::env::var_os(ALLOW_REMOTE_VAR).is_none() {
            command.env(ALLOW_REMOTE_VAR, "*");
        }
        match join {
            Some(address) => command.args(["--join", &address]),
            None => command.arg("--new"),
        };
        // These variables configure this process and must not reach its peers.
        command.env_remove(DIR_VAR).env_remove(SECRET_VAR).env_remove(INVITE_VAR).env_remove("SHOAL_PEER");
        // A separate process group keeps Ctrl-C from the child. This process gets it and stops the
        // peers gracefully.
        command.process_group(0).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(open()?).stderr(open()?);
        let process = command.spawn().map_err(|error| {
            Failure::request(format!("cannot start {name} as '{}': {error}", program.display()), "")
        })?;
        Ok(Self { name, home: Home::locate(Some(dir))?, log, process, announced: None, dead: false, killed: false })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn pid(&self) -> Option<u32> {
        self.process.id()
    }

    pub fn log_file(&self) -> String {
        self.log.display().to_string()
    }

    pub fn gateway(&self) -> Option<String> {
        self.announced.as_ref().map(|peer| peer.gateway.clone())
    }

    /// The URL at which the child serves a protocol.
    pub fn url(&self, face: &str) -> Option<String> {
        self.announced.as_ref()?.faces.get(face).cloned()
    }

    /// The address at which other peers reach the child.
    pub fn address(&self) -> Option<String> {
        self.announced.as_ref().and_then(|peer| peer.listen.first().cloned())
    }

    /// Checks once whether the child has written `peer.json`. A file of an earlier process does not count.
    pub fn has_announced(&mut self) -> bool {
        if self.announced.is_none() {
            self.announced = self.home.read_peer_file().filter(|peer| Some(peer.pid) == self.process.id());
        }
        self.announced.is_some()
    }

    pub fn is_dead(&self) -> bool {
        self.dead
    }

    /// Returns the exit status on the first call after the child has exited, and `None` otherwise.
    pub fn poll_exit(&mut self) -> Result<Option<String>, Failure> {
        if self.dead {
            return Ok(None);
        }
        let status = self
            .process
            .try_wait()
            .map_err(|error| Failure::request(format!("cannot look after {}: {error}", self.name), ""))?;
        self.dead = status.is_some();
        Ok(status.map(|status| status.to_string()))
    }

    /// Sends SIGKILL. Returns whether the child was alive.
    pub fn kill(&mut self) -> bool {
        self.killed = true;
        !self.dead && self.process.start_kill().is_ok()
    }

    pub(super) fn was_killed(&self) -> bool {
        self.killed
    }

    /// Reads the end of the child's log.
    pub fn log_tail(&self) -> String {
        let read = || -> std::io::Result<Vec<u8>> {
            let mut file = File::open(&self.log)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES)))?;
            let mut tail = Vec::new();
            file.take(LOG_TAIL_BYTES).read_to_end(&mut tail)?;
            Ok(tail)
        };
        match read() {
            Ok(tail) => String::from_utf8_lossy(&tail).trim_end().to_owned(),
            Err(error) => format!("(no log: {error})"),
        }
    }

    /// Sends SIGTERM and waits. Kills the child after [`STOP_TIME_MAX`].
    async fn stop(mut self) {
        if let Some(pid) = self.process.id().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            // The process may have just exited.
            let _ = kill_process(pid, Signal::TERM);
        }
        match tokio::time::timeout(STOP_TIME_MAX, self.process.wait()).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => eprintln!("warning: cannot wait for {}: {error}", self.name),
            Err(_) => {
                eprintln!("warning: {} did not stop in time and is killed", self.name);
                // If this fails, dropping the child kills it.
                let _ = self.process.kill().await;
            }
        }
    }
}

/// Stops all peers at once.
pub(crate) async fn stop_all(children: Vec<Child>) {
    join_all(children.into_iter().map(Child::stop)).await;
}
