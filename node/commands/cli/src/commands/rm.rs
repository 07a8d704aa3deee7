use clap::Args;
use futures::future;
use futures::stream::{self, StreamExt, TryStreamExt};
use indicatif::ProgressBar;
use shoal_gateway::view::ObjectView;
use shoal_gateway::{Client, ClientError};
use shoal_runtime::PutCondition;
use shoal_types::{Error, ObjectName, RequestId};

use crate::batch::{self, BatchTotals};
use crate::failure::Failure;
use crate::guarded::mesh_guard;
use crate::interrupt::interruptible;
use crate::key_links::{KeyLink, check_unlinked};
use crate::random;
use crate::selection::{self, Selection};
use crate::target::Target;
use crate::{object_name, stdout, transfer, units};

/// The default number of concurrent removals.
const JOBS: usize = 16;

/// Remove objects.
#[derive(Debug, Args)]
#[command(
    disable_version_flag = true,
    after_help = "Examples:
  shoal rm trips/2026/january.parquet
  shoal rm 'trips/2025-*.csv' --dry-run          what it would remove
  shoal rm 'trips/2025-*.csv'
  shoal rm -r trips/2025/
  shoal rm --purge app/secrets.json              with all that it was before
  shoal rm --version 3f2a91c04b7d app/config.json
  shoal rm --exact 'logs/a[1].txt'               never another that the pattern would match

A NAME with [] or {} is a pattern too unless an object has that name; a hint says so.

In a bucket with a history (shoal bucket) what was removed can be read for a while longer; --purge
takes that away, too. With it, and with --version, names are no patterns. Both also remove the
results that jobs over the bucket have kept for --reuse.

What -r or a pattern removes is printed, name by name. If one fails, it is reported and the others are removed; the \
exit code is then 1."
)]
pub struct RmArgs {
    /// Objects, or patterns.
    #[arg(value_name = "NAME", required = true, value_parser = crate::object_name::prefix_argument)]
    names: Vec<String>,

    /// Everything below each NAME, which is a bucket or a path: never `trips/2025-old/x` for `trips/2025`.
    #[arg(short, long)]
    recursive: bool,

    /// Take each NAME as it is: no character of it makes it a pattern.
    #[arg(long)]
    exact: bool,

    /// With all former versions, for good.
    #[arg(long, conflicts_with_all = ["recursive", "dry_run"])]
    purge: bool,

    /// Remove only the old version whose ETag starts with this. The current version stays.
    #[arg(long, value_name = "ETAG", conflicts_with_all = ["purge", "recursive", "dry_run"])]
    version: Option<String>,

    /// Repeat a removal of a single NAME whose outcome is unknown. Under the same id, nothing else
    /// is removed.
    #[arg(long, value_name = "ID", conflicts_with_all = ["recursive", "dry_run", "purge", "version"])]
    id: Option<RequestId>,

    /// Even if that takes a part of a table, which may then be unreadable.
    #[arg(long)]
    force: bool,

    /// Remove nothing, and print what would be.
    #[arg(long)]
    dry_run: bool,

    /// Removals under way at once.
    #[arg(short, long, value_name = "N", default_value_t = JOBS, value_parser = transfer::parse_jobs)]
    jobs: usize,

    #[command(flatten)]
    target: Target,
}

