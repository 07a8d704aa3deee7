//! Replaces nested loop joins on inequalities, or on alternatives of equalities, by a search of the build side.
//!
//! ```text
//! before                                             after
//! NestedLoopJoinExec: x BETWEEN lo AND hi AND f(…)   SearchJoinExec: lo <= x, hi >= x; filter f(…)
//! NestedLoopJoinExec: a = x OR b = y                 SearchJoinExec: a <= x, a >= x or b <= y, b >= y
//! ```

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::BinaryExpr;
use datafusion::physical_expr::{conjunction_opt, split_conjunction};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::cancellation::Cancellation;
use shoal_arrow::replacing_plan_methods;
use shoal_arrow::walk::Walk;

use super::comparisons::{Alternative, Expression, Operands, SearchedKeys};
use super::{HashJoin, JoinTable, output_columns, table_bytes};
use crate::operators::streamed_input::StreamedInput;
use crate::operators::yielding::yielding;
use crate::operators::{may_broadcast, with_cancellation};

/// A build side takes at most the task's memory divided by this. A larger one is left to the nested loop, which spills.
const BUILD_SHARE: u64 = 3;

/// Each alternative has an index of its own.
const ALTERNATIVES_MAX: usize = 8;

/// Replaces the nested loop joins whose filter compares a column of one side with a column of the other.
pub fn with_search_joins(
    plan: Arc<dyn ExecutionPlan>,
    task_memory_bytes: u64,
    cancellation: &Cancellation,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|planned| {
        let Some(join) = planned.downcast_ref().and_then(search_join) else { return Ok(Transformed::no(planned)) };
        let (build_bytes_max, cancellation) = (task_memory_bytes / BUILD_SHARE, cancellation.clone());
        Ok(Transformed::yes(Arc::new(SearchJoinExec { planned, join, build_bytes_max, cancellation }) as _))
    })
    .data()
}

pub(super) fn search_join(planned: &NestedLoopJoinExec) -> Option<Arc<HashJoin>> {
    let sees_all_probes = planned.right().output_partitioning().partition_count() == 1;
    if !(sees_all_probes || may_broadcast(*planned.join_type())) || planned.properties().output_ordering().is_some() {
        return None;
    }
    let filter = planned.filter()?;
    let terms = split_conjunction(filter.expression());
    let of_all = Alternative::of(&terms, filter, Operands::Columns);
    let of_one = |term: &&Expression| {
        let alternatives = split_disjunction(term).into_iter();
        let alternatives: Vec<_> = alternatives
            .map(|it| Alternative::of(&split_conjunction(it), filter, Operands::Columns))
            .collect::<Option<_>>()?;
        (2..=ALTERNATIVES_MAX).contains(&alternatives.len()).then_some(alternatives)
    };
    // One inequality passes about half of all pairs.
    let chosen = terms.iter().enumerate().find_map(|(at, term)| Some((at, of_one(term)?)));
    let (alternatives, rest) = match (of_all, chosen) {
        (Some(one), chosen) if one.has_two_comparisons() || chosen.is_none() => {
            let rest = one.rest.clone();
            (vec![one], rest)
        }
        (_, chosen) => {
            let (at, alternatives) = chosen?;
            let is_exact = alternatives.iter().all(|it| it.rest.is_empty());
            let rest = terms.iter().enumerate().filter(|(other, _)| !is_exact || *other != at);
            (alternatives, rest.map(|(_, term)| Arc::clone(term)).collect())
        }
    };
    let with_columns = |rest| JoinFilter::new(rest, filter.column_indices().to_vec(), Arc::clone(filter.schema()));
    let sides = [planned.left(), planned.right()].map(|side| side.schema());
    Some(Arc::new(HashJoin {
        join_type: *planned.join_type(),
        columns: output_columns(&sides, *planned.join_type(), planned.projection().as_deref())?,
        build_schema: planned.left().schema(),
        build_keys: Vec::new(),
        probe_keys: Vec::new(),
        searched: Some(SearchedKeys::new(&alternatives)),
        filter: conjunction_opt(rest).map(with_columns),
        schema: planned.schema(),
        has_limit: false,
    }))
}

fn split_disjunction(term: &Expression) -> Vec<&Expression> {
    let (mut open, mut alternatives) = (vec![term], Vec::new());
    while let Some(term) = open.pop() {
        match term.downcast_ref::<BinaryExpr>().filter(|binary| *binary.op() == Operator::Or) {
            Some(either) => open.extend([either.right(), either.left()]),
            None => alternatives.push(term),
        }
    }
    alternatives
}

/// Runs in place of the planned join, over the same inputs.
#[derive(Debug, Clone)]
struct SearchJoinExec {
    planned: Arc<dyn ExecutionPlan>,
    join: Arc<HashJoin>,
    build_bytes_max: u64,
    cancellation: Cancellation,
}

impl SearchJoinExec {
    async fn join_sides(
        self,
        sides: [SendableRecordBatchStream; 2],
        context: Arc<TaskContext>,
    ) -> DfResult<BatchStream> {
        let [mut build, probe] = sides;
        let (mut read, mut bytes) = (Vec::new(), 0);
        while bytes <= self.build_bytes_max
            && let Some(batch) = build.try_next().await?
        {
            bytes += (table_bytes(&batch) + batch.num_rows() * self.join.index_row_bytes()) as u64;
            read.push(Ok(batch));
        }
        if bytes <= self.build_bytes_max {
            let memory = MemoryConsumer::new("the build side of a join").register(context.memory_pool());
            let table = JoinTable::build(&self.join, stream::iter(read).boxed(), memory).await?;
            return Ok(self.join.probe(Arc::new(table), probe.boxed()));
        }
        let sides = vec![
            StreamedInput::plan(build.schema(), stream::iter(read).chain(build).boxed())?,
            StreamedInput::plan(probe.schema(), probe.boxed())?,
        ];
        let nested_loop = with_cancellation(replace_children_if_necessary(self.planned, sides)?, &self.cancellation)?;
        Ok(nested_loop.execute(0, context)?.boxed())
    }
}

impl DisplayAs for SearchJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for SearchJoinExec {
    fn name(&self) -> &'static str {
        "SearchJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.planned.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.planned.children()
    }

    replacing_plan_methods!(|this, children| {
        let planned = replace_children_if_necessary(Arc::clone(&this.planned), children)?;
        Ok(Arc::new(Self { planned, ..Self::clone(&this) }))
    });

    fn execute(&self, partition: usize, context: Arc<TaskContext>) -> DfResult<SendableRecordBatchStream> {
        let planned = self.planned.downcast_ref::<NestedLoopJoinExec>();
        let planned = planned.ok_or_else(|| internal_datafusion_err!("SearchJoinExec replaces a nested loop join"))?;
        let build = planned.left().execute(0, Arc::clone(&context))?;
        let probe = planned.right().execute(partition, Arc::clone(&context))?;
        Ok(yielding(self.schema(), stream::once(self.clone().join_sides([build, probe], context)).try_flatten()))
    }
}
