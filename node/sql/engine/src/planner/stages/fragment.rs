//! A fragment is an encoded stage: everything that its tasks need to run.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::balancing::own_buckets_bytes_min;
use super::reuse_stages::EncodedStage;
use super::roundtrip_check::find_difference;
use super::stage_draft::StageDraft;
use super::{distributable, reusable, stage_traits};
use crate::front_end::QueryDerivation;
use crate::planner::codec::{
    ShoalCodec, WideUnion, decode_plan, encode_in_segments, encode_plan, encode_with_branches_apart,
};
use crate::planner::context::PlanningContext;
use crate::planner::fallback::Fallback;
use crate::planner::live::LiveSnapshot;
use crate::planner::view_snapshot::ViewSnapshot;
use crate::planner::{Balancing, Sink};
use crate::session;
use crate::state::oversized_broadcasts::PlanIdentity;
use bytes::Bytes;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use serde::{Deserialize, Serialize};
use shoal_tables::snapshot::FileSnapshot;
use shoal_tables::table::TableSnapshot;
use shoal_types::{Error, JobPlan, QuerySource, StagePlan, StageTraits, wire};

/// With fewer tasks, joining an oversized broadcast side in each costs less than starting again.
const REFUTING_TASKS_MIN: u32 = 16;

/// No deeper plan can be decoded, and encoding it would take time in the square of its depth.
const PLAIN_DEPTH_MAX: usize = 50;

/// A stage in the form that is sent to its tasks.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Fragment {
    /// The version of the engine that planned it. No other version can read it.
    pub engine: String,
    /// It comes second, so that [`Fragment::traits_of`] need not decode the rest.
    pub traits: StageTraits,
    pub part: FragmentBody,
    /// What the schema of the answer says beside the columns.
    pub answer_metadata: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum FragmentBody {
    Stage(StageFragment),
    SingleTask(Box<SingleTaskFragment>),
    /// The frames that an equal plan has given before.
    KeptAnswer(Vec<Bytes>),
}

impl Fragment {
    pub(crate) fn new(engine: &str, part: FragmentBody) -> Self {
        Self { engine: engine.to_owned(), traits: StageTraits::default(), part, answer_metadata: BTreeMap::new() }
    }

    pub(crate) fn traits_of(stage: &StagePlan) -> Result<StageTraits, Error> {
        let ((_engine, traits), _) = wire::decode_prefix::<(String, StageTraits)>(&stage.fragment)?;
        Ok(traits)
    }
}

/// Adds a key to the metadata of the schema of a job's answer.
pub(crate) fn with_answer_metadata(mut job: JobPlan, key: &str, value: String) -> Result<JobPlan, Error> {
    let last = job.stages.last_mut().ok_or_else(|| Error::bug("a job has no stage"))?;
    let mut fragment: Fragment = wire::decode(&last.fragment)?;
    fragment.answer_metadata.insert(key.to_owned(), value);
    last.fragment = wire::encode(&fragment)?;
    Ok(job)
}

/// One stage of a plan that was cut.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StageFragment {
    /// The plan in DataFusion's encoding. If the output is partitioned, the root is the repartition that says how.
    pub plan: Bytes,
    /// Whether a peer decodes the plan once for all its tasks. Otherwise each task gets something of its own: a seed,
    /// processes, or a branch of a union.
    pub is_shared: bool,
    pub is_partitioned: bool,
    pub join_keys: JoinKeys,
    pub balancing: Option<Balancing>,
    /// Whether a task's fingerprint is that of its buckets' sizes. Balancing is right only if all attempts agree on them.
    pub reports_sizes: bool,
    /// Set if a broadcast side that proves too large should have the query planned again.
    pub refutable: Option<PlanIdentity>,
    pub bucket_offset: u32,
    pub buckets: u32,
    /// Whether its rows are the answer.
    pub answer: bool,
    pub snapshots: Vec<FileSnapshot>,
    pub union: Option<Box<WideUnion>>,
}

/// A stage's role in a semi-join reduction. The join keys are its partitioning keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JoinKeys {
    Unused,
    /// Its tasks keep their keys beside their rows.
    Published,
    /// Its tasks may drop rows whose keys this input has not published.
    FilteredBy(usize),
}

/// A query that one task plans and runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SingleTaskFragment {
    pub source: QuerySource,
    pub derivation: QueryDerivation,
    pub tables: Vec<TableSnapshot>,
    pub live: Vec<LiveSnapshot>,
    pub views: Vec<ViewSnapshot>,
    /// The value of `now()`: the time of planning, in µs since the epoch.
    pub now_us: i64,
    pub sink: Sink,
}

