//! Stops a filter above computed columns whose expressions are too large to copy into it.
//!
//! ```text
//! before                         DataFusion's pushdown
//! Filter: x > 0                  Projection: y * y AS x
//!   Projection: y * y AS x         Projection: z * z AS y
//!     Projection: z * z AS y         Filter: (z * z) * (z * z) > 0
//! ```
//!
//! Here the filter doubles with each projection. Two of DataFusion's rules make such copies: the one that pushes filters
//! down, and the one that makes outer joins inner. [`BoundedInlining`] shows them only terms that stay small.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use datafusion::optimizer::eliminate_outer_join::EliminateOuterJoin;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use shoal_functions::{count_nodes, raises_error};

use crate::analyzer::can_fail;
use crate::barriers::split_at_barrier;
use crate::columnless_terms::must_stay_above;

/// A term may grow to this many columns and operators. Literals do not count, so a long `IN` list moves too.
const NODES_MAX: usize = 500;

/// A term may grow at this many nodes of the plan, on its way to the next scan, join or union.
const STEPS_MAX: usize = 8;

/// One of DataFusion's rules that copy the expressions of columns into filters.
#[derive(Debug)]
pub enum BoundedInlining {
    OuterJoins(EliminateOuterJoin),
    Filters(PushDownFilter),
}

impl BoundedInlining {
    /// Wraps DataFusion's rules in `rules`.
    pub fn replace(rules: &mut [Arc<dyn OptimizerRule + Send + Sync>]) {
        for bounded in [Self::OuterJoins(EliminateOuterJoin::new()), Self::Filters(PushDownFilter::new())] {
            if let Some(rule) = rules.iter_mut().find(|rule| rule.name() == bounded.name()) {
                *rule = Arc::new(bounded);
            }
        }
    }

    fn plain(&self) -> &dyn OptimizerRule {
        match self {
            Self::OuterJoins(rule) => rule,
            Self::Filters(rule) => rule,
        }
    }
}

impl OptimizerRule for BoundedInlining {
    fn name(&self) -> &str {
        self.plain().name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.plain().apply_order()
    }

    fn rewrite(&self, plan: LogicalPlan, config: &dyn OptimizerConfig) -> DfResult<Transformed<LogicalPlan>> {
        match (self, &plan) {
            (Self::OuterJoins(_), LogicalPlan::Filter(filter)) if !may_look_for_join(filter) => {
                Ok(Transformed::no(plan))
            }
            (Self::Filters(rule), LogicalPlan::Filter(filter)) => match split_terms(filter) {
                None => rule.rewrite(plan, config),
                Some((kept, moved)) => {
                    let below = rule.rewrite(moved, config)?.data;
                    Ok(Transformed::yes(LogicalPlan::Filter(Filter::new(kept, Arc::new(below)))))
                }
            },
            _ => self.plain().rewrite(plan, config),
        }
    }
}

/// Whether a filter is above an outer join, with only projections between them, and stays small on the way there.
fn may_look_for_join(filter: &Filter) -> bool {
    let mut below = filter.input.as_ref();
    while let LogicalPlan::Projection(projection) = below {
        below = &projection.input;
    }
    matches!(below, LogicalPlan::Join(join) if join.join_type.is_outer())
        && split_conjunction(&filter.predicate).into_iter().all(|term| stays_small(term, &filter.input))
}

/// Splits a stack of filters, if some of their terms must stay. Returns those, and the plan with the others.
fn split_terms(top: &Filter) -> Option<(Expr, LogicalPlan)> {
    if let Some(split) = split_at_barrier(top) {
        return Some(split);
    }
    let (mut filters, mut input) = (vec![top], &top.input);
    while let LogicalPlan::Filter(filter) = input.as_ref() {
        filters.push(filter);
        input = &filter.input;
    }
    let terms = filters.iter().rev().flat_map(|filter| split_conjunction(&filter.predicate));
    let blocked = match input.as_ref() {
        LogicalPlan::Extension(extension) if filters.iter().any(|filter| can_fail(&filter.predicate)) => {
            extension.node.prevent_predicate_push_down_columns()
        }
        _ => HashSet::new(),
    };
    let definitions = definitions(input).unwrap_or_default();
    let is_computed = |column: &&Column| {
        let definition = input.schema().maybe_index_of_column(column).and_then(|at| definitions.get(at));
        definition.is_some_and(|definition| count_nodes(definition) > 1)
    };
    // Further down, `error` would see rows that a join or another filter removes.
    let must_stay = |term: &Expr| {
        raises_error(term)
            || must_stay_above(term, input)
            || !blocked.is_empty() && term.column_refs().iter().any(|column| blocked.contains(&column.name))
            || !definitions.is_empty() && term.column_refs().iter().any(is_computed) && !stays_small(term, input)
    };
    split_with_guards(terms.map(|term| (term, must_stay(term))).collect(), input)
}

/// Like [`split_terms`], given each term and whether it must stay.
fn split_with_guards(terms: Vec<(&Expr, bool)>, input: &Arc<LogicalPlan>) -> Option<(Expr, LogicalPlan)> {
    let first = terms.iter().position(|(_, stays)| *stays)?;
    let (mut kept, mut moved) = (Vec::new(), Vec::new());
    for (at, (term, stays)) in terms.into_iter().enumerate() {
        // A term that stays may guard a later one.
        let list = if stays || (at > first && can_fail(term)) { &mut kept } else { &mut moved };
        list.push(term.clone());
    }
    let moved = conjunction(moved).map(|terms| LogicalPlan::Filter(Filter::new(terms, Arc::clone(input))));
    Some((conjunction(kept)?, moved.unwrap_or_else(|| LogicalPlan::clone(input))))
}

/// Whether a term above `plan` keeps within the bounds, all the way to the next scan, join or union.
///
/// It only counts. A term that would get stuck halfway is not worth moving: it would compute its columns twice.
fn stays_small<'p>(term: &'p Expr, mut plan: &'p LogicalPlan) -> bool {
    let (mut nodes, mut steps) = (count_nodes(term), 0);
    let mut uses = positions(term, plan);
    while let [input] = plan.inputs()[..] {
        if let Some(definitions) = definitions(plan) {
            let (before, mut uses_below) = (nodes, HashMap::new());
            for (definition, times) in uses.iter().filter_map(|(at, times)| Some((definitions.get(*at)?, *times))) {
                nodes += times * count_nodes(definition).saturating_sub(1);
                for (at, count) in positions(definition, input) {
                    *uses_below.entry(at).or_default() += times * count;
                }
            }
            steps += usize::from(nodes > before);
            if nodes > before && (nodes > NODES_MAX || steps > STEPS_MAX) {
                return false;
            }
            uses = uses_below;
        } else if !matches!(plan, LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Sort(_)) {
            break;
        }
        plan = input;
    }
    true
}

/// The expressions that take the place of a node's columns in a filter that moves below it.
fn definitions(plan: &LogicalPlan) -> Option<&[Expr]> {
    match plan {
        LogicalPlan::Projection(projection) => Some(&projection.expr),
        LogicalPlan::Aggregate(aggregate) => Some(&aggregate.group_expr),
        _ => None,
    }
}

/// How often an expression uses each column of its input, by position.
fn positions(expr: &Expr, input: &LogicalPlan) -> HashMap<usize, usize> {
    let mut uses = HashMap::new();
    for (column, count) in expr.column_refs_counts() {
        if let Some(at) = input.schema().maybe_index_of_column(column) {
            *uses.entry(at).or_default() += count;
        }
    }
    uses
}
