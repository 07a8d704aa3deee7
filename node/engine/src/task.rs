//! Runs one task: one partition of a stage's plan, from its inputs to its buckets.

mod budget;
mod build_sides;
mod join_keys;
mod memory;
mod per_stage;

pub(crate) use budget::Budget;
pub(crate) use build_sides::BuildSides;
pub(crate) use memory::TaskMemory;
pub(crate) use per_stage::PerStage;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::TreeNode;
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::session_state::SessionState;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::repartition::RepartitionExec;
use futures::StreamExt;
use shoal_arrow::bloom::{Bloom, Sieve};
use shoal_arrow::error::running;
use shoal_arrow::fingerprint::Fingerprinter;
use shoal_exec::exchange::{BucketWriter, Outputs, SpillDir, TaskInputs};
use shoal_exec::operators::{
    Dealer, Stop, plain_batches, plain_schema, stoppable, with_grace_joins, with_stable_sorts,
};
use shoal_exec::programs::{ProgramExec, Runner, Work};
use shoal_optimizer::volatile;
use shoal_ports::TaskIo;
use shoal_tables::parquet_scan::{ColumnCache, with_cached_columns};
use shoal_tables::snapshot::{ByteSource, Pin, PinStore};
use shoal_types::{Error, Result, TaskReport, TaskSpec};

use crate::planner::{JoinKeys, Part, Planner, ShoalCodec, StageFragment, WholeFragment, decode_plan};
use crate::session::{Surroundings, runtime_env};
use budget::Account;
use build_sides::{Built, is_shared, with_build_sides};
use join_keys::{KeyWriter, in_scan, published};

/// What all tasks of an engine share.
pub(crate) struct Workshop {
    pub planner: Planner,
    pub functions: SessionState,
    pub columns: Arc<ColumnCache>,
    pub budget: Arc<Budget>,
    pub build_sides: BuildSides,
    /// Filters of the keys that stages have published.
    pub blooms: PerStage<Option<Arc<Bloom>>>,
    pub outputs: Arc<Outputs>,
    pub spill_dir: Arc<SpillDir>,
}

impl Workshop {
    /// The context of a task: its environment, and the functions of all.
    fn context(&self, env: Arc<RuntimeEnv>) -> Result<TaskContext> {
        let context =
            Arc::into_inner(self.functions.task_ctx()).ok_or_else(|| Error::bug("a task's context is shared"))?;
        Ok(context.with_runtime(env))
    }
}

/// One task, about to run.
pub(crate) struct TaskRunner {
    pub workshop: Arc<Workshop>,
    pub task: TaskSpec,
    pub io: Arc<dyn TaskIo>,
    pub stop: Stop,
}

/// A task's plan, bound to its inputs.
struct Bound {
    plan: Arc<dyn ExecutionPlan>,
    partition: usize,
    context: Arc<TaskContext>,
    account: Arc<Account>,
    store: Arc<PinStore>,
    inputs: Arc<TaskInputs>,
    /// How rows are dealt, and to which bucket the first deal goes.
    dealer: Option<Dealer>,
    bucket_offset: usize,
    buckets: usize,
    answer: bool,
    joins: Joins,
    join_keys: JoinKeys,
    /// What the task reads, for messages.
    reads: String,
}

/// What is done for the joins of a plan.
#[derive(Clone, Copy)]
enum Joins {
    /// They share their hash tables with the other tasks of the stage.
    Shared,
    /// They make their own, as random values are drawn anew in each task.
    Own,
    /// They only spill: in a query that runs whole, a recursion may run them again with other rows.
    AsPlanned,
}

impl TaskRunner {
    /// Runs the task and keeps its output.
    pub(crate) async fn run(self, part: &Part) -> Result<TaskReport> {
        let start = Instant::now();
        let budget = &self.workshop.budget;
        let bound = self.bind(part).await?;
        // Programs may run for hours, and nobody waits for that.
        let has_program = bound.plan.exists(|node| Ok(node.downcast_ref::<ProgramExec>().is_some())).unwrap_or(false);
        let turn = if has_program { None } else { Some(budget.turn.read().await) };
        let beside_others = self.within_budget(bound).await?;
        drop(turn);
        let mut report = match beside_others {
            Some(report) => report,
            None => {
                tracing::debug!(output = %self.task.output, "memory is short: a task runs again, alone");
                let _alone = budget.turn.write().await;
                self.workshop.build_sides.clear();
                self.within_budget(self.bind(part).await?).await?.ok_or_else(|| budget.exceeded())?
            }
        };
        report.elapsed_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        Ok(report)
    }

