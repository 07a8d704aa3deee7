//! Lets peers fetch the finished outputs of a large shuffle while its other producers still run.
//!
//! Once the first outputs show that a shuffle will be large, each peer is given a run of the consumer's tasks. It then
//! hears of outputs as they finish, and fetches its buckets of them. A task may still run anywhere, and fetches what it
//! does not find.

use std::collections::BTreeMap;
use std::ops::Range;

use shoal_types::{InputPin, PeerId, StageId, StageInput};

use super::{Job, in_runs};
use crate::stage::Stage;

/// Outputs are announced once they have so many bytes for each peer. So the orders grow with the bytes, and not with
/// the product of tasks and peers.
const ORDER_BYTES_MIN: u64 = 256 << 10;

/// An order names at most this many outputs.
const ORDER_OUTPUTS_MAX: usize = 256;

/// Tells a peer to fetch some buckets of outputs that others hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PrefetchOrder {
    pub peer: PeerId,
    pub outputs: Vec<InputPin>,
    pub buckets: Range<u32>,
    /// The mean size of one bucket of one output.
    pub bucket_bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Prefetches {
    /// The stages that may prefetch, by their number.
    consumers: BTreeMap<usize, Consumer>,
    orders: Vec<PrefetchOrder>,
}

#[derive(Debug, Default)]
struct Consumer {
    bytes_min: u64,
    /// The count and the bytes of each producer stage's finished outputs.
    finished: BTreeMap<StageId, (u64, u64)>,
    unannounced: Vec<InputPin>,
    unannounced_bytes: u64,
    /// The buckets of each peer; empty until the input has proved large.
    runs: Vec<(PeerId, Range<u32>)>,
}

impl Job {
    /// Lets the peers prefetch the partitioned inputs of a stage, if they will have so many bytes.
    ///
    /// The last stage does not: it runs where the answer is wanted. Nor does one that scans, which runs at its chunks.
    pub fn allow_prefetch(&mut self, stage: StageId, bytes_min: u64) {
        let at = stage.0 as usize;
        let is_free = |stage: &Stage| (0..stage.tasks.len()).all(|partition| stage.chunks_of(partition) == 0);
        let is_shuffled = |stage: &Stage| {
            stage.tasks.len() > 1 && stage.inputs.iter().any(|input| matches!(input, StageInput::Partitioned(_)))
        };
        if bytes_min > 0 && at + 1 < self.stages.len() && is_shuffled(&self.stages[at]) && is_free(&self.stages[at]) {
            self.prefetches.consumers.insert(at, Consumer { bytes_min, ..Consumer::default() });
        }
    }

    /// The orders since the last call. One that is lost costs only time.
    pub fn take_prefetch_orders(&mut self) -> Vec<PrefetchOrder> {
        std::mem::take(&mut self.prefetches.orders)
    }

    /// Notes a finished output for the stages that have not begun to read it.
    pub(super) fn offer_for_prefetch(&mut self, pin: InputPin, bytes: u64) {
        let producer = pin.output.task.stage;
        let mut consumers = std::mem::take(&mut self.prefetches.consumers);
        consumers.retain(|at, _| !self.has_sites() && self.stages[*at].is_untouched());
        for (&at, consumer) in &mut consumers {
            if !self.stages[at].inputs.contains(&StageInput::Partitioned(producer)) {
                continue;
            }
            let (count, sum) = consumer.finished.entry(producer).or_default();
            (*count, *sum) = (*count + 1, sum.saturating_add(bytes));
            consumer.unannounced.push(pin);
            consumer.unannounced_bytes = consumer.unannounced_bytes.saturating_add(bytes);
            if consumer.runs.is_empty() && self.expected_bytes(consumer) >= consumer.bytes_min {
                consumer.runs = self.give_out_runs(at);
            }
            let peers = consumer.runs.len() as u64;
            if peers > 0 && consumer.unannounced_bytes >= peers * ORDER_BYTES_MIN {
                self.announce(consumer, self.stages[at].tasks.len());
            }
        }
        self.prefetches.consumers = consumers;
    }

    /// The size of the inputs that have begun, if their other outputs are like the finished ones.
    fn expected_bytes(&self, consumer: &Consumer) -> u64 {
        let expected = consumer.finished.iter().map(|(producer, (count, bytes))| {
            (bytes / count).saturating_mul(self.stages[producer.0 as usize].tasks.len() as u64)
        });
        expected.fold(0, u64::saturating_add)
    }

    /// Makes each peer the first choice of neighbouring tasks, and returns these.
    fn give_out_runs(&mut self, at: usize) -> Vec<(PeerId, Range<u32>)> {
        let usable = self.workers.iter().filter(|(_, worker)| worker.is_usable());
        let peers = in_runs(&usable.map(|(peer, worker)| (*peer, worker.slots)).collect(), self.stages[at].tasks.len());
        if peers.is_empty() {
            return Vec::new();
        }
        self.stages[at].assign(Vec::new(), peers.iter().map(|peer| vec![*peer]).collect());
        let mut end = 0;
        let run_of = |run: &[PeerId]| {
            let start = end;
            end += run.len() as u32;
            (run[0], start..end)
        };
        peers.chunk_by(PartialEq::eq).map(run_of).collect()
    }

    fn announce(&mut self, consumer: &mut Consumer, buckets: usize) {
        let pins = std::mem::take(&mut consumer.unannounced);
        let bucket_bytes = std::mem::take(&mut consumer.unannounced_bytes) / (pins.len() * buckets) as u64;
        for (peer, buckets) in consumer.runs.iter().filter(|(peer, _)| self.workers.contains_key(peer)) {
            let foreign = Vec::from_iter(pins.iter().filter(|pin| pin.holder != *peer).copied());
            self.prefetches.orders.extend(foreign.chunks(ORDER_OUTPUTS_MAX).map(|outputs| PrefetchOrder {
                peer: *peer,
                outputs: outputs.to_vec(),
                buckets: buckets.clone(),
                bucket_bytes,
            }));
        }
    }
}
