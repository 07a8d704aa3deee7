//! Turns changed rows into records, and reads the values that the log lacks from the table.

use std::collections::BTreeSet;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt, future};
use shoal_types::Result;
use tokio_postgres::{SimpleQueryMessage, SimpleQueryRow};

use super::control::with_settings;
use super::handover::{Batch, FETCH_BYTES, FETCH_BYTES_MAX, RECORD_BYTES};
use super::json::JsonRow;
use super::pgoutput::{RowChange, Value};
use super::progress::{LogPlace, Progress};
use super::replica::Replica;
use super::table::SourceTable;
use crate::quoting::{quote_name, quote_text};

/// A commit is in the log before queries see it. Its transaction keeps this lock until they do.
const ARE_VISIBLE: &str = "NOT EXISTS (SELECT FROM pg_locks WHERE transactionid = ANY ($1::xid[]) AND granted)";
const INVISIBLE: &str = "a commit in the database waits for a synchronous standby; see pg_stat_replication";

#[derive(Clone, Copy)]
pub(super) struct Transaction {
    pub commit_lsn: u64,
    pub xid: u32,
}

/// For each column of the source, its place in a relation's tuples. One of the key counts only in the replica identity.
pub(super) struct TupleLayout(Vec<Option<usize>>);

pub(super) struct Change {
    transaction: Transaction,
    before: LogPlace,
    /// Every update has one, so that no stale row stays if the new one is set aside.
    deletion: Option<JsonRow>,
    row: Option<JsonRow>,
    /// The columns that `row` lacks. If there are any, `key` has its key as SQL.
    unchanged: Vec<usize>,
    key: String,
}

#[derive(Default)]
pub(super) struct Changes {
    list: Vec<Change>,
    pub bytes: usize,
    starts_anew: bool,
}

impl TupleLayout {
    pub(super) fn new(table: &SourceTable, sent: &[(&str, bool)]) -> Self {
        let places = table.columns.iter().map(|column| {
            sent.iter().position(|(name, identifies)| *name == column.stored.name && (*identifies || !column.is_key))
        });
        Self(places.collect())
    }

    pub(super) fn is_complete(&self) -> bool {
        self.0.iter().all(Option::is_some)
    }
}

impl Change {
    /// `None` if the key is missing. If another column is, the row is left to the next copy.
    pub(super) fn new(
        table: &SourceTable,
        layout: &TupleLayout,
        RowChange { is_insert, old, new, .. }: &RowChange<'_>,
        transaction: Transaction,
        before: LogPlace,
    ) -> Option<Self> {
        let mut deletion = (!is_insert).then(JsonRow::deletion);
        let mut row = (new.is_some() && layout.is_complete()).then(JsonRow::upsert);
        let (mut unchanged, mut key) = (Vec::new(), Vec::new());
        for (at, (column, place)) in table.columns.iter().zip(&layout.0).enumerate() {
            let [old, new] = [old, new].map(|tuple| tuple.as_ref()?.get((*place)?).copied());
            let new = if new == Some(Value::Unchanged) && text_of(old).is_some() { old } else { new };
            if column.is_key {
                let text = text_of(old.or(new))?;
                deletion.iter_mut().for_each(|it| it.push(&column.field, Some(text)));
                key.extend(text_of(new));
            }
            match &mut row {
                Some(_) if new == Some(Value::Unchanged) => unchanged.push(at),
                Some(row) => row.push(&column.field, text_of(new)),
                None => {}
            }
        }
        let key = Vec::from_iter(key.into_iter().filter(|_| !unchanged.is_empty()).map(quote_text)).join(",");
        Some(Self { transaction, before, deletion, row, unchanged, key })
    }
}

fn text_of(value: Option<Value<'_>>) -> Option<&str> {
    if let Some(Value::Text(text)) = value { Some(text) } else { None }
}

impl Changes {
    pub(super) fn after_truncate() -> Self {
        Self { starts_anew: true, ..Self::default() }
    }

