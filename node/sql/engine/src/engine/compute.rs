//! The ports for jobs and tables: plans queries, runs tasks and serves their outputs.

use std::sync::Arc;

use arrow::ipc::CompressionType;
use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::{BoxFuture, FutureExt};
use futures::{StreamExt, TryStreamExt};
use shoal_arrow::answer_reader::AnswerReader;
use shoal_arrow::cancellation::Cancellation;
use shoal_ports::{
    CommitSearch, Compute, Cutter, DescriptionDetail, FrameStream, LiveCompute, Planning, Programs, RemoteStores,
    SourceDescription, TableCompute, TableDelivery, TaskIo, UntypedMessage,
};
use shoal_sql::{ScriptJob, Session, may_write, tables_of};
use shoal_tables::chunker::{CutLimits, cutter_in, ends_record};
use shoal_types::{
    Error, Format, FragmentId, JobId, JobPlan, OutputId, ProgramJob, ProgramLog, Query, QuerySource, Result, StagePlan,
    StageTraits, TaskId, TaskReport, TaskSpec,
};

use super::Engine;
use crate::front_end::SqlQuery;
use crate::planner::{Fragment, check_reading};
use crate::script::{plan_script, planned_source};
use crate::state::oversized_broadcasts::PlanIdentity;
use crate::statements::{
    CatalogChange, MissingTable, find_commit, is_commit, plan_delivery, plan_source, purge_expired,
};
use crate::task::{TaskRunner, to_block};

/// A scan for a Rust task runs so many blocks ahead of it.
const BLOCKS_AHEAD: usize = 4;

#[warn(clippy::missing_trait_methods)]
impl Compute for Engine {
    fn plan(&self, query: Query, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        self.plan_source(QuerySource::sql(&query.sql), query.task_memory_bytes, planning)
    }

    fn plan_source(
        &self,
        source: QuerySource,
        task_memory_bytes: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        let worker = Arc::clone(&self.worker);
        if source.front_end == ScriptJob::FRONT_END {
            return self.spawn_planning(async move {
                plan_script(&worker.planner, &source, task_memory_bytes, &planning).await
            });
        }
        let (is_commit, text_bytes) = (is_commit(&source), source.bytes.len());
        let plan = async move { plan_source(&worker.planner, source, task_memory_bytes, &planning).await }.boxed();
        if !is_commit {
            return self.spawn_statement(text_bytes, plan);
        }
        // A commit that has begun goes on if its job is cancelled, since it may have taken some of its steps.
        self.spawn(async {
            tokio::spawn(plan).await.unwrap_or_else(|it| Err(Error::unknown_outcome(it.to_string(), "")))
        })
    }

