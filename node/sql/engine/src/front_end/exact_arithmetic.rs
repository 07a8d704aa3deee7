//! Chooses the types in which the results of exact arithmetic leave a query.
//!
//! ```text
//! within:  net / 100 is a decimal with 38 places,  rank - 1 is a BIGINT
//! answer:  a DOUBLE,                               a BIGINT
//! ```
//!
//! An answer has the types that the query has without its [marks](shoal_sql::mark_exact_arithmetic), but integers stay
//! integers. In a materialized view of an earlier release they do not: `rank - 1` is a DECIMAL there.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::{Column, DFSchema, DFSchemaRef, Result as DfResult};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, LogicalPlanBuilder, cast};
use shoal_optimizer::{STORED_QUOTIENT_SCALE, convert_types, exact_digits, is_quotient, without_alias};
use shoal_sql::postgres::BARE_NUMERIC;
use shoal_types::PlannerVersion;

use crate::postgres::WHOLE_NUMERIC;
use crate::session::pool::settle_types;

/// A table holds a quotient in this type.
const LONG_NUMERIC: DataType = DataType::Decimal128(DECIMAL128_MAX_PRECISION, STORED_QUOTIENT_SCALE);

/// What becomes of the quotients among the columns of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quotients {
    Floats,
    /// The session has asked for them as `numeric`.
    Shown,
    /// They are converted to the columns of a table.
    Assigned,
    /// They become the columns of a new table.
    Created,
}

/// Returns the `exact` plan with the types of the `plain` one, where those hold its values; or the one that is valid.
pub(super) fn with_plain_types(
    exact: DfResult<LogicalPlan>,
    plain: DfResult<LogicalPlan>,
    quotients: Quotients,
    version: PlannerVersion,
    session: &SessionState,
) -> DfResult<LogicalPlan> {
    let (exact, plain) = match (exact, plain) {
        (Ok(exact), Ok(plain)) if exact != plain => (exact, plain),
        (Ok(exact), _) => return Ok(exact),
        (_, plain) => return plain,
    };
    let (types, plain_types) = match [&exact, &plain].map(|plan| settled_schema(plan, session)) {
        [Some(types), Some(plain_types)] => (types, plain_types),
        [None, Some(_)] => return Ok(plain),
        [Some(_), None] => return Ok(exact),
        [None, None] => (Arc::clone(exact.schema()), Arc::clone(plain.schema())),
    };
    with_types(exact, &types, |at, of| match (plain_types.fields().get(at)?.data_type(), quotients) {
        (_, Quotients::Shown) if is_quotient(of) => Some(LONG_NUMERIC),
        (_, Quotients::Assigned | Quotients::Created) if is_quotient(of) => None,
        _ if of.is_integer() && version >= PlannerVersion::CommonTypes => None,
        (to, _) => (*to != DataType::UInt64 && !(of.is_decimal() && to.is_decimal())).then(|| to.clone()),
    })
}

/// Only DataFusion's analyzer settles the types of a UNION or a CASE.
fn settled_schema(plan: &LogicalPlan, session: &SessionState) -> Option<DFSchemaRef> {
    settle_types(session, plan.clone()).ok().map(|plan| Arc::clone(plan.schema()))
}

/// Gives each `numeric` of a new table that has no declared scale the places that later rows may need.
pub(super) fn with_bare_numerics(plan: LogicalPlan, session: &SessionState) -> DfResult<LogicalPlan> {
    let types = settled_schema(&plan, session).unwrap_or_else(|| Arc::clone(plan.schema()));
    with_types(plan.clone(), &types, |at, of| match (of, exact_digits(of), exact_digits(&BARE_NUMERIC)) {
        (DataType::Decimal256(..), ..) => Some(LONG_NUMERIC),
        // Such whole numbers may need all of their digits.
        (DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0), ..) => None,
        (DataType::Decimal128(..), Some((_, places)), Some((_, bare))) if !is_declared(&plan, at) => {
            let long = DataType::Decimal128(DECIMAL128_MAX_PRECISION, places.max(STORED_QUOTIENT_SCALE));
            Some(if places <= bare { BARE_NUMERIC } else { long })
        }
        _ => None,
    })
}

fn with_types(
    plan: LogicalPlan,
    types: &DFSchema,
    wanted: impl Fn(usize, &DataType) -> Option<DataType>,
) -> DfResult<LogicalPlan> {
    let mut columns = Vec::with_capacity(types.fields().len());
    for (at, (column, of)) in plan.schema().columns().into_iter().zip(types.fields()).enumerate() {
        columns.push(match wanted(at, of.data_type()).filter(|to| to != of.data_type()) {
            Some(to) => cast(Expr::Column(column.clone()), to).alias_qualified(column.relation, column.name),
            None => Expr::Column(column),
        });
    }
    if columns.iter().all(|column| matches!(column, Expr::Column(_))) {
        return Ok(plan);
    }
    convert_types(LogicalPlanBuilder::from(plan).project(columns)?.build()?)
}

/// Whether a column is that of a table, or has been cast to a `numeric` with a precision.
fn is_declared(plan: &LogicalPlan, at: usize) -> bool {
    let of_input = |column: &Column| {
        let mut inputs = plan.inputs().into_iter();
        inputs.any(|input| input.schema().maybe_index_of_column(column).is_some_and(|at| is_declared(input, at)))
    };
    let of_expr = |expr: &Expr| match without_alias(expr) {
        Expr::Column(column) => of_input(column),
        // The dialect types its literals, whole numbers and rounded ones by such casts.
        Expr::Cast(given) => {
            let is_rounded =
                matches!(&*given.expr, Expr::ScalarFunction(call) if matches!(call.name(), "round" | "trunc"));
            let (to, text) = (given.field.data_type(), given.expr.as_literal().and_then(|it| it.try_as_str()));
            let is_widest = exact_digits(to).is_some_and(|(digits, _)| digits == DECIMAL128_MAX_PRECISION);
            text.is_none() && *to != WHOLE_NUMERIC && !(is_rounded && is_widest)
        }
        _ => false,
    };
    match plan {
        LogicalPlan::TableScan(_) => true,
        LogicalPlan::Projection(projection) => projection.expr.get(at).is_some_and(of_expr),
        LogicalPlan::Distinct(Distinct::On(distinct)) => distinct.select_expr.get(at).is_some_and(of_expr),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            plan.inputs().iter().all(|input| is_declared(input, at))
        }
        _ => of_input(&plan.schema().qualified_field(at).into()),
    }
}
