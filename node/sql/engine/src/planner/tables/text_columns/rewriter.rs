//! Walks a plan from its scans upwards, with the origins of the columns of each node.

use std::collections::HashMap;

use datafusion::common::tree_node::{self, Transformed, TreeNodeRewriter};
use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, MaterializedCteId, MaterializedCtePlan, Subquery};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_sql::RowAction;

use super::origins::{ColumnOrigins, Origin, OriginScope, Origins};
use super::{documents, misuse};
use crate::session::values::load::load_function;

/// Checks and rewrites a plan. Also returns the origins of its columns.
pub(super) fn rewrite(plan: LogicalPlan, known: &ColumnOrigins) -> DfResult<(LogicalPlan, Vec<Origins>)> {
    let mut rewriter = Rewriter { known, is_changed: false, done: Vec::new(), outer: HashMap::new(), ctes: Vec::new() };
    let rewritten = tree_node::TreeNode::rewrite(plan.clone(), &mut rewriter)?.data;
    Ok((if rewriter.is_changed { rewritten } else { plan }, rewriter.done.pop().unwrap_or_default()))
}

struct Rewriter<'a> {
    known: &'a ColumnOrigins<'a>,
    is_changed: bool,
    /// The origins of the columns of each node whose parent is still to come.
    done: Vec<Vec<Origins>>,
    outer: HashMap<Column, Origins>,
    /// The materialized CTEs around the node, each with the place of its body in `done`.
    ctes: Vec<(MaterializedCteId, usize)>,
}

impl TreeNodeRewriter for Rewriter<'_> {
    type Node = LogicalPlan;

    fn f_down(&mut self, node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
        if let LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(cte)) = &node {
            self.ctes.push((cte.id, self.done.len()));
        }
        Ok(Transformed::no(node))
    }

    fn f_up(&mut self, node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
        let mut inputs = self.done.split_off(self.done.len().saturating_sub(node.inputs().len()));
        let mut scope = OriginScope::of(&node, &inputs, &self.outer, self.known);
        let names = NamePreserver::new(&node);
        let mut node = node
            .dyn_map_expressions(|expr| {
                let name = names.save(&expr);
                let rewritten = expr.transform_up(|mut expr| {
                    self.enter_subquery(&mut expr, &mut scope)?;
                    self.is_changed |= misuse::check_expr(&mut expr, &scope)?;
                    self.is_changed |= documents::rewrite_expr(&mut expr, &scope)?;
                    self.is_changed |= mark_load(&mut expr, &scope);
                    Ok(Transformed::yes(expr))
                })?;
                Ok(rewritten.update_data(|expr| name.restore(expr)))
            })?
            .data;
        misuse::check_node(&node, &inputs, &scope)?;
        self.is_changed |= documents::rewrite_node(&mut node, &scope);
        let node = if self.is_changed { node.recompute_schema()? } else { node };
        let outputs = match &node {
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(_)) => inputs.pop().unwrap_or_default(),
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Scan(scan)) => {
                let body = self.ctes.iter().rfind(|(id, _)| *id == scan.id).and_then(|(_, at)| self.done.get(*at));
                body.cloned().unwrap_or_default()
            }
            node => scope.outputs(node, &inputs),
        };
        self.done.push(outputs);
        let merged = documents::with_equal_keys_merged(&node, &scope)?;
        self.is_changed |= merged.is_some();
        Ok(Transformed::yes(merged.unwrap_or(node)))
    }
}

impl Rewriter<'_> {
    /// Rewrites the subquery of an expression, if it has one, and adds its first column to the scope.
    fn enter_subquery(&mut self, expr: &mut Expr, scope: &mut OriginScope) -> DfResult<()> {
        let subquery: &mut Subquery = match expr {
            Expr::ScalarSubquery(subquery) => subquery,
            Expr::Exists(exists) => &mut exists.subquery,
            Expr::InSubquery(within) => &mut within.subquery,
            Expr::SetComparison(comparison) => &mut comparison.subquery,
            _ => return Ok(()),
        };
        let around = self.outer.clone();
        self.outer.extend(scope.columns.clone());
        subquery.subquery = tree_node::TreeNode::rewrite(subquery.subquery.as_ref().clone(), self)?.data.into();
        self.outer = around;
        let first = self.done.pop().and_then(|columns| columns.into_iter().next());
        scope.subqueries.push((subquery.clone(), first.unwrap_or_default()));
        Ok(())
    }
}

/// Makes the assignment of a file's column fail where it would change a value. Returns whether it is one.
fn mark_load(expr: &mut Expr, scope: &OriginScope) -> bool {
    match expr {
        Expr::ScalarFunction(call)
            if call.name() == RowAction::ASSIGN
                && call.args.first().is_some_and(|value| scope.origins(value).contains(&Origin::Loaded)) =>
        {
            let name = call.args[2].clone();
            let checked = [std::mem::take(&mut call.args[0]), call.args[1].clone(), name];
            call.args[0] = load_function().call(checked.into());
            true
        }
        _ => false,
    }
}
