//! Makes `INTERSECT ALL` and `EXCEPT ALL` count duplicate rows.
//!
//! ```text
//! before:  LeftSemi Join: a.x = b.x
//! after:   LeftSemi Join: a.x = b.x, __copy_left = __copy_right
//!            a, with row_number() OVER (PARTITION BY x) AS __copy_left
//!            b, with row_number() OVER (PARTITION BY x) AS __copy_right
//! ```
//!
//! DataFusion plans both as a semi or anti join, which keeps every copy of a row or none
//! (apache/datafusion#12955). This rule numbers the copies on both sides and joins on the number
//! too, so the second copy on the left matches the second on the right.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, JoinType, NullEquality, Result as DfResult};
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, Join, LogicalPlan, LogicalPlanBuilder, WindowFunctionDefinition,
};
use shoal_arrow::walk::WalkPlan;

const COPY: [&str; 2] = ["__copy_left", "__copy_right"];

pub(super) fn analyze(plan: LogicalPlan) -> DfResult<LogicalPlan> {
    plan.dyn_transform_up_with_subqueries(|node| match node {
        LogicalPlan::Join(join) if is_multiset(&join) => Ok(Transformed::yes(number_duplicates(join)?)),
        other => Ok(Transformed::no(other)),
    })
    .data()
}

/// Whether a join implements a set operation with ALL. Without ALL the left side is distinct, and
/// an explicit join never treats NULLs as equal.
fn is_multiset(join: &Join) -> bool {
    matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && join.null_equality == NullEquality::NullEqualsNull
        && join.filter.is_none()
        && !matches!(join.left.as_ref(), LogicalPlan::Distinct(_))
}

fn number_duplicates(join: Join) -> DfResult<LogicalPlan> {
    let columns: Vec<Expr> = join.left.schema().columns().into_iter().map(Expr::Column).collect();
    let [left, right] = [(join.left, COPY[0]), (join.right, COPY[1])].map(|(side, copy)| {
        let all = side.schema().columns().into_iter().map(Expr::Column).collect();
        let number = WindowFunction::new(WindowFunctionDefinition::WindowUDF(row_number_udwf()), vec![]);
        let number = Expr::from(number).partition_by(all).build()?;
        let name = number.schema_name().to_string();
        let mut numbered: Vec<Expr> = side.schema().columns().into_iter().map(Expr::Column).collect();
        numbered.push(Expr::Column(Column::new_unqualified(name)).alias(copy));
        LogicalPlanBuilder::from(Arc::unwrap_or_clone(side)).window([number])?.project(numbered)?.build()
    });
    let mut keys: (Vec<Column>, Vec<Column>) = join
        .on
        .iter()
        .filter_map(|(left, right)| Some((left.try_as_col()?.clone(), right.try_as_col()?.clone())))
        .unzip();
    keys.0.push(Column::new_unqualified(COPY[0]));
    keys.1.push(Column::new_unqualified(COPY[1]));
    LogicalPlanBuilder::from(left?)
        .join_detailed(right?, join.join_type, keys, None, NullEquality::NullEqualsNull)?
        .project(columns)?
        .build()
}
