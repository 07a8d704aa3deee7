//! Multiplies and divides decimals with 76 digits, for PostgreSQL's `numeric`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Decimal256Array};
use arrow::compute::try_binary;
use arrow::datatypes::{DECIMAL256_MAX_PRECISION as DIGITS, DataType, Decimal256Type, i256};
use arrow::error::ArrowError;
use datafusion::common::{Result as DfResult, plan_err};
use datafusion::logical_expr::{ReturnFieldArgs, ScalarUDF};

use crate::kernel::{ScalarDefinition, argument_type};

/// The places of a quotient, and of all that is computed from one. No other decimal has as many.
const QUOTIENT_SCALE: i8 = 38;

/// A table holds a quotient with so many places, and a quotient is rounded to them where it is compared with such.
pub const STORED_QUOTIENT_SCALE: i8 = 18;

/// The product of a quotient loses these last places, so that a seventh times seven is whole again.
const GUARD_UNIT: i256 = i256::from_i128(100_000_000);

/// Other products are rounded to so many places.
const PRODUCT_SCALE_MAX: i8 = 36;

/// Whether values of this type are quotients, or are computed from one.
pub fn is_quotient(of: &DataType) -> bool {
    matches!(of, DataType::Decimal256(_, QUOTIENT_SCALE))
}

/// Returns the digits and the places of an exact number.
pub fn exact_digits(of: &DataType) -> Option<(u8, i8)> {
    use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
    match of {
        Decimal32(digits, scale) | Decimal64(digits, scale) | Decimal128(digits, scale) | Decimal256(digits, scale) => {
            Some((*digits, *scale))
        }
        _ => of.is_integer().then_some((20, 0)),
    }
}

pub fn wide_quotient() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| {
        let shift = QUOTIENT_SCALE - scale(args[0].data_type()) + scale(args[1].data_type());
        each_pair(args, to, |above, below| match below {
            i256::ZERO => Err(ArrowError::DivideByZero),
            _ => divide(above, below, shift.unsigned_abs().into()).ok_or_else(|| overflow("quotient")),
        })
    };
    let gives = |_: &ReturnFieldArgs| DataType::Decimal256(DIGITS, QUOTIENT_SCALE);
    ScalarDefinition { name: "__wide_quotient", takes, gives, compute }.into_function()
}

pub fn wide_product() -> Arc<ScalarUDF> {
    let gives = |args: &ReturnFieldArgs| {
        let factors = [0, 1].map(|at| argument_type(args, at));
        let places = factors.iter().map(scale).fold(0, i8::saturating_add).min(PRODUCT_SCALE_MAX);
        DataType::Decimal256(DIGITS, if factors.iter().any(is_quotient) { QUOTIENT_SCALE } else { places })
    };
    let compute = |args: &[ArrayRef], to: &DataType| {
        let dropped = scale(args[0].data_type()) + scale(args[1].data_type()) - scale(to);
        let unit = power_of_ten(dropped.unsigned_abs().into()).ok_or_else(|| overflow("product"))?;
        let guard = if is_quotient(to) { GUARD_UNIT } else { i256::ONE };
        let guarded =
            |product: i256| round(product.checked_div(guard)?, product.checked_rem(guard)?, guard)?.checked_mul(guard);
        each_pair(args, to, |one, other| {
            multiply(one, other, unit).and_then(guarded).ok_or_else(|| overflow("product"))
        })
    };
    ScalarDefinition { name: "__wide_product", takes, gives, compute }.into_function()
}

fn takes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types.iter().map(exact_digits).collect::<Vec<_>>()[..] {
        [Some((_, one @ 0..=QUOTIENT_SCALE)), Some((_, other @ 0..=QUOTIENT_SCALE))] => {
            Ok([one, other].map(|scale| DataType::Decimal256(DIGITS, scale)).into())
        }
        _ => plan_err!("exact arithmetic takes two numbers with at most {QUOTIENT_SCALE} places"),
    }
}

fn scale(of: &DataType) -> i8 {
    exact_digits(of).map_or(0, |(_, scale)| scale)
}

fn each_pair(
    args: &[ArrayRef],
    to: &DataType,
    compute: impl Fn(i256, i256) -> Result<i256, ArrowError>,
) -> DfResult<ArrayRef> {
    let [one, other] = [0, 1].map(|at| args[at].as_primitive::<Decimal256Type>());
    let results: Decimal256Array = try_binary(one, other, compute)?;
    Ok(Arc::new(results.with_data_type(to.clone())))
}

fn overflow(result: &str) -> ArrowError {
    ArrowError::ArithmeticOverflow(format!("a {result} has more than {DIGITS} digits"))
}

fn power_of_ten(digits: u32) -> Option<i256> {
    i256::from(10).checked_pow(digits)
}

/// Computes `above * 10^shift / below` by long division, with as many digits in each step as fit.
fn divide(above: i256, below: i256, mut shift: u32) -> Option<i256> {
    let (mut quotient, mut rest) = (above.checked_div(below)?, above.checked_rem(below)?);
    let mut step = shift;
    while shift > 0 {
        step = step.min(shift);
        let Some((power, scaled)) = power_of_ten(step).and_then(|power| Some((power, rest.checked_mul(power)?))) else {
            step = Some(step / 2).filter(|step| *step > 0)?;
            continue;
        };
        quotient = quotient.checked_mul(power)?.checked_add(scaled.checked_div(below)?)?;
        rest = scaled.checked_rem(below)?;
        shift -= step;
    }
    round(quotient, rest, below)
}

/// Computes `one * other / unit`. The factors are split at `unit`, since their whole product may not fit.
fn multiply(one: i256, other: i256, unit: i256) -> Option<i256> {
    let (low, other_low) = (one.checked_rem(unit)?, other.checked_rem(unit)?);
    let high = one.checked_div(unit)?.checked_mul(other)?.checked_add(low.checked_mul(other.checked_div(unit)?)?)?;
    let lowest = low.checked_mul(other_low)?;
    round(high.checked_add(lowest.checked_div(unit)?)?, lowest.checked_rem(unit)?, unit)
}

/// Rounds a truncated quotient half away from zero.
fn round(quotient: i256, rest: i256, below: i256) -> Option<i256> {
    let is_half = rest.checked_abs()? >= below.checked_abs()?.checked_sub(rest.checked_abs()?)?;
    if is_half { quotient.checked_add(rest.signum().checked_mul(below.signum())?) } else { Some(quotient) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn rounded(above: i128, below: i128) -> i256 {
        i256::from_i128((2 * above + above.signum() * below.abs()) / (2 * below))
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn results_are_those_of_narrow_numbers_at_any_scale(one: i32, other: i32, digits in 0u32..20) {
            let (narrow, other_narrow, unit) = (i128::from(one), i128::from(other), 10_i128.pow(digits));
            let [one, other] = [one, other].map(i256::from);
            let large = power_of_ten(60).unwrap();
            prop_assert_eq!(multiply(one, other, i256::from_i128(unit)), Some(rounded(narrow * other_narrow, unit)));
            prop_assert_eq!(multiply(one * large, other * large, large), one.checked_mul(other * large));
            if other_narrow != 0 {
                prop_assert_eq!(divide(one * large, other * large, digits), Some(rounded(narrow * unit, other_narrow)));
            }
        }
    }
}
