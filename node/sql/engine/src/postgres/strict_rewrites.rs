//! Plans the expressions that have a [`StrictRewrite`], where Shoal's own dialect gives another value.
//!
//! ```text
//! before:  weight / 0,                       ln(n),                    list[i]
//! after:   float_divide_or_fail(weight, 0),  ln(argument_or_fail(n)),  list[subscript(i)]
//! ```

use std::mem::take;
use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, cast, lit};
use shoal_arrow::walk::Walk;
use shoal_sql::postgres::{BARE_NUMERIC, FLOAT_NUMERIC, StrictRewrite};

use super::declared_values::{JSON, JSONB};
use super::floats::{ARGUMENT, LOG_BASE, PARTIAL_FUNCTIONS, POWER, ROUND, kernel_of};
use super::kernel::Kernel;
use super::lost_digits::with_all_digits;
use super::numerics::{DIGITS, WHOLE_NUMERIC};
use super::typed_rewrites::TypeOf;

/// The type of the seconds that `extract` gives.
const SECONDS: DataType = DataType::Decimal128(21, 6);

/// Makes 0 of a negative subscript. Both lie before the first item, but DataFusion would count from the end.
pub(super) const SUBSCRIPT: Kernel = Kernel {
    name: "__subscript",
    arguments: 1,
    gives: |_| DataType::Int64,
    compute: |args| {
        let positions = arrow::compute::cast(&args[0], &DataType::Int64)?;
        Ok(Arc::new(positions.as_primitive::<Int64Type>().unary::<_, Int64Type>(|at| at.max(0))))
    },
};

pub(super) fn plan(rewrite: StrictRewrite, expr: Expr, type_of: TypeOf<'_>) -> Expr {
    use StrictRewrite::*;
    match (rewrite, expr) {
        (Checked, expr) => checked(expr, type_of),
        (Lossless | BeforeRounding, Expr::Cast(given)) if *given.field.data_type() == BARE_NUMERIC => {
            let is_float = matches!(&*given.expr, Expr::ScalarFunction(call) if call.name() == DIGITS);
            let from = type_of(&given.expr);
            // A quotient has no last digit, and PostgreSQL's is no longer than this.
            if rewrite == BeforeRounding || shoal_optimizer::is_quotient(&from) {
                return cast(*given.expr, FLOAT_NUMERIC);
            }
            let to = if is_float || from.is_decimal() { FLOAT_NUMERIC } else { BARE_NUMERIC };
            cast(with_all_digits(*given.expr, &to, None), to)
        }
        (Json, text) => JSON.call([text]),
        (Jsonb, text) => JSONB.call([text]),
        (Integer, number) if type_of(&number) == DataType::Int64 => cast(number, DataType::Int32),
        (Averaged, number) if type_of(&number).is_integer() => cast(number, WHOLE_NUMERIC),
        (Extracted, seconds) if type_of(&seconds).is_floating() => cast(seconds, SECONDS),
        (Exponent, number) => match number {
            Expr::Literal(ScalarValue::Float64(Some(value)), _) => as_decimal(value).unwrap_or(number),
            _ => number,
        },
        (Lossless | BeforeRounding | Integer | Averaged | Extracted, expr) => expr,
    }
}

fn checked(expr: Expr, type_of: TypeOf<'_>) -> Expr {
    match expr {
        Expr::BinaryExpr(both) => {
            let types = [&both.left, &both.right].map(|side| type_of(side));
            let is_float = types.iter().all(DataType::is_numeric) && types.iter().any(DataType::is_floating);
            match kernel_of(both.op).filter(|_| is_float) {
                Some(kernel) => kernel.call([*both.left, *both.right].map(|side| as_float(side, type_of))),
                None => Expr::BinaryExpr(both),
            }
        }
        Expr::Cast(mut given) if given.field.data_type().is_integer() && is_true_float(&given.expr, type_of) => {
            *given.expr = ROUND.call([take(&mut *given.expr)]);
            Expr::Cast(given)
        }
        Expr::ScalarFunction(call) => checked_call(call, type_of),
        other => other,
    }
}

fn checked_call(mut call: ScalarFunction, type_of: TypeOf<'_>) -> Expr {
    let function = Arc::clone(&call.func);
    let are_numbers = call.args.iter().all(|argument| type_of(argument).is_numeric());
    let is_float = || type_of(&Expr::ScalarFunction(call.clone())).is_floating();
    let is_float_power = function.name() == "power" && are_numbers && is_float();
    match (function.name(), &mut call.args[..]) {
        ("round", [value]) if is_true_float(value, type_of) => return ROUND.call([take(value)]),
        (_, [base, exponent]) if is_float_power => {
            return POWER.call([base, exponent].map(|number| cast(take(number), DataType::Float64)));
        }
        ("array_element" | "array_slice", [list, positions @ ..]) => {
            *list = checked_list(take(list), type_of);
            for position in positions.iter_mut().take(2).filter(|position| type_of(position).is_integer()) {
                *position = SUBSCRIPT.call([take(position)]);
            }
        }
        (name, [bases @ .., value]) if are_numbers && PARTIAL_FUNCTIONS.contains(&name) => {
            *value = ARGUMENT.call([take(value), lit(name)]);
            bases.iter_mut().for_each(|base| *base = ARGUMENT.call([take(base), lit(LOG_BASE)]));
        }
        _ => {}
    }
    Expr::ScalarFunction(call)
}

/// Reaches the earlier subscripts of a chain such as `grid[i][j]`.
fn checked_list(list: Expr, type_of: TypeOf<'_>) -> Expr {
    match list {
        Expr::ScalarFunction(call) if call.name() == "array_element" => checked_call(call, type_of),
        other => other,
    }
}

/// Whether PostgreSQL has a float too. It has a `numeric` for a quotient of decimals, and for literals such as `2.5`.
fn is_true_float(number: &Expr, type_of: TypeOf<'_>) -> bool {
    let has = |is_it: fn(&Expr) -> bool| number.exists(|part| Ok(is_it(part))).unwrap_or(false);
    let is_numeric_constant = has(|part| matches!(part, Expr::Literal(ScalarValue::Float64(_), _)))
        && !has(|part| match part {
            Expr::Cast(given) => given.field.data_type().is_floating(),
            _ => matches!(part, Expr::Column(_) | Expr::OuterReferenceColumn(..) | Expr::ScalarSubquery(_)),
        });
    let is_of_decimals = matches!(number, Expr::ScalarFunction(call) if call.name() == "quotient");
    type_of(number).is_floating() && !is_numeric_constant && !is_of_decimals
}

fn as_float(number: Expr, type_of: TypeOf<'_>) -> Expr {
    if type_of(&number).is_floating() { number } else { cast(number, DataType::Float64) }
}

/// Returns a literal with an exponent as a decimal, if that leaves room to compute with it.
fn as_decimal(value: f64) -> Option<Expr> {
    const DIGITS_MAX: usize = 20;
    let text = value.to_string();
    let places = text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    (1..=DIGITS_MAX).contains(&digits).then(|| cast(lit(text), DataType::Decimal128(digits as u8, places as i8)))
}
