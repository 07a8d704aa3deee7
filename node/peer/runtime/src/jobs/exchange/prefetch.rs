//! Fetches buckets of finished outputs before the tasks that read them have started.
//!
//! A task gets the same bytes with or without this. What was not prefetched, for any reason, it fetches itself.

mod stitch;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use futures::{FutureExt, TryStreamExt};
use parking_lot::Mutex;
use shoal_job::PrefetchOrder;
use shoal_messages::FlowHeader;
use shoal_ports::{FrameStream, OutputSelection};
use shoal_types::{Error, JobId, OutputId, PeerId, Result, StageId};

use self::stitch::{OutputStart, stitch};
use crate::jobs::exchange;
use crate::jobs::exchange::Exchange;

/// The flows that a job has open at once. They hide each other's round trips.
const FLOWS_MAX: usize = 3;

/// A flow asks for about this many bytes, and for this many parts at most.
const FLOW_BYTES: u64 = 1 << 20;
const FLOW_PARTS_MAX: usize = 256;

/// A bucket is hot if a part of it has so many times the mean, beside the overhead of a frame. Tasks on any peer may
/// share it, so no more of it is prefetched.
const HOT_FACTOR: u64 = 3;
const OVERHEAD_BYTES: u64 = 16 << 10;

/// The most parts that a job waits for and holds.
const PARTS_MAX: usize = 1 << 16;

/// One bucket of one output. Low buckets come first, since their tasks start first.
type Part = (u32, OutputId);

/// A frame, and its share of the exchange's memory.
type HeldFrame = (Bytes, Box<dyn Send + Sync>);

/// What this peer prefetches, by job.
#[derive(Default)]
pub(crate) struct Prefetched(Mutex<BTreeMap<JobId, JobPrefetch>>);

#[derive(Default)]
struct JobPrefetch {
    /// The parts that no flow has asked for yet, with their expected bytes. The holders take turns.
    wanted: VecDeque<(PeerId, BTreeMap<Part, u64>)>,
    /// The parts that are here or on their way.
    fetched: BTreeMap<Part, oneshot::Receiver<Vec<HeldFrame>>>,
    /// The hot buckets, and those that tasks here have begun to read, by the stage that made them.
    skipped: BTreeSet<(StageId, u32)>,
    flows: usize,
}

/// The parts of one flow, each with its expected bytes and the place for its frames.
type Batch = Vec<(Part, u64, oneshot::Sender<Vec<HeldFrame>>)>;

impl Prefetched {
    pub(crate) fn forget(&self, job: JobId) {
        self.0.lock().remove(&job);
    }

    /// The next flow of a job. Without one, the caller no longer counts among its flows.
    fn next_batch(&self, job: JobId) -> Option<(PeerId, Batch)> {
        let mut jobs = self.0.lock();
        let job = jobs.get_mut(&job)?;
        while let Some((holder, mut parts)) = job.wanted.pop_front() {
            let (mut batch, mut bytes) = (Batch::new(), 0u64);
            while bytes < FLOW_BYTES
                && batch.len() < FLOW_PARTS_MAX
                && let Some((part @ (bucket, output), part_bytes)) = parts.pop_first()
            {
                if !job.skipped.contains(&(output.task.stage, bucket)) {
                    let (sender, receiver) = oneshot::channel();
                    job.fetched.insert(part, receiver);
                    batch.push((part, part_bytes, sender));
                    bytes = bytes.saturating_add(part_bytes);
                }
            }
            job.wanted.extend((!parts.is_empty()).then_some((holder, parts)));
            if !batch.is_empty() {
                return Some((holder, batch));
            }
        }
        job.flows = job.flows.saturating_sub(1);
        None
    }

    fn give_up_on(&self, job: JobId, holder: PeerId) {
        self.0.lock().entry(job).and_modify(|job| job.wanted.retain(|(other, _)| *other != holder));
    }

    /// Skips the other parts of a bucket if this one shows it to be hot.
    fn note_size(&self, (bucket, OutputId { task, .. }): Part, bytes: u64, expected_bytes: u64) {
        if bytes.saturating_sub(OVERHEAD_BYTES) / HOT_FACTOR > expected_bytes {
            self.0.lock().entry(task.job).and_modify(|job| _ = job.skipped.insert((task.stage, bucket)));
        }
    }

    /// Hands a task the first of these buckets of each output, as far as they are here or on their way.
    fn take(&self, outputs: &[OutputId], buckets: &Range<u32>) -> Vec<Vec<oneshot::Receiver<Vec<HeldFrame>>>> {
        let mut jobs = self.0.lock();
        let found = outputs.first().and_then(|first| Some((first.task.stage, jobs.get_mut(&first.task.job)?)));
        let Some((stage, job)) = found else { return Vec::new() };
        job.skipped.extend(buckets.clone().map(|bucket| (stage, bucket)));
        let first_of = |output: &OutputId| buckets.clone().map_while(|at| job.fetched.remove(&(at, *output))).collect();
        outputs.iter().map(first_of).collect()
    }
}

