//! Makes -0.0 equal 0.0, and every NaN equal to the others and greater than all numbers.
//!
//! ```text
//! before:  Sort: x                  Filter: x < 2
//! after:   Sort: comparable(x)      Filter: comparable(x) < 2
//! ```
//!
//! The rule runs on the optimized plan, so that the optimizer still sees plain columns. Constants
//! are folded before that, so `nan_constants` normalizes their NaN.

use std::sync::Arc;

use datafusion::catalog::Session;
use datafusion::common::float_semantics::has_float_leaf;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::expr_rewriter::{NamePreserver, normalize_col};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, Projection, TableScan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use shoal_arrow::async_method;
use shoal_arrow::floats::{normalize_nans, normalize_nans_and_zeros};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_functions::{normalize, normalize_nan, without_alias};

use super::count_nested::flatten_counted;
use super::nan_arguments::nan_arguments;
use super::operands::{Operand, compared, join_keys, keys, node_keys};
use super::rewrite_expressions::rewrite_node;
use super::short_circuit::guard_node;

/// The scalar functions whose arguments have their zeros normalized too. For the others, see [`nan_arguments`].
const COMPARING: [&str; 9] = [
    "greatest",
    "least",
    "nullif",
    "array_sort",
    "array_min",
    "array_max",
    "array_distinct",
    "array_has",
    "array_position",
];

/// DataFusion's physical planner, after normalizing the floats that a plan compares and guarding calls that can fail.
#[derive(Debug)]
pub struct CompareFloats;

impl CompareFloats {
    /// Does to an optimized plan what this planner does before DataFusion's, for another physical planner.
    pub fn rewrite(plan: &LogicalPlan) -> DfResult<LogicalPlan> {
        let plan = plan
            .clone()
            .dyn_transform_up_with_subqueries(|node| normalize_node(node)?.transform_data(flatten_counted))
            .data()?;
        plan.dyn_transform_up_with_subqueries(guard_node).data()
    }

    /// Normalizes the floats that an expression compares, for one that is evaluated outside a plan.
    pub fn rewrite_expression(expr: Expr, inputs: &DFSchema) -> DfResult<Expr> {
        expr.transform_up(|expr| normalize_operands(expr, inputs)).data()
    }

    async fn plan_query(&self, plan: &LogicalPlan, session: &dyn Session) -> DfResult<Arc<dyn ExecutionPlan>> {
        DefaultPhysicalPlanner::default().create_physical_plan(&Self::rewrite(plan)?, session).await
    }
}

impl QueryPlanner for CompareFloats {
    async_method! {
        fn create_physical_plan<'a, 'b>(
            self: &CompareFloats,
            plan: &'a LogicalPlan,
            session: &'b dyn Session,
        ) -> DfResult<Arc<dyn ExecutionPlan>> = CompareFloats::plan_query
    }
}

fn normalize_node(mut node: LogicalPlan) -> DfResult<Transformed<LogicalPlan>> {
    match &mut node {
        LogicalPlan::TableScan(scan) => normalize_scan_filters(scan)?,
        LogicalPlan::RecursiveQuery(query) if query.is_distinct => {
            normalize_columns(&mut query.static_term)?;
            normalize_columns(&mut query.recursive_term)?;
        }
        _ => {}
    }
    normalize_all(node_keys(&mut node));
    if normalize_all(join_keys(&mut node).into_iter().flatten())
        && let LogicalPlan::Join(join) = &mut node
    {
        // The physical planner finds a computed key by its name, in which columns are qualified.
        for (left, right) in &mut join.on {
            *left = normalize_col(std::mem::take(left), &join.left)?;
            *right = normalize_col(std::mem::take(right), &join.right)?;
        }
    }
    if let LogicalPlan::Aggregate(aggregate) = &mut node {
        let inputs = Arc::clone(aggregate.input.schema());
        let named = |mut key: Expr| {
            let name = NamePreserver::new_for_projection().save(&key);
            normalize_all([Operand::new(&mut key, &inputs)]);
            Ok(Transformed::yes(name.restore(key)))
        };
        for group in &mut aggregate.group_expr {
            *group = match std::mem::take(group) {
                set @ Expr::GroupingSet(_) => set.map_children(named)?.data,
                key => named(key)?.data,
            };
        }
    }
    Ok(Transformed::yes(rewrite_node(node, normalize_operands)?.data))
}

