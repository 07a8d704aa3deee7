//! Prepares the values that a statement gives to a column.

use datafusion::sql::sqlparser::ast::{Expr, UnaryOperator, Value};

use super::tree::text;

/// The decimal digits that a DOUBLE always keeps.
const DOUBLE_DIGITS: usize = 15;

/// Turns DEFAULT into NULL, every column's default. Numbers that would lose digits as DOUBLE become texts,
/// which the writer converts to the column's own type.
pub(super) fn prepare_values(mut values: Vec<&mut Expr>) {
    for value in &mut values {
        if matches!(value, Expr::Identifier(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"))
        {
            **value = text(None);
        }
    }
    let numbers: Vec<Option<String>> = values.iter().map(|value| number(value)).collect();
    let is_null = |value: &Expr| matches!(value, Expr::Value(value) if value.value == Value::Null);
    let are_numbers = values.iter().zip(&numbers).all(|(value, number)| number.is_some() || is_null(value));
    let is_long = |number: &String| number.chars().filter(char::is_ascii_digit).count() > DOUBLE_DIGITS;
    let is_double = |number: &String| number.parse::<i64>().is_err();
    if are_numbers && numbers.iter().flatten().any(is_long) && numbers.iter().flatten().any(is_double) {
        values.into_iter().zip(numbers).for_each(|(value, number)| *value = text(number.as_deref()));
    }
}

fn number(value: &Expr) -> Option<String> {
    match value {
        Expr::Value(value) => match &value.value {
            Value::Number(digits, _) => Some(digits.replace('_', "")),
            _ => None,
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } if matches!(**expr, Expr::Value(_)) => {
            number(expr).map(|digits| format!("-{digits}"))
        }
        _ => None,
    }
}
