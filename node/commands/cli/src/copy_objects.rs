//! Copies and moves objects within the mesh, for `shoal cp` and `shoal mv`.
//!
//! ```text
//! SRC ──copy, conditional on DST──► DST      both names list the same chunks
//! SRC ──removed if its ETag is still that of the copy             (mv only)
//! ```

use std::collections::HashSet;
use std::fmt::Display;
use std::hash::Hash;
use std::path::Path;

use clap::Args;
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_gateway::{Client, ClientError};
use shoal_runtime::{CopyVersion, PutCondition};
use shoal_table_guard::Tables;
use shoal_types::{Error, Etag, LiveKind, ObjectName};

use crate::batch::BatchTotals;
use crate::failure::Failure;
use crate::guarded::{mesh_guard, puts_back};
use crate::interrupt::interruptible;
use crate::object_name;
use crate::random;
use crate::selection::{Selection, folder, last_segment};
use crate::target::Target;
use crate::transfer;

/// The default number of concurrent copies. They are cheap, as no data moves.
const JOBS: usize = 16;
/// The most objects in one command.
pub(crate) const OBJECTS_MAX: usize = 1_000_000;

/// Whether the original is kept or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyMode {
    Copy,
    Move,
}

#[derive(Debug, Args)]
pub(crate) struct CopyOptions {
    /// Objects, or patterns.
    #[arg(value_name = "SRC", required = true, value_parser = crate::object_name::argument)]
    pub(crate) sources: Vec<String>,

    /// BUCKET/KEY, or a prefix that ends in a slash.
    #[arg(value_name = "DST", value_parser = crate::object_name::argument)]
    pub(crate) target_name: String,

    /// Everything below each SRC, which is a bucket or a path, to the same place below DST.
    #[arg(short, long)]
    pub(crate) recursive: bool,

    /// Take each SRC as it is: no character of it makes it a pattern.
    #[arg(long)]
    pub(crate) exact: bool,

    /// Only where there is no such object yet.
    #[arg(long)]
    pub(crate) if_absent: bool,

    /// Only while SRC, a single object, is the version with this ETag.
    #[arg(long, value_name = "ETAG")]
    pub(crate) source_etag: Option<String>,

    /// Objects under way at once [default: 16].
    #[arg(short, long, value_name = "N", value_parser = transfer::parse_jobs)]
    pub(crate) jobs: Option<usize>,

    #[command(flatten)]
    pub(crate) target: Target,
}

/// A source object and its destination name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct CopyPair {
    to: ObjectName,
    from: ObjectName,
}

impl CopyOptions {
    /// Runs the copy or move. `former` selects an old version of a single object by the start of its ETag.
    pub(crate) async fn run(self, effect: CopyMode, former: Option<String>) -> Result<BatchTotals, Failure> {
        let client = self.target.client()?;
        let version = match (&self.source_etag, former) {
            (None, None) => CopyVersion::Now,
            (Some(etag), None) => CopyVersion::NowIf(Etag(etag.trim_matches('"').to_owned())),
            (None, Some(former)) => CopyVersion::Of(former),
            (Some(_), Some(_)) => {
                return Err(Failure::usage("--version and --source-etag exclude each other", "give one of them"));
            }
        };
        interruptible(self.work(&client, effect, version), async || {}).await
    }

    async fn work(&self, client: &Client, effect: CopyMode, version: CopyVersion) -> Result<BatchTotals, Failure> {
        let condition = if self.if_absent { PutCondition::IfAbsent } else { PutCondition::Always };
        // An old version may belong to a name that has been removed.
        let is_exact = self.exact || matches!(version, CopyVersion::Of(_));
        let mut selections = Vec::new();
        for source in &self.sources {
            let selection = Selection::resolve(client, source, self.recursive, is_exact).await;
            selections.push(selection.map_err(|failure| hint_if_local_file(failure, source))?);
        }
        let mut tally = BatchTotals::new();
        if let [Selection::One(from)] = &selections[..] {
            let pair = CopyPair {
                from: from.clone(),
                to: destination_name(&self.target_name, &selections[0], from.as_str())?,
            };
            if effect == CopyMode::Copy && puts_back(pair.from.as_str(), &self.target_name) {
                mesh_guard(client, &[]).await?.check_names(&[pair.to.as_str()]).await?;
            } else {
                check_tables(client, effect, std::slice::from_ref(&pair)).await?;
            }
            tally.add(execute(client, effect, &pair, &version, &condition).await?);
        } else {
            if version != CopyVersion::Now {
                return Err(Failure::usage("a version is that of a single object", "copy the objects one by one"));
            }
            let pairs = plan(client, &selections, &self.target_prefix()?).await?;
            check_tables(client, effect, &pairs).await?;
            let progress = transfer::object_progress(pairs.len() as u64);
            let (last, pairs) = hold_back(effect, pairs);
            for pair in &last {
                execute(client, CopyMode::Copy, pair, &version, &condition).await?;
            }
            let change = async |pair: CopyPair| {
                let outcome = execute(client, effect, &pair, &version, &condition).await;
                progress.inc(1);
                outcome.map_err(|failure| failure.about(&pair.from))
            };
            let ended = tally.run(stream::iter(pairs).map(Ok), self.jobs.unwrap_or(JOBS), &progress, change).await;
            progress.finish_and_clear();
            ended?;
            if tally.failed == 0 {
                for pair in &last {
                    tally.add(execute(client, effect, pair, &version, &PutCondition::Always).await?);
                }
            }
        }
        let done = if effect == CopyMode::Copy { "copied" } else { "moved" };
        eprintln!("{done}: {}", tally.summary());
        Ok(tally)
    }

