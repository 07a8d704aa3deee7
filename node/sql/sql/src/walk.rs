//! Walks over SQL syntax trees.
//!
//! sqlparser compiles a walk over its 500 node types for each type of visitor.
//! Every visitor here goes through a trait object, so there is one walk that reads and
//! one that rewrites. Do not call sqlparser's `visit` functions elsewhere.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    self, Expr, GroupByExpr, Ident, ObjectName, OrderBy, OrderByExpr, Query, Select, Statement, TableFactor,
    ValueWithSpan, Visit, VisitMut, VisitorMut,
};
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::error::planning_error;
use shoal_types::{Error, Result};

/// Applies a visitor to a node and all below it, up to the visitor's first error. Cancelled work begins no walk.
pub(crate) fn walk(node: &mut impl VisitMut, visitor: &mut dyn VisitorMut<Break = Error>) -> Result<()> {
    check_cancelled().map_err(planning_error)?;
    walk_uncancelled(node, visitor)
}

/// Like [`walk`], for a caller that cannot pass on an error.
pub(crate) fn walk_uncancelled(node: &mut impl VisitMut, visitor: &mut dyn VisitorMut<Break = Error>) -> Result<()> {
    let mut erased = ErasedVisitor { visitor, error: None };
    let _ = node.visit(&mut erased);
    erased.error.map_or(Ok(()), Err)
}

/// Calls `visit` for each expression, parents first, until it breaks.
pub(crate) fn visit_expressions<B>(
    node: &impl Visit,
    mut visit: impl FnMut(&Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let mut outcome = ControlFlow::Continue(());
    let erased: &mut dyn FnMut(&Expr) -> ControlFlow<()> =
        &mut |expr| visit(expr).map_break(|value| outcome = ControlFlow::Break(value));
    let _ = ast::visit_expressions(node, erased);
    outcome
}

/// Whether some expression in a node is wanted.
pub(crate) fn any_expression(node: &impl Visit, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    visit_expressions(node, |part| if is_wanted(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        .is_break()
}

/// Whether some part of an expression is wanted, apart from its subqueries.
pub(crate) fn any_own_expression(expr: &Expr, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    let mut own = expr.clone();
    rewrite_expressions(&mut own, |part| {
        if let Expr::Subquery(query) | Expr::Exists { subquery: query, .. } | Expr::InSubquery { subquery: query, .. } =
            part
        {
            **query = crate::tree::query(crate::tree::values(Vec::new()));
        }
    });
    any_expression(&own, is_wanted)
}

pub(crate) fn count_expressions(node: &impl Visit) -> usize {
    let mut count = 0;
    let _ = visit_expressions(node, |_| {
        count += 1;
        ControlFlow::<()>::Continue(())
    });
    count
}

/// Ends a walk at an error.
pub(crate) fn flow(checked: Result<()>) -> ControlFlow<Error> {
    checked.map_or_else(ControlFlow::Break, ControlFlow::Continue)
}

/// Calls `rewrite` for each expression, children first.
pub(crate) fn rewrite_expressions(node: &mut impl VisitMut, mut rewrite: impl FnMut(&mut Expr)) {
    // This visitor has no errors.
    let _ = walk_uncancelled(node, &mut ExpressionRewriter(&mut rewrite));
}

struct ExpressionRewriter<'a>(&'a mut dyn FnMut(&mut Expr));

impl VisitorMut for ExpressionRewriter<'_> {
    type Break = Error;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.0(expr);
        ControlFlow::Continue(())
    }
}

/// Forwards each hook. It keeps the error itself, so that the frames of a deep walk stay small.
struct ErasedVisitor<'a> {
    visitor: &'a mut dyn VisitorMut<Break = Error>,
    error: Option<Error>,
}

macro_rules! forward_hooks {
    ($($node:ty: $($hook:ident),+;)+) => {$($(
        #[inline(never)]
        fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
            self.visitor.$hook(node).map_break(|error| self.error = Some(error))
        }
    )+)+};
}

impl VisitorMut for ErasedVisitor<'_> {
    type Break = ();

    forward_hooks! {
        Statement: pre_visit_statement, post_visit_statement;
        Query: pre_visit_query, post_visit_query;
        Select: pre_visit_select, post_visit_select;
        TableFactor: pre_visit_table_factor, post_visit_table_factor;
        ObjectName: pre_visit_relation, post_visit_relation;
        GroupByExpr: pre_visit_group_by, post_visit_group_by;
        OrderBy: pre_visit_order_by, post_visit_order_by;
        OrderByExpr: pre_visit_order_by_expr, post_visit_order_by_expr;
        Expr: pre_visit_expr, post_visit_expr;
        ValueWithSpan: pre_visit_value, post_visit_value;
        Ident: pre_visit_ident, post_visit_ident;
    }
}
