//! Writes the records of a backup into a mesh. It replaces nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use shoal_gateway::{Client, ClientError};
use shoal_runtime::{BackupRecord, RecordClass, SystemRecord};
use shoal_types::{Error, KeyId, RegisterKey, RegisterKind, RegisterSpan};

use super::actors::{actor_name, has_actors, is_same_actor};
use super::capture::{MeshRegisters, Registers, live_of};
use super::folder::BackupFolder;
use super::selection::is_at;
use super::{JOBS, persistently};
use crate::failure::Failure;
use crate::transfer;

/// Records without chunks that are under way at once. They share the syncs of the peers.
const SMALL_JOBS: usize = 64;

/// Drops the records that the mesh has already from `steps`. Before it changes anything it refuses a `destination` that
/// is not empty, or if it `resumes`, one that has something else under a name of the backup.
pub(crate) async fn skip_present(
    client: &Client,
    folder: &BackupFolder,
    steps: &mut [Vec<BackupRecord>],
    destination: Option<&str>,
    resumes: bool,
) -> Result<(), Failure> {
    let has_secrets = steps.iter().flatten().any(|record| RecordClass::of(&record.key) == Some(RecordClass::Secret));
    let (mesh, mut present) = (MeshRegisters { client, with_secrets: has_secrets }, BTreeMap::new());
    for kind in RegisterKind::ALL {
        let records = mesh.list(&RegisterSpan::under(kind, destination.unwrap_or_default())).await?;
        present.extend(records.into_iter().map(|record| (record.key.clone(), record)));
    }
    let is_in_the_way = |key: &&RegisterKey| match key {
        RegisterKey::Object(name) if RecordClass::of(key) == Some(RecordClass::Data) => {
            destination.is_none_or(|place| is_at(name.as_str(), place))
        }
        _ => false,
    };
    if let Some(found) = present.keys().find(is_in_the_way).filter(|_| !resumes) {
        let (place, remedy) = match destination {
            Some(place) => (format!("'{place}'"), "restore it beside that with --as NAME"),
            None => ("the mesh".into(), "start a new mesh, or restore a part with --only NAME"),
        };
        return Err(Failure::request(
            format!("{place} is not empty, so nothing was restored: it has '{found}'"),
            format!("{remedy}; to go on with an interrupted restore, add --resume"),
        ));
    }
    let has_restored_actors = check_present_actors(client, folder, steps, &present).await?;
    // Restored sinks go on writing, and restored actors create others. Any other new name means that this is no
    // interrupted restore.
    let planned: BTreeSet<&RegisterKey> = steps.iter().flatten().map(|record| &record.key).collect();
    let is_foreign = |key: &&RegisterKey| match SystemRecord::of_key(key) {
        Some((SystemRecord::ActorHead, _)) if has_restored_actors => false,
        Some((SystemRecord::ActorHead, _)) | None => !planned.contains(key),
        Some(_) => false,
    };
    if !steps.iter().flatten().any(|record| record.name().is_some() && live_of(&record.value).is_some())
        && let Some(found) = present.keys().filter(is_in_the_way).find(is_foreign)
    {
        let what =
            format!("'{found}' is not in the backup, so this is no interrupted restore, and nothing was restored");
        return Err(Failure::request(what, "restore a part beside it with --only NAME --as OTHER, or remove it first"));
    }
    // Heads were checked above. The name of code determines its content.
    for record in steps.iter().flatten().filter(|record| !is_of_actor(&record.key)) {
        match (present.get(&record.key).filter(|found| !found.continues(record)), RecordClass::of(&record.key)) {
            (Some(_), Some(RecordClass::Secret)) => {
                let what = "the mesh has keys or credentials of its own, so nothing was restored";
                return Err(Failure::request(what, "start a new mesh, or leave out --keys"));
            }
            (Some(_), Some(RecordClass::Data)) if matches!(record.key, RegisterKey::Object(_)) => {
                let what = format!("'{}' is not as in the backup, so nothing was restored", record.key);
                return Err(Failure::request(what, "start a new mesh, or restore a part with --only NAME --as OTHER"));
            }
            // Settings that were given to the new mesh stay.
            _ => {}
        }
    }
    steps.iter_mut().for_each(|step| step.retain(|record| !present.contains_key(&record.key)));
    Ok(())
}