/// Encodes a stage, and checks that it decodes to the same plan.
pub(crate) fn stage_plan(
    draft: &StageDraft,
    context: &PlanningContext<'_>,
    answer: bool,
    has_arrangements: bool,
    may_be_reused: bool,
) -> Result<EncodedStage, Fallback> {
    let whole = |what: String| Fallback::SingleTask(what);
    let root: Arc<dyn ExecutionPlan> = match &draft.partitioning {
        Some(partitioning) => {
            let repartition = RepartitionExec::try_new(Arc::clone(&draft.plan), partitioning.clone());
            Arc::new(repartition.map_err(|error| whole(error.strip_backtrace()))?)
        }
        None => Arc::clone(&draft.plan),
    };
    let codec = ShoalCodec::for_planning(Arc::clone(&context.store)).with_functions_of(context.planner);
    // A deep plan is cheaper in one task, but would lose the partitions that its query asks for.
    if !has_arrangements && is_deeper(&root, PLAIN_DEPTH_MAX) {
        return Err(whole(format!("a stage has a chain of more than {PLAIN_DEPTH_MAX} operators")));
    }
    let union = WideUnion::of(&draft.plan).map(Box::new);
    let encode = match (has_arrangements, &union) {
        (true, _) => encode_in_segments,
        (false, Some(_)) => encode_with_branches_apart,
        (false, None) => encode_plan,
    };
    let plan = encode(&root, &codec).map_err(|error| whole(error.strip_backtrace()))?;
    // Planning's own session lacks the functions that only a finished plan calls.
    let of_task = session::task_context(session::functions().config().clone(), Arc::clone(context.state.runtime_env()));
    let again = decode_plan(&plan, None, &of_task, &codec).map_err(|error| whole(error.strip_backtrace()))?;
    if let Some(what) = find_difference(&root, &again) {
        return Err(whole(format!("its encoding loses something: {what}")));
    }

    let known: BTreeMap<&str, &FileSnapshot> =
        context.snapshots.iter().map(|snapshot| (snapshot.key.as_str(), snapshot)).collect();
    let mut snapshots: BTreeMap<&str, FileSnapshot> = BTreeMap::new();
    let mut chunks = Vec::with_capacity(draft.partitions());
    for reads in &draft.reads {
        let mut partition = Vec::new();
        for read in reads {
            let snapshot =
                known.get(read.key.as_str()).ok_or_else(|| Error::bug("a plan reads a file without a snapshot"))?;
            partition.extend(snapshot.chunks(read.start, read.end));
            snapshots.entry(&read.key).or_insert_with(|| (*snapshot).clone());
        }
        partition.dedup();
        chunks.push(partition);
    }

    let mut traits = stage_traits::of_stage(draft.plan.as_ref());
    traits.scanned_bytes = draft.scanned_bytes();
    // Several readers may read one input.
    traits.task_bytes_min = draft.balancing.as_ref().map_or(0, |it| it.task_bytes_min / it.inputs.len().max(1) as u64);
    let task_bytes_min = draft.balancing.as_ref().map_or(0, |it| it.task_bytes_min);
    // A coordinator has only an estimate of the input, and so asks for half as much again.
    traits.prefetch_bytes_min = own_buckets_bytes_min(root_partitions(draft), task_bytes_min).saturating_mul(3) / 2;
    traits.is_reusable = may_be_reused
        && codec.is_repeatable()
        && codec.is_timeless()
        && snapshots.values().all(reusable::is_named_by_content);
    let narrow = |count: usize| u32::try_from(count).map_err(|_| Error::bug("too many partitions"));
    let (partitions, buckets) = (narrow(root_partitions(draft))?, narrow(draft.buckets)?);
    let part = FragmentBody::Stage(StageFragment {
        plan,
        is_shared: codec.is_repeatable(),
        is_partitioned: draft.partitioning.is_some(),
        join_keys: draft.join_keys,
        balancing: draft.balancing.clone(),
        reports_sizes: draft.reports_sizes,
        refutable: context.refutable.filter(|_| partitions >= REFUTING_TASKS_MIN),
        bucket_offset: narrow(draft.bucket_offset)?,
        buckets,
        answer,
        snapshots: snapshots.into_values().collect(),
        union,
    });
    let fragment = wire::encode(&Fragment { traits, ..Fragment::new(&context.planner.version, part) })?;
    let title = distributable::title(draft.plan.as_ref());
    let stage = StagePlan { title, fragment, partitions, buckets, inputs: draft.inputs.clone(), chunks };
    Ok(EncodedStage { stage, is_repeatable: codec.is_repeatable() })
}

fn is_deeper(plan: &Arc<dyn ExecutionPlan>, depth: usize) -> bool {
    depth == 0 || plan.children().into_iter().any(|child| is_deeper(child, depth - 1))
}

fn root_partitions(draft: &StageDraft) -> usize {
    draft.plan.output_partitioning().partition_count()
}
