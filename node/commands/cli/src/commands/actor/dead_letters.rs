//! `shoal actor dead-letters`.

use clap::Args;
use shoal_actor::DeadLetterAction;
use shoal_runtime::{DeadLetterList, DeadLetterSummary};

use crate::failure::Failure;
use crate::interrupt::say;
use crate::target::Target;
use crate::{stdout, units};

/// List, retry or drop the calls from other actors on which a named actor has failed.
///
/// A retry runs the call again on the present state, so check first whether the failed call has changed it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal actor dead-letters shop/ledger
  shoal actor dead-letters shop/ledger --retry
  shoal actor dead-letters shop/ledger --drop --id 1842019201024")]
pub(super) struct DeadLettersArgs {
    /// As 'shoal actor ls' shows it.
    name: String,

    /// Deliver them again.
    #[arg(long, conflicts_with = "drop")]
    retry: bool,

    /// Delete them.
    #[arg(long)]
    drop: bool,

    /// Only this one. It can be given several times.
    #[arg(long = "id", value_name = "ID")]
    ids: Vec<u64>,

    /// Print JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl DeadLettersArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let mut list = client.dead_letters(&self.name).await?;
        if let Some(unknown) = self.ids.iter().find(|id| list.letters.iter().all(|letter| letter.id != **id)) {
            let hint = format!("list them with: shoal actor dead-letters {}", self.name);
            return Err(Failure::request(format!("'{}' has no dead letter {unknown}", self.name), hint));
        }
        list.letters.retain(|letter| self.ids.is_empty() || self.ids.contains(&letter.id));
        let (action, done) = match (self.retry, self.drop) {
            (true, _) => (DeadLetterAction::Retry, "retried"),
            (_, true) => (DeadLetterAction::Drop, "dropped"),
            _ => return if self.json { stdout::json(&list) } else { print_list(list) },
        };
        let is_meant = |letter: &&DeadLetterSummary| letter.can_retry || self.drop || !self.ids.is_empty();
        let ids = list.letters.iter().filter(is_meant).map(|letter| letter.id).collect();
        let count = client.resolve_dead_letters(&self.name, ids, action).await?;
        // A retried call may have removed the actor.
        let left = client.dead_letters(&self.name).await.map_or(0, |list| list.letters.len());
        if self.json {
            return stdout::json(&serde_json::json!({ done: count, "left": left }));
        }
        say(format!("{done} {}; the queue now has {left}", units::counted(count, "dead letter", "dead letters")));
        Ok(())
    }
}

fn print_list(list: DeadLetterList) -> Result<(), Failure> {
    if list.evicted > 0 {
        say(format!("warning: {} older ones were lost because the queue was full", list.evicted));
    }
    if list.letters.is_empty() {
        say("there are no dead letters");
        return Ok(());
    }
    let row = |letter: DeadLetterSummary| {
        let changed = letter.state_changed.map_or("maybe", |changed| if changed { "yes" } else { "no" });
        let reason = if letter.can_retry { letter.reason } else { format!("(too large to retry) {}", letter.reason) };
        vec![
            letter.id.to_string(),
            units::time(letter.failed_ms),
            letter.sender,
            letter.receiver,
            changed.into(),
            reason,
        ]
    };
    let header = ["ID", "FAILED (UTC)", "FROM", "TO", "STATE CHANGED", "REASON"];
    stdout::table(&header, &list.letters.into_iter().map(row).collect::<Vec<_>>())
}
