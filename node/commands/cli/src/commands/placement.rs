use clap::{Args, ValueEnum};

use crate::failure::Failure;
use crate::target::Target;
use crate::{await_layout, fault_tolerance, stdout};

/// Show which failures the mesh tolerates.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal placement             how many members and zones may fail
  shoal placement balanced    wait until an upgraded mesh has spread its names evenly over zones")]
pub struct PlacementArgs {
    /// Wait until this rule is in force. Every mesh takes it by itself.
    rule: Option<Rule>,

    /// Do not wait.
    #[arg(long, requires = "rule")]
    no_wait: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Rule {
    Balanced,
}

impl PlacementArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let mut report = client.placement().await?;
        if self.rule.is_some() && !self.no_wait && !report.in_force {
            await_layout::until_confirmed(&client, |_| async { Ok(client.placement().await?.in_force) }).await?;
            report = client.placement().await?;
        }
        if self.json {
            return stdout::json(&report);
        }
        let state = if report.in_force { "" } else { " (not in force yet)" };
        stdout::line(format_args!("placement rule: {}{state}", report.rule))?;
        stdout::line(fault_tolerance::summary(&report))?;
        for advice in fault_tolerance::advice(&report) {
            stdout::line(format_args!("{}\n  → {}", advice.what, advice.remedy))?;
        }
        Ok(())
    }
}
