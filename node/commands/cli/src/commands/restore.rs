use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use shoal_actor::{HoldChange, HoldKind};
use shoal_gateway::Client;
use shoal_runtime::RestoredStream;

use crate::backup::actors::{ActorKeys, find_actor_keys, has_actors, pause_prefix, pauses_within};
use crate::backup::check::check;
use crate::backup::folder::BackupFolder;
use crate::backup::listing::print_contents;
use crate::backup::load::{load, skip_living_actors, skip_present};
use crate::backup::selection::{RestorePlan, Selection};
use crate::backup::snapshot::{Contents, Snapshot, SnapshotName};
use crate::backup::{export, persistently};
use crate::commands::actor::pause::pause_of;
use crate::failure::Failure;
use crate::interrupt::{interruptible, say};
use crate::target::Target;
use crate::{stdout, transfer, units};

const RESUME_HINT: &str = "what was restored stays; add --resume to go on";

/// The number of names that one warning shows.
const NAMES_SHOWN_MAX: usize = 10;

/// Fill a new mesh from a backup, or bring a part of it back.
///
/// It replaces nothing: the mesh, or the place of the part, must be empty. It takes an admin's rights. Sources that
/// read other systems come back paused, and sinks that write to them are left out, so a trial disturbs
/// neither. Named actors run their alarms, messages and jobs once all is restored.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal restore /backup/shoal                        the latest snapshot, into a new mesh
  shoal restore /backup/shoal --list                 the snapshots
  shoal restore /backup/shoal --contents --only shop      what the latest one has in a bucket
  shoal restore s3://vault/shoal --snapshot 2026-03-01 --only shop/orders --as shop/orders_then
  shoal restore /backup/shoal --keys --start-connectors      when the old mesh is gone for good

Exit code 4 means that the backup lacks objects, which are named. All else is restored.")]
pub struct RestoreArgs {
    /// The folder or URL that was given to 'shoal backup'.
    #[arg(value_name = "FOLDER")]
    folder: String,

    /// The latest snapshot whose name begins so, such as a day in UTC. By default the latest of all.
    #[arg(long, value_name = "NAME")]
    snapshot: Option<String>,

    /// Only this bucket, folder, table or object, without settings.
    #[arg(long, value_name = "NAME")]
    only: Option<String>,

    /// The name that it gets.
    #[arg(long = "as", value_name = "NAME", requires = "only")]
    renamed: Option<String>,

    /// Also restore keys and credentials. Only on a peer's machine.
    #[arg(long, conflicts_with = "only")]
    keys: bool,

    /// Let sources go on reading brokers, databases and URLs from where the snapshot was.
    #[arg(long)]
    start_connectors: bool,

    /// Leave the restored actors paused, as for a trial. They answer calls, and 'shoal actor resume' starts the rest.
    #[arg(long, conflicts_with_all = ["list", "contents", "check"])]
    pause_actors: bool,

    /// Go on after an error or an interruption.
    #[arg(long)]
    resume: bool,

    /// Restore nothing: list the snapshots.
    #[arg(long, conflicts_with_all = ["snapshot", "only", "keys", "start_connectors", "resume"])]
    list: bool,

    /// Restore nothing: list the objects, streams and actors in the snapshot.
    #[arg(long, conflicts_with_all = ["list", "check", "renamed", "keys", "start_connectors", "resume"])]
    contents: bool,

    /// Restore nothing: read the snapshot and its chunks, and check them.
    #[arg(long, conflicts_with_all = ["list", "only", "keys", "start_connectors", "resume"])]
    check: bool,

    /// As JSON.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct RestoreReport {
    snapshot: String,
    /// What this run has written.
    #[serde(flatten)]
    contents: Contents,
    /// The sources whose connectors have not started.
    paused: Vec<String>,
    /// The statements of the sinks to other systems.
    sinks_left_out: Vec<String>,
    /// The named actors that a partial restore has omitted, because the mesh has them or they would be renamed.
    actors_left_out: Vec<String>,
    /// The restored actors whose alarms, unsent messages or jobs belong to keys that were not restored.
    actors_without_keys: Vec<String>,
    actors_paused: bool,
    #[serde(skip)]
    paused_prefixes: Vec<String>,
    /// The views and external tables of a renamed part, with their statements. They would read the original data.
    views_left_out: BTreeMap<String, String>,
    /// The tables whose foreign keys from or to tables outside the restored part are not enforced.
    detached_tables: Vec<String>,
    /// What the backup lacks.
    lost: Vec<String>,
}

