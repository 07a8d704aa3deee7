use clap::{Args, Subcommand};

use crate::failure::Failure;
use crate::interrupt::say;
use crate::target::Target;
use crate::{CommandFuture, stdout, units};

/// List and kill the actors of Python programs.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal actor ls
  shoal actor kill jzq5kx4d6rm2w3ha")]
pub struct ActorArgs {
    #[command(subcommand)]
    command: ActorCommand,
}

#[derive(Debug, Subcommand)]
enum ActorCommand {
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    Kill(KillArgs),
}

/// List the actors on all peers, with the GPUs and memory that they hold.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal actor ls --json")]
struct ListArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

/// End an actor at once. Its state is lost, and it does not start anew.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal actor kill jzq5kx4d6rm2w3ha")]
struct KillArgs {
    /// As 'shoal actor ls' shows it.
    id: String,

    #[command(flatten)]
    target: Target,
}

impl ActorArgs {
    pub fn run(self) -> CommandFuture {
        match self.command {
            ActorCommand::Ls(list) => Box::pin(list.run()),
            ActorCommand::Kill(kill) => Box::pin(kill.run()),
        }
    }
}

impl ListArgs {
    async fn run(self) -> Result<(), Failure> {
        let list = self.target.client()?.actors().await?;
        if self.json {
            return stdout::json(&list);
        }
        for peer in &list.unanswered {
            say(format!("warning: {peer} did not answer, so its actors are missing"));
        }
        if list.actors.is_empty() {
            say("there are no actors");
            return Ok(());
        }
        let rows = list.actors.into_iter().map(|actor| {
            vec![
                actor.id,
                actor.name,
                actor.peer,
                actor.gateway,
                actor.key.unwrap_or_else(|| "-".into()),
                actor.gpus.to_string(),
                units::bytes(actor.memory_bytes),
                units::time(actor.started_ms),
            ]
        });
        let header = ["ID", "NAME", "PEER", "GATEWAY", "KEY", "GPUS", "RESERVED", "STARTED (UTC)"];
        stdout::table(&header, &rows.collect::<Vec<_>>())
    }
}

impl KillArgs {
    async fn run(self) -> Result<(), Failure> {
        self.target.client()?.kill_actor(&self.id).await?;
        say(format!("killed the actor {}", self.id));
        Ok(())
    }
}
