use clap::{Args, ValueEnum};
use shoal_types::PlacementRule;

use crate::failure::Failure;
use crate::target::Target;
use crate::{await_layout, fault_tolerance, stdout};

/// Show which failures the mesh tolerates, or switch the rule that spreads names over zones.
#[derive(Debug, Args)]
#[command(after_help = "A switch needs no downtime. It moves names and the smallest objects, but no chunks.

Examples:
  shoal placement             how many members and zones may fail
  shoal placement balanced    spread names evenly over zones")]
pub struct PlacementArgs {
    /// The rule to switch to. With balanced, no zone holds most of a name's members while other zones have room.
    rule: Option<Rule>,

    /// Do not wait until the names have moved.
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
    Legacy,
}

impl PlacementArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let mut report = match self.rule {
            Some(Rule::Balanced) => client.set_placement_rule(PlacementRule::Balanced).await?,
            Some(Rule::Legacy) => client.set_placement_rule(PlacementRule::Legacy).await?,
            None => client.placement().await?,
        };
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
