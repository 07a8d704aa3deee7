use std::path::{Path, PathBuf};

use clap::Args;
use futures::{TryStreamExt, future};
use shoal_gateway::Client;
use shoal_gateway::view::ObjectView;
use shoal_types::{LiveKind, ObjectName};

use crate::batch::BatchTotals;
use crate::destination::Destination;
use crate::download::{self, DownloadDir};
use crate::failure::Failure;
use crate::guarded::{check_local_copies, check_local_writes, has_content_of, puts_back};
use crate::interrupt::interruptible;
use crate::selection::{self, Selection};
use crate::target::Target;
use crate::transfer::{self, TransferLimit};
use crate::units;

/// Fetch objects. What arrives is checked against the object's hash.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    after_help = "Examples:
  shoal get trips/2026/january.parquet                    to ./january.parquet
  shoal get trips/2026/january.parquet /data/jan.parquet
  shoal get logs/today.txt - | grep ERROR
  shoal get trips/2026/ /data/trips                       everything below the prefix
  shoal get -r trips/2026 /data/trips                     the same
  shoal get 'trips/2026/*.csv' /data/trips                all that match
  shoal get app/config.json --version 3f2a91c04b7d        what it was before: shoal ls --versions

If one of several fails, it is reported and the others are fetched; the exit code is then 1."
)]
pub struct GetArgs {
    /// An object, a prefix that ends in a slash, or a pattern.
    #[arg(value_name = "NAME", value_parser = crate::object_name::argument)]
    name: String,

    /// A file, a directory, or - for stdout; by default the working directory.
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,

    /// Everything below NAME, which is a bucket or a path.
    #[arg(short, long)]
    recursive: bool,

    /// Take NAME as it is: no character of it makes it a pattern.
    #[arg(long)]
    exact: bool,

    /// The version whose ETag starts with this, as `shoal ls --versions` shows it. For a single object.
    #[arg(long, value_name = "ETAG")]
    version: Option<String>,

    /// Objects on their way at once [default: 8, or up to 64 small ones].
    #[arg(short, long, value_name = "N", value_parser = transfer::parse_jobs)]
    jobs: Option<usize>,

    #[command(flatten)]
    target: Target,
}

impl GetArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let work = async {
            let version = self.version.as_deref();
            // An old version may belong to a name that has been removed.
            let is_exact = self.exact || version.is_some();
            let is_folder = self.recursive || self.name.ends_with('/');
            match (Selection::resolve(&client, &self.name, is_folder, is_exact).await?, self.file) {
                (Selection::One(name), Some(file)) if file.as_os_str() == "-" => {
                    download::to_stdout(&client, &name, version).await.map(drop)
                }
                (Selection::One(name), file) => {
                    let is_put_back = file.as_ref().is_some_and(|to| puts_back(name.as_str(), &to.to_string_lossy()));
                    let place = local_path(&name, file);
                    check_local_writes((!is_put_back).then_some(&place))?;
                    let destination = Destination::at(&place)?;
                    let bytes = download::to_file(&client, &name, version, &place, destination, None).await?;
                    eprintln!("{name} is in '{}' now, {}", place.display(), units::bytes(bytes));
                    Ok(())
                }
                _ if version.is_some() => Err(download::single_version_error()),
                (several, dir) => get_all(&client, &several, dir.as_deref(), self.jobs).await,
            }
        };
        interruptible(work, async || {}).await
    }
}

/// Chooses the local file for an object.
fn local_path(name: &ObjectName, file: Option<PathBuf>) -> PathBuf {
    let last = selection::last_segment(name.as_str());
    match file {
        None => last.into(),
        Some(dir) if dir.is_dir() => dir.join(last),
        Some(file) => file,
    }
}

