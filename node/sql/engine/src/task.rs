//! Runs one task: one partition of a stage's plan, from its inputs to its buckets.

pub(crate) mod balance;
mod block_scan;
mod build_sides;
mod join_keys;
mod kept_answer;
mod output_digest;
mod per_stage;
mod template;

use crate::memory::TaskMemory;
use crate::memory::budget::{MemoryAccount, MemoryBudget};
use crate::operators::windows;
use crate::planner::{
    Balancing, FragmentBody, JoinKeys, PreparedQuery, ShoalCodec, SingleTaskFragment, Sink, StageFragment, decode_plan,
};
use crate::session::{SessionResources, runtime_env, task_context};
use crate::state::Planner;
use crate::state::oversized_broadcasts::PlanIdentity;
pub(crate) use block_scan::to_block;
pub(crate) use build_sides::BuildSides;
pub(crate) use per_stage::PerStage;
pub(crate) use template::Templates;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::Result as DfResult;
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::prelude::SessionConfig;
use futures::stream::{BoxStream, StreamExt};
use shoal_arrow::bloom::{BloomFilter, RuntimeFilter};
use shoal_arrow::cancellation::Cancellation;
use shoal_arrow::error::execution_error;
use shoal_arrow::fingerprint::Fingerprinter;
use shoal_arrow::walk::Walk;
use shoal_exec::exchange::{BucketWriter, Fetcher, Gatherer, InputPortion, SpillDir, TaskInputs, TaskOutputs};
use shoal_exec::operators::{
    Partitioner, plain_batches, plain_schema, with_bounded_unnests, with_cancellation, with_coded_inputs,
    with_grace_joins, with_guarded_windows, with_hash_aggregates, with_search_joins, with_shared_tables,
    with_stable_sorts,
};
use shoal_exec::programs::{PipeExec, ProgramExec, ProgramRunner};
use shoal_optimizer::volatile;
use shoal_ports::{Planning, TaskIo};
use shoal_sql::Session;
use shoal_tables::parquet_scan::{ColumnCache, with_cached_columns, with_coded_keys};
use shoal_tables::snapshot::{ByteSource, FileSnapshot, SnapshotStore};
use shoal_types::{Error, JobId, Query, Result, TaskReport, TaskSpec};

use build_sides::{Built, is_shared, shared_table, with_build_sides};
use join_keys::{KeyWriter, in_scan, published};
use output_digest::OutputDigest;
use template::{PlanTemplate, Unbound};

/// The state that all tasks of an engine share.
pub(crate) struct WorkerContext {
    pub planner: Planner,
    pub settings: SessionConfig,
    pub columns: Arc<ColumnCache>,
    pub budget: Arc<MemoryBudget>,
    pub build_sides: BuildSides,
    /// The Bloom filters of the join keys that stages have published.
    pub blooms: PerStage<Option<Arc<BloomFilter>>>,
    /// The portions of the tasks of balanced stages.
    pub portions: PerStage<Vec<InputPortion>>,
    pub templates: Templates,
    pub decoded_plans: AtomicU64,
    /// The threads that send and receive outputs.
    pub transfers: tokio::runtime::Handle,
    pub outputs: Arc<TaskOutputs>,
    pub spill_dir: Arc<SpillDir>,
}

impl WorkerContext {
    fn context(&self, env: Arc<RuntimeEnv>) -> TaskContext {
        task_context(self.settings.clone(), env)
    }

    /// Drops what the tasks of a job's stages have shared.
    pub(crate) fn forget_stages(&self, job: JobId) {
        self.build_sides.release(job);
        self.blooms.release(job);
        self.portions.release(job);
        self.templates.release(job);
    }

    /// Runs a small query here, without a job. It has the memory of one task.
    pub(crate) async fn run_in_place(
        &self,
        query: &PreparedQuery,
        planning: &Arc<dyn Planning>,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let failed = |error| execution_error(error, "the input of a materialized view");
        let (store, plan) =
            Box::pin(self.planner.plan_in_place(query, ByteSource::Planning(Arc::clone(planning)))).await?;
        let memory = Some(Arc::new(TaskMemory::new(Query::TASK_MEMORY_BYTES, MemoryAccount::new(&self.budget))));
        let (footers, config) = (Arc::clone(&self.planner.footers), &self.planner.config);
        let env = runtime_env(&SessionResources { store, footers, config, memory }).map_err(failed)?;
        let rows = plan.execute(0, Arc::new(self.context(env))).map_err(failed)?;
        Ok(rows.map(move |batch| batch.map_err(failed)).boxed())
    }
}