impl RestoreArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let folder = BackupFolder::at(&self.folder)?;
        if let BackupFolder::Local(path) = &folder
            && export::is_export(path)
        {
            let has_options = self.snapshot.is_some() || self.only.is_some() || self.keys || self.list || self.check;
            if has_options || self.pause_actors || self.contents || self.json {
                let hint = "it has plain files in objects/: put back a part with shoal put";
                return Err(Failure::usage(
                    format!("'{folder}' is an export of 0.4.0, which takes only --resume"),
                    hint,
                ));
            }
            return export::restore(path, &self.target, self.resume).await;
        }
        folder.require_backup().await?;
        if self.list {
            return self.print_snapshots(&folder).await;
        }
        let name = SnapshotName::choose(&folder, self.snapshot.as_deref()).await?;
        if self.check {
            return check(&folder, &[name], self.json).await;
        }
        if self.contents {
            return print_contents(&folder, name, &self.selection(), self.json).await;
        }
        let report = interruptible(self.restore(&folder, &name), async || say(format!("hint: {RESUME_HINT}"))).await?;
        match self.json {
            true => stdout::json(&report)?,
            false => stdout::line(format_args!("restored {}: {}", report.snapshot, report.contents))?,
        }
        say_what_is_left(&report);
        if report.lost.is_empty() { Ok(()) } else { Err(Failure::copies()) }
    }

    async fn restore(&self, folder: &BackupFolder, name: &SnapshotName) -> Result<RestoreReport, Failure> {
        let client = self.target.client()?;
        let mut snapshot = Snapshot::require(folder, name).await?;
        match (Contents::of(&snapshot.records)?.has_keys, self.keys) {
            (false, true) => {
                let hint = "leave out --keys; a backup has them if it was made with --keys";
                return Err(Failure::request(format!("the snapshot {name} has no keys or credentials"), hint));
            }
            (true, false) if self.only.is_none() => say("the snapshot also has keys or credentials, which take --keys"),
            _ => {}
        }
        let selection = Selection { keys: snapshot.keys.clone(), ..self.selection() };
        let RestorePlan { mut steps, paused, sinks_left_out, mut actors_left_out, views_left_out, detached_tables } =
            selection.plan(std::mem::take(&mut snapshot.records))?;
        let (includes_actors, prefix) = (has_actors(&steps), selection.actor_prefix());
        let paused_prefix = pause_prefix(&steps, &prefix);
        skip_present(&client, folder, &mut steps, selection.destination(), self.resume).await?;
        if self.only.is_some() {
            actors_left_out.extend(skip_living_actors(&client, &mut steps, &prefix).await?);
        }
        let restores_actors = has_actors(&steps);
        let is_without_keys = restores_actors && !self.keys && client.status().await?.mesh.as_ref() != Some(&name.mesh);
        let ActorKeys { actors: actors_without_keys, revoked } = match is_without_keys {
            true => find_actor_keys(folder, &steps, &snapshot.keys).await?,
            false => ActorKeys::default(),
        };
        if restores_actors {
            let hold =
                HoldChange::Place { id: format!("restore {prefix}"), kind: HoldKind::Restore, prefix: prefix.clone() };
            persistently(|| client.change_actor_holds(&hold)).await?;
        }
        let progress = transfer::progress(None).with_message("restoring");
        let loaded = load(&client, folder, &steps, is_without_keys.then_some(&revoked[..]), &progress).await;
        progress.finish_and_clear();
        let damaged = loaded.inspect_err(|_| say(RESUME_HINT))?;
        let contents = Contents::of(steps.iter().flatten().filter(|record| !damaged.contains(&record.key)))?;
        if self.only.is_none() {
            restore_settings(&client, &snapshot).await?;
        }
        let paused_prefixes: Vec<String> = match (includes_actors && self.pause_actors, &self.only) {
            (true, _) => vec![paused_prefix],
            (false, Some(_)) if !restores_actors => Vec::new(),
            (false, _) => pauses_within(&snapshot.paused_actors, &paused_prefix).map(str::to_owned).collect(),
        };
        let pauses: Vec<_> = paused_prefixes.iter().map(|prefix| pause_of(prefix)).collect();
        for change in pauses.into_iter().chain(includes_actors.then_some(HoldChange::EndRestore { prefix })) {
            persistently(|| client.change_actor_holds(&change)).await.inspect_err(|_| say(RESUME_HINT))?;
        }
        let mut lost: Vec<String> = damaged.iter().map(ToString::to_string).collect();
        lost.extend(snapshot.lost.into_iter().filter(|name| selection.includes(name)));
        Ok(RestoreReport {
            snapshot: name.to_string(),
            contents,
            paused,
            sinks_left_out,
            actors_left_out,
            actors_without_keys,
            actors_paused: !paused_prefixes.is_empty(),
            paused_prefixes,
            views_left_out,
            detached_tables: detached_tables.into_iter().collect(),
            lost,
        })
    }

    fn selection(&self) -> Selection {
        let place = |name: &Option<String>| name.as_ref().map(|name| name.trim_end_matches('/').to_owned());
        Selection {
            only: place(&self.only),
            renamed: place(&self.renamed),
            with_secrets: self.keys,
            starts_connectors: self.start_connectors,
            ..Selection::default()
        }
    }

    async fn print_snapshots(&self, folder: &BackupFolder) -> Result<(), Failure> {
        let all = SnapshotName::all(folder).await?;
        if self.json {
            let described = |it: &SnapshotName| serde_json::json!({"snapshot": it.to_string(), "made_ms": it.made_ms, "mesh": it.mesh});
            return stdout::json(&all.iter().map(described).collect::<Vec<_>>());
        }
        let rows: Vec<_> = all.iter().map(|name| vec![name.to_string(), units::time(name.made_ms)]).collect();
        stdout::table(&["SNAPSHOT", "MADE"], &rows)
    }
}

