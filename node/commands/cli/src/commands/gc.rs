use clap::Args;

use crate::failure::Failure;
use crate::target::Target;
use crate::{stdout, units};

/// Free the space of removed and replaced objects now.
///
/// Without this command it comes back within two hours, and at once when a disk fills. It is safe while others write
/// and read. All members must be reachable. What has expired is
/// removed first. Other old versions and dropped tables keep their space. Afterwards, no file of any member holds the
/// content of purged or overwritten objects.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal rm -r logs/2025/ && shoal gc
  shoal gc --dry-run                what each member would free
  shoal gc --json | jq .bytes")]
pub struct GcArgs {
    /// Only count what would be freed.
    #[arg(long)]
    dry_run: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl GcArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let report = self.target.client()?.collect_garbage(self.dry_run).await?;
        if self.json {
            return stdout::json(&report);
        }
        if report.members.len() > 1 {
            let rows =
                report.members.iter().map(|it| vec![it.name.clone(), units::count(it.chunks), units::bytes(it.bytes)]);
            stdout::table(&["NAME", "CHUNKS", "SIZE"], &rows.collect::<Vec<_>>())?;
            stdout::line("")?;
        }
        let verb = if self.dry_run { "would free" } else { "freed" };
        let chunks = units::counted(report.chunks, "chunk", "chunks");
        stdout::line(format_args!("{verb} {} in {chunks}", units::bytes(report.bytes)))
    }
}