/// One task, about to run.
pub(crate) struct TaskRunner {
    pub worker: Arc<WorkerContext>,
    pub task: TaskSpec,
    pub fragment_bytes: usize,
    pub io: Arc<dyn TaskIo>,
    pub cancellation: Cancellation,
    /// What the schema of its output says beside the columns.
    pub answer_metadata: BTreeMap<String, String>,
}

/// A task's plan, bound to its inputs.
struct BoundPlan {
    plan: Arc<dyn ExecutionPlan>,
    partition: usize,
    context: Arc<TaskContext>,
    account: Arc<MemoryAccount>,
    store: Arc<SnapshotStore>,
    inputs: Arc<TaskInputs>,
    /// Assigns rows to buckets, starting at `bucket_offset`.
    partitioner: Option<Partitioner>,
    bucket_offset: usize,
    buckets: usize,
    answer: bool,
    joins: JoinBuilds,
    join_keys: JoinKeys,
    balancing: Option<Balancing>,
    reports_sizes: bool,
    /// The names of the files that the task reads, for error messages.
    reads: String,
}

/// How the joins of a plan get their hash tables.
#[derive(Clone, Copy)]
enum JoinBuilds {
    /// They share their hash tables with the other tasks of the stage. One that is too large refutes the plan, if that
    /// is named.
    Shared(Option<PlanIdentity>),
    /// They build their own, since each task draws new random values.
    Own,
    /// They only spill. In a single-task plan, a recursive query may run them again with other rows.
    AsPlanned,
}

impl TaskRunner {
    /// Runs the task and keeps its output.
    pub(crate) async fn run(self, part: &FragmentBody) -> Result<TaskReport> {
        if let FragmentBody::KeptAnswer(frames) = part {
            return self.replay(frames);
        }
        let start = Instant::now();
        let budget = &self.worker.budget;
        let bound = self.bind(part).await?;
        // A program may run for hours, so it must not block a task that needs to run alone.
        let has_program =
            bound.plan.exists(|node| Ok(node.is::<ProgramExec>() || node.is::<PipeExec>())).unwrap_or(false);
        let turn = if has_program { None } else { Some(budget.turn.read().await) };
        let beside_others = self.within_budget(bound).await?;
        drop(turn);
        let mut report = match beside_others {
            Some(report) => report,
            None => {
                tracing::debug!(output = %self.task.output, "memory is short: a task runs again, alone");
                let _alone = budget.turn.write().await;
                self.worker.build_sides.clear();
                self.within_budget(self.bind(part).await?).await?.ok_or_else(|| budget.exceeded())?
            }
        };
        report.elapsed_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        Ok(report)
    }

    /// Runs the task once. Returns `None` if the peer ran out of memory.
    async fn within_budget(&self, bound: BoundPlan) -> Result<Option<TaskReport>> {
        let account = Arc::clone(&bound.account);
        let report = self.execute(bound).await;
        if account.is_refused() { Ok(None) } else { report.map(Some) }
    }

    async fn bind(&self, part: &FragmentBody) -> Result<BoundPlan> {
        match part {
            FragmentBody::Stage(stage) => self.bind_stage(stage).await,
            FragmentBody::SingleTask(whole) => self.bind_whole(whole).await,
            FragmentBody::KeptAnswer(_) => Err(Error::bug("a kept answer has no plan to bind")),
        }
    }

    /// Returns the context of a task that reads from `store`, and the account of its memory.
    fn context(&self, store: &Arc<SnapshotStore>) -> DfResult<(TaskContext, Arc<MemoryAccount>)> {
        let (Planner { footers, config, .. }, (memory, account)) = (&self.worker.planner, self.memory());
        let (store, footers) = (Arc::clone(store) as _, Arc::clone(footers));
        let env = runtime_env(&SessionResources { store, footers, config, memory: Some(memory) })?;
        Ok((self.worker.context(env), account))
    }

    /// Also returns whether the plan draws random values.
    fn decode(
        &self,
        stage: &StageFragment,
        store: &Arc<SnapshotStore>,
        inputs: &Arc<TaskInputs>,
        context: &TaskContext,
    ) -> DfResult<(Arc<dyn ExecutionPlan>, bool)> {
        self.worker.decoded_plans.fetch_add(1, Ordering::Relaxed);
        let codec = ShoalCodec::for_task(Arc::clone(store), Arc::clone(inputs), self.runner(), self.task.output.task);
        let codec = codec.with_functions_of(&self.worker.planner);
        // A template has the branches of all tasks.
        let union = stage.union.as_deref().filter(|_| !stage.is_shared);
        Ok((decode_plan(&stage.plan, union, context, &codec)?, codec.has_drawn()))
    }

