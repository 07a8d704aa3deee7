//! `shoal actor pause` and `shoal actor resume`.

use clap::Args;
use shoal_actor::{HoldChange, HoldKind};
use shoal_runtime::HoldReport;

use crate::failure::Failure;
use crate::interrupt::say;
use crate::stdout;
use crate::target::Target;

/// Stop the alarms, outgoing messages and new jobs of named actors. They still answer calls.
///
/// Nothing is lost: it all goes on after 'shoal actor resume'. It takes an admin's rights.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal actor pause                all of them
  shoal actor pause shop/nightly")]
pub(super) struct PauseArgs {
    #[command(flatten)]
    scope: Scope,
}

/// Start the alarms, messages and jobs of paused actors again, also after a restore.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal actor resume
  shoal actor resume shop/nightly")]
pub(super) struct ResumeArgs {
    #[command(flatten)]
    scope: Scope,
}

#[derive(Debug, Args)]
struct Scope {
    /// Only the actors whose names begin so.
    prefix: Option<String>,

    /// Print the prefixes that are paused afterwards as JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

pub(crate) fn pause_of(prefix: &str) -> HoldChange {
    HoldChange::Place { id: format!("pause {prefix}"), kind: HoldKind::Pause, prefix: prefix.into() }
}

impl PauseArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let prefix = self.scope.prefix();
        self.scope.change(&pause_of(prefix)).await?;
        say(format!("paused {}", describe(prefix)));
        Ok(())
    }
}

impl ResumeArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let prefix = self.scope.prefix();
        let report = self.scope.change(&HoldChange::Resume { prefix: prefix.into() }).await?;
        if let Some(wider) = report.paused.iter().find(|paused| prefix.starts_with(*paused)) {
            let what = format!("they are still paused, as a part of {}", describe(wider));
            return Err(Failure::request(what, format!("resume those with: shoal actor resume {wider}")));
        }
        say(if report.is_changed {
            format!("resumed {}", describe(prefix))
        } else {
            "nothing was paused there".into()
        });
        Ok(())
    }
}

impl Scope {
    fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    async fn change(&self, change: &HoldChange) -> Result<HoldReport, Failure> {
        let report = self.target.client()?.change_actor_holds(change).await?;
        if self.json {
            stdout::json(&serde_json::json!({ "paused": report.paused }))?;
        }
        Ok(report)
    }
}

fn describe(prefix: &str) -> String {
    if prefix.is_empty() { "all actors".into() } else { format!("the actors whose names begin with '{prefix}'") }
}
