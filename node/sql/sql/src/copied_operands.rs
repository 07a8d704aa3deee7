//! Bounds the rewrites that use an operand more than once. Nested, they would double the statement with each level.
//!
//! ```text
//! before:  unicode(<large>)
//! after:   __with_value(<large>, v -> CASE WHEN v = '' THEN -1 ELSE ascii(v) END)
//! ```
//!
//! A function that stands for a scalar expression computes a large argument once. Other rewrites copy whole subqueries
//! or rows, and may nest only a few levels deep.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, LambdaFunction, LambdaFunctionParameter, LambdaSyntax, OneOrManyWithParens, Query,
    SetExpr, Statement, VisitorMut,
};
use shoal_arrow::function_names::{SHARED_VALUE, WITH_VALUE};
use shoal_types::{Error, Result};

use crate::desugar::{is_aggregate, row_values};
use crate::walk::{any_expression, count_expressions, flow, rewrite_expressions, visit_expressions, walk};
use crate::{limits, tree};

/// An argument up to this depth or size is always copied. A long list is therefore left to the optimizer.
const COPIED_DEPTH_MAX: usize = 12;
const COPIED_EXPRESSIONS_MAX: usize = 100;

/// An aggregate copies a deeper argument if it has at most this many subqueries. Only they let aggregates nest.
const COPIED_SUBQUERIES_MAX: usize = 64;

/// How deep the constructs may nest whose rewrites copy a row or a subquery.
const COPYING_DEPTH_MAX: usize = 6;

/// Puts the arguments of a call in the place of the parameters in `meaning`.
pub(crate) fn substitute(mut meaning: Expr, parameters: &[Expr], mut arguments: Vec<Expr>) -> Result<Expr> {
    let mut uses = vec![0_usize; parameters.len()];
    let position = |part: &Expr| parameters.iter().position(|parameter| parameter == part);
    let _ = visit_expressions(&meaning, |part| {
        if let Some(at) = position(part) {
            uses[at] += 1;
        }
        ControlFlow::<()>::Continue(())
    });
    let mut shared = Vec::new();
    for (at, argument) in arguments.iter_mut().enumerate().filter(|(at, _)| uses[*at] > 1) {
        let size = count_expressions(argument);
        if size > COPIED_EXPRESSIONS_MAX && depth(argument)? > COPIED_DEPTH_MAX {
            if !any_expression(&meaning, is_more_than_scalar) {
                let variable = Ident::new(format!("{SHARED_VALUE}_{at}"));
                shared.push((std::mem::replace(argument, Expr::Identifier(variable.clone())), variable));
                continue;
            }
            check_subqueries(argument)?;
        }
        limits::check_expressions(uses[at] * size)?;
    }
    rewrite_expressions(&mut meaning, |part| {
        if let Some(at) = position(part) {
            uses[at] -= 1;
            *part = if uses[at] == 0 { tree::take(&mut arguments[at]) } else { arguments[at].clone() };
        }
    });
    Ok(shared.into_iter().fold(meaning, |body, (operand, name)| {
        let params = OneOrManyWithParens::Many(vec![LambdaFunctionParameter { name, data_type: None }]);
        let body = LambdaFunction { params, body: Box::new(body), syntax: LambdaSyntax::Arrow };
        tree::call(WITH_VALUE, [operand, Expr::Lambda(body)])
    }))
}

/// Whether an expression reads or makes other rows than its own.
fn is_more_than_scalar(expr: &Expr) -> bool {
    is_aggregate(expr)
        || is_subquery(expr)
        || matches!(expr, Expr::Function(call) if tree::function_name(call) == "unnest")
}

fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. })
}

fn depth(expr: &mut Expr) -> Result<usize> {
    #[derive(Default)]
    struct Depth {
        open: usize,
        most: usize,
    }

    impl VisitorMut for Depth {
        type Break = Error;

        fn pre_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
            self.open += 1;
            self.most = self.most.max(self.open);
            ControlFlow::Continue(())
        }

        fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<Error> {
            self.open -= 1;
            ControlFlow::Continue(())
        }
    }

    let mut depth = Depth::default();
    walk(expr, &mut depth).map(|()| depth.most)
}

fn check_subqueries(argument: &Expr) -> Result<()> {
    let mut subqueries = 0;
    let _ = visit_expressions(argument, |part| {
        subqueries += usize::from(is_subquery(part));
        ControlFlow::<()>::Continue(())
    });
    if subqueries > COPIED_SUBQUERIES_MAX {
        return Err(Error::invalid(
            format!(
                "a function that uses its argument twice gets one with more than {COPIED_SUBQUERIES_MAX} subqueries"
            ),
            "compute the argument as a column of a subquery in FROM",
        ));
    }
    Ok(())
}

/// Refuses a statement in which rewrites that copy rows or subqueries nest too deeply.
pub(crate) fn check_copying_depth(statement: &mut Statement) -> Result<()> {
    walk(statement, &mut CopyingDepth(0))
}

struct CopyingDepth(usize);

impl CopyingDepth {
    fn enter(&mut self, copies: bool) -> Result<()> {
        self.0 += usize::from(copies);
        if self.0 <= COPYING_DEPTH_MAX {
            return Ok(());
        }
        Err(Error::invalid(
            format!(
                "comparisons of rows, ANY or ALL, and recursive CTEs nest more than {COPYING_DEPTH_MAX} \
                 levels deep"
            ),
            "compute the inner ones in CTEs of the outermost query",
        ))
    }
}

impl VisitorMut for CopyingDepth {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        flow(self.enter(is_recursive(query)))
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        self.0 -= usize::from(is_recursive(query));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        flow(self.enter(copies_operand(expr)))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.0 -= usize::from(copies_operand(expr));
        ControlFlow::Continue(())
    }
}

/// The first branch of a recursive CTE is bound twice.
fn is_recursive(query: &Query) -> bool {
    let mut ctes = query.with.iter().filter(|with| with.recursive).flat_map(|with| &with.cte_tables);
    ctes.any(|cte| matches!(*cte.query.body, SetExpr::SetOperation { .. }))
}

fn copies_operand(expr: &Expr) -> bool {
    use BinaryOperator::{Gt, GtEq, Lt, LtEq};
    match expr {
        Expr::BinaryOp { left: row, op: Lt | LtEq | Gt | GtEq, .. }
        | Expr::Between { expr: row, .. }
        | Expr::InList { expr: row, .. }
        | Expr::InSubquery { expr: row, .. } => row_values(row).is_some(),
        Expr::AnyOp { compare_op: BinaryOperator::Eq, right, .. } => matches!(**right, Expr::Subquery(_)),
        Expr::AnyOp { .. } | Expr::AllOp { .. } => true,
        _ => false,
    }
}
