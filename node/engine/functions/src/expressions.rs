//! Inspects logical expressions, for functions and for the rules that rewrite their calls.

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::logical_expr::Expr;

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