    pub(super) fn push(&mut self, change: Change) {
        self.bytes += change.deletion.iter().chain(&change.row).map(|it| it.bytes() + RECORD_BYTES).sum::<usize>();
        self.list.push(change);
    }

    pub(super) fn count(&self) -> u64 {
        self.list.len() as u64
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty() && !self.starts_anew
    }
}

impl Replica {
    /// Hands over changes that end at `progress`: in one fetch, unless their unchanged values are too large for that.
    pub(super) async fn give_changes(
        &self,
        table: &SourceTable,
        changes: Changes,
        progress: Progress,
        behind: u64,
    ) -> Result<()> {
        let mut current = self.read_unchanged(table, &changes.list).await?;
        let mut batch = Batch::new(changes.starts_anew);
        for Change { transaction, before, deletion, mut row, unchanged, .. } in changes.list {
            if batch.bytes >= if before.changes == 0 { FETCH_BYTES } else { FETCH_BYTES_MAX } {
                self.handover.give(&mut batch, Progress { log: before, ..progress }, behind.max(1)).await;
            }
            if !unchanged.is_empty() {
                // If the row is gone, a later change deletes it or gives it another key.
                let found = current.try_next().await?.filter(|it| matches!(it.try_get(0), Ok(Some(_))));
                row = row.filter(|_| found.is_some());
                if let Some((row, found)) = row.as_mut().zip(found) {
                    for at in unchanged {
                        let text = found.try_get(at + 1).map_err(|error| self.control.explain(error))?;
                        row.push(&table.columns[at].field, text);
                    }
                }
            }
            deletion.into_iter().chain(row).for_each(|it| batch.push(transaction.commit_lsn, it));
        }
        drop(current);
        self.handover.give(&mut batch, progress, behind).await;
        Ok(())
    }

    /// For each change that lacks values, the present row of its key: its `ctid`, then the source's columns.
    async fn read_unchanged(
        &self,
        table: &SourceTable,
        changes: &[Change],
    ) -> Result<BoxStream<'_, Result<SimpleQueryRow>>> {
        let partial = Vec::from_iter(changes.iter().filter(|change| !change.unchanged.is_empty()));
        if partial.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let xids = BTreeSet::from_iter(partial.iter().map(|change| change.transaction.xid.to_string()));
        let xids = format!("{{{}}}", Vec::from_iter(xids).join(","));
        let visible = async {
            while !self.control.wait_until(ARE_VISIBLE, &xids).await? {}
            Result::<()>::Ok(())
        };
        self.handover.explaining(INVISIBLE, visible).await?;
        let answer = self.control.connection.client.simple_query_raw(&with_settings(&lookup(table, &partial))).await;
        let rows = answer.map_err(|error| self.control.explain(error))?.try_filter_map(|message| {
            future::ok(if let SimpleQueryMessage::Row(row) = message { Some(row) } else { None })
        });
        Ok(rows.map_err(|error| self.control.explain(error)).boxed())
    }
}

fn lookup(table: &SourceTable, partial: &[&Change]) -> String {
    let wanted = BTreeSet::from_iter(partial.iter().flat_map(|change| &change.unchanged));
    let columns = table.columns.iter().enumerate().map(|(at, column)| match wanted.contains(&at) {
        true => format!("t.{}", quote_name(&column.stored.name)),
        false => "NULL".into(),
    });
    let keys = partial.iter().enumerate().map(|(at, change)| format!("({at},{})", change.key));
    let equal =
        table.key().zip(2..).map(|(it, at)| format!("t.{} = k.column{at}::{}", quote_name(&it.name), it.sql_type));
    format!(
        "SELECT t.ctid, {} FROM (VALUES {}) k LEFT JOIN {} t ON {} ORDER BY k.column1",
        Vec::from_iter(columns).join(", "),
        Vec::from_iter(keys).join(","),
        table.catalog.name,
        Vec::from_iter(equal).join(" AND "),
    )
}
