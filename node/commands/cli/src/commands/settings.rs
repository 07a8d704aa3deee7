use clap::Args;

use crate::failure::Failure;
use crate::target::Target;
use crate::{stdout, timestamps, units};

/// Show and change the settings of the mesh, which hold for all of its peers.
#[derive(Debug, Args)]
#[command(after_help = "While a member is away, its data has one replica less and no space is freed.

Examples:
  shoal settings
  shoal settings --repair-delay 16h        machines may be off for a night
  shoal settings --repair-delay 0          the default: repair begins at once
  shoal settings --site-repair-rate 2MiB   leaves room on the line between two sites
  shoal settings --peer-repair-rate 80MiB  refills a disk at that rate, however busy the peers are
  shoal settings --auto-vacuum on          old versions of tables go after a week")]
pub struct SettingsArgs {
    /// How long a member may be away before its data moves: 30m, 16h, 3d.
    #[arg(long, value_name = "TIME", value_parser = parse_delay)]
    repair_delay: Option<u64>,

    /// Bytes per second that all repair between sites may move together: 500KiB, 2MiB; 0 for no limit.
    #[arg(long, value_name = "SIZE", value_parser = parse_rate, conflicts_with = "repair_delay")]
    site_repair_rate: Option<u64>,

    /// Bytes per second that a peer's repair may move while clients use it: 80MiB; 0 adapts it to their load.
    #[arg(long, value_name = "SIZE", value_parser = parse_rate, conflicts_with_all = ["repair_delay", "site_repair_rate", "auto_vacuum"])]
    peer_repair_rate: Option<u64>,

    /// Whether each write deletes the files that its table has not used for its retention, a week by default.
    #[arg(long, value_name = "SWITCH", value_parser = ["on", "off"], conflicts_with_all = ["repair_delay", "site_repair_rate"])]
    auto_vacuum: Option<String>,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl SettingsArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let settings = match (self.repair_delay, self.site_repair_rate) {
            (Some(seconds), _) => client.set_repair_delay(seconds).await?,
            (None, Some(rate)) => client.set_site_repair_rate(rate).await?,
            (None, None) if let Some(switch) = &self.auto_vacuum => client.set_auto_vacuum(switch == "on").await?,
            (None, None) if let Some(rate) = self.peer_repair_rate => client.set_peer_repair_rate(rate).await?,
            (None, None) => client.settings().await?,
        };
        if self.json {
            return stdout::json(&settings);
        }
        // A change shows only the setting that it has changed.
        let numbers = [self.repair_delay, self.site_repair_rate, self.peer_repair_rate];
        let shows_all = numbers.iter().all(Option::is_none) && self.auto_vacuum.is_none();
        if shows_all || self.repair_delay.is_some() {
            stdout::line(format_args!("repair delay  {}", format_delay(settings.repair_delay_s)))?;
        }
        if shows_all || self.site_repair_rate.is_some() {
            stdout::line(format_args!("site repair rate  {}", format_rate(settings.site_repair_bytes_per_second)))?;
        }
        if shows_all || self.auto_vacuum.is_some() {
            stdout::line(format_args!("auto vacuum  {}", if settings.auto_vacuum { "on" } else { "off" }))?;
        }
        match settings.peer_repair_bytes_per_second {
            Some(rate) if shows_all || self.peer_repair_rate.is_some() => {
                stdout::line(format_args!("peer repair rate  {}", format_rate(rate)))
            }
            None if self.peer_repair_rate.is_some() => {
                stdout::line(format_args!("peer repair rate  0 (adapts to the load)"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn parse_rate(text: &str) -> Result<u64, String> {
    if text == "0" { Ok(0) } else { units::parse_bytes(text.strip_suffix("/s").unwrap_or(text)) }
}

fn format_rate(bytes_per_second: u64) -> String {
    if bytes_per_second == 0 { "0 (no limit)".into() } else { format!("{}/s", units::bytes(bytes_per_second)) }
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
