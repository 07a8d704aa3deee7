//! Gives each column of a set operation or of `VALUES` the common type of its values.
//!
//! ```text
//! before                     after
//! Union: x VARCHAR           Union: x BIGINT
//!   Projection: n AS x         Projection: n AS x
//!   Projection: '0' AS x       Projection: 0 AS x
//! ```
//!
//! A table is corrected as soon as it is planned, so the query that reads it sees the final types.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, NullEquality, Result as DfResult};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannedRelation, PlannerResult, RawBinaryExpr, RelationPlanner, RelationPlannerContext,
    RelationPlanning,
};
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, JoinType, LogicalPlan, LogicalPlanBuilder, Projection, Union,
};
use datafusion::sql::sqlparser::ast::{self, BinaryOperator, SetExpr, TableFactor};
use shoal_arrow::function_names::SET_OPERATION;
use shoal_arrow::walk::Walk;
use shoal_functions::{TypedValue, unify_with_exact_literals, without_alias};

use crate::functional_dependencies::{CorrectDependencies, is_delegating};

type Rewritten = DfResult<Transformed<LogicalPlan>>;

/// Plans the tables and subqueries that merge rows of different types.
#[derive(Debug)]
pub struct MergedRowsPlanner;

impl MergedRowsPlanner {
    /// Returns a copy of a session that has this planner. The plans that it makes need [`Self::finish`].
    pub fn session(session: &SessionState) -> DfResult<Box<SessionState>> {
        let mut session = Box::new(session.clone());
        session.register_relation_planner(Arc::new(Self))?;
        session.register_expr_planner(Arc::new(Self))?;
        Ok(session)
    }

    /// Corrects the set operation at the root of a query, which no planner is offered.
    pub fn finish(plan: LogicalPlan) -> DfResult<LogicalPlan> {
        unify_result(plan).data()
    }
}

impl RelationPlanner for MergedRowsPlanner {
    fn plan_relation(
        &self,
        table: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> DfResult<RelationPlanning> {
        if is_delegating() {
            return Ok(RelationPlanning::Original(Box::new(table)));
        }
        if let TableFactor::Derived { subquery, alias, .. } = &table
            && let ast::Query { with: None, body, order_by: None, limit_clause: None, .. } = subquery.as_ref()
            && let SetExpr::Values(values) = body.as_ref()
            && let Some(plan) = plan_values(values, context)?
        {
            return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias.clone()))));
        }
        Ok(match CorrectDependencies.plan_relation(table, context)? {
            RelationPlanning::Planned(planned) => {
                RelationPlanning::Planned(Box::new(PlannedRelation::new(Self::finish(planned.plan)?, planned.alias)))
            }
            original @ RelationPlanning::Original(_) => original,
        })
    }
}

impl ExprPlanner for MergedRowsPlanner {
    fn plan_binary_op(&self, mut marked: RawBinaryExpr, _: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if !matches!(&marked.op, BinaryOperator::Custom(name) if name == SET_OPERATION) {
            return Ok(PlannerResult::Original(marked));
        }
        let rows = match &mut marked.left {
            Expr::ScalarSubquery(query) => &mut query.subquery,
            Expr::InSubquery(test) => &mut test.subquery.subquery,
            Expr::SetComparison(test) => &mut test.subquery.subquery,
            _ => return Ok(PlannerResult::Planned(marked.left)),
        };
        *rows = Arc::new(Self::finish(Arc::unwrap_or_clone(std::mem::take(rows)))?);
        Ok(PlannerResult::Planned(marked.left))
    }
}

/// Returns `None` for rows that DataFusion's planner refuses with a better message.
fn plan_values(values: &ast::Values, context: &mut dyn RelationPlannerContext) -> DfResult<Option<LogicalPlan>> {
    let (no_columns, mut rows) = (DFSchema::empty(), Vec::with_capacity(values.rows.len()));
    for row in &values.rows {
        let row = row.iter().map(|value| context.sql_to_expr(value.clone(), &no_columns));
        rows.push(row.collect::<DfResult<Vec<_>>>()?);
    }
    let is_window = |part: &Expr| Ok(matches!(part, Expr::WindowFunction(_)));
    if values.value_keyword || rows.iter().flatten().any(|value| value.exists(is_window).unwrap_or(false)) {
        return Ok(None);
    }
    for at in 0..rows.first().map_or(0, Vec::len) {
        let column = rows.iter_mut().filter_map(|row| typed(row.get_mut(at)?, &no_columns));
        unify_with_exact_literals(&mut column.collect::<Vec<_>>());
    }
    LogicalPlanBuilder::values(rows)?.build().map(Some)
}

fn typed<'a>(expr: &'a mut Expr, schema: &DFSchema) -> Option<TypedValue<'a>> {
    Some(TypedValue { of: expr.get_type(schema).ok()?, expr })
}

