//! Moves a commit at `READ COMMITTED` to later versions of its tables, after others have rewritten the same files.
//!
//! The first attempt that reaches a round records its versions. So all attempts at a commit get the same results.

use std::collections::BTreeMap;

use shoal_delta::AsOf;
use shoal_types::{Error, Result};

use super::steps::{Step, StepAction};
use crate::catalog::{Catalog, CatalogTable};

/// A commit fails with a conflict after it has lost this many rounds.
const ROUNDS_MAX: u32 = 100;

#[derive(Default)]
pub(super) struct CommitRounds {
    pub number: u32,
    /// For each table that has left its pinned version: its version now, and its last pending entry.
    rebased: BTreeMap<String, (CatalogTable, String)>,
}

impl CommitRounds {
    /// Returns the version of a table that this round changes, and the last pending entry. It was `last` at first.
    pub(super) async fn changes_of(
        &self,
        catalog: &Catalog<'_>,
        folder: &str,
        last: &str,
    ) -> Result<Option<(CatalogTable, String)>> {
        match self.rebased.get(folder) {
            Some(rebased) => Ok(Some(rebased.clone())),
            None => Ok(catalog.pinned_table(folder).await?.map(|base| (base, last.to_owned()))),
        }
    }

    /// Begins the next round for some steps, which come with their ids. Returns whether it can have another result.
    pub(super) async fn advance(&mut self, catalog: &Catalog<'_>, steps: Vec<(&Step, String)>) -> Result<bool> {
        self.number += 1;
        let mut has_merged = false;
        for (Step { folder, action }, id) in steps {
            let StepAction::ChangeTable { last } = action else { continue };
            let record = format!("{last}-round-{}", self.number);
            let Some((base, last)) = self.changes_of(catalog, folder, last).await? else { continue };
            let joined = base.log.join_pending(&base.snapshot, &last, &id, true).await?.transaction;
            if !joined.reads_committed || joined.removed.is_empty() {
                continue;
            }
            let Some(later) = agree_on_version(catalog, &base, &record).await? else { return Ok(false) };
            let merged = catalog.rebase(&base, (&joined, &last), &later.snapshot).await?;
            has_merged |= merged.is_some();
            self.rebased.insert(folder.clone(), (later, merged.unwrap_or(last)));
        }
        Ok(has_merged && self.number < ROUNDS_MAX)
    }
}

/// Returns the table at the version in the file `record`, which is the latest unless another attempt has written it.
/// Returns `None` if the table or the transaction is gone.
async fn agree_on_version(catalog: &Catalog<'_>, base: &CatalogTable, record: &str) -> Result<Option<CatalogTable>> {
    let (store, snapshots, log) = (catalog.store()?, &catalog.planner.delta_snapshots, base.log.clone());
    let latest = log.latest_even_undecided(snapshots).await?;
    let Some(latest) = latest.filter(|it| it.metadata.id == base.snapshot.metadata.id) else { return Ok(None) };
    if store.create(record, latest.settled_version().to_string().into()).await? {
        return Ok(Some(CatalogTable { log, snapshot: latest }));
    }
    let Some(file) = store.find(record).await? else { return Ok(None) };
    let version = serde_json::from_slice(&store.read(&file).await?);
    let version = version.map_err(|error| Error::bug(format!("reading '{record}': {error}")))?;
    Ok(log.as_of(snapshots, AsOf::Version(version)).await?.map(|snapshot| CatalogTable { log, snapshot }))
}
