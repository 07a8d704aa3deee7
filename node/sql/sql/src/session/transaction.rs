//! The state of an open transaction, and its savepoints.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use shoal_types::{Error, ErrorCode, Result};

use super::{Session, SessionSettings, TransactionModes};

/// A transaction between its BEGIN and its end.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenTransaction {
    pub id: String,
    /// The value of `now()`, in µs since the epoch.
    pub began_us: i64,
    pub is_read_only: bool,
    /// Whether each statement takes a new snapshot, to which the transaction's changes are applied.
    pub reads_committed: bool,
    /// The time of its snapshot, once it has read a table.
    pub snapshot_ms: Option<i64>,
    /// The version that it reads of each table, by the table's home.
    pub pins: BTreeMap<String, PinnedVersion>,
    pub changes: PendingChanges,
    /// The tables in which it has looked for rows to change. Its inserts depend on that, even if it found none.
    #[serde(default)]
    pub searched: BTreeSet<String>,
    /// The hidden folders that it has written to, oldest first.
    pub scratch: Vec<String>,
    /// The settings that hold after its commit, if `SET LOCAL` has made them differ from the session's.
    pub lasting_settings: Option<SessionSettings>,
    /// The session at BEGIN.
    start: SavedState,
    savepoints: Vec<(String, SavedState)>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinnedVersion {
    pub table_id: String,
    pub version: u64,
}

/// What a transaction has changed. A *home* is the folder in which the files of a table or view lie until the commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingChanges {
    /// The last pending log entry of each changed table, by its home.
    pub entries: BTreeMap<String, String>,
    /// The names that stand for something else than outside, by their folders.
    pub names: BTreeMap<String, NameChange>,
    /// The schemas that it has created (`true`) or dropped.
    pub schemas: BTreeMap<String, bool>,
}

/// What a name stands for outside a transaction, and inside.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameChange {
    /// With the table's id, or the ETag of the view's definition.
    pub was: Option<(StoredKind, String)>,
    /// With its home.
    pub now: Option<(StoredKind, String)>,
    /// How long a dropped table can be undropped, if its DROP has said so.
    pub retain_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoredKind {
    Table,
    View,
}

/// What a rollback brings back.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct SavedState {
    settings: SessionSettings,
    lasting_settings: Option<SessionSettings>,
    temporary: BTreeMap<String, String>,
    changes: PendingChanges,
    /// The versions to which those changes apply. They are left out if empty, because job records identify a script's
    /// statement by a digest of its encoded session, and those of 0.6.0 lack this field.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pins: BTreeMap<String, PinnedVersion>,
}

impl PendingChanges {
    /// Whether they depend on the version of the table in a home.
    pub fn depend_on(&self, home: &str) -> bool {
        self.entries.contains_key(home) || self.names.contains_key(home)
    }
}

impl OpenTransaction {
    /// Whether its end has anything to commit or to delete.
    pub fn has_written(&self) -> bool {
        self.changes != PendingChanges::default() || !self.scratch.is_empty()
    }

    /// The homes of the temporary tables that the session had at BEGIN.
    pub fn earlier_temporary(&self) -> impl Iterator<Item = &String> {
        self.start.temporary.values()
    }

    pub fn set_modes(&mut self, modes: TransactionModes) -> Result<()> {
        let reads_committed = modes.reads_committed.unwrap_or(self.reads_committed);
        if reads_committed != self.reads_committed && self.snapshot_ms.is_some() {
            return Err(Error::invalid("the transaction has read a table already", "set its isolation level first"));
        }
        (self.reads_committed, self.is_read_only) = (reads_committed, modes.is_read_only.unwrap_or(self.is_read_only));
        Ok(())
    }

    /// Forgets the versions on which no change depends.
    pub fn release_snapshot(&mut self) {
        self.pins.retain(|home, _| self.changes.depend_on(home));
        self.snapshot_ms = None;
    }

    fn savepoint_at(&self, name: &str) -> Result<usize> {
        let found = self.savepoints.iter().rposition(|(known, _)| known == name);
        found.ok_or_else(|| {
            Error::invalid(format!("there is no savepoint {name}"), "make one with: SAVEPOINT name")
                .with_code(ErrorCode::UndefinedSavepoint)
        })
    }
}

impl Session {
    pub fn begin(&mut self, id: String, began_us: i64, modes: TransactionModes) -> Result<()> {
        if self.transaction.is_some() {
            let hint = "end it with COMMIT or ROLLBACK; SAVEPOINT marks a place within it";
            return Err(Error::invalid("a transaction is open already", hint));
        }
        let transaction = OpenTransaction { id, began_us, start: self.saved(), ..OpenTransaction::default() };
        self.transaction.insert(transaction).set_modes(modes)
    }

    pub fn open_transaction(&mut self) -> Result<&mut OpenTransaction> {
        self.transaction.as_mut().ok_or_else(|| Error::invalid("no transaction is open", "open one with BEGIN"))
    }

    /// Leaves the transaction, and keeps its settings and temporary tables.
    pub fn end_committed(&mut self) {
        if let Some(settings) = self.transaction.take().and_then(|it| it.lasting_settings) {
            self.settings = settings;
        }
    }

    /// Goes back to the state before BEGIN. Unlike the statement ROLLBACK, it leaves the files until they expire.
    pub fn abandon_transaction(&mut self) {
        if let Some(transaction) = self.transaction.take() {
            self.restore(transaction.start);
        }
    }

    pub fn add_savepoint(&mut self, name: &str) -> Result<()> {
        let saved = self.saved();
        self.open_transaction().map(|transaction| transaction.savepoints.push((name.to_owned(), saved)))
    }

    /// Forgets a savepoint and all later ones.
    pub fn release_savepoint(&mut self, name: &str) -> Result<()> {
        let transaction = self.open_transaction()?;
        transaction.savepoint_at(name).map(|at| transaction.savepoints.truncate(at))
    }

    /// Goes back to a savepoint, which stays.
    pub fn roll_back_to(&mut self, name: &str) -> Result<()> {
        let transaction = self.open_transaction()?;
        let at = transaction.savepoint_at(name)?;
        transaction.savepoints.truncate(at + 1);
        let saved = transaction.savepoints[at].1.clone();
        self.restore(saved);
        Ok(())
    }

    fn saved(&self) -> SavedState {
        let of_transaction = |it: &OpenTransaction| (it.changes.clone(), it.pins.clone(), it.lasting_settings.clone());
        let (changes, pins, lasting_settings) = self.transaction.as_ref().map(of_transaction).unwrap_or_default();
        let (settings, temporary) = (self.settings.clone(), self.temporary.clone());
        SavedState { settings, lasting_settings, temporary, changes, pins }
    }

    fn restore(&mut self, saved: SavedState) {
        (self.settings, self.temporary) = (saved.settings, saved.temporary);
        if let Some(transaction) = &mut self.transaction {
            (transaction.changes, transaction.lasting_settings) = (saved.changes, saved.lasting_settings);
            transaction.pins.extend(saved.pins);
        }
    }
}