    async fn template(&self, stage: &StageFragment) -> DfResult<Arc<PlanTemplate>> {
        let decode = async {
            let io = Arc::new(Unbound);
            let store = Arc::new(SnapshotStore::new(stage.snapshots.iter().cloned(), ByteSource::Task(io.clone())));
            let unbound = Self {
                worker: Arc::clone(&self.worker),
                task: TaskSpec { inputs: Vec::new(), ..self.task },
                fragment_bytes: self.fragment_bytes,
                io,
                cancellation: Cancellation::default(),
                answer_metadata: BTreeMap::new(),
            };
            let (plan, _) = unbound.decode(stage, &store, &unbound.inputs(), &unbound.context(&store)?.0)?;
            Ok(PlanTemplate { plan, store })
        };
        self.worker.templates.get_or_decode(&self.task, self.fragment_bytes, decode).await
    }

    async fn bind_stage(&self, stage: &StageFragment) -> Result<BoundPlan> {
        let partition = self.task.output.task.partition as usize;
        let unplannable = |error| execution_error(error, "a stage's plan");
        let template = if stage.is_shared { Some(self.template(stage).await.map_err(unplannable)?) } else { None };
        let (source, inputs) = (ByteSource::Task(Arc::clone(&self.io)), self.inputs());
        let store = Arc::new(match &template {
            Some(template) => template.store.with_source(source),
            None => SnapshotStore::new(stage.snapshots.iter().cloned(), source),
        });
        let (context, account) = self.context(&store).map_err(unplannable)?;
        let root = match &template {
            Some(template) => template.bind((stage, partition), &store, &inputs, &context).map(|root| (root, false)),
            None => self.decode(stage, &store, &inputs, &context),
        };
        let (root, has_drawn) = root.map_err(unplannable)?;
        let root = with_cached_columns(root, &self.worker.columns, &store).map_err(unplannable)?;
        let (plan, partitioner) = if stage.is_partitioned { split_off_partitioner(&root)? } else { (root, None) };
        if stage.buckets != self.task.buckets {
            let (asked, planned) = (self.task.buckets, stage.buckets);
            return Err(Error::bug(format!("a task was asked for {asked} buckets, its stage has {planned}")));
        }
        Ok(BoundPlan {
            plan,
            partition,
            context: Arc::new(context),
            account,
            store,
            inputs,
            partitioner,
            bucket_offset: stage.bucket_offset as usize,
            buckets: stage.buckets as usize,
            answer: stage.answer,
            join_keys: stage.join_keys,
            balancing: stage.balancing.clone(),
            reports_sizes: stage.reports_sizes,
            joins: if has_drawn { JoinBuilds::Own } else { JoinBuilds::Shared(stage.refutable) },
            reads: names(&stage.snapshots),
        })
    }

    async fn bind_whole(&self, whole: &SingleTaskFragment) -> Result<BoundPlan> {
        if self.io.terms().verifies && whole.sink.writes() {
            let what = "this write cannot be verified: its query runs in the one task that commits it";
            return Err(Error::invalid(what, "verify the query alone, and write without verify; EXPLAIN tells why"));
        }
        let source = ByteSource::Task(Arc::clone(&self.io));
        let seed = volatile::seed(self.task.output.task);
        let planner = &self.worker.planner;
        let (memory, account) = self.memory();
        let (state, store, plan) = planner.plan_in_task(whole, source, &memory, seed).await?;
        let plan = with_cached_columns(plan, &self.worker.columns, &store)
            .and_then(|plan| PipeExec::bind_all(plan, &self.runner()))
            .map_err(|error| execution_error(error, "a plan"))?;
        let plan = whole.sink.over(plan, Some(&self.runner())).map_err(|error| execution_error(error, "a plan"))?;
        let snapshots: Vec<_> = whole.tables.iter().flat_map(|table| table.snapshots.iter().cloned()).collect();
        Ok(BoundPlan {
            plan,
            partition: 0,
            context: state.task_ctx(),
            account,
            store,
            inputs: self.inputs(),
            partitioner: None,
            bucket_offset: 0,
            buckets: 1,
            answer: true,
            join_keys: JoinKeys::Unused,
            balancing: None,
            reports_sizes: false,
            joins: JoinBuilds::AsPlanned,
            reads: names(&snapshots),
        })
    }

    fn memory(&self) -> (Arc<TaskMemory>, Arc<MemoryAccount>) {
        let account = MemoryAccount::new(&self.worker.budget);
        (Arc::new(TaskMemory::new(self.task.memory_bytes, Arc::clone(&account))), account)
    }

