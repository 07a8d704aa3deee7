//! Reads transactions from the slot, and confirms those that the source has stored.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use shoal_types::Result;
use tokio::time::{Instant, timeout, timeout_at};

use super::changes::{Change, Changes, Transaction, TupleLayout};
use super::copy::rows_behind;
use super::handover::{FETCH_BYTES, FETCH_BYTES_MAX};
use super::pgoutput::{Message, decode};
use super::progress::{LogPlace, Progress, RowPlace};
use super::replica::{Interruption, Replica, check_slot};
use super::table::SourceTable;
use super::wire::{Wire, print_lsn};
use crate::quoting::quote_name;

/// How long a fetch gathers transactions at most, and how long it waits for a further one.
const GATHER: Duration = Duration::from_millis(500);
const LINGER: Duration = Duration::from_millis(2);

/// How often the catalogue is read, since the slot tells of no DDL.
const CHECK_EVERY: Duration = Duration::from_secs(3);

/// A server that owes a message is asked again after this time, and the source says that it waits.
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
        let mut wire = self.start_stream(progress).await?;
        let mut follower = Follower {
            replica: self,
            table,
            progress,
            until_lsn: until_lsn.unwrap_or(u64::MAX),
            layouts: HashMap::new(),
            open: None,
            seen: 0,
            changes: Changes::default(),
            check_at: Instant::now() + CHECK_EVERY,
        };
        loop {
            let before = *follower.progress;
            wire.report(before.log.lsn, self.handover.stored_lsn(), true).await?;
            let is_drained = follower.gather(&mut wire).await?;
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
    async fn owed_message(&self, wire: &mut Wire, lsn: u64) -> Result<Option<Bytes>> {
        if let Ok(body) = timeout(SILENCE, wire.next()).await {
            return body;
        }
        let asking = async {
            loop {
                self.control.check_streaming().await?;
                wire.report(lsn, self.handover.stored_lsn(), true).await?;
                if let Ok(body) = timeout(SILENCE, wire.next()).await {
                    return body;
                }
            }
        };
        Box::pin(self.handover.explaining(SILENT_SERVER, asking)).await
    }

    async fn start_stream(&self, progress: &Progress) -> Result<Wire, Interruption> {
        let (spec, mut wire) = (&self.control.spec, self.control.open_wire().await?);
        let (lsn, names) = (print_lsn(progress.log.lsn), quote_name(&spec.publication).replace('\'', "''"));
        let options = format!("proto_version '1', publication_names '{names}'");
        self.control.wait_for_free_slot().await?;
        check_slot(&self.control.slot_state().await?, progress)?;
        wire.start(&format!("START_REPLICATION SLOT {} LOGICAL {lsn} ({options})", spec.slot)).await?;
        Ok(wire)
    }
}

impl Follower<'_> {
    /// Reads the changes of one fetch, after a report that wants a reply. Returns whether the server had no more.
    async fn gather(&mut self, wire: &mut Wire) -> Result<bool, Interruption> {
        let (deadline, mut awaits_reply) = (Instant::now() + GATHER, true);
        while self.changes.bytes < FETCH_BYTES_MAX && self.progress.log.lsn < self.until_lsn {
            let body = if std::mem::take(&mut awaits_reply) || self.open.is_some() {
                self.replica.owed_message(wire, self.progress.log.lsn).await
            } else if self.changes.bytes >= FETCH_BYTES || Instant::now() >= deadline {
                break;
            } else {
                let until = if self.changes.is_empty() { deadline } else { Instant::now() + LINGER };
                let Ok(body) = timeout_at(until, wire.next()).await else { return Ok(true) };
                body
            };
            let body = body?.ok_or_else(|| wire.malformed())?;
            let message = decode(&body).ok_or_else(|| wire.malformed())?;
            if let Message::Keepalive { lsn, wants_reply: true } = message {
                // A server that shuts down waits until all is stored, unless the answer leaves that open.
                wire.report(lsn, 0, false).await?;
            }
            self.take(message)?;
        }
        Ok(false)
    }

    fn take(&mut self, message: Message<'_>) -> Result<(), Interruption> {
        let (before, leaves) = (self.progress.log, &self.table.catalog.leaves);
        if matches!(message, Message::Row(_) | Message::Truncate { .. }) {
            self.seen += 1;
            if self.seen <= before.changes {
                return Ok(());
            }
            self.progress.log.changes = self.seen;
        }
        match message {
            Message::Keepalive { lsn, .. } if self.open.is_none() => {
                self.progress.log.lsn = before.lsn.max(lsn.min(self.until_lsn));
            }
            Message::Begin { commit_lsn, .. } if commit_lsn >= self.until_lsn => self.progress.log.lsn = self.until_lsn,
            Message::Begin { commit_lsn, xid } => (self.open, self.seen) = (Some(Transaction { commit_lsn, xid }), 0),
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
