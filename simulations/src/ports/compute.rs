use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{CommitSearch, Compute, Cutter, FrameStream, LiveCompute, Planning, TaskIo};
use shoal_types::{
    Format, JobId, JobPlan, OutputId, Query, QuerySource, Result, StagePlan, StageTraits, TaskReport, TaskSpec,
};

use crate::compute::SimCompute;
use crate::host::Incarnation;
use crate::world::World;

/// The simulated engine, which tells the ledger of each task that begins or finishes.
pub(crate) struct WitnessedCompute {
    pub(crate) world: World,
    pub(crate) incarnation: Arc<Incarnation>,
    pub(crate) compute: Arc<SimCompute>,
}

impl Compute for WitnessedCompute {
    fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        self.compute.plan(query, planning)
    }

    fn live(&self) -> Option<&dyn LiveCompute> {
        self.compute.live()
    }

    fn is_write(&self, source: &QuerySource) -> bool {
        self.compute.is_write(source)
    }

    fn find_commit(
        &self,
        source: QuerySource,
        since_ms: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<CommitSearch>> {
        self.compute.find_commit(source, since_ms, planning)
    }

    fn plan_kept_answer(&self, plan: &JobPlan, frames: Vec<Bytes>) -> Result<JobPlan> {
        self.compute.plan_kept_answer(plan, frames)
    }

    fn stage_traits(&self, stage: &StagePlan) -> Result<StageTraits> {
        self.compute.stage_traits(stage)
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        let (world, incarnation, output) = (self.world.clone(), self.incarnation.clone(), task.output);
        let work = self.compute.run(task, fragment, io);
        async move {
            let now = world.now();
            world.state().ledger.jobs.task_began(now, incarnation.host, output);
            let mut report = work.await?;
            // The scheduler weighs bytes against time, so it gets those of a real task.
            let TaskReport { bytes, scanned_local_bytes, scanned_remote_bytes, fetched_bytes, .. } = &mut report;
            for bytes in bytes.iter_mut().chain([scanned_local_bytes, scanned_remote_bytes, fetched_bytes]) {
                *bytes = bytes.saturating_mul(world.config().bytes_scale);
            }
            if incarnation.is_alive() {
                let now = world.now();
                world.state().ledger.jobs.task_finished(now, incarnation.host, output);
            }
            Ok(report)
        }
        .boxed()
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.compute.output(output, bucket)
    }

    fn drop_output(&self, output: OutputId) {
        self.world.state().ledger.jobs.output_dropped(output);
        self.compute.drop_output(output);
    }

    fn reserve_prefetch(&self, bytes: u64) -> Option<Box<dyn Send + Sync>> {
        self.compute.reserve_prefetch(bytes)
    }

    fn release(&self, job: JobId) {
        self.compute.release(job);
    }

    fn forget(&self, job: JobId) {
        self.compute.forget(job);
    }

    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter> {
        self.compute.cutter(name, format)
    }

    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool {
        self.compute.ends_record(name, format, bytes)
    }
}
