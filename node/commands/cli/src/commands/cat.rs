use clap::Args;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_types::ChunkId;

use crate::download;
use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::selection::Selection;
use crate::stdout;
use crate::target::Target;

/// Write objects to stdout, one after the other, as they come.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    after_help = "Examples:
  shoal cat logs/today.txt | grep ERROR
  shoal cat trips/header.csv 'trips/2026-*.csv' > all.csv
  shoal cat app/config.json --version 3f2a91c04b7d     what it was before
  shoal cat --chunk $(shoal stat trips/january.csv --json | jq -r '.chunk_list[].id')

It stops at the first object that fails, so the output never has a gap. --chunk needs only one reachable holder, and \
works even when too few peers are up to resolve a name: keep the hashes for that case. An object of up to 3 KiB has \
no chunks."
)]
pub struct CatArgs {
    /// Objects, or patterns. The matches of a pattern come in byte order of their names.
    #[arg(value_name = "NAME", required_unless_present = "chunk", value_parser = crate::object_name::argument)]
    names: Vec<String>,

    /// Chunks by their hashes, as 'shoal stat --json' lists them, rather than objects by name.
    #[arg(long, value_name = "HASH", num_args = 1.., conflicts_with_all = ["names", "version"])]
    chunk: Vec<ChunkId>,

    /// Take each NAME as it is: no character of it makes it a pattern.
    #[arg(long)]
    exact: bool,

    /// The version whose ETag starts with this, as `shoal ls --versions` shows it. For a single object.
    #[arg(long, value_name = "ETAG")]
    version: Option<String>,

    #[command(flatten)]
    target: Target,
}

impl CatArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let version = self.version.as_deref();
        if version.is_some() && self.names.len() > 1 {
            return Err(download::single_version_error());
        }
        let work = async {
            for chunk in &self.chunk {
                stdout::bytes(&client.chunk(*chunk).await?)?;
            }
            for text in &self.names {
                // An old version may belong to a name that has been removed.
                let selection = Selection::resolve(&client, text, false, self.exact || version.is_some()).await?;
                let mut names = match &selection {
                    Selection::One(name) => stream::iter([Ok(name.clone())]).boxed(),
                    several => several.objects(&client).and_then(async |object| Ok(object.name.parse()?)).boxed(),
                };
                let mut count = 0;
                while let Some(name) = names.try_next().await? {
                    download::to_stdout(&client, &name, version).await.map_err(|failure| failure.about(&name))?;
                    count += 1;
                }
                if count == 0 {
                    return Err(selection.not_found());
                }
            }
            Ok(())
        };
        interruptible(work, async || {}).await
    }
}
