use clap::Args;

use crate::failure::Failure;
use crate::target::Target;
use crate::{stdout, timestamps};

/// Show and change the settings of the mesh, which hold for all of its peers.
#[derive(Debug, Args)]
#[command(after_help = "While a member is away, its data has one replica less and no space is freed.

Examples:
  shoal settings
  shoal settings --repair-delay 16h     machines may be off for a night
  shoal settings --repair-delay 0       the default: repair begins at once")]
pub struct SettingsArgs {
    /// How long a member may be away before its data moves: 30m, 16h, 3d.
    #[arg(long, value_name = "TIME", value_parser = parse_delay)]
    repair_delay: Option<u64>,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl SettingsArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let settings = match self.repair_delay {
            Some(seconds) => client.set_repair_delay(seconds).await?,
            None => client.settings().await?,
        };
        if self.json {
            return stdout::json(&settings);
        }
        stdout::line(format_args!("repair delay  {}", format_delay(settings.repair_delay_s)))
    }
}

fn parse_delay(text: &str) -> Result<u64, String> {
    let seconds = if text == "0" { Some(0) } else { timestamps::parse_seconds(text) };
    seconds.ok_or_else(|| "give 0, or a whole number with a unit: 90s, 30m, 16h, 3d".into())
}

/// Formats seconds in the largest unit that is exact.
fn format_delay(seconds: u64) -> String {
    let units = [(86_400, "d"), (3_600, "h"), (60, "min")];
    let (size, unit) = units.into_iter().find(|(size, _)| seconds.is_multiple_of(*size)).unwrap_or((1, "s"));
    if seconds == 0 { "0 (repair begins at once)".into() } else { format!("{} {unit}", seconds / size) }
}
