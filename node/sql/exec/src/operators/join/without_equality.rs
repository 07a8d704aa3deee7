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
use datafusion::common::{JoinSide, Result as DfResult, internal_datafusion_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column};
use datafusion::physical_expr::{PhysicalExpr, conjunction_opt, split_conjunction};
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::cancellation::Cancellation;
use shoal_arrow::replacing_plan_methods;
use shoal_arrow::walk::Walk;

use super::search::{Comparison, is_searchable};
use super::{HashJoin, JoinTable, output_columns, table_bytes};
use crate::operators::streamed_input::StreamedInput;
use crate::operators::yielding::yielding;
use crate::operators::{may_broadcast, with_cancellation};

/// A build side takes at most the task's memory divided by this. A larger one is left to the nested loop, which spills.
const BUILD_SHARE: u64 = 3;

/// Each alternative has an index of its own.
const ALTERNATIVES_MAX: usize = 8;

type Expression = Arc<dyn PhysicalExpr>;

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
    let of_all = Alternative::of(&terms, filter);
    let of_one = |term: &&Expression| {
        let alternatives = split_disjunction(term).into_iter();
        let alternatives: Vec<_> =
            alternatives.map(|it| Alternative::of(&split_conjunction(it), filter)).collect::<Option<_>>()?;
        (2..=ALTERNATIVES_MAX).contains(&alternatives.len()).then_some(alternatives)
    };
    // One inequality passes about half of all pairs.
    let chosen = terms.iter().enumerate().find_map(|(at, term)| Some((at, of_one(term)?)));
    let (alternatives, rest) = match (of_all, chosen) {
        (Some(one), chosen) if one.comparisons.len() == 2 || chosen.is_none() => {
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
    let (mut build_keys, mut probe_keys) = (Vec::new(), Vec::new());
    let mut add_key = |term: &ComparedColumns| {
        let column = |index| Arc::new(Column::new("key", index)) as Expression;
        build_keys.push(column(term.build));
        probe_keys.push(column(term.probe));
        Comparison { key: build_keys.len() - 1, is_less: term.is_less, is_strict: term.is_strict }
    };
    let both = |alternative: &Alternative| match &alternative.comparisons[..] {
        [first, second] if (first.build, first.probe) != (second.build, second.probe) => {
            [add_key(first), add_key(second)]
        }
        all => {
            let (first, last) = (add_key(&all[0]), all[all.len() - 1]);
            [first, Comparison { is_less: last.is_less, is_strict: last.is_strict, ..first }]
        }
    };
    let searched = alternatives.iter().map(both).collect();
    let with_columns = |rest| JoinFilter::new(rest, filter.column_indices().to_vec(), Arc::clone(filter.schema()));
    let sides = [planned.left(), planned.right()].map(|side| side.schema());
    Some(Arc::new(HashJoin {
        join_type: *planned.join_type(),
        columns: output_columns(&sides, *planned.join_type(), planned.projection().as_deref())?,
        build_schema: planned.left().schema(),
        build_keys,
        probe_keys,
        searched,
        filter: conjunction_opt(rest).map(with_columns),
        schema: planned.schema(),
        has_limit: false,
    }))
}

/// One or two comparisons of a conjunction, and its other terms.
struct Alternative {
    comparisons: Vec<ComparedColumns>,
    rest: Vec<Expression>,
}

#[derive(Clone, Copy)]
struct ComparedColumns {
    build: usize,
    probe: usize,
    is_less: bool,
    is_strict: bool,
}

impl Alternative {
    /// Prefers an equality, and then two bounds from opposite directions.
    fn of(terms: &[&Expression], filter: &JoinFilter) -> Option<Self> {
        let mut found: Vec<_> = (0..terms.len()).filter_map(|at| Some((at, comparisons(terms[at], filter)?))).collect();
        found.sort_by_key(|(_, comparisons)| comparisons.len() == 1);
        let first = found.first()?.1.clone();
        found[1..].sort_by_key(|(_, other)| other[0].is_less == first[0].is_less);
        found.truncate(3 - first.len());
        let rest = terms.iter().enumerate().filter(|(at, _)| found.iter().all(|(used, _)| used != at));
        let rest = rest.map(|(_, term)| Arc::clone(term)).collect();
        Some(Self { rest, comparisons: found.into_iter().flat_map(|(_, comparisons)| comparisons).collect() })
    }
}

/// An equality is two comparisons. The planner has moved other operands than columns below the join.
fn comparisons(term: &Expression, filter: &JoinFilter) -> Option<Vec<ComparedColumns>> {
    let term = term.downcast_ref::<BinaryExpr>()?;
    let operand = |operand: &Expression| {
        let at = operand.downcast_ref::<Column>()?.index();
        Some((filter.column_indices().get(at)?, filter.schema().field(at).data_type()))
    };
    let ((left, left_type), (right, right_type)) = (operand(term.left())?, operand(term.right())?);
    let (build, probe, operator) = match (left.side, right.side) {
        _ if left_type != right_type || !is_searchable(left_type) => return None,
        (JoinSide::Left, JoinSide::Right) => (left.index, right.index, *term.op()),
        (JoinSide::Right, JoinSide::Left) => (right.index, left.index, term.op().swap()?),
        _ => return None,
    };
    let comparison = |is_less, is_strict| ComparedColumns { build, probe, is_less, is_strict };
    Some(match operator {
        Operator::Eq => vec![comparison(true, false), comparison(false, false)],
        Operator::Lt | Operator::LtEq => vec![comparison(true, operator == Operator::Lt)],
        Operator::Gt | Operator::GtEq => vec![comparison(false, operator == Operator::Gt)],
        _ => return None,
    })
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