/// Drops the actors under a prefix that the mesh still has from a partial restore, and returns their names.
pub(crate) async fn skip_living_actors(
    client: &Client,
    steps: &mut [Vec<BackupRecord>],
    prefix: &str,
) -> Result<Vec<String>, Failure> {
    if !has_actors(steps) {
        return Ok(Vec::new());
    }
    let span = RegisterSpan::under(RegisterKind::Object, &format!("{}{prefix}", SystemRecord::ActorHead.path()));
    let living = MeshRegisters { client, with_secrets: false }.list(&span).await?;
    let living: BTreeSet<RegisterKey> = living.into_iter().map(|record| record.key).collect();
    let mut names = Vec::new();
    for step in steps {
        let skipped = step.extract_if(.., |record| living.contains(&record.key));
        names.extend(skipped.filter_map(|record| actor_name(&record.key).map(str::to_owned)));
    }
    Ok(names)
}

fn is_of_actor(key: &RegisterKey) -> bool {
    matches!(SystemRecord::of_key(key), Some((SystemRecord::ActorHead | SystemRecord::ActorCode, _)))
}

/// Returns whether the mesh has any actor of the backup, which may have run since it was restored.
///
/// It fails if the mesh has another actor under one of their names.
async fn check_present_actors(
    client: &Client,
    folder: &BackupFolder,
    steps: &[Vec<BackupRecord>],
    present: &BTreeMap<RegisterKey, BackupRecord>,
) -> Result<bool, Failure> {
    let mut has_any = false;
    for saved in steps.iter().flatten() {
        let Some((name, found)) = actor_name(&saved.key).zip(present.get(&saved.key)) else { continue };
        if !found.continues(saved) && !is_same_actor(client, folder, found, saved).await? {
            return Err(Failure::request(
                format!("the actor '{name}' is not the one in the backup, so nothing was restored"),
                format!("if a call created it during the restore, stop the caller and run: shoal actor rm {name}"),
            ));
        }
        has_any = true;
    }
    Ok(has_any)
}

/// Writes the records, step by step. Returns those that it has left out, since a chunk of each is missing, damaged or
/// unreadable. If the backup's keys are left behind, `revoked` has those whose work must not go on.
pub(crate) async fn load(
    client: &Client,
    folder: &BackupFolder,
    steps: &[Vec<BackupRecord>],
    revoked: Option<&[KeyId]>,
    progress: &ProgressBar,
) -> Result<BTreeSet<RegisterKey>, Failure> {
    let mut sized = Vec::new();
    for step in steps {
        let bytes = |record: &BackupRecord| Ok::<_, Error>(record.chunks()?.iter().map(|it| u64::from(it.bytes)).sum());
        sized.push(step.iter().map(|record| Ok((record, bytes(record)?))).collect::<Result<Vec<(_, u64)>, Error>>()?);
    }
    transfer::set_total(
        progress,
        sized.iter().flatten().map(|(record, bytes)| record.value.len() as u64 + bytes).sum(),
    );
    let mut damaged = BTreeSet::new();
    for step in sized {
        let jobs = if step.iter().all(|(_, bytes)| *bytes < 1 << 20) { SMALL_JOBS } else { JOBS };
        let loads = stream::iter(step).map(async |(record, _)| {
            let revoked = revoked.filter(|_| actor_name(&record.key).is_some());
            let is_whole =
                load_record(client, folder, record, revoked, progress).await.map_err(|it| it.about(&record.key))?;
            Ok::<_, Failure>((!is_whole).then(|| record.key.clone()))
        });
        damaged.extend(loads.buffered(jobs).try_filter_map(async |name| Ok(name)).try_collect::<Vec<_>>().await?);
    }
    Ok(damaged)
}

/// Returns whether the backup has all of its chunks.
async fn load_record(
    client: &Client,
    folder: &BackupFolder,
    record: &BackupRecord,
    revoked: Option<&[KeyId]>,
    progress: &ProgressBar,
) -> Result<bool, Failure> {
    // The peer only sees that the body breaks off. This has the cause: a failure, or `None` for a bad chunk.
    let cause: Arc<Mutex<Option<Option<Failure>>>> = Arc::default();
    let chunks = record.chunks()?;
    let sent = persistently(async || {
        let (folder, progress, noted) = (folder.clone(), progress.clone(), cause.clone());
        let body = stream::iter(chunks.clone()).then(move |chunk| {
            let (folder, progress, noted) = (folder.clone(), progress.clone(), noted.clone());
            async move {
                match folder.read_chunk(chunk.id).await {
                    Ok(Some(bytes)) => {
                        progress.inc(bytes.len() as u64);
                        Ok(bytes)
                    }
                    unread => {
                        *noted.lock() = Some(unread.err());
                        Err(Error::Cancelled)
                    }
                }
            }
        });
        let sent = client.restore_record(record, body.boxed(), revoked).await;
        if cause.lock().is_some() { Ok::<_, ClientError>(()) } else { sent }
    });
    sent.await?;
    progress.inc(record.value.len() as u64);
    let cause = cause.lock().take();
    cause.map_or(Ok(true), |failure| failure.map_or(Ok(false), Err))
}
