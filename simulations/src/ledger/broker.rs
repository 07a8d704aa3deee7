//! The broker beside the mesh: what it has, what it has forgotten, and when it is away.

use std::time::Duration;

use bytes::Bytes;
use shoal_ports::{PartitionRecords, Record};
use shoal_types::wire;

use crate::compute::Event;

/// One topic. A partition's name is its number.
#[derive(Default)]
pub(crate) struct Broker {
    pub(crate) partitions: [Partition; 2],
    pub(crate) away_until: Duration,
}

#[derive(Default)]
pub(crate) struct Partition {
    /// All that were ever produced, by offset. `None` is a bad record.
    pub(crate) messages: Vec<Option<Event>>,
    /// The offsets below this one are forgotten.
    pub(crate) first: u64,
}

impl Partition {
    /// Adds a message, and forgets those before the latest `kept`.
    pub(crate) fn produce(&mut self, message: Option<Event>, kept: u64) {
        self.messages.push(message);
        self.first = self.end().saturating_sub(kept);
    }

    pub(crate) fn end(&self) -> u64 {
        self.messages.len() as u64
    }

    /// At most so many records, from an offset or from the first that is left.
    pub(crate) fn fetch(&self, partition: String, from: u64, most: u64) -> PartitionRecords {
        let start = from.max(self.first);
        let record = |(offset, message): (u64, &Option<Event>)| Record {
            offset,
            payload: message.and_then(|event| wire::encode(&event).ok()).unwrap_or(Bytes::from_static(&[0xff])),
        };
        let records: Vec<Record> =
            (0..).zip(&self.messages).skip(start as usize).take(most as usize).map(record).collect();
        let next = start + records.len() as u64;
        let lost = (from < start).then(|| format!("offsets {from} to {} are forgotten", start - 1));
        PartitionRecords { partition, records, next, behind: self.end().saturating_sub(next), lost }
    }
}
