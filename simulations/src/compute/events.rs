//! The rows of simulated streams: events, and their sums by window or by input.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_ports::Rows;
use shoal_types::{Error, Result, wire};

use super::rows::{Row, Table};

/// The length of a tumbling window.
const WINDOW_US: i64 = 2_000_000;

/// The keys of a sum. So many that a merged run needs a chunk.
const KEYS: u64 = 61;

/// What a pusher or a broker's partition brings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    /// The number of its pusher or partition.
    pub(crate) origin: u32,
    /// Counts the events of that origin from 0.
    pub(crate) number: u64,
    pub(crate) time_us: i64,
}

/// The visible columns of a row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Fact {
    Event(Event),
    /// The events of one key in a group: a window by its end, or an input by its place.
    Sum {
        group: i64,
        row: Row,
    },
    /// A record that was set aside, or a loss, by the text that says where it was.
    Bad(String),
    /// What some changes add to the checksum of a source with a primary key.
    Checksum(u64),
}

/// A row of a log or a run. The hidden columns are 0 and `None` until it is stamped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LiveRow {
    pub(crate) fact: Fact,
    pub(crate) append: u64,
    /// The watermark before that append.
    pub(crate) watermark_us: Option<i64>,
}

impl From<Fact> for LiveRow {
    fn from(fact: Fact) -> Self {
        Self { fact, append: 0, watermark_us: None }
    }
}

impl LiveRow {
    pub(crate) const fn event(&self) -> Option<Event> {
        if let Fact::Event(event) = self.fact { Some(event) } else { None }
    }

    /// Rows as a block, each behind its length. Two blocks in a row are a block.
    pub(crate) fn encode(rows: impl IntoIterator<Item = Self>) -> Result<Rows> {
        let (mut count, mut bytes) = (0, Vec::new());
        for row in rows {
            let encoded = wire::encode(&row)?;
            bytes.push(u8::try_from(encoded.len()).map_err(|_| Error::bug("a simulated row is too long"))?);
            bytes.extend_from_slice(&encoded);
            count += 1;
        }
        Ok(Rows { count, bytes: Bytes::from(bytes) })
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Vec<Self>> {
        let mut rows = Vec::new();
        while let Some((length, rest)) = bytes.split_first() {
            let torn = || Error::BadFrame { what: "a block that ends within a row".into() };
            let (row, rest) = rest.split_at_checked(usize::from(*length)).ok_or_else(torn)?;
            rows.push(wire::decode(row)?);
            bytes = rest;
        }
        Ok(rows)
    }
}

/// Events summed up by group and key. A sum shows an event that is missing, twice there or out of order.
#[derive(Debug, Default)]
pub(crate) struct Sums(BTreeMap<i64, Table>);

impl Sums {
    /// Takes the events among some rows into one group.
    pub(crate) fn add_all(&mut self, group: i64, rows: &[LiveRow]) {
        rows.iter().filter_map(LiveRow::event).for_each(|event| self.add(group, event));
    }

    /// Takes events into their windows, and returns the number of those that were late for them.
    pub(crate) fn add_by_window(&mut self, rows: &[LiveRow]) -> u64 {
        let mut late = 0;
        for row in rows {
            let Some(event) = row.event() else { continue };
            let end = (event.time_us.div_euclid(WINDOW_US) + 1) * WINDOW_US;
            if row.watermark_us >= Some(end) {
                late += 1;
            } else {
                self.add(end, event);
            }
        }
        late
    }

    /// Takes kept sums of events that came after all that were taken so far.
    pub(crate) fn merge(&mut self, kept: &[LiveRow]) {
        for kept in kept {
            if let Fact::Sum { group, row } = kept.fact {
                self.0.entry(group).or_default().append(&[row]);
            }
        }
    }

    /// The sums of the wanted groups, by group and key.
    pub(crate) fn into_facts(self, is_wanted: impl Fn(i64) -> bool) -> Vec<Fact> {
        let wanted = self.0.into_iter().filter(|(group, _)| is_wanted(*group));
        wanted
            .flat_map(|(group, table)| table.into_rows().into_iter().map(move |row| Fact::Sum { group, row }))
            .collect()
    }

    fn add(&mut self, group: i64, event: Event) {
        let word = (u64::from(event.origin) << 40) | event.number;
        self.0.entry(group).or_default().add(&word.to_le_bytes(), KEYS);
    }
}
