//! Keeps the digits of a number that meets a DECIMAL. Elsewhere a number with a point is a DOUBLE.
//!
//! ```text
//! before:  CAST(1.255 AS DECIMAL(8, 2)),   total = 1000000000000000000.19
//! after:   CAST('1.255' AS DECIMAL(8, 2)), total = CAST('1000000000000000000.19' AS DECIMAL(21, 2))
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, ExactNumberInfo, Expr, UnaryOperator, Value};

use crate::table_statement::{cast, text};
use crate::walk::rewrite_expressions;

/// A DOUBLE prints with at most this many digits. A number with more was not written from one.
const DOUBLE_DIGITS_MAX: usize = 17;

const DECIMAL_DIGITS_MAX: usize = 38;

pub(super) fn desugar(statement: &mut Statement) {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement, |expr| match expr {
        Expr::Cast { expr, data_type: DataType::Decimal(_) | DataType::Numeric(_), .. } => {
            if let Some(number) = number_literal(expr).filter(|number| !number.contains(['e', 'E'])) {
                **expr = text(Some(&number));
            }
        }
        Expr::BinaryOp { left, op: Eq | NotEq | Lt | LtEq | Gt | GtEq, right }
        | Expr::Between { low: left, high: right, .. } => [left, right].into_iter().for_each(|side| keep_long(side)),
        Expr::InList { list, .. } => list.iter_mut().for_each(keep_long),
        _ => {}
    });
}

fn keep_long(expr: &mut Expr) {
    let digits = |number: String| number.replace(['-', '.'], "").trim_matches('0').len();
    if with_point(expr).is_some_and(|number| digits(number) > DOUBLE_DIGITS_MAX) {
        as_decimal(expr);
    }
}

/// Makes a DECIMAL of a literal with a point, if one can hold it.
pub(crate) fn as_decimal(expr: &mut Expr) {
    let Some(number) = with_point(expr) else { return };
    let Some((whole, fraction)) = number.trim_start_matches('-').split_once('.') else { return };
    let digits = whole.len() + fraction.len();
    if digits <= DECIMAL_DIGITS_MAX {
        let exact = ExactNumberInfo::PrecisionAndScale(digits as u64, fraction.len() as i64);
        *expr = cast(text(Some(&number)), DataType::Decimal(exact));
    }
}

pub(crate) fn with_point(expr: &Expr) -> Option<String> {
    number_literal(expr).filter(|number| number.contains('.') && !number.contains(['e', 'E']))
}

/// Returns a literal such as `-1.25` as it was written.
pub(crate) fn number_literal(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Value(value) => match &value.value {
            Value::Number(digits, _) => Some(digits.replace('_', "")),
            _ => None,
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } if matches!(**expr, Expr::Value(_)) => {
            number_literal(expr).map(|digits| format!("-{digits}"))
        }
        _ => None,
    }
}
