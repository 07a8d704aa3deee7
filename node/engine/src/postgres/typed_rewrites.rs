//! Plans the expressions that the dialect has marked, now that their types are known.
//!
//! ```text
//! before:  (at <postgres Text> NULL),  (name <postgres Text> NULL)
//! after:   pg_text(at),                name
//! ```

use arrow::datatypes::{DataType, IntervalUnit, TimeUnit};
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::functions::encoding::expr_fn::decode;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_sql::postgres::{ColumnType, TypedRewrite, array_elements};

use super::{functions, output_text};

/// Holds any integer.
const WHOLE_NUMERIC: DataType = DataType::Decimal128(20, 0);

#[derive(Debug)]
pub(super) struct TypedRewritePlanner;

impl ExprPlanner for TypedRewritePlanner {
    fn plan_binary_op(&self, marked: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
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
    match (rewrite, type_of(&expr), expr) {
        (Text | Output, of, expr) if output_text::differs(&of) => as_text(expr),
        (Output, DataType::Boolean, expr) => as_text(expr),
        (Concatenated, _, Expr::BinaryExpr(mut both)) => {
            for side in [&mut both.left, &mut both.right] {
                let of = type_of(side);
                if of.is_floating() || of.is_temporal() {
                    **side = as_text(std::mem::take(side.as_mut()));
                }
            }
            Expr::BinaryExpr(both)
        }
        (Numeric, _, Expr::Cast(given)) => match type_of(&given.expr) {
            DataType::Decimal128(..) => *given.expr,
            of if of.is_integer() => cast(*given.expr, WHOLE_NUMERIC),
            _ => Expr::Cast(given),
        },
        (ShiftedTime, DataType::Date32, expr) => cast(expr, DataType::Timestamp(TimeUnit::Microsecond, None)),
        (SeriesBound, of, expr) if of.is_integer() && of != DataType::Int64 => cast(expr, DataType::Int64),
        (Choice, _, mut choice) => {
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
                    DataType::List(_) => *text = read("pg_array_as_json"),
                    _ if output_text::is_bytes(&to) => *text = decode(read("pg_bytes_as_hex"), lit("hex")),
                    _ => {}
                }
            }
            Expr::ScalarFunction(call)
        }
        (Comparison, _, Expr::BinaryExpr(mut both)) => {
            let text = both.right.as_literal().and_then(|value| value.try_as_str()?);
            match (type_of(&both.left), text, text.and_then(array_elements)) {
                (DataType::Boolean, Some(text), _) => *both.right = cast(lit(text), DataType::Boolean),
                (list @ DataType::List(_), _, Some(elements)) => {
                    let elements: Vec<_> = elements.into_iter().map(ScalarValue::Utf8).collect();
                    *both.right =
                        cast(lit(ScalarValue::List(ScalarValue::new_list_nullable(&elements, &DataType::Utf8))), list);
                }
                _ => {}
            }
            Expr::BinaryExpr(both)
        }
        (.., expr) => expr,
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
