//! Prepared statements, and portals: statements with their values, and then with their rows.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde_json::value::RawValue;
use shoal_budget::FREE_BYTES;

use super::Connection;
use crate::encode::Formats;
use crate::error::{PgError, Result, state};
use crate::rows::{Column, Rows};
use crate::statement::{Adaptation, InsertValues, Placeholder, Sql, StatementKind, adapt, placeholders};

/// The most prepared statements, and portals, of a connection.
const STATEMENTS_MAX: usize = 10_000;
const PORTALS_MAX: usize = 1_000;

/// The most bytes that either hold.
const HELD_BYTES_MAX: usize = 64 << 20;

/// The most portals whose jobs still run. Each keeps the outputs of its tasks.
const RUNNING_PORTALS_MAX: usize = 16;

/// The values of parameters as the engine takes them, each with its number.
pub(super) type Values = Vec<(usize, Box<RawValue>)>;

/// Returns the values as one JSON object.
pub(super) fn params(values: &Values) -> Option<Box<RawValue>> {
    let by_number: BTreeMap<_, _> = values.iter().map(|(number, value)| (number, value)).collect();
    serde_json::value::to_raw_value(&by_number).ok().filter(|_| !values.is_empty())
}

pub(super) struct Prepared {
    pub sql: Sql,
    pub kind: StatementKind,
    pub adaptation: Adaptation,
    pub placeholders: Vec<Placeholder>,
    pub insert: Option<InsertValues>,
    /// The same placeholders, once all have a type.
    pub typed: OnceLock<Vec<Placeholder>>,
    /// The columns with which the statement was described. They bind each of its portals.
    pub promised: OnceLock<Vec<Column>>,
    /// Those of the last portal that was described. JDBC expects them of later ones.
    last_told: Mutex<Option<Vec<Column>>>,
}

impl Prepared {
    pub(super) fn new(sql: Sql, declared: &[u32]) -> Result<Arc<Self>> {
        let (sql, adaptation) = adapt(sql)?;
        let (kind, placeholders) = (StatementKind::of(&sql)?, placeholders(&sql.text, declared)?);
        let insert =
            (!placeholders.is_empty() && adaptation.returning.is_none()).then(|| InsertValues::of(&sql.text)).flatten();
        let (typed, promised, last_told) = Default::default();
        Ok(Arc::new(Self { sql, kind, adaptation, placeholders, insert, typed, promised, last_told }))
    }

    /// The part of the statement that the engine plans.
    pub(super) fn planned(&self) -> &Sql {
        match &self.kind {
            StatementKind::Declare(declare) => &declare.query,
            StatementKind::CopyOut(copy) => &copy.query,
            StatementKind::Signal(_, query) => query,
            _ => &self.sql,
        }
    }

    pub(super) fn last_told(&self) -> parking_lot::MutexGuard<'_, Option<Vec<Column>>> {
        self.last_told.lock()
    }

    pub(super) fn held_bytes(&self) -> usize {
        size_of::<Self>() + self.sql.text.len() + 2 * size_of_val(&self.placeholders[..])
    }
}

pub(super) struct Portal {
    pub statement: Arc<Prepared>,
    pub values: Values,
    pub formats: Formats,
    pub rows: Option<Rows>,
    pub has_run: bool,
    /// Whether it outlasts its transaction.
    pub is_held: bool,
    /// Whether a FETCH of the simple protocol gives binary values.
    pub is_binary_cursor: bool,
}

impl Portal {
    pub(super) fn new(statement: Arc<Prepared>, values: Values, formats: Formats) -> Self {
        Self { statement, values, formats, rows: None, has_run: false, is_held: false, is_binary_cursor: false }
    }

    pub(super) fn held_bytes(&self) -> usize {
        let values: usize = self.values.iter().map(|value| size_of_val(value) + value.1.get().len()).sum();
        self.statement.held_bytes() + values + self.rows.as_ref().map_or(0, Rows::held_bytes)
    }
}

impl Connection {
    pub(super) fn statement(&self, name: &str) -> Result<Arc<Prepared>> {
        let missing =
            || PgError::new(state::UNKNOWN_STATEMENT, format!("prepared statement \"{name}\" does not exist"));
        self.statements.get(name).cloned().ok_or_else(missing)
    }

    /// The caller puts it back, unless it fails.
    pub(super) fn take_portal(&mut self, name: &str) -> Result<Portal> {
        let missing = || PgError::new(state::UNKNOWN_CURSOR, format!("cursor \"{name}\" does not exist"));
        self.portals.remove(name).ok_or_else(missing)
    }

    /// Checks that a new statement can have this name. The empty name is always free.
    pub(super) fn check_new_statement(&self, name: &str) -> Result<()> {
        if !name.is_empty() && self.statements.contains_key(name) {
            return Err(PgError::new(
                state::DUPLICATE_STATEMENT,
                format!("prepared statement \"{name}\" already exists"),
            ));
        }
        check_room(name, &self.statements, (STATEMENTS_MAX, "prepared statements"), |it| it.held_bytes())
    }

    pub(super) fn check_new_portal(&self, name: &str) -> Result<()> {
        if !name.is_empty() && self.portals.contains_key(name) {
            return Err(PgError::new(state::DUPLICATE_CURSOR, format!("cursor \"{name}\" already exists")));
        }
        check_room(name, &self.portals, (PORTALS_MAX, "cursors"), Portal::held_bytes)
    }

    /// Charges a statement or portal that the connection is about to keep. A short one without a name is soon replaced.
    pub(super) fn charge_held(&mut self, name: &str, bytes: usize) -> Result<()> {
        if name.is_empty() && bytes <= FREE_BYTES {
            return Ok(());
        }
        Ok(self.charge.resize((self.held_bytes() + name.len() + bytes).saturating_sub(FREE_BYTES))?)
    }

    /// Brings the charge up to date before the connection waits for its client.
    pub(super) fn recount_held(&mut self) {
        if self.charge.bytes() > 0 || !self.portals.is_empty() || self.session_bytes > FREE_BYTES {
            self.charge.force(self.held_bytes().saturating_sub(FREE_BYTES));
        }
    }

    fn held_bytes(&self) -> usize {
        let statements = self.statements.iter().map(|(name, it)| name.len() + it.held_bytes());
        let portals = self.portals.iter().map(|(name, it)| name.len() + it.held_bytes());
        self.session_bytes + statements.chain(portals).sum::<usize>()
    }

    pub(super) fn check_running_portals(&self) -> Result<()> {
        if self.portals.values().flat_map(|it| &it.rows).filter(|rows| rows.is_running()).count() >= RUNNING_PORTALS_MAX
        {
            let what = format!("the connection has {RUNNING_PORTALS_MAX} long answers that are not read to their ends");
            return Err(PgError::limit(what, "close a cursor"));
        }
        Ok(())
    }
}

fn check_room<T>(
    name: &str,
    all: &BTreeMap<String, T>,
    (most, noun): (usize, &str),
    size: fn(&T) -> usize,
) -> Result<()> {
    let bytes = || all.iter().map(|(name, it)| name.len() + size(it)).sum::<usize>();
    if !name.is_empty() && (all.len() >= most || bytes() > HELD_BYTES_MAX) {
        let what = format!("a connection may have {most} {noun}, of {HELD_BYTES_MAX} bytes in all");
        return Err(PgError::limit(what, "close those that are not needed"));
    }
    Ok(())
}
