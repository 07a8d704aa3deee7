//! Plans the expressions that the dialect has marked, now that their types are known.
//!
//! ```text
//! before:  (at <postgres Text> NULL),  (name <postgres Text> NULL)
//! after:   pg_text(at),                name
//! ```

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::functions::encoding::expr_fn::decode;
use datafusion::functions_nested::expr_fn::array_compact;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_arrow::function_names::{JSON_CONTAINS, JSON_DELETE};
use shoal_optimizer::UTC;
use shoal_sql::postgres::{BARE_NUMERIC, ColumnType, StrictRewrite, TypedRewrite, is_bare_numeric};
use shoal_tables::json::documents;

use super::lost_digits::with_all_digits;
use super::numerics::{WHOLE_NUMERIC, approximate, average, cast_to_numeric, product, quotient, rounded};
use super::text_input::{respell_time, type_literals, type_operand};
use super::{functions, output_text, strict_rewrites};

/// Tells the type of an expression, or that of NULL if it has none.
pub(super) type TypeOf<'a> = &'a dyn Fn(&Expr) -> DataType;

#[derive(Debug)]
pub(super) struct TypedRewritePlanner;

impl ExprPlanner for TypedRewritePlanner {
    fn plan_binary_op(&self, marked: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if let Some(rewrite) = StrictRewrite::of_operator(&marked.op) {
            let type_of = |expr: &Expr| expr.get_type(schema).unwrap_or(DataType::Null);
            return Ok(PlannerResult::Planned(strict_rewrites::plan(rewrite, marked.left, &type_of)));
        }
        Ok(match TypedRewrite::of_operator(&marked.op) {
            Some(rewrite) => PlannerResult::Planned(plan(rewrite, marked.left, schema)),
            None => PlannerResult::Original(with_interval_parameter(marked, schema)),
        })
    }
}

/// A parameter that is added to a timestamp is an interval. DataFusion would take it for a timestamp.
fn with_interval_parameter(mut sum: RawBinaryExpr, schema: &DFSchema) -> RawBinaryExpr {
    if let (BinaryOperator::Plus, Expr::Placeholder(_)) = (&sum.op, &sum.right)
        && let Ok(DataType::Timestamp(..)) = sum.left.get_type(schema)
    {
        sum.right = cast(sum.right, DataType::Interval(IntervalUnit::MonthDayNano));
    }
    sum
}

