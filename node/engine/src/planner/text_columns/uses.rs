//! Finds how a plan uses spelled columns, and reads them where it uses their values.

use std::collections::{BTreeSet, HashMap};

use datafusion::common::tree_node::{self, Transformed, TreeNodeRewriter};
use datafusion::common::{Column, Result as DfResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Distinct, Expr, JoinConstraint, LogicalPlan, MaterializedCteId, MaterializedCtePlan, Subquery,
};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_tables::spelling::SpelledColumn;

use super::SpelledOrigin;
use super::equal_keys::with_equal_keys_merged;
use super::operands::Operands;
use super::origins::{FollowedColumns, OriginScope, Origins, marked_documents};
use super::plain_operands::{PlainOperands, with_texts_of_keys};
use super::text_order::TextOrder;

/// The ways in which a plan uses a column.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ColumnUse {
    /// It is ordered, compared or computed with as a date or a number.
    pub as_value: bool,
    /// Its spelling matters, as to `LIKE` and `strptime`.
    pub as_text: bool,
    /// It is used as a value at a place where no expression can stand, such as `USING`.
    pub needs_type: bool,
    /// Its texts are stored in a column that has another spelling.
    pub is_misread: bool,
}

/// Returns the plan with spelled columns read where their values are used, and the uses of each column. Of the plain
/// columns it follows those that are `typed`.
pub(super) fn rewrite(
    plan: LogicalPlan,
    spelled: &[SpelledOrigin],
    typed: &[usize],
) -> DfResult<(LogicalPlan, Vec<ColumnUse>)> {
    let mut rewriter =
        Rewriter::new(spelled, Pass::Spelled, |at| !spelled[at].column.is_plain() || typed.contains(&at));
    let plan = if rewriter.followed.is_empty() { plan } else { rewriter.rewrite_plan(plan)?.data };
    Ok((plan, rewriter.uses))
}

/// Returns the plan with plain columns read where they are ordered or compared. If `merges_dates`, so are the dates in
/// a local spelling that are still text: `1/3/2024` equals `01/03/2024`.
pub(super) fn rewrite_plain(plan: LogicalPlan, spelled: &[SpelledOrigin], merges_dates: bool) -> DfResult<LogicalPlan> {
    let is_followed = |it: &SpelledColumn| it.is_plain() || merges_dates && it.is_dates() && it.is_unambiguous();
    let mut rewriter = Rewriter::new(spelled, Pass::Plain, |at| is_followed(&spelled[at].column));
    if rewriter.followed.is_empty() {
        return Ok(plan);
    }
    let rewritten = rewriter.rewrite_plan(plan.clone())?.data;
    Ok(if rewriter.is_changed { rewritten } else { plan })
}

/// Returns the origins of each column of a plan.
pub(super) fn output_origins(plan: LogicalPlan, spelled: &[SpelledOrigin]) -> DfResult<Vec<Origins>> {
    let mut rewriter = Rewriter::new(spelled, Pass::Origins, |_| true);
    rewriter.rewrite_plan(plan).map(|_| rewriter.done.pop().unwrap_or_default())
}

/// Returns the warnings about a plan in which all columns are read that can be.
pub(super) fn warnings(plan: LogicalPlan, spelled: &[SpelledOrigin]) -> DfResult<BTreeSet<String>> {
    let mut rewriter = Rewriter::new(spelled, Pass::Warnings, |at| !spelled[at].column.is_documents());
    if !rewriter.followed.is_empty() {
        rewriter.rewrite_plan(plan)?;
    }
    Ok(rewriter.warnings)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    Spelled,
    Plain,
    Origins,
    Warnings,
}