impl RmArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        if self.recursive && self.names.iter().any(|name| selection::folder(name).is_empty()) {
            return Err(Failure::usage(
                "everything in the mesh would be removed",
                "remove bucket by bucket: shoal rm -r BUCKET/",
            ));
        }
        if self.purge || self.version.is_some() {
            return interruptible(self.purge(&client), async || {}).await;
        }
        let work = async {
            let (mut named, mut several) = (Vec::new(), Vec::new());
            for text in &self.names {
                match Selection::resolve(&client, text, self.recursive, self.exact || self.id.is_some()).await? {
                    Selection::One(name) => named.push(name),
                    selection => several.push(selection),
                }
            }
            if self.id.is_some() && (named.len() != 1 || !several.is_empty()) {
                return Err(Failure::usage("--id goes with a single object", "remove the objects one by one"));
            }
            self.check_tables(&client, &named, &several).await?;
            match (&several[..], &named[..]) {
                _ if self.dry_run => {
                    several.extend(named.into_iter().map(Selection::One));
                    print(&client, &several).await
                }
                ([], [name]) => self.remove_one(&client, name).await,
                _ => self.remove(&client, named, &several).await,
            }
        };
        interruptible(work, async || {}).await
    }

    /// Deletes objects or versions permanently. Names are literal, as they may have no current version.
    async fn purge(&self, client: &Client) -> Result<(), Failure> {
        let names = self.names.iter().map(|name| object_name::parse(name)).collect::<Result<Vec<_>, _>>()?;
        if self.version.is_none() {
            self.check_tables(client, &names, &[]).await?;
        }
        let remove_one = async |name: ObjectName| {
            let removed = match &self.version {
                Some(version) => client.purge_version(&name, version).await,
                None => client.purge(&name).await,
            };
            removed.map(|()| 0).map_err(|error| Failure::from(error).about(&name))
        };
        if let [name] = &names[..] {
            return remove_one(name.clone()).await.map(drop);
        }
        let mut tally = BatchTotals::new();
        tally.run(stream::iter(names).map(Ok), self.jobs, &ProgressBar::hidden(), remove_one).await?;
        tally.outcome()
    }

    async fn remove_one(&self, client: &Client, name: &ObjectName) -> Result<(), Failure> {
        let id = match self.id {
            Some(id) => id,
            None => random::request_id()?,
        };
        transfer::remove(client, name, PutCondition::Always, id).await.map_err(|error| removal_failure(error, name, id))
    }

    async fn remove(&self, client: &Client, named: Vec<ObjectName>, several: &[Selection]) -> Result<(), Failure> {
        let hidden = ProgressBar::hidden();
        let mut tally = BatchTotals::new();
        let remove_one = async |name: ObjectName| match self.remove_one(client, &name).await {
            Ok(()) => Ok(0),
            Err(failure) => Err(failure.about(&name)),
        };
        tally.run(stream::iter(named).map(Ok), self.jobs, &hidden, remove_one).await?;
        let remove_any = async |object: ObjectView| {
            let (name, id) = (ObjectName::new(object.name.as_str())?, random::request_id()?);
            match transfer::remove(client, &name, PutCondition::Always, id).await {
                // NotFound means that another client removed it first.
                Ok(()) | Err(ClientError::Shoal(Error::NotFound { .. })) => {}
                Err(error) => return Err(removal_failure(error, &name, id).about(&object.name)),
            }
            // A closed stdout (`| head`) does not stop the removal.
            let _ = stdout::line(&object.name);
            Ok(object.bytes)
        };
        for selection in several {
            let before = tally.done + tally.failed;
            tally.run(selection.objects_and_markers(client), self.jobs, &hidden, &remove_any).await?;
            if tally.done + tally.failed == before {
                report_empty_selection(selection, several, &mut tally)?;
            }
        }
        if !several.is_empty() {
            eprintln!("{} removed", batch::count(tally.done));
        }
        tally.outcome()
    }

    /// Refuses to take a part of a table, or one side of a foreign key. One whole name is meant as it is.
    async fn check_tables(&self, client: &Client, named: &[ObjectName], several: &[Selection]) -> Result<(), Failure> {
        if self.force || named.len() == 1 && several.is_empty() {
            return Ok(());
        }
        let mut names = Vec::from_iter(named.iter().map(ObjectName::to_string));
        let mut links = Vec::new();
        for selection in several {
            match selection {
                Selection::Below(folder) => {
                    mesh_guard(client, &[]).await?.check_folder_removal(folder).await?;
                    let link = |it: ObjectView| future::ok(KeyLink::of(&it.name).is_some().then_some(it.name));
                    links.extend(selection.objects(client).try_filter_map(link).try_collect::<Vec<_>>().await?);
                }
                _ => names.extend(selection.objects(client).map_ok(|it| it.name).try_collect::<Vec<_>>().await?),
            }
        }
        let names = Vec::from_iter(names.iter().map(String::as_str));
        mesh_guard(client, &names).await?.check_removals(&names).await?;
        let removed = Vec::from_iter(links.iter().map(String::as_str).chain(names));
        check_unlinked(client, &removed, "say DROP TABLE in shoal sql, which checks foreign keys; or add --force").await
    }
}

/// Converts an error. If the outcome is unknown, the hint says how to retry with the same id.
fn removal_failure(error: ClientError, name: &ObjectName, id: RequestId) -> Failure {
    match error.is_in_doubt() {
        true => {
            Failure::mesh(&error, format!("whether '{name}' was removed is unknown; remove it again with --id {id}"))
        }
        false => error.into(),
    }
}

/// Prints the selected objects, for a dry run.
async fn print(client: &Client, several: &[Selection]) -> Result<(), Failure> {
    let mut tally = BatchTotals::new();
    let line = async |object: ObjectView| stdout::line(&object.name).map(|()| object.bytes);
    for selection in several {
        let before = tally.done;
        // One at a time, so that they come in order.
        match (tally.run(selection.objects_and_markers(client), 1, &ProgressBar::hidden(), &line).await, selection) {
            (Err(failure), Selection::One(_)) if several.len() > 1 => {
                tally.report_failure(&failure, &ProgressBar::hidden())
            }
            (ended, _) => ended?,
        }
        if tally.done == before && !matches!(selection, Selection::One(_)) {
            report_empty_selection(selection, several, &mut tally)?;
        }
    }
    eprintln!("{}, {} would be removed", batch::count(tally.done), units::bytes(tally.bytes));
    tally.outcome()
}

/// Reports a selection without objects. Fails the command if it is the only one.
fn report_empty_selection(selection: &Selection, all: &[Selection], tally: &mut BatchTotals) -> Result<(), Failure> {
    if all.len() == 1 && tally.done + tally.failed == 0 {
        return Err(selection.not_found());
    }
    tally.report_failure(&selection.not_found(), &ProgressBar::hidden());
    Ok(())
}
