//! Copies a table's rows from a snapshot, in the order in which they are stored.

use std::sync::Arc;

use shoal_types::Result;
use tokio::sync::OwnedSemaphorePermit;

use super::handover::{Batch, FETCH_BYTES};
use super::json::JsonRow;
use super::pgoutput::decode_row;
use super::progress::{Progress, RowPlace};
use super::replica::{Interruption, OPEN_TRANSACTIONS, Replica};
use super::table::{Leaf, SourceTable};
use super::wire::{Wire, parse_lsn};
use crate::quoting::quote_name;

const OTHER_COPIES: &str = "it waits until other tables of its database are copied";

/// An open transaction that sees exactly what was committed before `lsn`.
pub(super) struct LogSnapshot {
    wire: Wire,
    pub lsn: u64,
    turn: Option<OwnedSemaphorePermit>,
}

impl Replica {
    pub(super) async fn take_snapshot(&self, table: &SourceTable) -> Result<LogSnapshot, Interruption> {
        let turn = Arc::clone(&self.control.shared.copies).acquire_owned();
        let turn = self.handover.explaining(OTHER_COPIES, turn).await.ok();
        // Only the creation of a slot ties a snapshot to a place in the log.
        let (mut wire, slot) = (self.control.open_wire().await?, format!("{}_copy", self.control.spec.reader));
        wire.run("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = 0").await?;
        let begin = async {
            let made =
                wire.run(&format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT")).await?;
            let lock = format!("LOCK TABLE {} IN ACCESS SHARE MODE", table.catalog.name);
            wire.run(&format!("SELECT pg_drop_replication_slot('{slot}'); {lock}")).await?;
            made.get(1).and_then(|lsn| parse_lsn(lsn)).ok_or_else(|| wire.malformed())
        };
        let lsn = self.handover.explaining(OPEN_TRANSACTIONS, begin).await?;
        // A table that was rewritten before the lock looks empty to the snapshot.
        self.check_unaltered(table).await?;
        Ok(LogSnapshot { wire, lsn, turn })
    }

    /// Copies the rows behind `progress.copied`.
    pub(super) async fn copy(
        &self,
        table: &SourceTable,
        LogSnapshot { mut wire, lsn, turn }: LogSnapshot,
        progress: &mut Progress,
        starts_anew: bool,
    ) -> Result<()> {
        let names = Vec::from_iter(table.columns.iter().map(|column| quote_name(&column.stored.name))).join(", ");
        let (from, mut batch) = (progress.copied, Batch::default());
        batch.repeats_rows = !starts_anew && from == RowPlace::START;
        let mut is_one_fetch = starts_anew;
        let mut behind = rows_behind(table, from);
        for leaf in &table.catalog.leaves[table.catalog.leaves.partition_point(|leaf| leaf.oid < from.leaf)..] {
            let tid = if leaf.oid == from.leaf { from.tid } else { 0 };
            let rows = match leaf.is_readable {
                true => format!("ONLY {} WHERE", leaf.name),
                false => format!("{} WHERE tableoid = {} AND", table.catalog.name, leaf.oid),
            };
            let rest = format!("{rows} ctid > '({},{})'", tid >> 16, tid as u16);
            wire.start(&format!("SELECT {names}, ctid FROM {rest}")).await?;
            while let Some(body) = wire.next().await? {
                let mut values = decode_row(&body).ok_or_else(|| wire.malformed())?;
                let place = values.pop().flatten().and_then(parse_tid).map(|tid| RowPlace { leaf: leaf.oid, tid });
                progress.copied = place.filter(|place| *place > progress.copied).ok_or_else(|| wire.malformed())?;
                let (mut deletion, mut row) = ((!starts_anew).then(JsonRow::deletion), JsonRow::upsert());
                for (column, text) in table.columns.iter().zip(values) {
                    row.push(&column.field, text);
                    deletion.iter_mut().filter(|_| column.is_key).for_each(|it| it.push(&column.field, text));
                }
                deletion.into_iter().chain([row]).for_each(|it| batch.push(lsn, it));
                behind = behind.saturating_sub(1);
                if batch.bytes >= FETCH_BYTES {
                    self.handover.note_retained(&self.control.slot_state().await?);
                    self.handover.give(&mut batch, *progress, behind.max(1)).await;
                    is_one_fetch = false;
                }
            }
        }
        drop((wire, turn));
        if !is_one_fetch {
            // The source deletes its stale rows before it takes the last fetch.
            self.handover.give(&mut batch, *progress, 1).await;
        }
        progress.copied = RowPlace::END;
        self.handover.give(&mut batch, *progress, 0).await;
        Ok(())
    }
}

/// Estimates the rows that are still to be copied.
pub(super) fn rows_behind(table: &SourceTable, copied: RowPlace) -> u64 {
    let rest = |leaf: &Leaf| {
        let pages_done = if leaf.oid == copied.leaf { copied.tid >> 16 } else { 0 };
        let done = leaf.rows.saturating_mul(pages_done).checked_div(leaf.pages.unsigned_abs());
        leaf.rows.saturating_sub(done.unwrap_or(0)).max(1)
    };
    table.catalog.leaves.iter().filter(|leaf| leaf.oid >= copied.leaf).map(rest).fold(0, u64::saturating_add)
}

fn parse_tid(text: &str) -> Option<u64> {
    let (page, item) = text.strip_prefix('(')?.strip_suffix(')')?.split_once(',')?;
    Some(page.parse::<u64>().ok()? << 16 | item.parse::<u64>().ok()?)
}