    fn runner(&self) -> Arc<ProgramRunner> {
        let programs = self.worker.planner.config.programs.clone();
        Arc::new(ProgramRunner { programs, io: Arc::clone(&self.io), output: self.task.output })
    }

    fn inputs(&self) -> Arc<TaskInputs> {
        let fetcher = Fetcher {
            io: Arc::clone(&self.io),
            outputs: Arc::clone(&self.worker.outputs),
            spill_dir: Arc::clone(&self.worker.spill_dir),
            threads: self.worker.transfers.clone(),
            fetched_bytes: Arc::default(),
        };
        Arc::new(TaskInputs::new(self.task.inputs.clone(), fetcher))
    }

    /// Gives a task of a balanced stage its portion. Returns how many tasks of its size the stage would have.
    async fn take_portion(&self, bound: &BoundPlan) -> DfResult<usize> {
        let tasks = bound.plan.properties().partitioning.partition_count();
        let Some(balancing) = &bound.balancing else { return Ok(tasks) };
        let input = balancing.inputs.first().map_or(0, |balanced| balanced.input);
        let portions = balance::portions(balancing, &bound.inputs, tasks);
        let portions = self.worker.portions.get_or_make(&self.task, input, portions).await?;
        let portion = bound.inputs.portion.get_or_init(|| portions.get(bound.partition).cloned().unwrap_or_default());
        Ok(tasks / portion.buckets.len().max(1))
    }

    /// Adds shared hash tables, cancellation, Grace joins, hash aggregates, windows, bounds and stable sorts to a plan.
    async fn with_own_operators(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        joins: JoinBuilds,
        context: &Arc<TaskContext>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let WorkerContext { build_sides, outputs, spill_dir, .. } = &*self.worker;
        let plan = match joins {
            JoinBuilds::Shared(refutable) => {
                let built = build_sides.of(&self.task, &plan, refutable, context).await?;
                with_build_sides(plan, &built)?
            }
            JoinBuilds::Own => with_build_sides(plan, &Built::new())?,
            JoinBuilds::AsPlanned => plan,
        };
        let plan = with_search_joins(plan, self.task.memory_bytes, &self.cancellation)?;
        let plan = with_grace_joins(
            with_cancellation(plan, &self.cancellation)?,
            is_shared,
            self.task.memory_bytes,
            outputs,
            spill_dir,
        )?;
        let plan = with_shared_tables(plan, shared_table)?;
        let plan = with_coded_inputs(with_hash_aggregates(plan, outputs, spill_dir)?, with_coded_keys)?;
        let plan = windows::with_own_windows(plan, context, outputs, spill_dir)?;
        let plan = with_bounded_unnests(with_guarded_windows(plan, &self.cancellation)?)?;
        with_stable_sorts(plan, self.task.memory_bytes, outputs, spill_dir)
    }

    fn output_schema(&self, bound: &BoundPlan) -> SchemaRef {
        let schema = plain_schema(&bound.plan.schema(), bound.answer);
        // A file that was saved from an answer must not hand its session to a reader.
        if !bound.answer || self.answer_metadata.is_empty() && !schema.metadata().contains_key(Session::METADATA_KEY) {
            return schema;
        }
        let metadata: HashMap<_, _> = self.answer_metadata.clone().into_iter().collect();
        Arc::new(Schema::new_with_metadata(schema.fields().clone(), metadata))
    }

