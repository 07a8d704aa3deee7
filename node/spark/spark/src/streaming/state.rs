//! The steps that remember earlier batches. Their state is a table, which each batch computes from the one before.

mod aggregate;
mod deduplicate;
mod join;
mod partials;
mod select_list;

use serde_json::{Value as Json, json};
use shoal_spark_plan::{
    Expression, FormatOptions, Plan, Read, RelationId, RelationKind, SaveMode, SparkType, StreamStep, StructField,
    Write, WriteTarget,
};
use shoal_types::Result;

use self::aggregate::StreamAggregate;
use self::deduplicate::StreamDeduplicate;
use self::join::JoinSide;
pub(super) use self::partials::is_aggregate_call;
use super::analysis::OutputMode;
use super::checkpoint::{Checkpoint, StoredState};
use super::context::StreamContext;
use super::plan_edits::{Place, boolean, call, long};
use super::watermark::is_after;
use crate::session::ChargedValue;

/// The last column of a state: whether the batch that wrote it had rows of that key.
const IS_CHANGED: &str = "_state_is_changed";

pub(super) struct StatefulStep {
    place: Place,
    operator: Operator,
    columns: Vec<StructField>,
    /// The state of a query without a checkpoint.
    in_memory: Option<ChargedValue<RelationKind>>,
}

enum Operator {
    Aggregate(Box<StreamAggregate>),
    Deduplicate(Box<StreamDeduplicate>),
    Join(Box<JoinSide>),
}

/// A row of state is dropped once the watermark has reached `time` plus the delay.
#[derive(Clone)]
struct Expiry {
    time: Expression,
    delay_ms: i64,
}

impl StatefulStep {
    /// Analyzes a step of `sample`, whose event times are marked. A join has two states.
    pub(super) async fn analyze(
        context: &StreamContext,
        sample: &mut Plan,
        place: Place,
        kind: RelationKind,
        mode: OutputMode,
    ) -> Result<Vec<Self>> {
        let plan = place.plan_in(sample)?;
        let only = match kind {
            RelationKind::Join(join) => {
                let left = JoinSide::analyze(context, plan, &join, false).await?;
                let right = JoinSide::analyze(context, plan, &join, true).await?;
                return Ok(vec![Self::new(place.clone(), left), Self::new(place, right)]);
            }
            RelationKind::Deduplicate { input, columns } => {
                StreamDeduplicate::analyze(context, plan, input, columns, false).await?
            }
            RelationKind::Stream(StreamStep::DeduplicateWithinWatermark { input, columns }) => {
                StreamDeduplicate::analyze(context, plan, input, columns, true).await?
            }
            _ => StreamAggregate::analyze(context, plan, place.id, mode).await?,
        };
        Ok(vec![Self::new(place, only)])
    }

    fn new(place: Place, (operator, mut columns): (Operator, Vec<SparkType>)) -> Self {
        columns.push(SparkType::Boolean);
        let name = |at| if at + 1 == columns.len() { IS_CHANGED.into() } else { state_name(at) };
        let columns =
            columns.iter().enumerate().map(|(at, it)| StructField::new(name(at), shoal_spark_functions::nullable(it)));
        Self { place, operator, columns: columns.collect(), in_memory: None }
    }

    /// Describes the empty state. A checkpoint is continued only with the same layout.
    pub(super) fn description(&self) -> StoredState {
        let (meaning, names) = match &self.operator {
            Operator::Aggregate(aggregate) => (&*aggregate.meaning, aggregate.names.clone()),
            Operator::Deduplicate(deduplicate) => (&*deduplicate.meaning, Vec::new()),
            Operator::Join(side) => ("a side of a join", side.names.clone()),
        };
        let types: Vec<_> = self.columns.iter().map(|column| column.data_type.sql()).collect();
        StoredState { layout: format!("{meaning} as {}", types.join(", ")), names, data: None, rows: 0 }
    }

    /// Refuses a checkpoint from which files of the state were deleted.
    pub(super) async fn check_stored(
        &self,
        context: &StreamContext,
        checkpoint: &Checkpoint,
        index: usize,
    ) -> Result<()> {
        let (mut plan, rows) = (Plan::default(), checkpoint.entry.states[index].rows);
        let state = plan.add(self.stored(checkpoint, index))?;
        if rows > 0 && context.totals(&plan, state, [call("count", [long(1)])]).await? != [Some(rows)] {
            return Err(checkpoint.refusal("has lost files of its state"));
        }
        Ok(())
    }

    /// Whether a new watermark is reason enough for a batch.
    pub(super) fn follows_watermark(&self) -> bool {
        match &self.operator {
            Operator::Aggregate(aggregate) => aggregate.mode != OutputMode::Complete,
            Operator::Deduplicate(_) => true,
            Operator::Join(side) => side.expiry().is_some(),
        }
    }

    /// Rewrites the step for an empty state, and returns the plan's errors without running it.
    pub(super) async fn check(&self, context: &StreamContext, whole: &mut Plan) -> Result<()> {
        let plan = self.place.plan_in(whole)?;
        let next = self.next_state(plan, self.empty(), 0)?;
        context.fields(plan, next).await?;
        let state = plan.add(self.empty())?;
        self.emit(plan, state, 0)
    }

