//! Reads texts as values, as PostgreSQL does. A literal in quotes takes the type of the operand that it meets.
//!
//! ```text
//! before:  at > '2026-01-01 10:00+02',  at + '1 day'
//! after:   at > '2026-01-01 10:00:00',  at + CAST('1 day' AS INTERVAL)
//! ```

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, IntervalUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator, cast, lit};
use shoal_sql::postgres::{ColumnType, array_elements, respelled_time};

use super::functions;
use super::typed_rewrites::TypeOf;

/// The function that respells a text for the type with a given OID.
pub(crate) const TIME_TEXT: &str = "pg_time_text";

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// Prepares a text for a cast to a date, a timestamp or an interval.
pub(super) fn respell_time(text: &mut Expr, to: &DataType) {
    let to = ColumnType::of_arrow(to).base;
    match literal_text(text).map(|it| respelled_time(it, to)) {
        Some(Some(respelled)) => *text = lit(respelled),
        Some(None) => {}
        None => *text = functions::named(TIME_TEXT).call(vec![std::mem::take(text), lit(to.oid.to_string())]),
    }
}

/// Types the literals among operands that are compared, or of which one is chosen.
pub(super) fn type_literals(operands: Vec<&mut Expr>, type_of: TypeOf<'_>) {
    let is_untyped = |it: &&mut Expr| literal_text(it).is_some() || matches!(it, Expr::Placeholder(_));
    let (literals, others): (Vec<_>, Vec<_>) = operands.into_iter().partition(is_untyped);
    if literals.is_empty() {
        return;
    }
    let breadth = |of: &DataType| {
        (of.is_string(), of.is_floating(), of.primitive_width(), matches!(of, DataType::Timestamp(_, Some(_))))
    };
    if let Some(to) = others.iter().map(|it| type_of(it)).filter(|of| !of.is_null()).max_by_key(breadth) {
        literals.into_iter().for_each(|literal| read_as(literal, &to));
    }
}

/// Types the literal in a sum, a difference, a product or a quotient.
pub(super) fn type_operand(BinaryExpr { left, op, right }: &mut BinaryExpr, type_of: TypeOf<'_>) {
    let (literal, other) = match (literal_text(left), literal_text(right)) {
        (Some(_), None) => (left, right),
        (None, Some(_)) => (right, left),
        _ => return,
    };
    match (type_of(other), op) {
        (DataType::Timestamp(..), Operator::Plus) => read_as(literal, &INTERVAL),
        (of @ (DataType::Timestamp(..) | DataType::Date32), Operator::Minus) => {
            respell_time(literal, &of);
            **literal = cast(std::mem::take(&mut **literal), of);
        }
        // DataFusion's own quotient of decimals would lose digits.
        (of, op) if of.is_numeric() && !(of.is_decimal() && *op == Operator::Divide) => read_as(literal, &of),
        _ => {}
    }
}

fn read_as(literal: &mut Expr, to: &DataType) {
    let text = literal_text(literal).unwrap_or_default();
    let to = match to {
        // These are converted later, with the unit that they need.
        DataType::Timestamp(..) | DataType::Date32 if !text.is_empty() => return respell_time(literal, to),
        DataType::Interval(_) | DataType::Duration(_) if !text.is_empty() => {
            respell_time(literal, to);
            INTERVAL
        }
        DataType::List(_) => {
            let Some(elements) = array_elements(text) else { return };
            let elements: Vec<_> = elements.into_iter().map(ScalarValue::Utf8).collect();
            *literal = lit(ScalarValue::List(ScalarValue::new_list_nullable(&elements, &DataType::Utf8)));
            to.clone()
        }
        DataType::Decimal128(..) if !text.contains(['e', 'E']) => {
            let places = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
            DataType::Decimal128(DECIMAL128_MAX_PRECISION, i8::try_from(places).unwrap_or(i8::MAX))
        }
        _ if to.is_integer() || to.is_floating() || *to == DataType::Boolean => to.clone(),
        _ => return,
    };
    *literal = cast(std::mem::take(literal), to);
}

fn literal_text(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}
