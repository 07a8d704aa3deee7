//! Takes the changes of one table from the stream of its slot.

use std::collections::HashMap;
use std::time::Duration;

use shoal_types::{Error, Result};
use tokio::time::{Instant, timeout, timeout_at};

use super::changes::{Change, Changes, Transaction, TupleLayout};
use super::copy::rows_behind;
use super::handover::{FETCH_BYTES, FETCH_BYTES_MAX};
use super::pgoutput::{Message, RowChange, changed_table, decode};
use super::progress::{LogPlace, Progress, RowPlace};
use super::replica::{Interruption, Replica, check_slot};
use super::table::SourceTable;
use super::tap::{StreamEvent, Tap};

/// How long a fetch gathers transactions at most, and how long it waits for a further one.
const GATHER: Duration = Duration::from_millis(500);
const LINGER: Duration = Duration::from_millis(2);

/// How often the catalogue is read, since the slot tells of no DDL.
const CHECK_EVERY: Duration = Duration::from_secs(3);

/// A server that owes a message is looked at after this time, and the source says that it waits.
const SILENCE: Duration = Duration::from_secs(10);
const SILENT_SERVER: &str =
    "the database sends nothing: it decodes a large transaction, or hangs; see pg_stat_replication";

struct Follower<'a> {
    replica: &'a Replica,
    table: &'a SourceTable,
    progress: &'a mut Progress,
    until_lsn: u64,
    layouts: HashMap<u64, TupleLayout>,
    open: Option<Transaction>,
    /// Whether that is one which the source has, and which comes again for another source.
    is_repeated: bool,
    /// The changes that the open transaction has brought, including those that an earlier reader has taken.
    seen: u64,
    changes: Changes,
    check_at: Instant,
}

impl Replica {
    /// Hands over the transactions before `until_lsn`. Without one, it ends when the table is to be copied again.
    pub(super) async fn follow(
        &self,
        table: &SourceTable,
        progress: &mut Progress,
        until_lsn: Option<u64>,
    ) -> Result<(), Interruption> {
        let mut tap = self.control.tap();
        let mut follower = Follower {
            replica: self,
            table,
            progress,
            until_lsn: until_lsn.unwrap_or(u64::MAX),
            layouts: HashMap::new(),
            open: None,
            is_repeated: false,
            seen: 0,
            changes: Changes::default(),
            check_at: Instant::now() + CHECK_EVERY,
        };
        loop {
            let before = *follower.progress;
            let is_drained = follower.gather(&mut tap).await?;
            if Instant::now() >= follower.check_at {
                self.check_unaltered(table).await.inspect_err(|_| *follower.progress = before)?;
                follower.check_at = Instant::now() + CHECK_EVERY;
            }
            let (changes, now) = (std::mem::take(&mut follower.changes), *follower.progress);
            let mut behind = rows_behind(table, now.copied).max((now.log.changes > 0).into());
            if !is_drained {
                // The rest of the log is taken to be as dense as this part.
                let unread = self.control.slot_state().await?.end_lsn.saturating_sub(now.log.lsn);
                let rows = unread.saturating_mul(changes.count()).checked_div(now.log.lsn - before.log.lsn);
                behind = behind.saturating_add(rows.unwrap_or(changes.count()));
            }
            self.give_changes(table, changes, now, behind).await?;
            if until_lsn.map_or(now.copied != RowPlace::END, |lsn| now.log.lsn >= lsn) {
                return Ok(());
            }
        }
    }

    /// Waits for a message that must come. A new connection would not help a busy server: it would decode all again.
    async fn owed_event(&self, tap: &mut Tap, lsn: u64) -> Result<StreamEvent> {
        if let Ok(event) = timeout(SILENCE, tap.next(lsn)).await {
            return event;
        }
        let waiting = async {
            loop {
                self.control.check_streaming().await?;
                if let Ok(event) = timeout(SILENCE, tap.next(lsn)).await {
                    return event;
                }
            }
        };
        Box::pin(self.handover.explaining(SILENT_SERVER, waiting)).await
    }
}

