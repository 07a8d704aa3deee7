//! Who owns the work of a live name, where that work may read, and who is told about it.
//!
//! See "Rights" in docs/design/streams.md.

use std::sync::Arc;

use shoal_types::{Caller, Error, Key, KeyName, Live, LiveKind, ObjectName, Reach, Result, ViewMode};

use crate::jobs::tables::Tables;
use crate::streams::Streams;
use crate::streams::catalog::check_rows;
use crate::streams::pipe::connector_folder;

/// What stands for the statement of a live name if that may name places of others.
pub(super) const HIDDEN_STATEMENT: &str = "-- shown only to a key that reaches all that it reads and writes";

impl Streams {
    /// The tables as the work of a live name sees them: with the rights of its owner, and within its reach.
    pub(super) fn tables_for(&self, title: String, live: &Live) -> Arc<Tables> {
        let folder = connector_folder(&live.definition);
        self.jobs.step_tables(title, live.creator.clone(), Reach::of(live.origins.iter().chain(&folder)))
    }

    /// Refuses the work of a live name whose key is removed or has expired. A valid key costs no request.
    pub(super) async fn check_owner(&self, live: &Live) -> Result<()> {
        let Some(key) = owner_of(live) else { return Ok(()) };
        let Some(ending) = self.jobs.keys.ending_of(key).await? else { return Ok(()) };
        let hint = format!("an admin gives it to another key with: shoal key adopt NEW --from {}", key.name);
        Err(Error::forbidden(ending, hint))
    }

    /// Gives `heir` the live names of all other keys that are or were called `from`, and returns them. It changes
    /// nothing unless `heir` could have created each of them.
    pub(crate) async fn adopt(self: &Arc<Self>, heir: Key, from: &KeyName) -> Result<Vec<ObjectName>> {
        let mut owned = self.read_all(self.marked().await?).await?;
        owned.retain(|_, live| owner_of(live).is_some_and(|key| key.name == *from && key.id != heir.id));
        let heir = Caller::Key(Arc::new(heir));
        for (name, live) in &owned {
            check_heir(&heir, name, live).map_err(|refusal| {
                let what = format!("the {} '{name}' cannot be adopted: {refusal}", live.definition.kind);
                Error::invalid(what, "make a key with the rights of the old one, or drop what it is not to have")
            })?;
        }
        for (name, live) in &owned {
            let adopted = self.update(name, live.id, &[], |found| {
                (found.creator, found.error) = (heir.clone(), None);
                Ok(true)
            });
            let changed = || Error::conflict(name.to_string(), "it is being moved or dropped");
            let adopted = adopted.await?.ok_or_else(changed)?;
            self.announce(name, &adopted);
        }
        Ok(owned.into_keys().collect())
    }
}

/// The key that a live name works for. `None` if it was made without one, or does nothing in the background.
pub(super) fn owner_of(live: &Live) -> Option<&Key> {
    let is_kept = live.definition.mode.is_some_and(|mode| mode != ViewMode::Recomputed);
    live.creator.key().filter(|_| is_kept || live.logs_changes() || live.definition.connector().is_some())
}

/// Whether the caller reaches all that a live name reads and writes. Its statement names those places, and its
/// errors may quote their rows.
pub(super) fn sees_definition(caller: &Caller, live: &Live) -> bool {
    check_rows(caller, live).is_ok() && check_connector_place(caller, live, Caller::check_read).is_ok()
}

/// The error of a live name as the caller may see it.
pub(super) fn shown_error(caller: &Caller, live: &Live, error: String) -> String {
    match sees_definition(caller, live) {
        true => error,
        false => "it fails; a key that reaches all that it reads is told why".into(),
    }
}

fn check_heir(heir: &Caller, name: &ObjectName, live: &Live) -> Result<()> {
    heir.check_write(name.as_str())?;
    live.origins.iter().try_for_each(|origin| heir.check_read(origin))?;
    match live.definition.kind {
        LiveKind::Sink => check_connector_place(heir, live, Caller::check_write),
        LiveKind::Source | LiveKind::View => check_connector_place(heir, live, Caller::check_read),
    }
}

fn check_connector_place(caller: &Caller, live: &Live, check: fn(&Caller, &str) -> Result<()>) -> Result<()> {
    match connector_folder(&live.definition) {
        Some(folder) => check(caller, &folder),
        None if live.definition.connector().is_none() || caller.has_all_buckets() => Ok(()),
        None => Err(Error::forbidden("a key that is limited to some buckets reaches no brokers or web hooks", "")),
    }
}