    async fn execute(&self, mut bound: BoundPlan) -> Result<TaskReport> {
        let failed = |error| execution_error(error, &bound.reads);
        let schema = self.output_schema(&bound);
        let (outputs, spill_dir) = (Arc::clone(&self.worker.outputs), Arc::clone(&self.worker.spill_dir));
        let mut writer = BucketWriter::new(Arc::clone(&schema), bound.buckets, outputs, spill_dir);
        writer = if bound.answer { writer.for_answer()? } else { writer.for_exchange() };
        let tasks = self.take_portion(&bound).await.map_err(failed)?;
        let mut gatherer = Gatherer::for_buckets(bound.buckets);
        let mut fingerprinter = Fingerprinter::default();
        let verifies = self.io.terms().verifies;
        let mut digest = OutputDigest::of(bound.plan.as_ref(), bound.answer)
            .filter(|_| verifies && !Sink::is_writer(bound.plan.as_ref()));
        let keys = bound.partitioner.as_ref().map(Partitioner::keys).unwrap_or_default();
        let (mut key_writer, mut runtime_filter) = (None, None);
        match bound.join_keys {
            JoinKeys::Unused => {}
            JoinKeys::Published => key_writer = Some(KeyWriter::new(keys, tasks)),
            JoinKeys::FilteredBy(input) => {
                let bloom = self.worker.blooms.get_or_make(&self.task, input, published(&bound.inputs, input));
                if let Some(bloom) = &*bloom.await.map_err(failed)? {
                    bound.plan = in_scan(&bound.plan, &keys, bloom).map_err(failed)?.unwrap_or(bound.plan);
                    runtime_filter = Some(RuntimeFilter::new(Arc::clone(bloom), keys));
                }
            }
        }
        let plan =
            self.with_own_operators(Arc::clone(&bound.plan), bound.joins, &bound.context).await.map_err(failed)?;
        let mut rows = plan.execute(bound.partition, Arc::clone(&bound.context)).map_err(failed)?;
        while let Some(batch) = rows.next().await
            && !bound.account.is_refused()
        {
            for mut batch in plain_batches(batch.map_err(failed)?, &schema).map_err(|error| failed(error.into()))? {
                if let Some(runtime_filter) = &mut runtime_filter {
                    batch = runtime_filter.filter(batch).map_err(failed)?;
                }
                if let Some(key_writer) = &mut key_writer {
                    key_writer.push(&batch).map_err(failed)?;
                }
                if bound.answer {
                    fingerprinter.add(&batch)?;
                }
                if let Some(digest) = &mut digest {
                    digest.add(&batch)?;
                }
                match &mut bound.partitioner {
                    None => writer.push(bound.bucket_offset, batch)?,
                    Some(partitioner) => {
                        for batch in gatherer.push(batch).map_err(|error| failed(error.into()))? {
                            partitioner.scatter(batch, bound.bucket_offset, &mut writer).map_err(failed)?;
                        }
                    }
                }
            }
            // One task must not hold its thread for long.
            tokio::task::consume_budget().await;
        }
        drop(rows);
        if bound.account.is_refused() {
            return Err(self.worker.budget.exceeded());
        }
        if let Some(partitioner) = &mut bound.partitioner
            && let Some(batch) = gatherer.finish().map_err(|error| failed(error.into()))?
        {
            partitioner.scatter(batch, bound.bucket_offset, &mut writer).map_err(failed)?;
        }
        let (mut output, rows, bytes) = writer.finish()?;
        if let Some(key_writer) = key_writer {
            output.keys = Some(key_writer.finish(&self.worker.outputs, &self.worker.spill_dir).map_err(failed)?);
        }
        if bound.reports_sizes {
            (fingerprinter.sum.rows, fingerprinter.sum.sum) = (output.sizes_total.saturating_add(1), output.sizes_hash);
        }
        if let Some(digest) = digest {
            let sizes = if bound.reports_sizes { output.sizes_hash } else { 0 };
            fingerprinter.sum.sum = digest.finish(&rows).wrapping_add(sizes);
        }
        self.worker.outputs.put(self.task.output, output);
        let counters = bound.store.counters();
        Ok(TaskReport {
            rows,
            bytes,
            fingerprint: fingerprinter.sum,
            elapsed_ms: 0,
            scanned_local_bytes: counters.local_bytes.load(Ordering::Relaxed),
            scanned_remote_bytes: counters.remote_bytes.load(Ordering::Relaxed),
            fetched_bytes: bound.inputs.fetched_bytes(),
        })
    }
}

/// Splits a root repartition into its input and the equivalent partitioner.
fn split_off_partitioner(root: &Arc<dyn ExecutionPlan>) -> Result<(Arc<dyn ExecutionPlan>, Option<Partitioner>)> {
    let Some(repartition) = root.downcast_ref::<RepartitionExec>() else {
        return Err(Error::bug("a stage that partitions its rows has no repartition at its root"));
    };
    let input = repartition.input();
    let partitioner = Partitioner::new(repartition.partitioning(), &input.schema());
    let partitioner = partitioner.map_err(|error| Error::bug(error.strip_backtrace()))?;
    let partitioner = partitioner.ok_or_else(|| Error::bug("a stage partitions its rows in an unknown way"))?;
    Ok((Arc::clone(input), Some(partitioner)))
}

/// Names the files of snapshots briefly, for error messages.
fn names(snapshots: &[FileSnapshot]) -> String {
    let mut names: Vec<&str> = snapshots.iter().map(|snapshot| snapshot.name.as_str()).collect();
    names.sort_unstable();
    match names[..] {
        [] => "the query".into(),
        [one] => one.into(),
        [first, .., last] => format!("one of the {} objects from {first} to {last}", names.len()),
    }
}
