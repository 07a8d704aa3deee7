//! The one client of a source with a primary key. It changes rows, adds views, and compares all with what it has sent.

use std::time::Duration;

use shoal_types::{LiveDefinition, LiveKind, RequestId, ViewMode, wire};

use super::PAUSE_MAX;
use super::create::create;
use super::inspect::{Chunks, inspection, read_values};
use crate::compute::{Event, Fact, LiveRow, checksum, kept_checksum, present_rows};
use crate::ledger::streams::{CLEANING_KEEPS_ROWS, Inspection, Streams, VIEWS_ARE_RIGHT, Verdict};
use crate::random::Random;
use crate::world::World;

const KEYED: &str = "live/keyed";

/// The source and its views, in the order of their creation.
static NAMES: [&str; 4] = [KEYED, "live/keyed-1", "live/keyed-2", "live/keyed-3"];

/// With these, a cleaning is due about every eighth push, and some pushes need a chunk.
const KEYS: u64 = 600;
const PUSH_CHANGES_MAX: u64 = 400;

/// The most pushes between two inspections, and the chance that a view is created after a push.
const PUSHES_MAX: u64 = 6;
const NEW_VIEW_CHANCE: f64 = 0.08;

impl World {
    /// Ends when the views have caught up after `end`, or cannot.
    pub(super) async fn update_rows(&self, end: Duration) -> Option<()> {
        let (mut random, mut sent, mut chunks, mut created) = (self.random(&[616]), Vec::new(), Chunks::new(), 1);
        let mut source = LiveDefinition::new(LiveKind::Source, "");
        source.set_primary_key(&[0]);
        let view = LiveDefinition { mode: Some(ViewMode::Merged), ..LiveDefinition::new(LiveKind::View, "") };
        self.insist("a creation", &mut random, |peer| create(peer, KEYED, source.clone(), vec![])).await?;
        loop {
            for _ in 0..=random.below(PUSHES_MAX) {
                self.sleep(random.time_below(PAUSE_MAX)).await;
                if self.now() >= end {
                    break;
                }
                self.push_changes(&mut sent, &mut random).await?;
                if let Some(name) = NAMES.get(created).copied().filter(|_| random.chance(NEW_VIEW_CHANCE)) {
                    self.insist("a creation", &mut random, |peer| create(peer, name, view.clone(), vec![KEYED]))
                        .await?;
                    created += 1;
                }
            }
            let (host, values) =
                self.insist("an inspection", &mut random, |peer| read_values(peer, &NAMES[..created])).await?;
            if self.fetch_chunks(&values, &mut chunks, &mut random).await.is_none() {
                continue;
            }
            self.judge_streams(host, |streams| {
                let found = inspection(&values, &chunks).map_err(|error| (CLEANING_KEEPS_ROWS, error.to_string()))?;
                judge(streams, &found, &sent)
            });
            let last = sent.last().map_or(0, |row| row.append);
            if self.now() >= end && values.iter().flat_map(|(_, live)| &live.read).all(|read| read.append >= last) {
                return Some(());
            }
        }
    }

    async fn push_changes(&self, sent: &mut Vec<LiveRow>, random: &mut Random) -> Option<()> {
        let first = sent.len() as u64;
        let numbers = first..=first + random.below(PUSH_CHANGES_MAX);
        let events: Vec<_> = numbers.map(|number| self.event(random.below(KEYS) as u32, number, random)).collect();
        let id = RequestId::from_bytes(u128::from(first).to_le_bytes());
        let (_, receipt) = self.send_push(KEYED, id, &wire::encode(&events).ok()?, random).await?;
        let row = |event: Event| LiveRow { append: receipt.append, ..Fact::Event(event).into() };
        sent.extend(events.into_iter().map(row));
        Some(())
    }
}

fn judge(streams: &mut Streams, inspection: &Inspection, sent: &[LiveRow]) -> Verdict {
    let source = &inspection[KEYED];
    streams.cleaned_logs += u64::from((source.log.len() as u64) < source.live.log.end.rows);
    let (found, expected) = (present_rows(&source.log, u64::MAX), present_rows(sent, u64::MAX));
    if let Some(at) = (0..found.len().max(expected.len())).find(|at| found.get(*at) != expected.get(*at)) {
        let what = format!("'{KEYED}' has {:?} in the place of {:?}", found.get(at), expected.get(at));
        return Err((CLEANING_KEEPS_ROWS, what));
    }
    for (name, view) in inspection {
        if let Some(read) = view.live.read.first()
            && kept_checksum(&view.kept) != checksum(sent, read.append)
        {
            return Err((VIEWS_ARE_RIGHT, format!("'{name}' has read up to {}, and counts other rows", read.append)));
        }
    }
    Ok(())
}
