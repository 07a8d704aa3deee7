use clap::Args;

use crate::copy_objects::{CopyMode, CopyOptions};
use crate::failure::Failure;

/// Rename objects. No data moves, and nothing is lost if it is interrupted.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal mv trips/new.parquet trips/january.parquet
  shoal mv trips/january.parquet archive/               keeps the last part of the name
  shoal mv 'trips/2025-*.csv' archive/2025/
  shoal mv -r trips/2025 archive/2025 --if-absent       everything below, over nothing that is there

The object is copied to the new name, and then the old name is removed. If the old one changed meanwhile, it stays, \
and that is reported. After an interruption an object may have both names; run the command again, without \
--if-absent. If one of several fails, it is reported and the others are moved; the exit code is then 1.

A source, materialized view or sink can be moved while nothing reads it. It replaces only one of its own kind.")]
pub struct MvArgs {
    #[command(flatten)]
    copying: CopyOptions,
}

impl MvArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        self.copying.run(CopyMode::Move, None).await?.outcome()
    }
}