struct Rewriter<'a> {
    spelled: &'a [SpelledOrigin],
    pass: Pass,
    followed: FollowedColumns,
    uses: Vec<ColumnUse>,
    warnings: BTreeSet<String>,
    /// Whether a plain column has been read.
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
        let mut scope = OriginScope::of(&node, &inputs, &self.outer);
        scope.follows_extremes = matches!(self.pass, Pass::Plain | Pass::Origins);
        scope.derived_from = (self.pass == Pass::Warnings).then_some(self.spelled);
        scope.documents = self.followed.get(&marked_documents()).and_then(|it| it.values().next().copied());
        let types: Vec<_> = node.schema().fields().iter().map(|field| field.data_type().clone()).collect();
        let names = NamePreserver::new(&node);
        let mut node = node
            .dyn_map_expressions(|expr| {
                let name = names.save(&expr);
                let rewritten = expr.transform_up(|mut expr| {
                    self.enter_subquery(&mut expr, &mut scope)?;
                    let (spelled, scope, is_changed) = (self.spelled, &scope, &mut self.is_changed);
                    match self.pass {
                        Pass::Spelled => Operands { spelled, uses: &mut self.uses, scope }.of_expr(&mut expr),
                        Pass::Plain => PlainOperands { spelled, scope, is_changed }.of_expr(&mut expr)?,
                        Pass::Origins | Pass::Warnings => {}
                    }
                    Ok(Transformed::yes(expr))
                })?;
                Ok(rewritten.update_data(|expr| name.restore(expr)))
            })?
            .data;
        match self.pass {
            Pass::Spelled => self.node_operands(&mut node, &inputs, &scope),
            Pass::Plain => PlainOperands { spelled: self.spelled, scope: &scope, is_changed: &mut self.is_changed }
                .of_node(&mut node),
            Pass::Origins => {}
            Pass::Warnings => {
                TextOrder { spelled: self.spelled, scope: &scope, warnings: &mut self.warnings }.check(&node)?
            }
        }
        // `max` of a column that is read has another type.
        let node = if self.pass == Pass::Spelled || self.is_changed { node.recompute_schema()? } else { node };
        let outputs = match &node {
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Cte(_)) => inputs.pop().unwrap_or_default(),
            LogicalPlan::MaterializedCte(MaterializedCtePlan::Scan(scan)) => {
                let body = self.ctes.iter().rfind(|(id, _)| *id == scan.id).and_then(|(_, at)| self.done.get(*at));
                body.cloned().unwrap_or_default()
            }
            node => scope.outputs(node, &inputs, &self.followed),
        };
        self.done.push(outputs);
        if self.pass != Pass::Plain {
            return Ok(Transformed::yes(node));
        }
        let operands = PlainOperands { spelled: self.spelled, scope: &scope, is_changed: &mut self.is_changed };
        let merged = with_equal_keys_merged(&node, |key| operands.identity(key))?;
        self.is_changed |= merged.is_some();
        with_texts_of_keys(node, merged, &types).map(Transformed::yes)
    }
}

impl<'a> Rewriter<'a> {
    fn new(spelled: &'a [SpelledOrigin], pass: Pass, is_followed: impl Fn(usize) -> bool) -> Self {
        let mut followed = FollowedColumns::new();
        for (at, SpelledOrigin { table, column }) in spelled.iter().enumerate().filter(|(at, _)| is_followed(*at)) {
            followed.entry(table.clone()).or_default().insert(column.name.clone(), at);
        }
        let (uses, outer) = (vec![ColumnUse::default(); spelled.len()], HashMap::new());
        Self {
            spelled,
            pass,
            followed,
            uses,
            warnings: BTreeSet::new(),
            is_changed: false,
            done: Vec::new(),
            outer,
            ctes: Vec::new(),
        }
    }

    fn rewrite_plan(&mut self, plan: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
        tree_node::TreeNode::rewrite(plan, self)
    }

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
        subquery.subquery = self.rewrite_plan(subquery.subquery.as_ref().clone())?.data.into();
        self.outer = around;
        let first = self.done.pop().and_then(|columns| columns.into_iter().next());
        scope.subqueries.push((subquery.clone(), first.unwrap_or_default()));
        Ok(())
    }

    /// Handles what a node itself orders or compares.
    fn node_operands(&mut self, node: &mut LogicalPlan, inputs: &[Vec<Origins>], scope: &OriginScope) {
        let mut operands = Operands { spelled: self.spelled, uses: &mut self.uses, scope };
        match node {
            LogicalPlan::Sort(sort) => operands.order(&mut sort.expr),
            LogicalPlan::Distinct(Distinct::On(distinct)) => {
                // The keys must stay the same as the first of the order.
                operands.order(&mut distinct.sort_expr.clone().unwrap_or_default());
                if let Some(order) = &mut distinct.sort_expr {
                    operands.order(order.get_mut(distinct.on_expr.len()..).unwrap_or_default());
                }
            }
            LogicalPlan::Join(join) if join.join_constraint == JoinConstraint::On => {
                join.on.iter_mut().for_each(|(left, right)| operands.compare(vec![left, right], false));
            }
            LogicalPlan::Join(join) => join.on.iter().for_each(|(left, right)| operands.pair(left, right)),
            LogicalPlan::AsOfJoin(join) => {
                join.on.iter().for_each(|(left, right)| operands.pair(left, right));
                let condition = join.match_condition.as_mut();
                operands.compare(vec![&mut condition.left, &mut condition.right], true);
            }
            LogicalPlan::Union(union) => {
                for at in 0..union.schema.fields().len() {
                    let side = |(input, origins): (&std::sync::Arc<LogicalPlan>, &Vec<Origins>)| {
                        Some((origins.get(at)?.clone(), input.schema().fields().get(at)?.data_type().clone()))
                    };
                    operands.match_columns(&union.inputs.iter().zip(inputs).filter_map(side).collect::<Vec<_>>());
                }
            }
            _ => {}
        }
    }
}
