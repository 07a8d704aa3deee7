//! Rewrites comparisons of rows as comparisons of their values.
//!
//! ```text
//! before:  (a, b) < (x, y)
//! after:   a < x OR (a = x AND b < y)
//! ```
//!
//! DataFusion compares rows as structs, in which NULL is a value like any other.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Spanned, UnaryOperator};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use crate::walk::count_expressions;
use crate::{limits, tree};

/// Rewrites `expr` if it compares rows.
pub(super) fn desugar(expr: &mut Expr) -> Result<()> {
    use BinaryOperator as B;
    let (rewritten, negated) = match &*expr {
        Expr::BinaryOp { left, op: op @ (B::Eq | B::NotEq | B::Lt | B::LtEq | B::Gt | B::GtEq), right } => {
            let Some(pairs) = pairs(left, right)? else { return Ok(()) };
            (compare(pairs, op)?, false)
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            let Some(pairs) = pairs(left, right)? else { return Ok(()) };
            let same = |(left, right)| tree::nested(Expr::IsNotDistinctFrom(Box::new(left), Box::new(right)));
            (tree::all(pairs.into_iter().map(same)), matches!(expr, Expr::IsDistinctFrom(..)))
        }
        Expr::Between { expr: row, negated, low, high } if values(row).is_some() => {
            let bound = |op, bound: &Expr| tree::binary(row.as_ref().clone(), op, bound.clone());
            (tree::all([bound(B::GtEq, low), bound(B::LtEq, high)]), *negated)
        }
        Expr::InList { expr: row, list, negated } if values(row).is_some() => {
            limits::check_expressions(count_expressions(row) * list.len())?;
            (tree::any(list.iter().map(|other| tree::binary(row.as_ref().clone(), B::Eq, other.clone()))), *negated)
        }
        _ => return Ok(()),
    };
    let rewritten = tree::nested(rewritten);
    *expr = if negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(rewritten) } } else { rewritten };
    Ok(())
}

/// Returns the values of `(a, b)` or `row(a, b)`.
pub(crate) fn values(row: &Expr) -> Option<Vec<&Expr>> {
    match tree::without_parentheses(row) {
        Expr::Tuple(values) => Some(values.iter().collect()),
        Expr::Function(call) if tree::function_name(call) == "row" => Some(tree::arguments(call)),
        _ => None,
    }
}

/// Pairs the values of two rows; `None` unless both sides are rows.
fn pairs(left: &Expr, right: &Expr) -> Result<Option<Vec<(Expr, Expr)>>> {
    let (Some(ours), Some(theirs)) = (values(left), values(right)) else { return Ok(None) };
    if ours.len() != theirs.len() {
        let at = source_position(left.span());
        let what = format!("a row of {} values is compared with a row of {}{at}", ours.len(), theirs.len());
        return Err(Error::invalid(what, "give both the same number of values"));
    }
    Ok(Some(ours.into_iter().cloned().zip(theirs.into_iter().cloned()).collect()))
}

fn compare(pairs: Vec<(Expr, Expr)>, op: &BinaryOperator) -> Result<Expr> {
    use BinaryOperator as B;
    let by = |op: &B, (left, right): (Expr, Expr)| tree::binary(left, op.clone(), right);
    let strictly = match op {
        B::Eq => return Ok(tree::all(pairs.into_iter().map(|pair| by(op, pair)))),
        B::NotEq => return Ok(tree::any(pairs.into_iter().map(|pair| by(op, pair)))),
        B::Lt | B::LtEq => B::Lt,
        _ => B::Gt,
    };
    if pairs.len() > limits::EXPRESSION_DEPTH_MAX {
        return Err(limits::too_deep());
    }
    let mut pairs = pairs.into_iter().rev();
    let last = tree::all(pairs.next().map(|pair| by(op, pair)));
    Ok(pairs.fold(last, |rest, pair| {
        tree::nested(tree::any([by(&strictly, pair.clone()), tree::all([by(&B::Eq, pair), rest])]))
    }))
}