    fn describe_source(
        &self,
        source: QuerySource,
        detail: DescriptionDetail,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<SourceDescription>> {
        let (worker, text_bytes) = (Arc::clone(&self.worker), source.bytes.len());
        let describe = async move { worker.planner.describe_source(&source, detail, &planning).await };
        self.spawn_statement(text_bytes, describe.boxed())
    }

    fn answer(
        &self,
        request: UntypedMessage,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<UntypedMessage>> {
        let worker = Arc::clone(&self.worker);
        self.spawn_planning(async move { worker.planner.answer(request, &planning).await })
    }

    fn plan_delivery(
        &self,
        delivery: TableDelivery,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        let worker = Arc::clone(&self.worker);
        self.spawn_planning(
            async move { plan_delivery(&worker.planner, delivery, MissingTable::Create, &planning).await },
        )
    }

    fn plan_program(&self, job: Arc<ProgramJob>, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>> {
        let worker = Arc::clone(&self.worker);
        self.spawn_planning(async move { worker.planner.plan_program(&job, planning).await })
    }

    fn remote(&self) -> Option<Arc<dyn RemoteStores>> {
        self.worker.planner.remote.clone()
    }

    fn live(&self) -> Option<&dyn LiveCompute> {
        Some(self)
    }

    fn table_compute(&self) -> Option<&dyn TableCompute> {
        Some(self)
    }

    fn is_write(&self, source: &QuerySource) -> bool {
        match source.front_end.as_str() {
            CatalogChange::FRONT_END | crate::statements::ForeignDefinition::FRONT_END => true,
            // Each of its statements is a job, and settles its own write.
            ScriptJob::FRONT_END => false,
            name if SqlQuery::FRONT_ENDS.contains(&name) => may_write(source),
            _ => self
                .worker
                .planner
                .front_ends
                .parse(source)
                .is_ok_and(|query| query.write().is_some() || query.database_write().is_some()),
        }
    }

    fn find_commit(
        &self,
        source: QuerySource,
        since_ms: u64,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<CommitSearch>> {
        let worker = Arc::clone(&self.worker);
        self.spawn_planning(async move { find_commit(&worker.planner, &source, since_ms, &planning).await })
    }

    fn calls_programs(&self, source: &QuerySource) -> bool {
        !SqlQuery::FRONT_ENDS.contains(&source.front_end.as_str())
            && self.worker.planner.front_ends.parse(source).is_ok_and(|query| query.calls_programs())
    }

    fn runs_programs(&self) -> bool {
        self.worker.planner.config.programs.is_some()
    }

    fn programs(&self) -> Option<Arc<dyn Programs>> {
        self.worker.planner.config.programs.clone()
    }

    fn plan_kept_answer(&self, plan: &JobPlan, frames: Vec<Bytes>) -> Result<JobPlan> {
        self.worker.planner.kept_answer_job(plan, frames)
    }

    fn answer_as_blocks(&self, frames: FrameStream) -> FrameStream {
        let mut reader = AnswerReader::new();
        let mut encode = move |frame| reader.push(frame)?.as_ref().map(to_block).transpose();
        frames.try_filter_map(move |frame| std::future::ready(encode(frame))).boxed()
    }

    fn scan_blocks(&self, task: TaskId, fragment: Bytes, io: Arc<dyn TaskIo>) -> FrameStream {
        let task = TaskSpec {
            output: OutputId { task, attempt: 0 },
            coordinator: self.peer,
            fragment: FragmentId::of(&fragment),
            buckets: 1,
            inputs: Vec::new(),
            memory_bytes: Query::TASK_MEMORY_BYTES,
        };
        let (sender, blocks) = mpsc::channel(BLOCKS_AHEAD);
        let scan = self.start_task(task, &fragment, io, |runner, fragment| async move {
            runner.send_blocks(&fragment.part, sender).await
        });
        blocks.map(Ok).chain(scan.into_stream().filter_map(|end| std::future::ready(end.err().map(Err)))).boxed()
    }

    fn stage_traits(&self, stage: &StagePlan) -> Result<StageTraits> {
        Fragment::traits_of(stage)
    }

    fn program_logs(&self, job: JobId) -> Vec<ProgramLog> {
        self.worker.planner.config.programs.as_ref().map_or_else(Vec::new, |programs| programs.logs(job))
    }

    fn tables(&self, sql: String) -> BoxFuture<'static, Result<Vec<String>>> {
        self.spawn_statement(sql.len(), async move { Ok(tables_of(&sql)) }.boxed())
    }

    fn learn(&self, query: &Query, failure: &Error) -> bool {
        self.learn_source(&QuerySource::sql(&query.sql), failure)
    }

    fn learn_source(&self, source: &QuerySource, failure: &Error) -> bool {
        if matches!(failure, Error::Conflict { .. }) && !failure.is_in_doubt() {
            return crate::statements::may_follow_conflict(source);
        }
        let Error::WrongGuess { notes, .. } = failure else { return false };
        if let Some(plans_again) = self.worker.planner.databases.may_plan_again(notes) {
            return plans_again;
        }
        if let Some(refuted) = PlanIdentity::from_notes(notes) {
            self.worker.planner.learn_oversized_broadcast(refuted);
            return true;
        }
        match Session::default()
            .adopt(&planned_source(source))
            .and_then(|source| self.worker.planner.corrections.learn(&source, notes))
        {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(%error, "what a task found out is not understood");
                false
            }
        }
    }

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>> {
        self.start_task(task, &fragment, io, |runner, fragment| async move { runner.run(&fragment.part).await })
    }

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.frames(output, bucket, Some(CompressionType::LZ4_FRAME))
    }

    fn output_nearby(&self, output: OutputId, bucket: u32) -> Result<FrameStream> {
        self.frames(output, bucket, None)
    }

    fn drop_output(&self, output: OutputId) {
        self.worker.outputs.remove(output);
    }

    fn reserve_prefetch(&self, bytes: u64) -> Option<Box<dyn Send + Sync>> {
        Some(Box::new(self.worker.outputs.reserve_prefetch(bytes)?))
    }

    fn forget(&self, job: JobId) {
        self.worker.outputs.forget(job);
        self.worker.forget_stages(job);
    }

    fn release(&self, job: JobId) {
        self.worker.outputs.release(job);
        self.worker.forget_stages(job);
    }

    fn check_reading(&self, name: &str, format: Format, options: &str) -> Result<()> {
        check_reading(name, format, options)
    }

    fn cutter(&self, name: &str, format: Format) -> Box<dyn Cutter> {
        cutter_in(Some(self.spool_dir()), name, format, CutLimits::default())
    }

    fn spool(&self) -> Option<Box<dyn shoal_ports::Spool>> {
        Some(self.spool_dir().spool())
    }

    fn ends_record(&self, name: &str, format: Format, bytes: &[u8]) -> bool {
        ends_record(name, format, bytes)
    }
}

impl Engine {
    /// Starts work on a task's fragment. Dropping the future cancels it.
    fn start_task<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        task: TaskSpec,
        fragment: &Bytes,
        io: Arc<dyn TaskIo>,
        work: impl FnOnce(TaskRunner, Arc<Fragment>) -> F,
    ) -> BoxFuture<'static, Result<T>> {
        let fragment_bytes = fragment.len();
        let fragment = match self.fragment(task.fragment, fragment) {
            Ok(fragment) => fragment,
            Err(error) => return futures::future::ready(Err(error)).boxed(),
        };
        let cancellation = Cancellation::default();
        let dropped = cancellation.cancel_on_drop();
        let answer_metadata = fragment.answer_metadata.clone();
        let runner =
            TaskRunner { worker: Arc::clone(&self.worker), task, fragment_bytes, io, cancellation, answer_metadata };
        let running = self.spawn(work(runner, fragment));
        async move {
            let _dropped = dropped;
            running.await
        }
        .boxed()
    }
}

impl TableCompute for Engine {
    fn plan_later_delivery(
        &self,
        delivery: TableDelivery,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>> {
        let worker = Arc::clone(&self.worker);
        self.spawn_planning(
            async move { plan_delivery(&worker.planner, delivery, MissingTable::Refuse, &planning).await },
        )
    }

    fn purge_expired(&self, table: String, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<()>> {
        self.spawn_planning(async move { purge_expired(&table, &planning).await })
    }
}
