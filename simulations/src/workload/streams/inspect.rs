//! The client that reads all live names whole, again and again, and has the ledger judge them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use shoal_runtime::Peer;
use shoal_types::{Block, ChunkId, Error, Live, ObjectName, Result};

use crate::compute::{LiveRow, stamped};
use crate::ledger::streams::{EVENTS_ONCE, Inspected, Inspection, READING_ORDER};
use crate::random::Random;
use crate::world::World;

/// The longest pause between two inspections. It grows by as much with so many pushes, since each reads everything.
const PAUSE_MAX: Duration = Duration::from_millis(1_500);
const PUSHES_PER_PAUSE: usize = 500;

type Values = Vec<(&'static str, Arc<Live>)>;
pub(super) type Chunks = BTreeMap<ChunkId, Bytes>;

impl World {
    /// Ends when the streams have caught up after `end`, or cannot.
    pub(super) async fn inspect(&self, end: Duration) {
        let (mut random, mut chunks) = (self.random(&[615]), Chunks::new());
        loop {
            let receipts = self.state().ledger.streams.receipts.len();
            self.sleep(random.time_below(PAUSE_MAX * (1 + receipts / PUSHES_PER_PAUSE) as u32)).await;
            let is_over = self.now() >= end && self.state().ledger.streams.clients == 0;
            let receipts = self.state().ledger.streams.receipts.len();
            let Some((host, values)) =
                self.insist("an inspection", &mut random, |peer| read_values(peer, &READING_ORDER)).await
            else {
                return;
            };
            if is_over {
                chunks.clear();
            }
            if self.fetch_chunks(&values, &mut chunks, &mut random).await.is_none() {
                continue;
            }
            let mut backlog = None;
            self.judge_streams(host, |streams| {
                let inspection = inspection(&values, &chunks).map_err(|error| (EVENTS_ONCE, error.to_string()))?;
                backlog = streams.backlog_of(&inspection);
                streams.inspected(&inspection, receipts)
            });
            if is_over && backlog.is_none() {
                return;
            }
            self.state().ledger.streams.backlog =
                backlog.or_else(|| Some("a push is not acknowledged, or a view of changes is behind".into()));
        }
    }

    /// Reads the listed chunks that are new. From now on `durable` watches over them.
    pub(super) async fn fetch_chunks(&self, values: &Values, chunks: &mut Chunks, random: &mut Random) -> Option<()> {
        let (now, mut listed) = (self.now(), Vec::new());
        for (name, live) in values {
            let name = ObjectName::new(*name).ok()?;
            for chunk in live.chunks() {
                self.state().ledger.copies.promise(now, &name, chunk.id);
                listed.push(chunk.id);
            }
        }
        chunks.retain(|id, _| listed.contains(id));
        listed.retain(|id| !chunks.contains_key(id));
        for id in listed {
            let (host, peer) = self.any_peer(random)?;
            let read = self.ask_at(host, super::PATIENCE, async move { peer.chunk(id).await }).await?;
            chunks.insert(id, read.ok()?);
        }
        Some(())
    }
}

pub(super) async fn read_values(peer: Peer, names: &'static [&'static str]) -> Result<Values> {
    let mut values = Values::new();
    for &name in names {
        let live = peer.live_value(ObjectName::new(name)?).await?;
        values.push((name, live.ok_or_else(|| Error::not_found(format!("'{name}' is gone"), ""))?));
    }
    Ok(values)
}

pub(super) fn inspection(values: &Values, chunks: &Chunks) -> Result<Inspection> {
    let content = |block: &Block| {
        let stored = block.content.chunks.iter().filter_map(|chunk| chunks.get(&chunk.id));
        block.content.inline.iter().chain(stored).cloned().collect::<Vec<Bytes>>().concat()
    };
    let mut inspection = Inspection::new();
    for (name, live) in values {
        let mut inspected = Inspected { live: live.clone(), log: Vec::new(), kept: Vec::new() };
        for segment in &live.log.segments {
            inspected.log.extend(stamped(segment, &content(&segment.block), 0)?);
        }
        // The run of a source has request ids.
        for block in live.runs.iter().filter(|_| live.definition.mode.is_some()).flat_map(|run| &run.blocks) {
            inspected.kept.extend(LiveRow::decode(&content(block))?);
        }
        inspection.insert(*name, inspected);
    }
    Ok(inspection)
}