    /// The destination prefix for several objects.
    fn target_prefix(&self) -> Result<String, Failure> {
        match self.recursive {
            true => Ok(folder(&self.target_name)),
            false if self.target_name.ends_with('/') => Ok(self.target_name.clone()),
            false => Err(Failure::usage(
                format!("several objects cannot all be '{}'", self.target_name),
                format!("end the target in a slash: {}/", self.target_name),
            )),
        }
    }
}

/// Computes an object's new name. `target` is a full name, or a prefix that ends in a slash.
fn destination_name(target: &str, selection: &Selection, name: &str) -> Result<ObjectName, Failure> {
    match target.is_empty() || target.ends_with('/') {
        true => object_name::parse(&format!("{target}{}", selection.relative(name))),
        false => object_name::parse_target(target),
    }
}

/// Lists every source with its destination. The list is complete before the first copy, so no copy
/// is mistaken for a source.
async fn plan(client: &Client, selections: &[Selection], target: &str) -> Result<Vec<CopyPair>, Failure> {
    let mut pairs = Vec::new();
    for selection in selections {
        let before = pairs.len();
        let mut names = match selection {
            Selection::One(name) => stream::iter([Ok(name.to_string())]).boxed(),
            several => several.objects_and_markers(client).map_ok(|object| object.name).boxed(),
        };
        while let Some(name) = names.try_next().await? {
            let to = destination_name(target, selection, &name)?;
            let from = ObjectName::new(name)?;
            // The top of a bucket needs no marker.
            if matches!(selection, Selection::Below(_)) && from.is_folder_marker() && !to.is_folder_marker() {
                continue;
            }
            pairs.push(CopyPair { to, from });
            if pairs.len() > OBJECTS_MAX {
                return Err(Failure::request(format!("there are more than {OBJECTS_MAX} objects"), "name fewer"));
            }
        }
        if pairs.len() == before {
            return Err(selection.not_found());
        }
    }
    pairs.sort();
    check_collisions(pairs.iter().map(|pair| (&pair.to, &pair.from)).collect())?;
    Ok(pairs)
}

/// Refuses a copy or a move that would damage a table, or replace a stream by an object.
async fn check_tables(client: &Client, effect: CopyMode, pairs: &[CopyPair]) -> Result<(), Failure> {
    let moved = Vec::from_iter(pairs.iter().filter(|_| effect == CopyMode::Move).map(|pair| pair.from.as_str()));
    let sources = mesh_guard(client, &moved).await?;
    let targets = mesh_guard(client, &Vec::from_iter(pairs.iter().map(|pair| pair.to.as_str()))).await?;
    let mut files = Vec::new();
    for pair @ CopyPair { from, to } in pairs {
        let may_be_stream = effect == CopyMode::Move && !last_segment(from.as_str()).contains('.');
        // A stream has no files, and may replace one of its kind.
        if !may_be_stream || sources.stream_at(from.as_str()).await?.is_none() {
            files.push(pair);
        } else if targets.stream_at(to.as_str()).await?.is_none() {
            targets.check_names(&[to.as_str()]).await?;
        }
    }
    sources.check_removals(&moved).await?;
    let remedy = "say ALTER TABLE … RENAME TO in shoal sql, which keeps foreign keys";
    crate::key_links::check_unlinked(client, &moved, remedy).await?;
    let is_unchanged = async |at: usize| {
        let CopyPair { from, to } = files[at];
        Ok(client.stat(from).await?.object.etag == client.stat(to).await?.object.etag)
    };
    targets.check_copies(&Vec::from_iter(files.iter().map(|pair| pair.to.as_str())), is_unchanged).await
}

/// Separates the files that a move copies first and removes last, so that an interrupted move of a table is known as that.
fn hold_back(effect: CopyMode, pairs: Vec<CopyPair>) -> (Vec<CopyPair>, Vec<CopyPair>) {
    let moved = pairs.iter().filter(|_| effect == CopyMode::Move).map(|pair| pair.from.as_str());
    let held: HashSet<String> = Tables::newest_entries(moved).into_iter().map(Into::into).collect();
    pairs.into_iter().partition(|pair| held.contains(pair.from.as_str()))
}

