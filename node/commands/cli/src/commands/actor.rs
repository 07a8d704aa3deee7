mod dead_letters;
pub(crate) mod pause;

use clap::{Args, Subcommand};
use serde::Serialize;
use shoal_gateway::Client;
use shoal_runtime::{ActorList, NamedActorPage, NamedActorSummary};

use self::dead_letters::DeadLettersArgs;
use self::pause::{PauseArgs, ResumeArgs};
use crate::failure::Failure;
use crate::interrupt::say;
use crate::target::Target;
use crate::{CommandFuture, stdout, units};

/// List, pause, kill and remove the actors of programs.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal actor ls
  shoal actor ls shop/cart/
  shoal actor kill jzq5kx4d6rm2w3ha
  shoal actor rm shop/cart/7")]
pub struct ActorArgs {
    #[command(subcommand)]
    command: ActorCommand,
}

#[derive(Debug, Subcommand)]
enum ActorCommand {
    #[command(visible_alias = "list")]
    Ls(ListArgs),
    Kill(KillArgs),
    #[command(visible_alias = "remove")]
    Rm(RemoveArgs),
    Discard(DiscardArgs),
    DeadLetters(DeadLettersArgs),
    Pause(PauseArgs),
    Resume(ResumeArgs),
}

/// List the actors of running programs with the GPUs and memory that they hold, and the named actors.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal actor ls --json")]
struct ListArgs {
    /// Only the named actors whose names begin so, and all of those. Without it, the first 200.
    prefix: Option<String>,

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

/// Delete a named actor with its state, its alarm, and the calls that it has yet to send.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal actor rm shop/cart/7")]
struct RemoveArgs {
    /// As 'shoal actor ls' shows it.
    name: String,

    #[command(flatten)]
    target: Target,
}

/// Discard the calls between two named actors that wait because the receiver's code cannot read them.
///
/// The calls behind them are then delivered. To lose nothing, replace the receiver's code instead.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  shoal actor discard shop/till shop/ledger")]
struct DiscardArgs {
    /// The actor that has made the calls.
    sender: String,

    /// The actor that cannot read them.
    receiver: String,

    /// Print JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

/// What `ls` prints as JSON.
#[derive(Serialize)]
struct Listing {
    #[serde(flatten)]
    running: ActorList,
    named: Vec<NamedActorSummary>,
    more_named: bool,
}

impl ActorArgs {
    pub fn run(self) -> CommandFuture {
        match self.command {
            ActorCommand::Ls(list) => Box::pin(list.run()),
            ActorCommand::Kill(kill) => Box::pin(kill.run()),
            ActorCommand::Rm(remove) => Box::pin(remove.run()),
            ActorCommand::Discard(discard) => Box::pin(discard.run()),
            ActorCommand::DeadLetters(dead_letters) => Box::pin(dead_letters.run()),
            ActorCommand::Pause(pause) => Box::pin(pause.run()),
            ActorCommand::Resume(resume) => Box::pin(resume.run()),
        }
    }
}

impl ListArgs {
    async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let running = if self.prefix.is_none() { client.actors().await? } else { ActorList::default() };
        let NamedActorPage { actors: named, more: more_named, .. } = self.named(&client).await?;
        if self.json {
            return stdout::json(&Listing { running, named, more_named });
        }
        for peer in &running.unanswered {
            say(format!("warning: {peer} did not answer, so its actors are missing"));
        }
        if running.actors.is_empty() && named.is_empty() {
            say("there are no actors");
        }
        Self::print_running(running)?;
        let paused = named.iter().filter(|actor| actor.is_paused).count();
        Self::print_named(named)?;
        if paused > 0 {
            say(format!("{paused} of them are paused; start their alarms, messages and jobs with: shoal actor resume"));
        }
        if more_named {
            say("there are more named actors: give a prefix, or '' for all");
        }
        Ok(())
    }

    async fn named(&self, client: &Client) -> Result<NamedActorPage, Failure> {
        let Some(prefix) = &self.prefix else {
            // A peer without a quorum still tells the others.
            let page = client.named_actors("", None).await;
            return Ok(page
                .inspect_err(|it| say(format!("warning: named actors are missing: {it}")))
                .unwrap_or_default());
        };
        let mut all = client.named_actors(prefix, None).await?;
        while all.more {
            let page = client.named_actors(prefix, all.actors.last().map(|last| last.name.as_str())).await?;
            all.more = page.more;
            all.actors.extend(page.actors);
        }
        Ok(all)
    }

    fn print_named(actors: Vec<NamedActorSummary>) -> Result<(), Failure> {
        if actors.is_empty() {
            return Ok(());
        }
        let row = |actor: NamedActorSummary| {
            vec![
                actor.name,
                actor.class,
                units::bytes(actor.state_bytes),
                units::time(actor.changed_ms),
                actor.alarm_ms.map_or_else(|| "-".into(), units::time),
                actor.unsent.to_string(),
                actor.jobs.to_string(),
                actor.dead_letters.to_string(),
                actor.failure.unwrap_or_else(|| "-".into()),
            ]
        };
        let header =
            ["NAME", "CLASS", "STATE", "CHANGED (UTC)", "ALARM (UTC)", "UNSENT", "JOBS", "DEAD", "LAST FAILURE"];
        stdout::table(&header, &actors.into_iter().map(row).collect::<Vec<_>>())
    }

    fn print_running(list: ActorList) -> Result<(), Failure> {
        if list.actors.is_empty() {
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

impl RemoveArgs {
    async fn run(self) -> Result<(), Failure> {
        self.target.client()?.remove_named_actor(&self.name).await?;
        say(format!("removed the actor {}", self.name));
        Ok(())
    }
}

impl DiscardArgs {
    async fn run(self) -> Result<(), Failure> {
        let Self { sender, receiver, json, target } = self;
        let discarded = target.client()?.discard_unreadable_calls(&sender, &receiver).await?;
        if json {
            return stdout::json(&serde_json::json!({ "discarded": discarded }));
        }
        say(format!("discarded {discarded} of the calls from '{sender}' to '{receiver}'"));
        Ok(())
    }
}
