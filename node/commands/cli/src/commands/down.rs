use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use rustix::process::{Pid, Signal, kill_process};
use shoal_store::LocalDisk;

use crate::CommandFuture;
use crate::failure::Failure;
use crate::home::{DIR_VAR, Home};
use crate::interrupt::{interruptible, say};

/// The interval between checks that the peer has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// After this long, the command explains the wait.
const EXPLAIN_AFTER: Duration = Duration::from_secs(3);

/// Stop the peer that runs here. Its data stays, and 'shoal up' starts it again.
#[derive(Debug, Args)]
#[command(after_help = "To take the peer out of the mesh for good, so that others keep its data: shoal leave

Examples:
  shoal down
  shoal down --dir /data/shoal")]
pub struct DownArgs {
    /// The peer's data directory [default: ~/.local/share/shoal].
    #[arg(long, env = DIR_VAR, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl DownArgs {
    pub fn run(self) -> CommandFuture {
        Box::pin(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let home = Home::locate(self.dir.as_deref())?;
        // The directory's lock identifies the process for certain. A pid in a file may have been reused.
        let Some(pid) = LocalDisk::user(home.dir())? else {
            eprintln!("no peer runs in {}", home.dir().display());
            return Ok(());
        };
        let name = home.read_peer_file().filter(|peer| peer.pid == pid).map_or("the peer".into(), |peer| peer.name);
        let process = i32::try_from(pid).ok().and_then(Pid::from_raw);
        let told = process.map(|process| kill_process(process, Signal::TERM));
        if let Some(Err(error)) = told {
            return Err(Failure::request(
                format!("cannot stop {name}, process {pid}: {error}"),
                "stop it as the user who started it",
            ));
        }
        let ending = async {
            let patience = tokio::time::Instant::now() + EXPLAIN_AFTER;
            let mut is_told = false;
            while LocalDisk::user(home.dir())? == Some(pid) {
                if !is_told && tokio::time::Instant::now() > patience {
                    eprintln!("{name} ends what is under way, and hands its data over if it was started with --drain");
                    is_told = true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        interruptible(ending, async || say(format!("{name} is still stopping"))).await?;
        eprintln!("{name} has stopped; its data stays in {}", home.dir().display());
        Ok(())
    }
}
