//! Plans quotients, averages and long products of `numeric`, casts to it, `round` and `trunc`.
//!
//! A float becomes a `numeric` by its decimal digits, so 1.005 rounds to 1.01.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::ScalarValue;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{AggregateUDF, Expr, WindowFunctionDefinition, cast};
use shoal_optimizer::{aggregate_function, exact_digits, is_quotient, nearest_double, wide_product, wide_quotient};
use shoal_sql::postgres::is_bare_numeric;

use super::functions;
use super::typed_rewrites::TypeOf;

/// Holds any integer.
pub(crate) const WHOLE_NUMERIC: DataType = DataType::Decimal128(20, 0);

/// The most places that are rounded exactly. Twenty digits remain before the point.
const PLACES_MAX: i8 = 18;

/// From here on a float needs all of its digits for six places.
const ALL_DIGITS_MIN: f64 = 1e9;

/// With more places, a product of 38 digits has too few before the point.
const NARROW_PRODUCT_SCALE_MAX: i8 = 20;

pub(super) const DIGITS: &str = "pg_digits";

/// Writes a float without an exponent, and without the noise behind its fifteenth digit.
pub(super) fn digits(float: &str) -> Option<String> {
    let value: f64 = float.parse().ok()?;
    Some(if value.abs() < ALL_DIGITS_MIN { format!("{value:.14e}").parse().ok()? } else { value }.to_string())
}

pub(super) fn cast_to_numeric(value: Expr, to: DataType, type_of: TypeOf<'_>) -> Expr {
    cast(if type_of(&value).is_floating() { functions::named(DIGITS).call(vec![value]) } else { value }, to)
}

/// Divides exactly if one operand is a `numeric`, and the other no float.
pub(super) fn quotient(above: &Expr, below: &Expr, type_of: TypeOf<'_>) -> Option<Expr> {
    let types = [above, below].map(type_of);
    let is_exact = types.iter().any(DataType::is_decimal) && types.iter().all(|of| exact_digits(of).is_some());
    is_exact.then(|| wide_quotient().call(vec![above.clone(), below.clone()]))
}

/// Multiplies with 76 digits where 38 may be too few for small factors.
pub(super) fn product(one: &Expr, other: &Expr, type_of: TypeOf<'_>) -> Option<Expr> {
    let types = [one, other].map(type_of);
    let ((digits, places), (other_digits, other_places)) = (exact_digits(&types[0])?, exact_digits(&types[1])?);
    let is_long = digits + other_digits >= DECIMAL128_MAX_PRECISION && places + other_places > NARROW_PRODUCT_SCALE_MAX;
    is_long.then(|| wide_product().call(vec![one.clone(), other.clone()]))
}

/// Makes a quotient of a sum and a count of a call of `avg`, if that is of a `numeric`.
pub(super) fn average(call: &Expr, type_of: TypeOf<'_>) -> Option<Expr> {
    let with_function = |function: Arc<AggregateUDF>| {
        let mut call = call.clone();
        match &mut call {
            Expr::AggregateFunction(call) => call.func = function,
            Expr::WindowFunction(call) => call.fun = WindowFunctionDefinition::AggregateUDF(function),
            _ => return None,
        }
        Some(call)
    };
    quotient(&with_function(aggregate_function("sum")?)?, &with_function(count_udaf())?, type_of)
}

/// Makes a float of a quotient, for what has no use for its 38 places.
pub(super) fn approximate(value: &mut Expr, type_of: TypeOf<'_>) {
    if is_quotient(&type_of(value)) {
        *value = nearest_double().call(vec![std::mem::take(value)]);
    }
}

/// Gives a call of `round` or `trunc` the scale that it names.
pub(super) fn rounded(mut call: ScalarFunction, type_of: TypeOf<'_>) -> Expr {
    let (is_cut, with_scale) = (call.name() == "trunc", |scale| DataType::Decimal128(DECIMAL128_MAX_PRECISION, scale));
    let mut wanted = None;
    if let [value, Expr::Literal(ScalarValue::Int64(Some(places)), _)] = &mut call.args[..]
        && let Ok(places @ 0..=PLACES_MAX) = i8::try_from(*places)
    {
        // The cast in `round(x::numeric, 12)` must not round first.
        if let Expr::Cast(given) = value
            && is_bare_numeric(given.field.data_type())
            && type_of(&given.expr).is_string()
        {
            *value = cast(std::mem::take(&mut *given.expr), with_scale(if is_cut { PLACES_MAX } else { places }));
        } else if type_of(value).is_floating() {
            *value =
                cast_to_numeric(std::mem::take(value), with_scale(if is_cut { PLACES_MAX } else { places }), type_of);
        }
        wanted = Some(places);
    }
    let call = Expr::ScalarFunction(call);
    match (type_of(&call), wanted) {
        (DataType::Decimal128(_, scale), Some(places)) if scale == places => call,
        (of, Some(places)) if of.is_numeric() => cast(call, with_scale(places)),
        (of, _) if of.is_integer() => cast(call, WHOLE_NUMERIC),
        _ => call,
    }
}