impl Exchange {
    /// Begins to fetch what an order names.
    pub(crate) fn prefetch(self: &Arc<Self>, job: JobId, order: &PrefetchOrder) {
        let mut jobs = self.prefetched.0.lock();
        let state = jobs.entry(job).or_default();
        let held = state.fetched.len() + state.wanted.iter().map(|(_, parts)| parts.len()).sum::<usize>();
        for pin in order.outputs.iter().take(PARTS_MAX.saturating_sub(held) / order.buckets.len().max(1)) {
            let parts = order.buckets.clone().map(|bucket| ((bucket, pin.output), order.bucket_bytes));
            match state.wanted.iter_mut().find(|(holder, _)| *holder == pin.holder) {
                Some((_, wanted)) => wanted.extend(parts),
                None => state.wanted.push_back((pin.holder, parts.collect())),
            }
        }
        let missing = std::mem::replace(&mut state.flows, FLOWS_MAX)..FLOWS_MAX;
        drop(jobs);
        for this in missing.map(|_| self.clone()) {
            self.node.spawn("prefetch", async move {
                while let Some((holder, batch)) = this.prefetched.next_batch(job) {
                    let fetch = this.prefetch_batch(holder, batch);
                    if let Err(error) = this.node.timeout("a prefetch", this.node.config.timing.chunk, fetch).await {
                        tracing::debug!(%error, holder = %holder.short(), "tasks will fetch for themselves");
                        this.prefetched.give_up_on(job, holder);
                    }
                }
            });
        }
    }

    /// It does not wait for a busy holder or relay, since tasks that hold other flows may wait for it.
    async fn prefetch_batch(&self, holder: PeerId, batch: Batch) -> Result<()> {
        let reserve = |bytes| {
            self.node.ports.compute.reserve_prefetch(bytes).ok_or(Error::Busy { peer: self.node.me, retry_after_ms: 0 })
        };
        reserve(FLOW_BYTES)?;
        let parts = Vec::from_iter(batch.iter().map(|((bucket, output), ..)| (*output, *bucket)));
        let mut outputs = Vec::from_iter(parts.iter().map(|(output, _)| *output)).into_iter();
        let Some(first) = outputs.next() else { return Ok(()) };
        let reader = self.open_outputs(holder, FlowHeader::OutputParts { parts }.encode()?).await?;
        let mut frames = exchange::receive(reader, holder, first, outputs);
        for ((bucket, output), expected_bytes, place) in batch {
            let mut part = Vec::new();
            while let Some(frame) = frames.try_next().await?.filter(|frame| !frame.is_empty()) {
                let memory = reserve(frame.len() as u64)?;
                part.push((frame, memory));
            }
            let bytes: u64 = part.iter().map(|(frame, _)| frame.len() as u64).sum();
            self.prefetched.note_size((bucket, output), bytes, expected_bytes);
            // The job may be over.
            let _ = place.send(part);
        }
        Ok(())
    }

    /// Like [`Jobs::fetch_outputs`], but takes what was prefetched.
    pub(crate) async fn fetch_input(&self, holder: PeerId, outputs: Vec<OutputId>, number: u32) -> Result<FrameStream> {
        let OutputSelection::Buckets(buckets) = OutputSelection::of_number(number) else {
            return self.fetch_outputs(holder, outputs, number).await;
        };
        let taken = self.prefetched.take(&outputs, &buckets);
        if taken.iter().all(Vec::is_empty) {
            return self.fetch_outputs(holder, outputs, number).await;
        }
        let (mut starts, mut missing) = (Vec::new(), Vec::new());
        let patience = self.node.ports.clock.sleep(self.node.config.timing.call).shared();
        for (output, parts) in outputs.into_iter().zip(taken) {
            let (mut frames, mut rest) = (VecDeque::new(), buckets.clone());
            for part in parts {
                let Either::Left((Ok(part), _)) = select(part, patience.clone()).await else { break };
                frames.extend(part);
                rest.start += 1;
            }
            starts.push(OutputStart { frames, is_whole: rest.is_empty() });
            missing.extend((!rest.is_empty()).then(|| (output, OutputSelection::Buckets(rest).number())));
        }
        Ok(stitch(starts, self.fetch_parts(holder, missing).await?))
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::TaskId;

    use super::*;

    #[test]
    fn no_more_is_fetched_of_a_bucket_that_proves_hot() {
        let (job, prefetched) = (JobId::from_bytes([1; 10]), Prefetched::default());
        let output = |partition| OutputId { task: TaskId { job, stage: StageId(0), partition }, attempt: 0 };
        let parts = (0..2).flat_map(|bucket| (0..3).map(move |partition| ((bucket, output(partition)), FLOW_BYTES)));
        let wanted = VecDeque::from([(PeerId::from_bytes([2; 32]), parts.collect())]);
        prefetched.0.lock().insert(job, JobPrefetch { wanted, ..JobPrefetch::default() });
        let mut buckets = Vec::new();
        while let Some((_, batch)) = prefetched.next_batch(job) {
            for (part @ (bucket, _), expected_bytes, _) in batch {
                prefetched.note_size(part, expected_bytes * if bucket == 0 { 5 } else { 2 }, expected_bytes);
                buckets.push(bucket);
            }
        }
        assert_eq!(buckets, [0, 1, 1, 1]);
    }
}
