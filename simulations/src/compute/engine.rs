use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use shoal_ports::{Clock, CommitSearch, Compute, Cutter, FrameStream, LiveCompute, Planning, TaskIo};
use shoal_types::{
    Error, Format, FragmentId, JobId, JobPlan, OutputId, PeerId, Query, QuerySource, Result, StagePlan, StageTraits,
    TaskReport, TaskSpec,
};

use super::cost::Slowness;
use super::cutter::WordCutter;
use super::outputs::Outputs;
use super::plan::{self, Fragment, Part};
use super::spec::JobSpec;
use super::tally::{ComputeCounters, Tally};
use super::task::TaskRun;
use crate::random::Random;

/// Decoded fragments kept for the tasks to come.
const FRAGMENTS_MAX: usize = 16;

/// What all engines of a world have in common.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComputeConfig {
    /// The world's: the disorder of attempts comes from it.
    pub seed: u64,
    /// Nominal bytes for each real one: small chunks stand for large ones.
    pub bytes_scale: u64,
    /// Real bytes of a chunk, rounded up to whole words.
    pub chunk_bytes: usize,
    /// A planted bug, for tests of the simulator only: outputs are looked up
    /// by task and not by attempt. An attempt that is not kept is served from
    /// another one of the same task; where several are kept, the first half of
    /// the frames comes from the oldest and the second from the newest.
    pub mixes_attempts: bool,
}

impl Default for ComputeConfig {
    /// 4 KiB that stand for 16 MiB.
    fn default() -> Self {
        Self { seed: 0, bytes_scale: 4_096, chunk_bytes: 4_096, mixes_attempts: false }
    }
}

/// The engine of one peer's incarnation, in virtual time. All that it keeps is
/// in memory and is gone with it.
pub struct SimCompute {
    workshop: Arc<Workshop>,
    fragments: Mutex<VecDeque<(FragmentId, Arc<Fragment>)>>,
    /// Plans made so far.
    plans: AtomicU64,
    /// Whether plans have no stamp, so that equal jobs have equal plans.
    plans_alike: AtomicBool,
}

/// What all tasks of an engine share.
pub(super) struct Workshop {
    pub(super) config: ComputeConfig,
    pub(super) peer: PeerId,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) slowness: Slowness,
    pub(super) outputs: Outputs,
    /// The bits that are wrong in the first row of each task.
    pub(super) flipped_bits: AtomicU64,
    tally: Arc<Tally>,
}

impl SimCompute {
    /// An engine for `peer`, whose work takes as much longer as `slowness` says.
    pub fn new(config: ComputeConfig, peer: PeerId, clock: Arc<dyn Clock>, slowness: Slowness) -> Arc<Self> {
        let outputs = Outputs::new(config.mixes_attempts);
        let tally = Arc::new(Tally::new(clock.clone()));
        let workshop =
            Arc::new(Workshop { config, peer, clock, slowness, outputs, flipped_bits: AtomicU64::new(0), tally });
        Arc::new(Self {
            workshop,
            fragments: Mutex::default(),
            plans: AtomicU64::new(0),
            plans_alike: AtomicBool::new(false),
        })
    }

    /// Has each task from now on get this bit of its first row wrong, as bad memory would.
    #[cfg(test)]
    pub(crate) fn flip_bit(&self, bit: u32) {
        self.workshop.flipped_bits.store(1 << bit, Relaxed);
    }

    /// Gives equal jobs equal plans from now on, so that their answers can be reused.
    #[cfg(test)]
    pub(crate) fn plan_alike(&self) {
        self.plans_alike.store(true, Relaxed);
    }

    /// Tasks that run now, in the order in which they started, and since when.
    pub fn running(&self) -> Vec<(OutputId, Duration)> {
        self.workshop.tally.running()
    }

    /// Jobs of which outputs are kept, and how many bytes of frames.
    pub fn kept(&self) -> Vec<(JobId, u64)> {
        self.workshop.outputs.kept()
    }

    pub fn counters(&self) -> ComputeCounters {
        self.workshop.tally.counters()
    }

