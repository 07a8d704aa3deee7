//! The [`Compute`] of a peer that has the query engine, and also takes jobs with shipped code.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_messages::BuildRule;
use shoal_ports::{
    CommitSearch, Compute, Cutter, DescriptionDetail, FrameStream, LiveCompute, Planning, Programs, RemoteStores,
    SourceDescription, Spool, TableCompute, TableDelivery, TaskIo, UntypedMessage,
};
use shoal_types::{
    Error, Format, JobId, JobPlan, OutputId, ProgramJob, ProgramLog, ProgramOptions, Query, QuerySource, Result,
    StagePlan, StageTraits, TaskReport, TaskSpec,
};

use crate::TaskCompute;
use crate::fragment::SHIPPED_MARK;

/// Passes jobs with shipped code to a [`TaskCompute`], and all other work to the engine.
pub struct DispatchingCompute {
    engine: Arc<dyn Compute>,
    tasks: TaskCompute,
}

impl DispatchingCompute {
    /// The outputs of the tasks count as exchange memory of the engine, and are spilled when that has no room.
    pub fn new(engine: Arc<dyn Compute>, tasks: TaskCompute) -> Self {
        // A stand-in for the engine may keep no account of memory.
        if engine.reserve_prefetch(0).is_some() {
            tasks.0.budget.engine.get_or_init(|| engine.clone());
        }
        Self { engine, tasks }
    }

    fn for_source(&self, source: &QuerySource) -> &dyn Compute {
        if BuildRule::is_shipped_front_end(&source.front_end) { &self.tasks } else { &*self.engine }
    }

    fn for_fragment(&self, fragment: &[u8]) -> &dyn Compute {
        if fragment.starts_with(SHIPPED_MARK) { &self.tasks } else { &*self.engine }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide that of the engine")]
impl Compute for DispatchingCompute {
    fn version(&self) -> String {
        self.engine.version()
    }

    fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        self.engine.plan(query, planning)
    }

    fn plan_source(
        &self,
        source: QuerySource,
        task_memory_bytes: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        self.for_source(&source).plan_source(source, task_memory_bytes, planning)
    }

    fn describe_source(
        &self,
        source: QuerySource,
        detail: DescriptionDetail,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<SourceDescription>> {
        self.for_source(&source).describe_source(source, detail, planning)
    }

    fn answer(
        &self,
        request: UntypedMessage,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<UntypedMessage>> {
        self.engine.answer(request, planning)
    }

    fn plan_delivery(
        &self,
        delivery: TableDelivery,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        self.engine.plan_delivery(delivery, planning)
    }

    fn plan_program(
        &self,
        job: Arc<ProgramJob>,
        options: ProgramOptions,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        self.engine.plan_program(job, options, planning)
    }

    fn is_write(&self, source: &QuerySource) -> bool {
        self.for_source(source).is_write(source)
    }

    fn find_commit(
        &self,
        source: QuerySource,
        since_ms: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<CommitSearch>> {
        self.for_source(&source).find_commit(source, since_ms, planning)
    }

    fn calls_programs(&self, source: &QuerySource) -> bool {
        self.for_source(source).calls_programs(source)
    }

    fn runs_programs(&self) -> bool {
        self.engine.runs_programs()
    }

    fn programs(&self) -> Option<Arc<dyn Programs>> {
        self.engine.programs()
    }

    fn stage_traits(&self, stage: &StagePlan) -> Result<StageTraits> {
        self.for_fragment(&stage.fragment).stage_traits(stage)
    }

    fn plan_kept_answer(&self, plan: &JobPlan, frames: Vec<Bytes>) -> Result<JobPlan> {
        self.engine.plan_kept_answer(plan, frames)
    }

    fn remote(&self) -> Option<Arc<dyn RemoteStores>> {
        self.engine.remote()
    }

    fn live(&self) -> Option<&dyn LiveCompute> {
        self.engine.live()
    }

    fn table_compute(&self) -> Option<&dyn TableCompute> {
        self.engine.table_compute()
    }

    fn program_logs(&self, job: JobId) -> Vec<ProgramLog> {
        [self.engine.program_logs(job), self.tasks.program_logs(job)].concat()
    }

    fn tables(&self, sql: String) -> BoxFuture<'static, Result<Vec<String>>> {
        self.engine.tables(sql)
    }

    fn learn(&self, query: &Query, failure: &Error) -> bool {
        self.engine.learn(query, failure)
    }

    fn learn_source(&self, source: &QuerySource, failure: &Error) -> bool {
        self.for_source(source).learn_source(source, failure)
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        self.for_fragment(&fragment).run(task, fragment, io)
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.tasks.output(output, bucket).or_else(|_| self.engine.output(output, bucket))
    }

    fn output_nearby(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.tasks.output_nearby(output, bucket).or_else(|_| self.engine.output_nearby(output, bucket))
    }

    fn release(&self, job: JobId) {
        self.engine.release(job);
        self.tasks.release(job);
    }

    fn forget(&self, job: JobId) {
        self.engine.forget(job);
        self.tasks.forget(job);
    }

    fn drop_output(&self, output: OutputId) {
        self.engine.drop_output(output);
        self.tasks.drop_output(output);
    }

    fn reserve_prefetch(&self, bytes: u64) -> Option<Box<dyn Send + Sync>> {
        self.engine.reserve_prefetch(bytes)
    }

    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter> {
        self.engine.cutter(name, format)
    }

    fn spool(&self) -> Option<Box<dyn Spool>> {
        self.engine.spool()
    }

    fn check_reading(&self, name: &str, format: Format, options: &str) -> Result<()> {
        self.engine.check_reading(name, format, options)
    }

    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool {
        self.engine.ends_record(name, format, bytes)
    }
}
