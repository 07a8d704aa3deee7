//! Fragments: the bytes that hold everything a task of a stage needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use serde::{Deserialize, Serialize};
use shoal_exec::programs::Work;
use shoal_tables::snapshot::Pin;
use shoal_tables::table::PinnedTable;
use shoal_types::{Error, QuerySource, StagePlan, wire};

use super::codec::{ShoalCodec, decode_plan, encode_plan};
use super::cut_into_stages::Draft;
use super::reuse_stages::Written;
use super::roundtrip_check::difference;
use super::{Obstacle, Scope, distributable};

/// A stage as its tasks get it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Fragment {
    /// The version of the engine that made it: no other can read it.
    pub engine: String,
    pub part: Part,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Part {
    Stage(StageFragment),
    Whole(WholeFragment),
    /// The same, with this done to its rows.
    WholeProgram(WholeFragment, Vec<Work>),
}

/// One stage of a plan that was cut.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StageFragment {
    /// The plan in DataFusion's encoding. Where rows are dealt to several
    /// partitions of the consumer, its root is the repartition that says how.
    pub plan: Bytes,
    pub dealt: bool,
    pub join_keys: JoinKeys,
    pub bucket_offset: u32,
    pub buckets: u32,
    /// Whether its rows are the answer.
    pub answer: bool,
    pub pins: Vec<Pin>,
}

/// The part of a stage in a semi-join reduction. Its keys are those by which it deals its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JoinKeys {
    Unused,
    /// Its tasks keep their keys beside their rows.
    Published,
    /// It may drop rows whose keys this input has not published.
    FilteredBy(usize),
}

/// A query that one task plans and runs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct WholeFragment {
    pub source: QuerySource,
    pub tables: Vec<PinnedTable>,
    /// When it was planned, in µs since the epoch: what `now()` gives.
    pub now_us: i64,
}

/// Writes a stage down, and makes sure that what is read back is the same plan.
pub(super) fn stage_plan(draft: &Draft, scope: &Scope<'_>, answer: bool) -> Result<Written, Obstacle> {
    let whole = |what: String| Obstacle::Whole(what);
    let root: Arc<dyn ExecutionPlan> = match &draft.deal {
        Some(deal) => {
            let repartition = RepartitionExec::try_new(Arc::clone(&draft.plan), deal.clone());
            Arc::new(repartition.map_err(|error| whole(error.strip_backtrace()))?)
        }
        None => Arc::clone(&draft.plan),
    };
    let codec = ShoalCodec::for_planning(Arc::clone(&scope.store));
    let plan = encode_plan(&root, &codec).map_err(|error| whole(error.strip_backtrace()))?;
    let again =
        decode_plan(&plan, scope.state.task_ctx().as_ref(), &codec).map_err(|error| whole(error.strip_backtrace()))?;
    if let Some(what) = difference(&root, &again) {
        return Err(whole(format!("its encoding loses something: {what}")));
    }

    let known: BTreeMap<&str, &Pin> = scope.pins.iter().map(|pin| (pin.key.as_str(), pin)).collect();
    let mut pins: BTreeMap<&str, Pin> = BTreeMap::new();
    let mut chunks = Vec::with_capacity(draft.partitions());
    for reads in &draft.reads {
        let mut partition = Vec::new();
        for read in reads {
            let pin = known.get(read.key.as_str()).ok_or_else(|| Error::bug("a plan reads what it did not pin"))?;
            partition.extend(pin.chunks(read.start, read.end));
            pins.entry(&read.key).or_insert_with(|| (*pin).clone());
        }
        partition.dedup();
        chunks.push(partition);
    }

    let narrow = |count: usize| u32::try_from(count).map_err(|_| Error::bug("too many partitions"));
    let (partitions, buckets) = (narrow(root_partitions(draft))?, narrow(draft.buckets)?);
    let part = Part::Stage(StageFragment {
        plan,
        dealt: draft.deal.is_some(),
        join_keys: draft.join_keys,
        bucket_offset: narrow(draft.bucket_offset)?,
        buckets,
        answer,
        pins: pins.into_values().collect(),
    });
    let fragment = wire::encode(&Fragment { engine: scope.planner.version.clone(), part })?;
    let title = distributable::title(draft.plan.as_ref());
    let stage = StagePlan { title, fragment, partitions, buckets, inputs: draft.inputs.clone(), chunks };
    Ok(Written { stage, is_repeatable: codec.is_repeatable() })
}

fn root_partitions(draft: &Draft) -> usize {
    draft.plan.output_partitioning().partition_count()
}
