//! Plans casts to `numeric`, `round` and `trunc`.
//!
//! A quotient or an average is a float here. It becomes a `numeric` by its decimal digits, so `2.01 / 2` rounds to 1.01.

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, cast};
use shoal_sql::postgres::BARE_NUMERIC;

use super::functions;
use super::typed_rewrites::TypeOf;

/// Holds any integer.
pub(super) const WHOLE_NUMERIC: DataType = DataType::Decimal128(20, 0);

/// The most places that are rounded exactly. Twenty digits remain before the point.
const PLACES_MAX: i8 = 18;

/// From here on a float needs all of its digits for six places.
const ALL_DIGITS_MIN: f64 = 1e9;

pub(super) const DIGITS: &str = "pg_digits";

/// Writes a float without an exponent, and without the noise behind its fifteenth digit.
pub(super) fn digits(float: &str) -> Option<String> {
    let value: f64 = float.parse().ok()?;
    Some(if value.abs() < ALL_DIGITS_MIN { format!("{value:.14e}").parse().ok()? } else { value }.to_string())
}

pub(super) fn cast_to_numeric(value: Expr, to: DataType, type_of: TypeOf<'_>) -> Expr {
    cast(if type_of(&value).is_floating() { functions::named(DIGITS).call(vec![value]) } else { value }, to)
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
            && *given.field.data_type() == BARE_NUMERIC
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