/// Settings that were given to the new mesh stay.
async fn restore_settings(client: &Client, snapshot: &Snapshot) -> Result<(), Failure> {
    let present = client.settings().await?;
    if present.repair_delay_s == 0 && snapshot.repair_delay_s > 0 {
        client.set_repair_delay(snapshot.repair_delay_s).await?;
    }
    if present.site_repair_bytes_per_second == 0 && snapshot.site_repair_bytes_per_second > 0 {
        client.set_site_repair_rate(snapshot.site_repair_bytes_per_second).await?;
    }
    if let (None, Some(rate)) = (present.peer_repair_bytes_per_second, snapshot.peer_repair_bytes_per_second) {
        client.set_peer_repair_rate(rate).await?;
    }
    if snapshot.auto_vacuum && !present.auto_vacuum {
        client.set_auto_vacuum(true).await?;
    }
    Ok(())
}

fn say_what_is_left(report: &RestoreReport) {
    for statement in &report.sinks_left_out {
        say(format!("not restored, since it would send rows again: {statement}"));
    }
    if !report.paused.is_empty() {
        say(format!(
            "paused, because their input is not part of this restore, and the old mesh may still read it: {}",
            report.paused.join(", ")
        ));
        let from = RestoredStream::PAUSING_KEY;
        say(format!("hint: start them with: shoal key new feeds && shoal key adopt feeds --from {from}"));
        say(
            "a paused source leaves its replication slot alone, also when it is dropped; an unread slot fills its server's disk",
        );
    }
    if !report.actors_left_out.is_empty() {
        say(format!("warning: these named actors were not restored: {}", join_first_names(&report.actors_left_out)));
        say("hint: an actor is restored only under its own name, and only if the mesh has none; see: shoal actor rm");
    }
    if !report.actors_without_keys.is_empty() {
        let actors = join_first_names(&report.actors_without_keys);
        say(format!("the alarms, messages and jobs of these actors go on with the rights of their old keys: {actors}"));
        say("hint: give them to a new key with: shoal key adopt NEW --from OLD; shoal actor ls --json names the keys");
    }
    for prefix in &report.paused_prefixes {
        let command = format!("shoal actor resume {prefix}");
        let actors = if prefix.is_empty() { "the actors".to_owned() } else { format!("the actors in '{prefix}'") };
        say(format!("{actors} are paused; start their alarms, messages and jobs with: {}", command.trim_end()));
    }
    for (view, statement) in &report.views_left_out {
        say(format!("'{view}' was not restored, since it would read the original data: {statement}"));
    }
    if !report.views_left_out.is_empty() {
        say("hint: to get such a view, run its statement with the new names");
    }
    if !report.detached_tables.is_empty() {
        let tables = join_first_names(&report.detached_tables);
        say(format!("no foreign key is enforced between these tables and those that were not restored: {tables}"));
        say(
            "hint: SHOW CREATE TABLE shows such a key as NOT ENFORCED; drop it and add it again, which checks the rows",
        );
    }
    for name in &report.lost {
        say(format!("error: '{name}' was not restored: a chunk of it is missing, damaged or unreadable"));
    }
    if !report.lost.is_empty() {
        say("hint: an earlier snapshot may have it; see them with --list, and restore it with --snapshot and --only");
        say("hint: if the backup's files can be recovered, run the same command again with --resume");
    }
}

/// Joins the first few names, and counts the rest.
fn join_first_names(names: &[String]) -> String {
    let (shown, rest) = names.split_at(names.len().min(NAMES_SHOWN_MAX));
    match rest.len() {
        0 => shown.join(", "),
        more => format!("{}, and {more} more, which --json lists", shown.join(", ")),
    }
}