/// Refuses duplicate destinations, and a destination that is also a source. Either would be a race.
/// Each pair is a destination and its source.
pub(crate) fn check_collisions<T: Ord + Hash + Display>(mut pairs: Vec<(&T, &T)>) -> Result<(), Failure> {
    pairs.sort();
    if let Some([(to, one), (_, other)]) = pairs.array_windows().find(|[one, other]| one.0 == other.0) {
        return Err(Failure::usage(
            format!("'{one}' and '{other}' would both be '{to}'"),
            "copy them to different prefixes",
        ));
    }
    let sources: HashSet<&T> = pairs.iter().map(|(_, from)| *from).collect();
    match pairs.iter().find(|(to, _)| sources.contains(*to)) {
        Some((to, from)) => Err(Failure::usage(
            format!("'{from}' would become '{to}', which is to be copied itself"),
            "copy to a prefix where none of them is",
        )),
        None => Ok(()),
    }
}

/// Copies or moves one object, and returns its length.
async fn execute(
    client: &Client,
    effect: CopyMode,
    CopyPair { from, to }: &CopyPair,
    version: &CopyVersion,
    condition: &PutCondition,
) -> Result<u64, Failure> {
    let conditional = condition.clone().asked_as(random::request_id()?);
    // Pin the version to move, because a retried copy could meet a newer one.
    let is_any = effect == CopyMode::Move && *version == CopyVersion::Now;
    let this = match is_any {
        true => match client.stat(from).await {
            // A copy of a live name would miss what comes before the removal.
            Ok(manifest) if LiveKind::of_etag(&manifest.object.etag).is_some() => {
                client.rename_live(from, to, *condition == PutCondition::Always).await?;
                return Ok(manifest.object.bytes);
            }
            Ok(manifest) => Some(CopyVersion::NowIf(Etag(manifest.object.etag))),
            Err(error @ ClientError::Shoal(Error::NotFound { .. })) => {
                return Err(hint_if_local_file(error.into(), from.as_str()));
            }
            Err(error) => return Err(error.into()),
        },
        false => None,
    };
    let version = this.as_ref().unwrap_or(version);
    let copied =
        match transfer::retry_until_known(async || client.copy(from, to, version, conditional.clone()).await).await {
            Ok(copied) => copied,
            Err(error @ ClientError::Shoal(Error::NotFound { .. })) => {
                return Err(hint_if_local_file(error.into(), from.as_str()));
            }
            Err(ClientError::Shoal(Error::Conflict { name, .. })) if is_any && name == from.as_str() => {
                return Err(Failure::request(
                    format!("'{from}' was changed while it was moved and is left so"),
                    "move it again to have the newer version there",
                ));
            }
            Err(error) => return Err(error.into()),
        };
    if effect == CopyMode::Copy {
        return Ok(copied.bytes);
    }
    let moved = match version {
        CopyVersion::NowIf(etag) => etag.clone(),
        CopyVersion::Now | CopyVersion::Of(_) => Etag(copied.etag),
    };
    match transfer::remove(client, from, PutCondition::IfMatch(moved), random::request_id()?).await {
        Ok(()) => Ok(copied.bytes),
        // If two clients move the same object, one must learn that it lost.
        Err(ClientError::Shoal(Error::NotFound { .. })) => Err(Failure::request(
            format!("'{from}' was taken away by somebody else while it was moved; '{to}' is there all the same"),
            "if it was moved elsewhere, remove the one that is too many",
        )),
        Err(ClientError::Shoal(Error::Conflict { .. })) => Err(Failure::request(
            // The source may have been removed before it changed: a contended write can end in doubt.
            format!("'{from}' was changed while it was moved and is left so; '{to}' is what it was before"),
            "move it again to have the newer version there",
        )),
        Err(error) => Err(Failure::from(error).about(format!("'{to}' is there, but '{from}' too"))),
    }
}

/// Suggests `shoal put` if the source is a local file.
fn hint_if_local_file(failure: Failure, source: &str) -> Failure {
    match failure {
        told @ Failure::Message { .. } if Path::new(source).exists() => {
            told.hinting(format!("'{source}' is a file here: bring it in with shoal put"))
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(pairs: &[(&str, &str)]) -> Result<usize, Failure> {
        check_collisions(pairs.iter().map(|(from, to)| (to, from)).collect()).map(|()| pairs.len())
    }

    #[test]
    fn a_target_is_a_name_or_a_prefix() {
        let one = Selection::One("b/x/y.csv".parse().unwrap());
        assert_eq!(destination_name("c/z", &one, "b/x/y.csv").unwrap().as_str(), "c/z");
        assert_eq!(destination_name("c/", &one, "b/x/y.csv").unwrap().as_str(), "c/y.csv");
        assert!(destination_name("c", &one, "b/x/y.csv").is_err());
        let below = Selection::Below("b/".into());
        assert_eq!(destination_name("c/d/", &below, "b/x/y.csv").unwrap().as_str(), "c/d/x/y.csv");
    }

    #[test]
    fn no_copy_is_taken_for_an_original() {
        assert_eq!(pairs(&[("b/x", "b/old/x"), ("b/y", "b/old/y")]), Ok(2));
        assert!(pairs(&[("b/x", "c/x"), ("d/x", "c/x")]).is_err());
        assert!(pairs(&[("b/x", "b/y"), ("b/y", "b/z")]).is_err());
        assert!(pairs(&[("b/x", "b/x")]).is_err());
    }
}
