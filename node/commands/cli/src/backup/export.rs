//! Restores an export: the plain files and statements that `deploy/backup.sh` of 0.4.0 has written.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;

use tokio::process::Command;

use crate::failure::Failure;
use crate::target::Target;

const SCRIPT: &str = include_str!("export.sh");

pub(crate) fn is_export(folder: &Path) -> bool {
    folder.join("objects.json").is_file() && folder.join("objects").is_dir()
}

/// Replays an export with this binary's commands. It needs bash and jq.
pub(crate) async fn restore(folder: &Path, target: &Target, resumes: bool) -> Result<(), Failure> {
    let cannot_run = |error: std::io::Error| {
        Failure::request(format!("cannot run bash: {error}"), "exports of 0.4.0 need bash and jq")
    };
    let commands = tempfile::tempdir().map_err(cannot_run)?;
    let binary = std::env::current_exe().map_err(cannot_run)?;
    std::os::unix::fs::symlink(binary, commands.path().join("shoal")).map_err(cannot_run)?;
    let mut path = commands.path().as_os_str().to_owned();
    path.extend([":".into(), std::env::var_os("PATH").unwrap_or_default()]);
    let mut bash = Command::new("bash");
    bash.args(["-c", SCRIPT, "restore"]).arg(folder).args(resumes.then_some("--resume")).env("PATH", path);
    if let Some(dir) = &target.dir {
        bash.env("SHOAL_DIR", dir).env_remove("SHOAL_PEER");
    }
    bash.envs(target.peer.as_ref().map(|peer| ("SHOAL_PEER", peer)));
    let status = bash.status().await.map_err(cannot_run)?;
    match (status.code(), status.signal()) {
        (Some(0), _) => Ok(()),
        (_, Some(signal)) => Err(Failure::signalled(signal)),
        _ => Err(Failure::request("the export was not restored whole", "mend the cause above, and add --resume")),
    }
}