    /// Runs it once; `None` if the peer ran out of memory.
    async fn within_budget(&self, bound: Bound) -> Result<Option<TaskReport>> {
        let account = Arc::clone(&bound.account);
        let report = self.execute(bound).await;
        if account.is_refused() { Ok(None) } else { report.map(Some) }
    }

    async fn bind(&self, part: &Part) -> Result<Bound> {
        match part {
            Part::Stage(stage) => self.bind_stage(stage),
            Part::Whole(whole) => self.bind_whole(whole, &[]).await,
            Part::WholeProgram(whole, works) => self.bind_whole(whole, works).await,
        }
    }

    fn bind_stage(&self, stage: &StageFragment) -> Result<Bound> {
        let workshop = &self.workshop;
        let partition = self.task.output.task.partition as usize;
        let store = Arc::new(PinStore::new(stage.pins.iter().cloned(), ByteSource::Task(Arc::clone(&self.io))));
        let inputs = self.inputs();
        let (memory, account) = self.memory();
        let around = Surroundings {
            store: Arc::clone(&store) as _,
            footers: Arc::clone(&workshop.planner.footers),
            config: &workshop.planner.config,
            memory: Some(memory),
        };
        let unplannable = |error| running(error, "a stage's plan");
        let env = runtime_env(&around).map_err(unplannable)?;
        let context = workshop.context(env)?;
        let seed = volatile::seed(self.task.output.task);
        let codec = ShoalCodec::for_task(Arc::clone(&store), Arc::clone(&inputs), self.runner(), seed);
        let root = decode_plan(&stage.plan, &context, &codec).map_err(unplannable)?;
        let root = with_cached_columns(root, &workshop.columns).map_err(unplannable)?;
        let (plan, dealer) = if stage.dealt { dealt(&root)? } else { (root, None) };
        if stage.buckets != self.task.buckets {
            let (asked, planned) = (self.task.buckets, stage.buckets);
            return Err(Error::bug(format!("a task was asked for {asked} buckets, its stage has {planned}")));
        }
        Ok(Bound {
            plan,
            partition,
            context: Arc::new(context),
            account,
            store,
            inputs,
            dealer,
            bucket_offset: stage.bucket_offset as usize,
            buckets: stage.buckets as usize,
            answer: stage.answer,
            join_keys: stage.join_keys,
            joins: if codec.has_drawn() { Joins::Own } else { Joins::Shared },
            reads: names(&stage.pins),
        })
    }

    async fn bind_whole(&self, whole: &WholeFragment, works: &[Work]) -> Result<Bound> {
        let source = ByteSource::Task(Arc::clone(&self.io));
        let seed = volatile::seed(self.task.output.task);
        let planner = &self.workshop.planner;
        let (memory, account) = self.memory();
        let (state, store, plan) = planner.plan_in_task(whole, source, &memory, seed).await?;
        let plan = with_cached_columns(plan, &self.workshop.columns).map_err(|error| running(error, "a plan"))?;
        let plan = works
            .iter()
            .fold(plan, |plan, work| Arc::new(ProgramExec::new(Arc::new(work.clone()), plan, Some(self.runner()))));
        let pins: Vec<_> = whole.tables.iter().flat_map(|table| table.pins.iter().cloned()).collect();
        Ok(Bound {
            plan,
            partition: 0,
            context: state.task_ctx(),
            account,
            store,
            inputs: self.inputs(),
            dealer: None,
            bucket_offset: 0,
            buckets: 1,
            answer: true,
            join_keys: JoinKeys::Unused,
            joins: Joins::AsPlanned,
            reads: names(&pins),
        })
    }

    fn memory(&self) -> (Arc<TaskMemory>, Arc<Account>) {
        let account = Account::new(&self.workshop.budget);
        (Arc::new(TaskMemory::new(self.task.memory_bytes, Arc::clone(&account))), account)
    }

    fn runner(&self) -> Arc<Runner> {
        let programs = self.workshop.planner.config.programs.clone();
        Arc::new(Runner { programs, io: Arc::clone(&self.io), output: self.task.output })
    }