    /// Stores the state after a batch, and makes the step give that batch's output. Returns a report of progress.
    pub(super) async fn advance(
        &mut self,
        context: &StreamContext,
        whole: &mut Plan,
        checkpoint: &mut Checkpoint,
        index: usize,
    ) -> Result<Json> {
        let (plan, watermarks) = (self.place.plan_in(whole)?, checkpoint.entry.watermarks.clone());
        let next = self.next_state(plan, self.stored(checkpoint, index), watermarks.late)?;
        let name = checkpoint.data_name("state", index);
        if let Some(path) = checkpoint.data_path(&name) {
            let (target, format) = (WriteTarget::Path(path), Some("parquet".into()));
            let (partition_by, options) = Default::default();
            context.write(plan, next, Write { target, format, mode: SaveMode::Append, partition_by, options }).await?;
            checkpoint.entry.states[index].data = Some(name);
        } else {
            let (mut streams, keeper) = (Vec::new(), ("the query's state", "give it a checkpointLocation"));
            context.collect_into(&context.query(plan, next), &mut streams, keeper).await?;
            let bytes = streams.iter().map(bytes::Bytes::len).sum();
            let rows = RelationKind::Local { streams, schema: Some(self.columns.clone()) };
            self.in_memory = Some(context.runner.session.hold(rows, bytes)?);
        }
        let state = plan.add(self.stored(checkpoint, index))?;
        self.emit(plan, state, watermarks.closing)?;
        let [kept, changed] =
            [self.is_kept(watermarks.closing), Expression::column(IS_CHANGED)].map(|it| call("count_if", [it]));
        let counts = context.totals(plan, state, [call("count", [long(1)]), kept, changed]).await?;
        let [all, kept, changed] = counts.map(Option::unwrap_or_default);
        checkpoint.entry.states[index].rows = all;
        let name = match self.operator {
            Operator::Aggregate(_) => "stateStoreSave",
            Operator::Deduplicate(_) => "dedupe",
            Operator::Join(_) => "symmetricHashJoin",
        };
        // Clients require all of these. What is not measured is -1.
        Ok(json!({
            "operatorName": name, "numRowsTotal": kept, "numRowsUpdated": changed, "numRowsRemoved": all - kept,
            "allUpdatesTimeMs": -1, "allRemovalsTimeMs": -1, "commitTimeMs": -1, "memoryUsedBytes": -1,
            "numRowsDroppedByWatermark": -1, "numShufflePartitions": -1, "numStateStoreInstances": 1, "customMetrics": {},
        }))
    }

    fn next_state(&self, plan: &mut Plan, stored: RelationKind, late_ms: i64) -> Result<RelationId> {
        let input = plan.add(stored)?;
        let input = plan.add(RelationKind::Filter { input, condition: self.is_kept(late_ms) })?;
        let old = plan.add(RelationKind::WithColumns { input, aliases: vec![boolean(false).alias(IS_CHANGED)] })?;
        let names: Vec<_> = self.columns.iter().map(|column| column.name.clone()).collect();
        let input = match &self.operator {
            Operator::Aggregate(aggregate) => aggregate.merge(plan, old, self.is_kept(late_ms))?,
            Operator::Deduplicate(deduplicate) => deduplicate.filter(plan, self.place.id, old, late_ms)?,
            Operator::Join(side) => side.extend(plan, old, late_ms)?,
        };
        let input = plan.add(RelationKind::ToDf { input, names })?;
        let typed = |it: &StructField| Expression::column(&it.name).cast(it.data_type.clone()).alias(&it.name);
        plan.add(RelationKind::Project { input, expressions: self.columns.iter().map(typed).collect() })
    }

    fn emit(&self, plan: &mut Plan, state: RelationId, closing_ms: i64) -> Result<()> {
        match &self.operator {
            Operator::Aggregate(aggregate) => aggregate.emit(plan, self.place.id, state, self.is_kept(closing_ms)),
            Operator::Deduplicate(_) => Ok(()),
            Operator::Join(side) => side.emit(plan, self.place.id, state),
        }
    }

    fn expiry(&self) -> Option<Expiry> {
        match &self.operator {
            Operator::Aggregate(aggregate) => aggregate.expiry.clone(),
            Operator::Deduplicate(deduplicate) => deduplicate.expiry.clone(),
            Operator::Join(side) => side.expiry(),
        }
    }

    fn is_kept(&self, watermark_ms: i64) -> Expression {
        self.expiry().map_or(boolean(true), |expiry| is_after(expiry.time, watermark_ms - expiry.delay_ms))
    }

    fn stored(&self, checkpoint: &Checkpoint, index: usize) -> RelationKind {
        let Some(path) = checkpoint.entry.states[index].data.as_ref().and_then(|name| checkpoint.data_path(name))
        else {
            return self.in_memory.as_deref().cloned().unwrap_or_else(|| self.empty());
        };
        let (format, schema) = (Some("parquet".into()), Some(self.columns.clone()));
        RelationKind::Read(Read { format, paths: vec![path], schema, options: FormatOptions::new() })
    }

    fn empty(&self) -> RelationKind {
        RelationKind::Local { streams: Vec::new(), schema: Some(self.columns.clone()) }
    }
}

fn state_name(position: usize) -> String {
    format!("_state_{position}")
}

fn state_column(position: usize) -> Expression {
    Expression::column(state_name(position))
}