/// Corrects the set operation whose columns are those of a plan.
fn unify_result(plan: LogicalPlan) -> Rewritten {
    match &plan {
        _ if is_set_operation(&plan) => unify_branches(plan),
        LogicalPlan::Projection(projection) if !only_selects(projection) => Ok(Transformed::no(plan)),
        LogicalPlan::Projection(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Distinct(Distinct::All(_)) => with_new_schema(plan.map_children(unify_result)?),
        _ => Ok(Transformed::no(plan)),
    }
}

/// DataFusion plans `INTERSECT` and `EXCEPT` as joins in which NULL equals NULL.
fn is_set_operation(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Join(join) => {
            matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
                && join.null_equality == NullEquality::NullEqualsNull
        }
        other => matches!(other, LogicalPlan::Union(_)),
    }
}

fn only_selects(projection: &Projection) -> bool {
    projection.expr.iter().all(|expr| matches!(without_alias(expr), Expr::Column(_) | Expr::Literal(..)))
}

/// Unifies all branches of a chain at once, so that the result does not depend on how the chain is balanced.
fn unify_branches(plan: LogicalPlan) -> Rewritten {
    let mut branches = Vec::new();
    let plan = map_branches(plan, &mut |branch| {
        let branch = unify_result(branch)?;
        branches.push(Branch::of(&branch.data)?);
        Ok(branch)
    })?;
    for at in 0..plan.data.schema().fields().len() {
        let column = branches.iter_mut().flat_map(|branch| branch.values_at(at));
        unify_with_exact_literals(&mut column.collect::<Vec<_>>());
    }
    if !plan.transformed && !branches.iter().any(Branch::is_changed) {
        return Ok(plan);
    }
    let mut branches = branches.into_iter();
    map_branches(plan.data, &mut |old| branches.next().map_or(Ok(old), Branch::into_plan).map(Transformed::yes))
}

fn map_branches(plan: LogicalPlan, rewrite: &mut dyn FnMut(LogicalPlan) -> Rewritten) -> Rewritten {
    if is_set_operation(&plan)
        || matches!(plan, LogicalPlan::Distinct(Distinct::All(_)) | LogicalPlan::SubqueryAlias(_))
    {
        with_new_schema(plan.map_children(|input| map_branches(input, rewrite))?)
    } else {
        rewrite(plan)
    }
}

fn with_new_schema(node: Transformed<LogicalPlan>) -> Rewritten {
    if !node.transformed {
        return Ok(node);
    }
    node.map_data(|node| match node {
        LogicalPlan::Union(union) => Union::try_new_with_loose_types(union.inputs).map(LogicalPlan::Union),
        other => other.recompute_schema(),
    })
}

/// One query of a set operation.
struct Branch {
    plan: LogicalPlan,
    /// The rows of `VALUES`. For any other plan it is one row, of its columns and constants.
    rows: Vec<Vec<Expr>>,
}

impl Branch {
    fn of(plan: &LogicalPlan) -> DfResult<Self> {
        let plan = match plan {
            // Under `UNION BY NAME`, such a projection claims the types of the union.
            LogicalPlan::Projection(projection) if only_selects(projection) => plan.clone().recompute_schema()?,
            _ => plan.clone(),
        };
        Ok(Self { rows: rows_of(&plan), plan })
    }

    fn values_at(&mut self, at: usize) -> impl Iterator<Item = TypedValue<'_>> {
        let of = self.plan.schema().fields().get(at).map_or(DataType::Null, |field| field.data_type().clone());
        self.rows.iter_mut().filter_map(move |row| Some(TypedValue { expr: row.get_mut(at)?, of: of.clone() }))
    }

    fn is_changed(&self) -> bool {
        self.rows != rows_of(&self.plan)
    }

    fn into_plan(self) -> DfResult<LogicalPlan> {
        if !self.is_changed() {
            return Ok(self.plan);
        }
        if matches!(self.plan, LogicalPlan::Values(_)) {
            return LogicalPlanBuilder::values(self.rows)?.build();
        }
        let columns = self.rows.into_iter().flatten().zip(self.plan.schema().iter());
        let columns = columns.map(|(value, (table, field))| value.alias_qualified(table.cloned(), field.name()));
        Projection::try_new(columns.collect(), Arc::new(self.plan)).map(LogicalPlan::Projection)
    }
}

fn rows_of(plan: &LogicalPlan) -> Vec<Vec<Expr>> {
    if let LogicalPlan::Values(values) = plan {
        return values.values.clone();
    }
    let value = |(at, column)| constant_at(plan, at).cloned().unwrap_or_else(|| Expr::from(column));
    vec![plan.schema().iter().enumerate().map(value).collect()]
}

/// Returns the literal that a query selects as a column. One of a named subquery has got its type there.
fn constant_at(plan: &LogicalPlan, at: usize) -> Option<&Expr> {
    match plan {
        LogicalPlan::Projection(Projection { expr, input, .. }) => match without_alias(expr.get(at)?) {
            Expr::Column(column) => constant_at(input, input.schema().maybe_index_of_column(column)?),
            other => other.as_literal().and(Some(other)),
        },
        LogicalPlan::Sort(_) | LogicalPlan::Limit(_) | LogicalPlan::Distinct(Distinct::All(_)) => {
            constant_at(plan.inputs().first()?, at)
        }
        _ => None,
    }
}
