use clap::Args;
use shoal_gateway::Client;

use super::status::peers_running_programs;
use crate::failure::Failure;
use crate::home::{DIR_VAR, Home};
use crate::stdout;

/// Print a line by which another machine joins the mesh.
#[derive(Debug, Args)]
#[command(after_help = "The line holds the mesh's secret: whoever has it can join. Pass it on as you would a password.

Examples:
  shoal invite                                   here, where a peer runs
  shoal invite --dir ~/.local/share/shoal-app    for a running Rust program that uses shoal-mesh
  shoal up -d --invite                           there: asks for the line
  shoal invite | ssh other-machine shoal up -d --invite -")]
pub struct InviteArgs {
    /// The peer's data directory.
    #[arg(long, env = DIR_VAR, value_name = "DIR")]
    dir: Option<std::path::PathBuf>,
}

impl InviteArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let home = Home::locate(self.dir.as_deref())?;
        if let Some(peer) = home.library_peer() {
            let invite = home.invite_at(&peer.addresses)?.filter(|_| peer.is_running).ok_or_else(|| {
                let what = format!("the Rust program that uses '{}' is not running", home.dir().display());
                Failure::mesh(what, "start it, or run shoal invite with the directory of another peer")
            })?;
            return stdout::line(invite);
        }
        let nobody = || {
            Failure::mesh(
                format!("no peer runs here: there is no '{}'", home.peer_file().display()),
                format!(
                    "an invite says where the mesh is: start a peer with shoal up{}, or name its directory with --dir",
                    home.dir_option()
                ),
            )
        };
        let peer = home.running_peer().ok_or_else(nobody)?;
        if peer.listen.is_empty() {
            return Err(Failure::request(
                "this peer listens nowhere, so that nobody can join at it",
                "run shoal invite where another peer of the mesh runs",
            ));
        }
        stdout::line(home.invite(&peer)?.ok_or_else(nobody)?)?;
        // This note is optional: the invite is valid without it.
        if let Ok(status) = Client::new(&peer.gateway)?.status().await {
            let runs = match peers_running_programs(&status.members) {
                Some(peers) => format!("programs ('shoal run') run on {peers}"),
                None => "no peer runs programs ('shoal run')".into(),
            };
            eprintln!("{runs}; one that joins does if it is started with --allow-exec");
        }
        Ok(())
    }
}
