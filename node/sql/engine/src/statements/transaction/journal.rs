//! Lets the next statement finish a commit of several names whose process has died.
//!
//! A mesh has the job's record for that. Local tables have a file below the working directory while the commit runs.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_arrow::wall_clock;
use shoal_ports::{Planning, StoredFile, TableStore};
use shoal_sql::{OpenTransaction, Session};
use shoal_types::{Error, Result};

use super::commit::{commit, is_refusal};
use super::delete_unused_scratch;
use super::steps::CommitSteps;
use crate::catalog::Catalog;
use crate::catalog::scratch::is_in_scratch;
use crate::state::Planner;

const FOLDER: &str = "_shoal-pending/commits";

/// How long others leave a commit to the process that began it.
const GRACE_MS: u64 = 3_000;

/// How often they look meanwhile whether it has ended.
const POLL_MS: u64 = 10;

#[derive(Serialize, Deserialize)]
struct JournalEntry {
    began_ms: i64,
    transaction: OpenTransaction,
}

/// Notes that a commit begins, if it needs that. One that cannot be noted goes on all the same.
pub(super) async fn open(catalog: &Catalog<'_>, transaction: &OpenTransaction, steps: &CommitSteps) -> Result<()> {
    let Some(store) = local_store(catalog.planning) else { return Ok(()) };
    let all = steps.creations.iter().chain(&steps.contested).chain(&steps.rest);
    if all.filter(|step| !is_in_scratch(&step.folder)).count() < 2 || !is_below_working_directory(transaction) {
        return Ok(());
    }
    let entry = JournalEntry { began_ms: wall_clock::now_ms(), transaction: transaction.clone() };
    let content = serde_json::to_vec(&entry).map_err(|error| Error::bug(format!("writing a transaction: {error}")))?;
    if let Err(error) = store.create(&file_name(transaction), content.into()).await {
        tracing::warn!(%error, "this commit cannot be finished if its process dies");
    }
    Ok(())
}

/// Notes that a commit is made or undone.
pub(super) async fn close(catalog: &Catalog<'_>, transaction: &OpenTransaction) -> Result<()> {
    match local_store(catalog.planning).filter(|_| is_below_working_directory(transaction)) {
        Some(store) if let Some(file) = store.find(&file_name(transaction)).await? => store.remove(&file).await,
        _ => Ok(()),
    }
}

/// Waits for the commits under way, and ends those that their own processes do not.
pub(crate) async fn finish_commits(planner: &Planner, planning: &Arc<dyn Planning>, task_memory_bytes: u64) {
    let Some(store) = local_store(planning) else { return };
    for file in store.list(FOLDER, None).await.unwrap_or_default() {
        if let Err(error) = Box::pin(finish(planner, planning, (&store, &file), task_memory_bytes)).await
            && store.find(&file.file.name).await.is_ok_and(|left| left.is_some())
        {
            tracing::warn!(%error, file = file.file.name, "an interrupted commit cannot be finished");
        }
    }
}

async fn finish(
    planner: &Planner,
    planning: &Arc<dyn Planning>,
    (store, file): (&Arc<dyn TableStore>, &StoredFile),
    task_memory_bytes: u64,
) -> Result<()> {
    let Ok(JournalEntry { began_ms, transaction }) = serde_json::from_slice(&store.read(file).await?) else {
        return Ok(());
    };
    if file.file.name != file_name(&transaction) {
        return Ok(());
    }
    if !is_below_working_directory(&transaction) {
        return store.remove(file).await;
    }
    for _ in 0..=GRACE_MS.saturating_sub(wall_clock::now_ms().abs_diff(began_ms)) / POLL_MS {
        tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
        if store.find(&file.file.name).await?.is_none() {
            return Ok(());
        }
    }
    let mut session = Session::default();
    session.transaction = Some(transaction.clone());
    let (catalog, _) = Catalog::of_source(planner, planning, &session.source("COMMIT", None)?).await?;
    match commit(&catalog, &transaction, &CommitSteps::of(&session), task_memory_bytes).await {
        Err(error) if !is_refusal(&error) => return Err(error),
        Err(_) => return close(&catalog, &transaction).await,
        Ok(()) => {}
    }
    // Its process may only be slow, and still need its temporary tables.
    if transaction.earlier_temporary().next().is_none()
        && transaction.scratch.iter().all(|it| it.ends_with(&transaction.id))
    {
        delete_unused_scratch(&catalog, &session, &Session::default()).await;
    }
    Ok(())
}

fn local_store(planning: &Arc<dyn Planning>) -> Option<Arc<dyn TableStore>> {
    planning.live_store().is_none().then(|| planning.cleanup_store())?.filter(|_| planning.caller().key().is_none())
}

/// A folder may come from anybody, so its journal must not name what lies elsewhere.
fn is_below_working_directory(OpenTransaction { id, changes, scratch, .. }: &OpenTransaction) -> bool {
    let homes = changes.names.values().filter_map(|change| change.now.as_ref().map(|(_, home)| home));
    let entries = changes.entries.keys().chain(changes.entries.values());
    let mut names = changes.names.keys().chain(changes.schemas.keys()).chain(entries).chain(homes).chain(scratch);
    !id.contains('/')
        && names.all(|name| name.split('/').all(|part| !matches!(part, "" | ".." | "~") && !part.contains(':')))
}

fn file_name(transaction: &OpenTransaction) -> String {
    format!("{FOLDER}/{}", transaction.id)
}