impl Follower<'_> {
    /// Reads the changes of one fetch. Returns whether the server had no more.
    async fn gather(&mut self, tap: &mut Tap) -> Result<bool, Interruption> {
        let (deadline, mut has_heard) = (Instant::now() + GATHER, false);
        while self.changes.bytes < FETCH_BYTES_MAX && self.progress.log.lsn < self.until_lsn {
            let lsn = self.progress.log.lsn;
            let event = if !has_heard || self.open.is_some() {
                self.replica.owed_event(tap, lsn).await
            } else if self.changes.bytes >= FETCH_BYTES || Instant::now() >= deadline {
                break;
            } else {
                let until = if self.changes.is_empty() { deadline } else { Instant::now() + LINGER };
                let Ok(event) = timeout_at(until, tap.next(lsn)).await else { return Ok(true) };
                event
            };
            match event? {
                StreamEvent::Began { confirmed_lsn } => {
                    check_slot(confirmed_lsn, self.progress)?;
                    (self.open, has_heard) = (None, false);
                }
                StreamEvent::Message(body) => {
                    self.take(self.decode(&body)?)?;
                    has_heard = true;
                }
                StreamEvent::Impassable => {
                    return Err(Interruption::Lost("the database cannot send one of its changes"));
                }
            }
        }
        Ok(false)
    }

    /// The row of another table only counts.
    fn decode<'b>(&self, body: &'b [u8]) -> Result<Message<'b>> {
        match changed_table(body).filter(|oid| self.is_repeated || !self.layouts.contains_key(oid)) {
            Some(oid) => Ok(Message::Row(RowChange { oid, is_insert: false, old: None, new: None })),
            None => decode(body).ok_or_else(|| {
                Error::invalid(
                    format!("'{}' does not answer as PostgreSQL does", self.replica.control.spec.server.url),
                    "",
                )
            }),
        }
    }

    fn take(&mut self, message: Message<'_>) -> Result<(), Interruption> {
        let (before, leaves) = (self.progress.log, &self.table.catalog.leaves);
        if matches!(message, Message::Row(_) | Message::Truncate { .. }) {
            self.seen += 1;
            if self.is_repeated || self.seen <= before.changes {
                return Ok(());
            }
            self.progress.log.changes = self.seen;
        }
        match message {
            Message::Keepalive { lsn, .. } if self.open.is_none() => {
                self.progress.log.lsn = before.lsn.max(lsn.min(self.until_lsn));
            }
            Message::Begin { commit_lsn, .. } if commit_lsn >= self.until_lsn => self.progress.log.lsn = self.until_lsn,
            Message::Begin { commit_lsn, xid } => {
                (self.open, self.seen) = (Some(Transaction { commit_lsn, xid }), 0);
                self.is_repeated = commit_lsn < before.lsn;
            }
            Message::Commit { .. } if self.is_repeated => self.open = None,
            Message::Commit { end_lsn } => {
                (self.open, self.progress.log) = (None, LogPlace { lsn: before.lsn.max(end_lsn), changes: 0 });
            }
            Message::Relation { oid, columns } => {
                self.check_at = Instant::now();
                if leaves.iter().any(|leaf| leaf.oid == oid) {
                    self.layouts.insert(oid, TupleLayout::new(self.table, &columns));
                }
            }
            Message::Row(row) => {
                let Some((layout, transaction)) = self.layouts.get(&row.oid).zip(self.open) else { return Ok(()) };
                if !layout.is_complete() {
                    self.progress.copied = RowPlace::START;
                }
                let change = Change::new(self.table, layout, &row, transaction, before);
                self.changes.push(change.ok_or(Interruption::Lost("a change was logged without the source's key"))?);
            }
            Message::Truncate { oids } => match leaves.iter().filter(|leaf| oids.contains(&leaf.oid)).count() {
                0 => {}
                count if count == leaves.len() => self.changes = Changes::after_truncate(),
                _ => return Err(Interruption::Lost("a partition was truncated")),
            },
            Message::Keepalive { .. } | Message::Other => {}
        }
        Ok(())
    }
}