    fn inputs(&self) -> Arc<TaskInputs> {
        let outputs = Arc::clone(&self.workshop.outputs);
        Arc::new(TaskInputs::new(self.task.inputs.clone(), Arc::clone(&self.io), outputs))
    }

    /// The plan with joins that share, stop and spill, and with stable sorts.
    async fn with_own_operators(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        joins: Joins,
        context: &Arc<TaskContext>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let Workshop { build_sides, outputs, spill_dir, .. } = &*self.workshop;
        let plan = match joins {
            Joins::Shared => with_build_sides(Arc::clone(&plan), &build_sides.of(&self.task, &plan, context).await?)?,
            Joins::Own => with_build_sides(plan, &Built::new())?,
            Joins::AsPlanned => plan,
        };
        let plan =
            with_grace_joins(stoppable(plan, &self.stop)?, is_shared, self.task.memory_bytes, outputs, spill_dir)?;
        with_stable_sorts(plan, self.task.memory_bytes, outputs, spill_dir)
    }

    async fn execute(&self, mut bound: Bound) -> Result<TaskReport> {
        let failed = |error| running(error, &bound.reads);
        let schema = plain_schema(&bound.plan.schema(), bound.answer);
        let (outputs, spill_dir) = (Arc::clone(&self.workshop.outputs), Arc::clone(&self.workshop.spill_dir));
        let mut writer = BucketWriter::new(Arc::clone(&schema), bound.buckets, outputs, spill_dir);
        let mut fingerprinter = Fingerprinter::default();
        let keys = bound.dealer.as_ref().map(Dealer::keys).unwrap_or_default();
        let (mut key_writer, mut sieve) = (None, None);
        match bound.join_keys {
            JoinKeys::Unused => {}
            JoinKeys::Published => {
                key_writer = Some(KeyWriter::new(keys, bound.plan.properties().partitioning.partition_count()))
            }
            JoinKeys::FilteredBy(input) => {
                let bloom = self.workshop.blooms.get_or_make(&self.task, input, published(&bound.inputs, input));
                if let Some(bloom) = &*bloom.await.map_err(failed)? {
                    bound.plan = in_scan(&bound.plan, &keys, bloom).map_err(failed)?.unwrap_or(bound.plan);
                    sieve = Some(Sieve::new(Arc::clone(bloom), keys));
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
                if let Some(sieve) = &mut sieve {
                    batch = sieve.sift(batch).map_err(failed)?;
                }
                if let Some(key_writer) = &mut key_writer {
                    key_writer.push(&batch).map_err(failed)?;
                }
                if bound.answer {
                    fingerprinter.add(&batch)?;
                }
                match &mut bound.dealer {
                    None => writer.push(bound.bucket_offset, batch)?,
                    Some(dealer) => {
                        for (bucket, batch) in dealer.deal(batch).map_err(failed)? {
                            writer.push(bound.bucket_offset + bucket, batch)?;
                        }
                    }
                }
            }
            // One task must not hold its thread for long.
            tokio::task::consume_budget().await;
        }
        drop(rows);
        if bound.account.is_refused() {
            return Err(self.workshop.budget.exceeded());
        }
        let (mut output, rows, bytes) = writer.finish()?;
        if let Some(key_writer) = key_writer {
            output.keys = Some(key_writer.finish(&self.workshop.outputs, &self.workshop.spill_dir).map_err(failed)?);
        }
        output.is_answer = bound.answer;
        self.workshop.outputs.put(self.task.output, output);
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

/// The plan below a repartition, and the dealer that does what it says.
fn dealt(root: &Arc<dyn ExecutionPlan>) -> Result<(Arc<dyn ExecutionPlan>, Option<Dealer>)> {
    let Some(repartition) = root.downcast_ref::<RepartitionExec>() else {
        return Err(Error::bug("a stage that deals its rows has no repartition at its root"));
    };
    let input = repartition.input();
    let dealer = Dealer::new(repartition.partitioning(), &input.schema());
    let dealer = dealer.map_err(|error| Error::bug(error.strip_backtrace()))?;
    let dealer = dealer.ok_or_else(|| Error::bug("a stage deals its rows in an unknown way"))?;
    Ok((Arc::clone(input), Some(dealer)))
}

/// Pinned files in a few words.
fn names(pins: &[Pin]) -> String {
    match pins {
        [] => "the query".into(),
        [one] => one.name.clone(),
        [first, .., last] => format!("one of the {} objects from {} to {}", pins.len(), first.name, last.name),
    }
}
