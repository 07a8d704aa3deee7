//! The process of another S3 server.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use shoal_cli::failure::Failure;
use shoal_cli::random;
use tokio::process::{Child, Command};

use super::client::failure;

/// How long a server may take to start, and the pause between two looks.
const READY_TIME: Duration = Duration::from_secs(60);
const READY_PAUSE: Duration = Duration::from_millis(200);

/// A running server. Dropping it kills the process.
pub(super) struct Server {
    name: &'static str,
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Starts a server. Its output goes to a file in `dir`.
    pub(super) fn spawn(name: &'static str, command: &mut Command, dir: &Path) -> Result<Self, Failure> {
        let log = dir.join(format!("{name}.log"));
        let open =
            || File::options().create(true).append(true).open(&log).map_err(|it| Failure::file("write", &log, &it));
        let child = command.stdin(Stdio::null()).stdout(open()?).stderr(open()?).kill_on_drop(true).spawn();
        let child = child.map_err(|error| {
            let hint = format!("name it with --{name} PATH, or leave it out of --versus; see 'shoal bench s3 --help'");
            Failure::request(format!("cannot start {name}: {error}"), hint)
        })?;
        Ok(Self { name, child, log })
    }

    /// Repeats a step until the server is ready for it.
    pub(super) async fn once_ready<T, F>(&mut self, step: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let started = Instant::now();
        loop {
            let outcome = step().await;
            if outcome.is_ok() || started.elapsed() > READY_TIME {
                return outcome;
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                let log = fs::read_to_string(&self.log).unwrap_or_default();
                return Err(failure(
                    self.name,
                    format!("it ended with {status}: {}", log.lines().last().unwrap_or("")),
                ));
            }
            tokio::time::sleep(READY_PAUSE).await;
        }
    }

    pub(super) async fn stop(mut self) {
        // It may have ended by itself.
        let _ = self.child.kill().await;
    }
}

/// A command that takes no settings from this process's environment.
pub(super) fn command(program: &Path, home: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("HOME", home).envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}

/// A port on loopback that was free a moment ago.
pub(super) fn free_address() -> Result<SocketAddr, Failure> {
    let address = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    address.map_err(|error| Failure::request(format!("cannot find a free port: {error}"), ""))
}

/// 32 random bytes in hex.
pub(super) fn secret() -> Result<String, Failure> {
    Ok(format!("{}{}", random::request_id()?, random::request_id()?))
}
