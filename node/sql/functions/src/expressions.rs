//! Inspects logical expressions, for functions and for the rules that rewrite their calls.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{Between, BinaryExpr, Expr, Operator};
use shoal_arrow::walk::Walk;

/// Returns the expression below any aliases.
pub fn without_alias(expr: &Expr) -> &Expr {
    if let Expr::Alias(alias) = expr { without_alias(&alias.expr) } else { expr }
}

/// Counts the columns and operators of an expression.
pub fn count_nodes(expr: &Expr) -> usize {
    let mut nodes = 0;
    // The closure never fails.
    let _ = without_alias(expr).apply(|part| {
        nodes += usize::from(!matches!(part, Expr::Literal(..)));
        Ok(TreeNodeRecursion::Continue)
    });
    nodes
}

/// Returns the operands that an expression compares with each other.
pub fn compared_operands(expr: &mut Expr) -> Vec<&mut Expr> {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    match expr {
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom,
            right,
        }) => vec![left.as_mut(), right.as_mut()],
        Expr::Between(Between { expr, low, high, .. }) => vec![expr.as_mut(), low.as_mut(), high.as_mut()],
        Expr::InList(InList { expr, list, .. }) => std::iter::once(expr.as_mut()).chain(list).collect(),
        Expr::Case(case) if case.expr.is_some() => {
            let whens = case.when_then_expr.iter_mut().map(|(when, _)| when.as_mut());
            case.expr.as_deref_mut().into_iter().chain(whens).collect()
        }
        _ => Vec::new(),
    }
}
