//! Finds the terms of a join's filter that compare one side with the other, so that a search can answer them.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinSide, Result as DfResult, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, IsNullExpr, Literal, case};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{HigherOrderFunctionExpr, PhysicalExpr, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::joins::utils::JoinFilter;
use shoal_arrow::walk::Walk;

use super::search::{Comparison, is_searchable};

pub(super) type Expression = Arc<dyn PhysicalExpr>;

/// What a search compares. A pair matches if it passes both comparisons of any alternative.
#[derive(Debug)]
pub(super) struct SearchedKeys {
    /// Each key, as an expression over the build side and one over the probe side.
    operands: [Vec<Expression>; 2],
    pub alternatives: Vec<[Comparison; 2]>,
}

/// One or two comparisons of a conjunction, and the terms that must still be checked.
pub(super) struct Alternative {
    comparisons: Vec<ComparedOperands>,
    pub rest: Vec<Expression>,
}

/// What may be compared. An expression may fail for a row that the filter would never see.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operands {
    Columns,
    Expressions,
}

#[derive(Clone)]
struct ComparedOperands {
    operands: [Expression; 2],
    /// Its key has no number yet.
    comparison: Comparison,
}

impl SearchedKeys {
    pub(super) fn new(alternatives: &[Alternative]) -> Self {
        let mut keys = Self { operands: Default::default(), alternatives: Vec::new() };
        for Alternative { comparisons, .. } in alternatives {
            let both = [0, comparisons.len() - 1].map(|at| keys.add(&comparisons[at]));
            keys.alternatives.push(both);
        }
        keys
    }

    /// Returns the interval that the filter of a hash join sets, if it has two bounds.
    pub(super) fn of_interval(filter: &JoinFilter) -> Option<Self> {
        let found = Alternative::of(&split_conjunction(filter.expression()), filter, Operands::Expressions)?;
        let [first, second] = &found.comparisons[..] else { return None };
        (first.comparison.is_less != second.comparison.is_less).then(|| Self::new(&[found]))
    }

    pub(super) fn reads_build_column(&self, index: usize) -> bool {
        self.operands[0].iter().flat_map(collect_columns).any(|column| column.index() == index)
    }

    pub(super) fn evaluate(&self, side: JoinSide, batch: &RecordBatch) -> DfResult<Vec<ArrayRef>> {
        evaluate_expressions_to_arrays(&self.operands[usize::from(side == JoinSide::Right)], batch)
    }

    fn add(&mut self, ComparedOperands { operands: [build, probe], comparison }: &ComparedOperands) -> Comparison {
        let [builds, probes] = &mut self.operands;
        let key = builds.iter().zip(&*probes).position(|known| known == (build, probe)).unwrap_or(builds.len());
        if key == builds.len() {
            builds.push(Arc::clone(build));
            probes.push(Arc::clone(probe));
        }
        Comparison { key, ..*comparison }
    }
}

impl Alternative {
    /// Prefers an equality, and then two bounds from opposite directions.
    pub(super) fn of(terms: &[&Expression], filter: &JoinFilter, operands: Operands) -> Option<Self> {
        let of_term = |at: usize| Some((at, comparisons(terms[at], filter, operands)?));
        let mut found: Vec<_> = (0..terms.len()).filter_map(of_term).collect();
        found.sort_by_key(|(_, all)| (all.len() == 1, all[0].comparison.passes_null.is_some()));
        let first = found.first()?.1.clone();
        found[1..].sort_by_key(|(_, other)| other[0].comparison.is_less == first[0].comparison.is_less);
        found.truncate(3 - first.len());
        let is_answered =
            |at: usize| found.iter().any(|(used, all)| *used == at && all[0].comparison.passes_null.is_none());
        let rest = (0..terms.len()).filter(|at| !is_answered(*at)).map(|at| Arc::clone(terms[at])).collect();
        Some(Self { rest, comparisons: found.into_iter().flat_map(|(_, comparisons)| comparisons).collect() })
    }

    pub(super) fn has_two_comparisons(&self) -> bool {
        self.comparisons.len() == 2
    }
}

/// An equality is two comparisons. `hi IS NULL OR x < hi` is one, with an open end, and so is `flag OR x < hi`.
fn comparisons(term: &Expression, filter: &JoinFilter, kind: Operands) -> Option<Vec<ComparedOperands>> {
    let mut term = term.downcast_ref::<BinaryExpr>()?;
    let mut open_end = None;
    if *term.op() == Operator::Or {
        let orders = [(term.left(), term.right()), (term.right(), term.left())];
        let (flag, other) = orders.into_iter().find(|(flag, _)| flag.is::<Column>() || flag.is::<IsNullExpr>())?;
        of_one_side(flag.children().first().copied().unwrap_or(flag), filter, kind)?;
        (term, open_end) = (other.downcast_ref()?, Some(of_one_side(flag, filter, Operands::Expressions)?));
    }
    let (mut left, mut right) = (of_one_side(term.left(), filter, kind)?, of_one_side(term.right(), filter, kind)?);
    let [left_type, right_type] = [term.left(), term.right()].map(|operand| operand.data_type(filter.schema()).ok());
    let data_type = left_type.filter(|of| right_type.as_ref() == Some(of) && is_searchable(of))?;
    let passes_null = open_end.as_ref().map(|(side, _)| *side);
    if let Some((side, flag)) = open_end {
        let bound = if left.0 == side { &mut left.1 } else { &mut right.1 };
        let null = Arc::new(Literal::new(ScalarValue::try_from(&data_type).ok()?));
        *bound = case(None, vec![(flag, null)], Some(Arc::clone(bound))).ok()?;
    }
    let (operands, operator) = match (left.0, right.0) {
        (JoinSide::Left, JoinSide::Right) => ([left.1, right.1], *term.op()),
        (JoinSide::Right, JoinSide::Left) => ([right.1, left.1], term.op().swap()?),
        _ => return None,
    };
    let compared = |is_less, is_strict| ComparedOperands {
        operands: operands.clone(),
        comparison: Comparison { key: 0, is_less, is_strict, passes_null },
    };
    Some(match operator {
        Operator::Eq if passes_null.is_none() => vec![compared(true, false), compared(false, false)],
        Operator::Lt | Operator::LtEq => vec![compared(true, operator == Operator::Lt)],
        Operator::Gt | Operator::GtEq => vec![compared(false, operator == Operator::Gt)],
        _ => return None,
    })
}

/// Rewrites an operand over the columns of its side.
fn of_one_side(operand: &Expression, filter: &JoinFilter, kind: Operands) -> Option<(JoinSide, Expression)> {
    let place = |column: &Column| &filter.column_indices()[column.index()];
    let sides: Vec<_> = collect_columns(operand).iter().map(|column| place(column).side).collect();
    let side = *sides.first().filter(|side| sides.iter().all(|other| other == *side))?;
    let has_lambda = operand.exists(|node| Ok(node.is::<HigherOrderFunctionExpr>())).ok()?;
    if kind == Operands::Columns && !operand.is::<Column>() || has_lambda || is_volatile(operand) {
        return None;
    }
    let rewrite = |node: Expression| {
        let column = node.downcast_ref::<Column>().map(|column| Column::new(column.name(), place(column).index));
        Ok(column.map_or(Transformed::no(node), |column| Transformed::yes(Arc::new(column) as _)))
    };
    Some((side, Arc::clone(operand).transform_up(rewrite).data().ok()?))
}
