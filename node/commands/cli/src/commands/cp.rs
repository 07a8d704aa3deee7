use clap::Args;

use crate::copy_objects::{CopyMode, CopyOptions};
use crate::failure::Failure;
use crate::{copy_files, stdout};

/// Copy objects within the mesh, or files from and to URLs.
///
/// Within the mesh no data moves: both names stand for the same chunks. With a URL (s3://, az://, gs://, hdfs://, and
/// https:// as a source), all peers copy, 8 files each unless --jobs says otherwise. Running the command again
/// resumes it: a file is skipped if neither it nor its copy has changed.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    after_help = "Examples:
  shoal cp trips/january.parquet archive/2026/january.parquet
  shoal cp trips/january.parquet archive/               keeps the last part of the name
  shoal cp 'trips/2026-*.csv' archive/
  shoal cp -r trips/2026 archive/2026                   everything below
  shoal cp app/config.json app/before.json --if-absent  over nothing that is there
  shoal cp app/config.json app/config.json --version 3f2a91c04b7d   what it was before is back
  shoal cp -r s3://lake/trips trips/                    into the mesh
  shoal cp 'trips/2026-*.parquet' az://backup/trips/    out of it
  shoal cp -r hdfs://name:8020/logs s3://lake/logs      from one store to another
  shoal cp https://example.org/zones.csv ./             a path that begins with /, ./ or ../ is local

A copy within the mesh keeps the format of the original, whatever its name ends in. If one of several fails, it is reported and the \
others are copied; the exit code is then 1. Between files and the mesh: shoal put, shoal get."
)]
pub struct CpArgs {
    /// The version of SRC whose ETag starts with this, as `shoal ls --versions` shows it.
    #[arg(long, value_name = "ETAG")]
    version: Option<String>,

    /// Print the counts as one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    copying: CopyOptions,
}

impl CpArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let totals = match copy_files::has_url(&self.copying) {
            true => copy_files::run(&self.copying, self.version.is_some()).await?,
            false => self.copying.run(CopyMode::Copy, self.version).await?,
        };
        if self.json {
            stdout::json(&totals.to_json())?;
        }
        totals.outcome()
    }
}