fn plan(rewrite: TypedRewrite, expr: Expr, schema: &DFSchema) -> Expr {
    use TypedRewrite::*;
    // An expression without a type is reported later.
    let type_of = |expr: &Expr| expr.get_type(schema).unwrap_or(DataType::Null);
    let as_text = |expr| output_text::function().call(vec![expr]);
    let mut expr = expr;
    let inexact = match (rewrite, &mut expr) {
        (Text | Output | Float, value) => vec![value],
        (Concatenated, Expr::BinaryExpr(both)) => vec![both.left.as_mut(), both.right.as_mut()],
        (Inexact, Expr::ScalarFunction(call)) => call.args.iter_mut().collect(),
        (Inexact, Expr::AggregateFunction(call)) => call.params.args.iter_mut().collect(),
        (Inexact, Expr::WindowFunction(call)) => call.params.args.iter_mut().collect(),
        _ => Vec::new(),
    };
    inexact.into_iter().for_each(|value| approximate(value, &type_of));
    match (rewrite, type_of(&expr), expr) {
        (Exact, _, computed) => {
            let exact = match &computed {
                Expr::BinaryExpr(both) if both.op == Operator::Multiply => product(&both.left, &both.right, &type_of),
                Expr::BinaryExpr(both) if both.op == Operator::Divide => quotient(&both.left, &both.right, &type_of),
                // A quotient of decimals has been planned as a call.
                Expr::ScalarFunction(call) => match &call.args[..] {
                    [above, below] => quotient(above, below, &type_of),
                    _ => None,
                },
                call => average(call, &type_of),
            };
            exact.unwrap_or(computed)
        }
        (Text | Output, of, expr) if output_text::differs(&of) => as_text(expr),
        (Output, DataType::Boolean, expr) => as_text(expr),
        (Concatenated, DataType::List(_), Expr::ScalarFunction(mut call))
            if call.args.len() == 2 && call.args.iter().any(|side| side.as_literal() == Some(&ScalarValue::Null)) =>
        {
            // A bare NULL beside an array is an array, which adds nothing.
            let at = usize::from(call.args[0].as_literal() == Some(&ScalarValue::Null));
            call.args.swap_remove(at)
        }
        (Concatenated, _, Expr::BinaryExpr(mut both)) => {
            for side in [&mut both.left, &mut both.right] {
                let of = type_of(side);
                if of.is_floating() || of.is_temporal() || is_bare_numeric(&of) {
                    **side = as_text(std::mem::take(side.as_mut()));
                }
            }
            Expr::BinaryExpr(both)
        }
        (Numeric, _, Expr::Cast(given)) => match type_of(&given.expr) {
            DataType::Decimal128(..) => *given.expr,
            of if of.is_integer() => cast(*given.expr, WHOLE_NUMERIC),
            _ => cast_to_numeric(*given.expr, BARE_NUMERIC, &type_of),
        },
        (Cast, to, Expr::Cast(given)) if to.is_decimal() => cast_to_numeric(*given.expr, to, &type_of),
        (Cast, to, mut conversion) if to.is_temporal() => {
            let value = match &mut conversion {
                Expr::Cast(given) => Some(given.expr.as_mut()),
                Expr::ScalarFunction(call) => call.args.first_mut(),
                _ => None,
            };
            value.into_iter().filter(|it| type_of(it).is_string()).for_each(|text| respell_time(text, &to));
            conversion
        }
        (Rounded, _, Expr::ScalarFunction(call)) => rounded(call, &type_of),
        (Float, of, expr) if of.is_decimal() => cast(expr, DataType::Float64),
        (Arithmetic, _, Expr::BinaryExpr(both))
            if both.op == Operator::Minus
                && [&both.left, &both.right].iter().all(|side| type_of(side).is_string())
                && both.left.as_literal().is_none() =>
        {
            documents::function(JSON_DELETE).call(vec![*both.left, *both.right])
        }
        (Arithmetic, _, Expr::BinaryExpr(mut both)) => {
            type_operand(&mut both, &type_of);
            let counts_days = [&both.right, &both.left].iter().all(|side| type_of(side) == DataType::Date32);
            if counts_days { cast(Expr::BinaryExpr(both), DataType::Int32) } else { Expr::BinaryExpr(both) }
        }
        (Moment | SeriesBound, DataType::Date32, day) => {
            cast(day, DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into())))
        }
        (Moment, DataType::Timestamp(unit, Some(zone)), moment) if ![UTC, "UTC"].contains(&&*zone) => {
            cast(moment, DataType::Timestamp(unit, Some(UTC.into())))
        }
        (ShiftedTime, DataType::Date32, expr) => cast(expr, DataType::Timestamp(TimeUnit::Microsecond, None)),
        (SeriesBound, of, expr) if of.is_integer() && of != DataType::Int64 => cast(expr, DataType::Int64),
        (Choice, _, mut choice) => {
            type_literals(choices(&mut choice), &type_of);
            let values = choices(&mut choice);
            if values.iter().any(|value| type_of(value).is_floating()) {
                for value in values.into_iter().filter(|value| type_of(value).is_decimal()) {
                    *value = cast(std::mem::take(value), DataType::Float64);
                }
            }
            choice
        }
        (Fractional, of, expr) if of.is_integer() => cast(expr, WHOLE_NUMERIC),
        (Sum, _, sum) if summand(&sum).is_some_and(|it| type_of(it) == DataType::Int64) => cast(sum, WHOLE_NUMERIC),
        // The argument stays in the plan, since it may be the aggregate that makes one row of many.
        (TypeName, of, expr) => {
            let name = ColumnType { typmod: -1, ..ColumnType::of_arrow(&of) }.to_string();
            functions::named("pg_format").call(vec![lit(name), expr.is_null()])
        }
        (Assignment, to, Expr::ScalarFunction(mut call)) => {
            if let Some(text) = call.args.first_mut().filter(|value| type_of(value).is_string()) {
                let read = |function| functions::named(function).call(vec![text.clone()]);
                match to {
                    DataType::List(ref item) if *item.data_type() == BARE_NUMERIC => {
                        *text = with_all_digits(read("pg_array_as_json"), &to, None);
                    }
                    DataType::List(_) => *text = read("pg_array_as_json"),
                    _ if output_text::is_bytes(&to) => *text = decode(read("pg_bytes_as_hex"), lit("hex")),
                    _ if to.is_temporal() => respell_time(text, &to),
                    _ => {}
                }
            } else if let Some(time) = call.args.first_mut().filter(|_| to.is_string())
                && Some(type_of(time)).is_some_and(|of| of.is_temporal() && of != DataType::Date32)
            {
                *time = as_text(std::mem::take(time));
            }
            Expr::ScalarFunction(call)
        }
        (Contains, _, Expr::BinaryExpr(both)) if [&both.left, &both.right].iter().all(|it| type_of(it).is_string()) => {
            let sides = if both.op == Operator::AtArrow { [both.left, both.right] } else { [both.right, both.left] };
            documents::function(JSON_CONTAINS).call(sides.map(|side| *side).into())
        }
        // A NULL is contained in no array.
        (Contains, _, Expr::ScalarFunction(mut call)) if call.name() == "array_has_all" => {
            call.args[0] = array_compact(std::mem::take(&mut call.args[0]));
            Expr::ScalarFunction(call)
        }
        (Comparison, _, mut comparison) => {
            // The planner of times has cast the text beside an interval already.
            if let Expr::BinaryExpr(both) = &mut comparison
                && let Expr::Cast(text) = both.right.as_mut()
                && let (Expr::Literal(..), to @ DataType::Interval(_)) = (text.expr.as_ref(), text.field.data_type())
            {
                respell_time(&mut text.expr, to);
            }
            type_literals(compared(&mut comparison), &type_of);
            comparison
        }
        (.., expr) => expr,
    }
}

fn compared(comparison: &mut Expr) -> Vec<&mut Expr> {
    match comparison {
        Expr::BinaryExpr(both) => vec![&mut both.left, &mut both.right],
        Expr::Between(range) => vec![&mut range.expr, &mut range.low, &mut range.high],
        Expr::InList(within) => within.list.iter_mut().chain([within.expr.as_mut()]).collect(),
        _ => Vec::new(),
    }
}

fn choices(choice: &mut Expr) -> Vec<&mut Expr> {
    match choice {
        Expr::Case(case) => case
            .when_then_expr
            .iter_mut()
            .map(|(_, value)| value.as_mut())
            .chain(case.else_expr.as_deref_mut())
            .collect(),
        Expr::ScalarFunction(call) => call.args.iter_mut().collect(),
        _ => Vec::new(),
    }
}

fn summand(sum: &Expr) -> Option<&Expr> {
    match sum {
        Expr::AggregateFunction(call) => call.params.args.first(),
        Expr::WindowFunction(call) => call.params.args.first(),
        _ => None,
    }
}