/// A scan evaluates its filters on the values of partitions. Filters that compute no float stay plain.
fn normalize_scan_filters(scan: &mut TableScan) -> DfResult<()> {
    if scan.filters.is_empty() {
        return Ok(());
    }
    let columns = DFSchema::try_from_qualified_schema(scan.table_name.clone(), &scan.source.schema())?;
    let computes_float = |expr: &Expr| {
        let computes = match expr {
            Expr::BinaryExpr(binary) => binary.op.is_numerical_operators(),
            Expr::ScalarFunction(call) => call.name() != "get_field",
            other => matches!(other, Expr::Negative(_)),
        };
        Ok(computes && expr.get_type(&columns).is_ok_and(|of| of.is_floating()))
    };
    for filter in &mut scan.filters {
        if filter.exists(computes_float)? {
            *filter = CompareFloats::rewrite_expression(std::mem::take(filter), &columns)?;
        }
    }
    Ok(())
}

/// Normalizes all columns of rows that are compared as a whole.
fn normalize_columns(rows: &mut Arc<LogicalPlan>) -> DfResult<()> {
    let mut columns = Vec::new();
    let mut is_changed = false;
    for (table, field) in rows.schema().iter() {
        let mut column = Expr::from((table, field));
        if has_float_leaf(field.data_type()) {
            column = normalize().call(vec![column]).alias_qualified(table.cloned(), field.name());
            is_changed = true;
        }
        columns.push(column);
    }
    if is_changed {
        *rows = Arc::new(LogicalPlan::Projection(Projection::try_new(columns, Arc::clone(rows))?));
    }
    Ok(())
}

fn normalize_operands(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let mut is_changed = normalize_all(keys(&mut expr, inputs));
    if !tests_for_plain_number(&expr) {
        is_changed |= normalize_all(compared(&mut expr, inputs));
    }
    if let Expr::ScalarFunction(call) = &mut expr
        && COMPARING.contains(&call.name())
    {
        is_changed |= normalize_all(call.args.iter_mut().map(|arg| Operand::new(arg, inputs)));
    } else {
        for argument in nan_arguments(&mut expr, inputs) {
            normalize_operand(argument, Zeros::Kept);
            is_changed = true;
        }
    }
    Ok(Transformed::new_transformed(expr, is_changed))
}

/// Whether an expression tests equality with a number that has one form. A Bloom filter can answer that.
fn tests_for_plain_number(expr: &Expr) -> bool {
    let Expr::BinaryExpr(BinaryExpr { op: Operator::Eq | Operator::NotEq, right, .. }) = expr else { return false };
    matches!(right.as_literal(), Some(ScalarValue::Float64(Some(number))) if number.is_normal())
}

fn normalize_all<'a>(operands: impl IntoIterator<Item = Operand<'a>>) -> bool {
    let mut is_changed = false;
    for operand in operands.into_iter().filter(|operand| has_float_leaf(&operand.of)) {
        normalize_operand(operand, Zeros::Normalized);
        is_changed = true;
    }
    is_changed
}

#[derive(Clone, Copy, PartialEq)]
enum Zeros {
    Kept,
    Normalized,
}

fn normalize_operand(mut operand: Operand, zeros: Zeros) {
    match without_alias(operand.expr) {
        // A constant stays one, so that a list of them is still searched as a set.
        Expr::Literal(value, metadata) if let Ok(normal) = normalize_literal(value, zeros) => {
            *operand.expr = Expr::Literal(normal, metadata.clone());
        }
        Expr::ScalarFunction(call) if call.name() == "comparable" => {}
        _ => {
            let function = if zeros == Zeros::Kept { normalize_nan() } else { normalize() };
            operand.wrap(|float| function.call(vec![float.unalias()]));
        }
    }
}

fn normalize_literal(value: &ScalarValue, zeros: Zeros) -> DfResult<ScalarValue> {
    let values = value.to_array()?;
    let normal = if zeros == Zeros::Kept { normalize_nans(&values) } else { normalize_nans_and_zeros(&values) };
    ScalarValue::try_from_array(&normal?, 0)
}
