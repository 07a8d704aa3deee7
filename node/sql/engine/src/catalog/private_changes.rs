//! The changes that only their session sees: those of an open transaction, and those of temporary tables.

use parking_lot::MutexGuard;
use shoal_delta::PendingPlace;
use shoal_sql::{NameChange, StoredKind, TableName};
use shoal_types::{Error, ErrorCode, Result};
use uuid::Uuid;

use super::scratch::{SCRATCH_LIFETIME_MS, new_scratch_id, scratch_root, temporary_root};
use super::{Catalog, CatalogEntry, ViewDefinition};

/// A pending entry that a statement may write.
pub(crate) struct PlannedEntry {
    home: String,
    name: String,
    /// Whether the statement's job writes it, and not its planner.
    is_left_to_job: bool,
}

impl Catalog<'_> {
    /// Whether a change of this name stays within the session.
    pub(crate) fn is_private(&self, folder: &str) -> bool {
        self.is_in_transaction() || self.temporary_name(folder).is_some()
    }

    /// Checks that the caller may change a name, and the folder to which its session sends the files.
    pub(crate) fn check_write(&self, folder: &str) -> Result<()> {
        if self.temporary_name(folder).is_some() {
            let root = || temporary_root(&self.planning.caller());
            return self.planning.check_write(&self.find_home(folder).unwrap_or_else(root));
        }
        self.planning.check_write(folder)?;
        self.find_home(folder).filter(|home| home != folder).map_or(Ok(()), |home| self.planning.check_write(&home))
    }

    /// Like [`Catalog::check_write`], and also refuses what a read-only transaction may not change.
    pub(crate) fn check_change(&self, name: &TableName) -> Result<()> {
        self.check_write(&name.folder)?;
        if self.with_transaction(|it| it.is_read_only) == Some(true) && self.temporary_name(&name.folder).is_none() {
            let what = format!("{name} cannot be changed in a read-only transaction");
            return Err(
                Error::invalid(what, "end it, and BEGIN without READ ONLY").with_code(ErrorCode::ReadOnlyTransaction)
            );
        }
        Ok(())
    }

    /// Returns the folder to write a new table or view to. A private one gets a hidden folder, for which its name
    /// stands from now on.
    pub(crate) async fn new_home(&self, folder: &str, kind: StoredKind) -> Result<String> {
        let home = match self.temporary_name(folder) {
            Some(_) => {
                let home = format!("{}/{}", temporary_root(&self.planning.caller()), new_scratch_id());
                self.with_transaction(|transaction| transaction.scratch.push(home.clone()));
                home
            }
            None => match self.new_scratch_name(folder) {
                Some(home) => home,
                None => return Ok(folder.to_owned()),
            },
        };
        if kind == StoredKind::Table {
            self.planning.schedule_purge(&home, SCRATCH_LIFETIME_MS).await?;
        }
        self.redirect(folder, Some((kind, home.clone())), None).await?;
        Ok(home)
    }

    /// Drops a [private](Catalog::is_private) name.
    pub(crate) async fn drop_privately(&self, folder: &str, retain_ms: Option<u64>) -> Result<()> {
        let home = self.home(folder)?;
        self.redirect(folder, None, retain_ms).await?;
        self.with_transaction(|transaction| transaction.changes.entries.remove(&home));
        Ok(())
    }

    /// Renames a [private](Catalog::is_private) table or view. The name `to` must be free.
    pub(crate) async fn rename_privately(&self, from: &str, entry: &CatalogEntry, to: &str) -> Result<()> {
        if self.temporary_name(from).is_some() != self.temporary_name(to).is_some() {
            let hint = "copy it with CREATE TABLE … AS FROM";
            return Err(Error::invalid("a rename cannot make a temporary table a stored one, or the reverse", hint));
        }
        match entry {
            CatalogEntry::View(view, _) => self.replace_view(to, view).await?,
            _ => self.redirect(to, Some((StoredKind::Table, self.home(from)?)), None).await?,
        }
        self.redirect(from, None, None).await
    }

    /// Gives a name this definition, whatever view it had.
    pub(crate) async fn replace_view(&self, folder: &str, view: &ViewDefinition) -> Result<()> {
        let home = self.new_home(folder, StoredKind::View).await?;
        self.store()?.replace(&ViewDefinition::file_name(&home), view.to_bytes()?).await
    }

    /// Makes a name stand for what is in another home, or for nothing.
    async fn redirect(&self, folder: &str, now: Option<(StoredKind, String)>, retain_ms: Option<u64>) -> Result<()> {
        if let Some(name) = self.temporary_name(folder) {
            self.with_session(|session| match now {
                Some((_, home)) => session.temporary.insert(name.to_owned(), home),
                None => session.temporary.remove(name),
            });
            return Ok(());
        }
        let earlier = self.with_transaction(|it| it.changes.names.get(folder).cloned()).flatten();
        // The first drop of a name is that of its stored table.
        let retain_ms = earlier.as_ref().map_or(retain_ms, |change| change.retain_ms);
        if retain_ms == Some(0)
            && let (Some(NameChange { was: Some((StoredKind::Table, _)), .. }), Some((StoredKind::Table, _))) =
                (&earlier, &now)
        {
            let name = TableName::of_folder(folder);
            let what =
                format!("{name} is purged by this transaction, and a new table would keep its rows as an old version");
            return Err(Error::invalid(what, "COMMIT first; or leave out PURGE, and say VACUUM afterwards"));
        }
        let was = match earlier {
            Some(change) => change.was,
            None => match self.entry(folder).await? {
                Some(CatalogEntry::Table(table)) => Some((StoredKind::Table, table.snapshot.metadata.id.clone())),
                Some(CatalogEntry::View(_, file)) => Some((StoredKind::View, file.etag)),
                Some(CatalogEntry::Live(_)) | None => None,
            },
        };
        let is_as_outside = now.as_ref().map_or(was.is_none(), |(_, home)| home == folder);
        self.with_transaction(|it| match is_as_outside {
            true => it.changes.names.remove(folder),
            false => it.changes.names.insert(folder.to_owned(), NameChange { was, now, retain_ms }),
        });
        Ok(())
    }

    /// Returns where a commit to an existing table goes within the transaction; `None` outside of one.
    pub(crate) fn pending_place(&self, folder: &str) -> Option<PendingPlace> {
        let home = self.find_home(folder)?;
        let name = self.new_scratch_name(&home)?;
        let previous = self.with_transaction(|it| it.changes.entries.get(&home).cloned())?;
        self.planned_entries().push(PlannedEntry { home, name: name.clone(), is_left_to_job: false });
        Some(PendingPlace { name, previous, read_partitions: None, written_rows: Vec::new() })
    }

    /// Notes that the statement's job will write a pending entry.
    pub(crate) fn leave_to_job(&self, place: &PendingPlace) {
        self.planned_entries().iter_mut().for_each(|entry| entry.is_left_to_job |= entry.name == place.name);
    }

    /// Adds the entry that the statement has written, or that its job will write, to the transaction.
    pub(crate) async fn adopt_pending_entries(&self) -> Result<()> {
        let (planned, mut homes) = (std::mem::take(&mut *self.planned_entries()), Vec::new());
        for PlannedEntry { home, name, is_left_to_job } in planned {
            if is_left_to_job || self.store()?.find(&name).await?.is_some() {
                if homes.contains(&home) {
                    return Err(Error::bug(format!("a statement has committed to '{home}' twice")));
                }
                self.with_transaction(|it| it.changes.entries.insert(home.clone(), name));
                homes.push(home);
            }
        }
        Ok(())
    }

    /// Returns a free name in the transaction's hidden folder beside a table.
    fn new_scratch_name(&self, table: &str) -> Option<String> {
        self.with_transaction(|transaction| {
            let folder = format!("{}/{}", scratch_root(table, &self.planning.caller()), transaction.id);
            if !transaction.scratch.contains(&folder) {
                transaction.scratch.push(folder.clone());
            }
            format!("{folder}/{}", Uuid::new_v4().simple())
        })
    }

    fn planned_entries(&self) -> MutexGuard<'_, Vec<PlannedEntry>> {
        self.planned_entries.lock()
    }
}