    /// The fragment in `bytes`, decoded once for all tasks of its stage.
    fn fragment(&self, id: FragmentId, bytes: &Bytes) -> Result<Arc<Fragment>> {
        let mut known = self.fragments.lock();
        if let Some((_, fragment)) = known.iter().find(|(known, _)| *known == id) {
            return Ok(fragment.clone());
        }
        if FragmentId::of(bytes) != id {
            return Err(Error::BadFrame { what: format!("a fragment that is not {}", id.short()) });
        }
        let fragment = Arc::new(Fragment::decode(bytes)?);
        let ours = version();
        if fragment.engine != ours {
            let why = format!("its engine is {ours}, the job was planned by {}", fragment.engine);
            return Err(Error::NotReady { peer: self.workshop.peer, why });
        }
        known.push_back((id, fragment.clone()));
        if known.len() > FRAGMENTS_MAX {
            known.pop_front();
        }
        Ok(fragment)
    }
}

/// As in the real engine.
const PREFETCHED_BUCKET_BYTES_MIN: u64 = 2 << 20;

fn version() -> String {
    format!("shoal {} simulated engine", env!("CARGO_PKG_VERSION"))
}

impl Compute for SimCompute {
    fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        let stamp = Random::of(self.workshop.config.seed, &[self.plans.fetch_add(1, Relaxed)]).next_u64();
        let stamp = if self.plans_alike.load(Relaxed) { 0 } else { stamp };
        plan::plan(version(), stamp, self.workshop.clock.clone(), query, planning).boxed()
    }

    fn live(&self) -> Option<&dyn LiveCompute> {
        Some(self)
    }

    fn is_write(&self, source: &QuerySource) -> bool {
        JobSpec::parse(&String::from_utf8_lossy(&source.bytes)).is_ok_and(|spec| spec.output.is_some())
    }

    fn find_commit(
        &self,
        source: QuerySource,
        _: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<CommitSearch>> {
        async move { plan::find_commit(version(), &String::from_utf8_lossy(&source.bytes), planning).await }.boxed()
    }

    fn plan_kept_answer(&self, plan: &JobPlan, frames: Vec<Bytes>) -> Result<JobPlan> {
        plan::known_answer(version(), plan.title.clone(), Part::KeptAnswer(frames))
    }

    fn stage_traits(&self, stage: &StagePlan) -> Result<StageTraits> {
        let mut traits = StageTraits::default();
        let part = Fragment::decode(&stage.fragment).map(|it| it.part);
        traits.is_verifiable = matches!(part, Ok(Part::Map { .. } | Part::Reduce | Part::Gather { .. }));
        traits.is_streamable = matches!(part, Ok(Part::Gather { ordered: true }));
        traits.is_reusable = traits.is_verifiable;
        traits.prefetch_bytes_min = u64::from(stage.partitions) * PREFETCHED_BUCKET_BYTES_MIN;
        Ok(traits)
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        let fragment = self.fragment(task.fragment, &fragment);
        let workshop = self.workshop.clone();
        async move {
            let entry = workshop.tally.enter(task.output);
            let result = match fragment {
                Ok(fragment) => TaskRun { workshop, task, io, fragment }.run().await,
                Err(error) => Err(error),
            };
            let elapsed_ms = u64::try_from(entry.elapsed().as_millis()).unwrap_or(u64::MAX);
            entry.end(result.is_ok());
            Ok(TaskReport { elapsed_ms, ..result? })
        }
        .boxed()
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        let holder = self.workshop.peer;
        let kept = self.workshop.outputs.get(output).ok_or(Error::OutputLost { output, holder })?;
        Ok(stream::iter(kept.bucket(bucket)?.into_iter().map(Ok)).boxed())
    }

    fn drop_output(&self, output: OutputId) {
        self.workshop.outputs.remove(output);
    }

    fn reserve_prefetch(&self, _: u64) -> Option<Box<dyn Send + Sync>> {
        Some(Box::new(()))
    }

    fn forget(&self, job: JobId) {
        self.workshop.outputs.forget(job);
    }

    fn release(&self, job: JobId) {
        self.workshop.outputs.release(job);
    }

    fn cutter(&self, _: &str, _: Format) -> Box<dyn Cutter> {
        Box::new(WordCutter::new(self.workshop.config.chunk_bytes))
    }

    fn ends_record(&self, _: &str, _: Format, _: &[u8]) -> bool {
        false
    }
}
