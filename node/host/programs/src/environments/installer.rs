//! Runs `installer.py` in the Python that a lock file asks for.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use shoal_types::{Error, Result};
use tokio::process::Command;

use super::lock_file::{LockFile, LockName, this_platform};
use crate::process::Tail;

const SCRIPT: &str = include_str!("installer.py");

/// How long one run of the script may take.
const TIME_MAX: Duration = Duration::from_secs(30 * 60);

/// The script, for one environment.
pub(super) struct Installer {
    python: String,
    dir: PathBuf,
    scratch: PathBuf,
}

impl Installer {
    /// Finds a Python of the lock file's version.
    pub(super) async fn find(lock: &LockFile, dir: &Path, scratch: &Path) -> Result<Self> {
        let version = &lock.python;
        let pythons = match &lock.interpreter {
            Some(named) => vec![named.clone()],
            None => vec!["python3".to_owned(), format!("python{version}")],
        };
        let mut reasons = Vec::new();
        for python in pythons {
            let installer = Self { python, dir: dir.into(), scratch: scratch.into() };
            match installer.run("check", version).await {
                Ok(()) => return Ok(installer),
                Err(why) => reasons.push(format!("{}: {}", installer.python, why.lines().next().unwrap_or_default())),
            }
        }
        Err(Error::invalid(
            format!("the packages are for Python {version}, which the peer lacks ({})", reasons.join("; ")),
            format!("put python{version} on the peer's PATH, or send the packages from a Python that it has"),
        ))
    }

    /// Checks and installs the wheels of the scratch folder, and marks the environment as complete.
    pub(super) async fn install(&self, lock: &LockName) -> Result<()> {
        self.run("install", &lock.to_string()).await.map_err(|said| {
            let (why, hint) = said.rsplit_once("\nhint: ").unwrap_or((said.as_str(), ""));
            Error::invalid(format!("cannot install the packages: {why}"), hint)
        })
    }

    async fn run(&self, step: &str, argument: &str) -> std::result::Result<(), String> {
        let mut child = Command::new(&self.python)
            .args(["-I", "-c", SCRIPT, step, argument])
            .current_dir(&self.dir)
            .env_clear()
            .env("PATH", search_path())
            .env("LANG", "C.UTF-8")
            .env("HOME", &self.scratch)
            .env("TMPDIR", &self.scratch)
            .env("ENVIRONMENT", &self.dir)
            .env("PLATFORM", this_platform())
            .envs(std::env::var_os("LD_LIBRARY_PATH").map(|path| ("LD_LIBRARY_PATH", path)))
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| error.to_string())?;
        // The script kills its process group when this pipe closes, as it does if the peer is killed.
        let (_stdin, tail) = (child.stdin.take(), Tail::default());
        let ended = async {
            if let Some(stderr) = child.stderr.take() {
                tail.follow(stderr).await;
            }
            child.wait().await
        };
        match tokio::time::timeout(TIME_MAX, ended).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(status)) if tail.last_words().is_empty() => Err(status.to_string()),
            Ok(Ok(_)) => Err(tail.last_words()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("it took longer than {} s", TIME_MAX.as_secs())),
        }
    }
}

/// Where this peer looks for commands.
pub(super) fn search_path() -> String {
    std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into())
}
