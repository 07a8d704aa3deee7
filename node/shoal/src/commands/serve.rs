use std::fs::Permissions;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::thread;

use clap::Args;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_gateway::PrivateGateway;
use shoal_host::Embedded;
use tokio::sync::oneshot;

/// Answer queries on local files for the program that starts this command.
///
/// It prints the path of a Unix socket, on which it speaks HTTP as a peer does, and ends when its standard input
/// does. The Python package runs it where there is no peer.
#[derive(Debug, Args)]
#[command(after_help = "Example, in Python:
  peer = subprocess.Popen([\"shoal\", \"serve\"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
  socket = peer.stdout.readline().strip()")]
pub(crate) struct ServeArgs {}

impl ServeArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        // Only the owner can access the directory. It is removed at the end, with all that the
        // program put there.
        let only_owner = Permissions::from_mode(0o700);
        let dir = tempfile::Builder::new().prefix("shoal-").permissions(only_owner).tempdir().map_err(|error| {
            Failure::request(format!("cannot make a temporary directory: {error}"), "name one: TMPDIR=DIR")
        })?;
        let socket = dir.path().join("http");
        let gateway = PrivateGateway::bind(&socket)?;
        let embedded = Embedded::start().await?;
        stdout::line(socket.display())?;
        tokio::select! {
            served = gateway.serve(embedded.running.peer.clone()) => served?,
            _ = input_ended() => {}
        }
        Ok(())
    }
}

/// Signals when stdin reaches its end.
fn input_ended() -> oneshot::Receiver<()> {
    let (ended, wait) = oneshot::channel();
    thread::spawn(move || {
        let mut buffer = [0; 64];
        while std::io::stdin().read(&mut buffer).is_ok_and(|read| read > 0) {}
        let _ = ended.send(());
    });
    wait
}
