use clap::Args;
use shoal_gateway::Client;
use shoal_types::{LiveKind, ObjectName};

use super::streams::{describe, find_dotted};
use crate::failure::Failure;
use crate::target::Target;
use crate::{object_name, stdout, units};

/// Show what is known of an object, a source, a materialized view or a sink.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    after_help = "Examples:
  shoal stat trips/2026/january.parquet
  shoal stat trips/2026/january.parquet --json
  shoal stat live/hot
  shoal stat app/config.json --version 3f2a91c04b7d"
)]
pub struct StatArgs {
    #[arg(value_name = "NAME", value_parser = crate::object_name::argument)]
    name: String,

    /// The version whose ETag starts with this, as `shoal ls --versions` shows it.
    #[arg(long, value_name = "ETAG")]
    version: Option<String>,

    /// As JSON, with the list of chunks.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl StatArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        if let Some((client, name)) = find_dotted(&self.name, &self.target).await? {
            return self.show_stream(&client, &name).await;
        }
        let name = object_name::parse(&self.name)?;
        let client = self.target.client()?;
        let manifest = client.stat_version(&name, self.version.as_deref()).await?;
        if LiveKind::of_etag(&manifest.object.etag).is_some() {
            return self.show_stream(&client, &name).await;
        }
        if self.json {
            return stdout::json(&manifest);
        }
        let object = &manifest.object;
        let rows = [
            ("name", object.name.clone()),
            ("bytes", format!("{} ({})", object.bytes, units::bytes(object.bytes))),
            ("format", object.format.as_str().into()),
            ("read", object.read.clone().unwrap_or_default()),
            ("etag", object.etag.clone()),
            ("md5", object.md5.clone().unwrap_or_default()),
            ("modified", format!("{} UTC", units::time(object.modified_ms))),
            (
                "chunks",
                if manifest.inline { "none: it lives in its manifest".into() } else { object.chunks.to_string() },
            ),
        ];
        print_lines(rows)
    }

    async fn show_stream(&self, client: &Client, name: &ObjectName) -> Result<(), Failure> {
        let stream = client.stream(name).await?;
        if self.json { stdout::json(&stream) } else { print_lines(describe(client, stream).await?) }
    }
}

fn print_lines(lines: impl IntoIterator<Item = (&'static str, String)>) -> Result<(), Failure> {
    let mut shown = lines.into_iter().filter(|(_, value)| !value.is_empty());
    shown.try_for_each(|(name, value)| stdout::line(format_args!("{name:<9} {value}")))
}
