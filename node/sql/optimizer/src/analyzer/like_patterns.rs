//! Translates the patterns of `LIKE … ESCAPE` and `SIMILAR TO` for DataFusion.
//!
//! ```text
//! before:  s LIKE '10!%' ESCAPE '!'     s SIMILAR TO 'a%'
//! after:   s LIKE '10\%'                s ~ '(?s)^(?:a.*)$'
//! ```
//!
//! DataFusion's LIKE escapes only with a backslash (apache/datafusion#13304), and its SIMILAR TO
//! has no escape. This rule translates constant patterns; a function translates others row by row.

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, binary_expr};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::{translate_like, translate_similar};

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        node.dyn_map_expressions(|expr| {
            let name = names.save(&expr);
            Ok(expr.transform_up(desugar)?.update_data(|expr| name.restore(expr)))
        })
    })
    .data()
}

fn desugar(expr: Expr) -> DfResult<Transformed<Expr>> {
    match expr {
        Expr::Like(like) if like.escape_char.is_some_and(|escape| escape != '\\') => {
            Ok(Transformed::yes(Expr::Like(translate_like(like)?)))
        }
        Expr::SimilarTo(like) => {
            let like = translate_similar(like)?;
            let matches = if like.negated { Operator::RegexNotMatch } else { Operator::RegexMatch };
            Ok(Transformed::yes(binary_expr(*like.expr, matches, *like.pattern)))
        }
        other => Ok(Transformed::no(other)),
    }
}