async fn get_all(client: &Client, several: &Selection, dir: Option<&Path>, jobs: Option<usize>) -> Result<(), Failure> {
    let dir = dir.unwrap_or(Path::new("."));
    if dir.as_os_str() == "-" {
        return Err(Failure::usage("several objects cannot all go to stdout", "name a directory, or use: shoal cat"));
    }
    let mut names = Vec::new();
    let mut listed = several.objects(client);
    while let Some(object) = listed.try_next().await? {
        match LiveKind::of_etag(&object.etag) {
            Some(kind) => eprintln!("warning: '{}' is a {kind}, not an object, and is left out", object.name),
            None => names.push(object.name),
        }
    }
    let path_of = |name: &String| dir.join(several.relative(name));
    let is_unchanged =
        async |at: usize| has_content_of(client, &ObjectName::new(names[at].as_str())?, &path_of(&names[at])).await;
    check_local_copies(names.iter().map(path_of), is_unchanged).await?;
    let dir = DownloadDir::new(dir)?;
    let progress = transfer::progress(None);
    let mut tally = BatchTotals::new();
    let room = TransferLimit::new(jobs);
    let get = async |object: ObjectView| {
        let _room = room.take(Some(object.bytes)).await;
        let fetched = async {
            let file = dir.file(several.relative(&object.name))?;
            let name = ObjectName::new(object.name.as_str())?;
            let destination = Destination::beside(&file)?;
            download::to_file(client, &name, None, &file, destination, Some(progress.clone())).await
        };
        fetched.await.map_err(|failure| failure.about(&object.name))
    };
    let expected = tally.expected();
    let counting = async {
        // Count concurrently, only for the progress bar. The listing itself reports any error.
        if !progress.is_hidden()
            && let Ok((objects, bytes)) = sum(client, several).await
        {
            let _ = expected.set(objects);
            transfer::set_total(&progress, bytes);
        }
    };
    let objects = several.objects(client).try_filter(|object| future::ready(is_fetched(object, &names)));
    let (ended, ()) = futures::join!(tally.run(objects, room.at_once(), &progress, get), counting);
    progress.finish_and_clear();
    ended?;
    if tally.done + tally.failed == 0 {
        return Err(several.not_found());
    }
    eprintln!("{}", tally.summary_with_speed());
    tally.outcome()
}

/// Whether an object of the second listing is fetched, given the sorted names of the first.
///
/// A commit since the first is left out: the second may have passed the place of its files before they were written.
fn is_fetched(object: &ObjectView, first_names: &[String]) -> bool {
    let is_late_commit = object.name.contains("/_delta_log/") && first_names.binary_search(&object.name).is_err();
    !is_late_commit && LiveKind::of_etag(&object.etag).is_none()
}

/// Counts the selected objects and their bytes.
async fn sum(client: &Client, several: &Selection) -> Result<(u64, u64), Failure> {
    let add = async |(objects, bytes), object: ObjectView| Ok((objects + 1, bytes + object.bytes));
    several.objects(client).try_fold((0, 0), add).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_that_is_made_during_the_copy_is_left_out() {
        let first = ["b/t/_delta_log/00.json".to_owned()];
        let fetches = |name: &str| {
            let object = serde_json::json!({
                "name": name, "bytes": 1, "etag": "ab", "format": "bytes", "modified_ms": 0, "chunks": 0
            });
            is_fetched(&serde_json::from_value(object).unwrap(), &first)
        };
        assert!(fetches("b/t/_delta_log/00.json") && fetches("b/t/Day=1/a.parquet"));
        assert!(!fetches("b/t/_delta_log/01.json"));
    }

    #[test]
    fn an_object_goes_where_a_copy_would() {
        let name = ObjectName::new("b/x/y.csv").unwrap();
        assert_eq!(local_path(&name, None), Path::new("y.csv"));
        assert_eq!(local_path(&name, Some("/no/such/z.csv".into())), Path::new("/no/such/z.csv"));
        assert_eq!(local_path(&name, Some("/".into())), Path::new("/y.csv"));
    }
}
