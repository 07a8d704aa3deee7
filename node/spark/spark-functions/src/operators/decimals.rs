//! Arithmetic on decimals: Spark's result types, and values rounded to them.

use arrow::datatypes::i256;
use datafusion::common::{Result, ScalarValue, internal_err};
use shoal_spark_plan::SparkType;

use super::kernels::ArithmeticOperation;
use crate::cast::{decimal_shape, power_of_ten, rescale};
use crate::{CastMode, ExprContext, TypedExpr, cast};

const PRECISION_MAX: i32 = SparkType::PRECISION_MAX as i32;

/// A result that needs more than 38 digits loses those after the point, down to this scale.
const SCALE_KEPT: i32 = 6;

/// Casts an operand to a decimal. An integer literal becomes the narrowest that holds it.
pub(super) fn operand(value: TypedExpr, common: &SparkType, context: ExprContext<'_>) -> Result<TypedExpr> {
    let digits = |integer: i64| (integer.unsigned_abs().checked_ilog10().unwrap_or(0) as i32 + 1, 0);
    let shape = match value.constant() {
        Some(ScalarValue::Int16(Some(integer))) => Some(digits((*integer).into())),
        Some(ScalarValue::Int32(Some(integer))) => Some(digits((*integer).into())),
        Some(ScalarValue::Int64(Some(integer))) => Some(digits(*integer)),
        _ => decimal_shape(&value.data_type),
    };
    cast(value, &shape.map_or_else(|| common.clone(), decimal), CastMode::Ansi, context)
}

fn decimal((precision, scale): (i32, i32)) -> SparkType {
    SparkType::Decimal { precision: precision as u8, scale: scale as i8 }
}

/// Returns the type of a result, and whether it has all the digits that the result can need.
pub(super) fn result_type(
    operation: ArithmeticOperation,
    left: &SparkType,
    right: &SparkType,
) -> Result<(SparkType, bool)> {
    let Some(((p1, s1), (p2, s2))) = decimal_shape(left).zip(decimal_shape(right)) else {
        return internal_err!("{left} or {right} is no decimal");
    };
    let (whole, scale) = match operation {
        ArithmeticOperation::Add | ArithmeticOperation::Subtract => ((p1 - s1).max(p2 - s2) + 1, s1.max(s2)),
        ArithmeticOperation::Multiply => (p1 - s1 + p2 - s2 + 1, s1 + s2),
        ArithmeticOperation::Divide => (p1 - s1 + s2, SCALE_KEPT.max(s1 + p2 + 1)),
        ArithmeticOperation::Remainder | ArithmeticOperation::Modulus => ((p1 - s1).min(p2 - s2), s1.max(s2)),
        ArithmeticOperation::Quotient => return Ok((SparkType::Long, true)),
    };
    Ok(match whole + scale <= PRECISION_MAX {
        true => (decimal((whole + scale, scale)), true),
        false => (decimal((PRECISION_MAX, (PRECISION_MAX - whole).max(scale.min(SCALE_KEPT)))), false),
    })
}

/// The scales of two operands and of their result.
#[derive(Clone, Copy)]
pub struct DecimalScales {
    pub left: i8,
    pub right: i8,
    pub result: i8,
}

impl DecimalScales {
    /// Computes an unscaled result, with a half rounded away from zero. It is `None` on overflow or for a zero divisor.
    pub fn compute(self, operation: ArithmeticOperation, left: i128, right: i128) -> Option<i128> {
        self.in_128_bits(operation, left, right).or_else(|| self.in_256_bits(operation, left, right))
    }

    /// The short way for most sums and products.
    fn in_128_bits(self, operation: ArithmeticOperation, left: i128, right: i128) -> Option<i128> {
        let common = self.left.max(self.right);
        let aligned = || rescale(left, self.left, common).zip(rescale(right, self.right, common));
        let (exact, scale) = match operation {
            ArithmeticOperation::Add => (aligned().and_then(|(left, right)| left.checked_add(right))?, common),
            ArithmeticOperation::Subtract => (aligned().and_then(|(left, right)| left.checked_sub(right))?, common),
            ArithmeticOperation::Multiply => {
                let [left, right] = [left, right].map(|factor| i64::try_from(factor).ok().map(i128::from));
                (left? * right?, self.left + self.right)
            }
            _ => return None,
        };
        if scale == self.result { Some(exact) } else { rescale(exact, scale, self.result) }
    }

    fn in_256_bits(self, operation: ArithmeticOperation, left: i128, right: i128) -> Option<i128> {
        let (left, right) = (i256::from_i128(left), i256::from_i128(right));
        if operation == ArithmeticOperation::Divide {
            return rounded_quotient(left.checked_mul(wide_power(self.result - self.left + self.right)?)?, right);
        }
        if operation == ArithmeticOperation::Multiply {
            return rounded_quotient(left.checked_mul(right)?, wide_power(self.left + self.right - self.result)?);
        }
        let common = self.left.max(self.right);
        let left = left.checked_mul(wide_power(common - self.left)?)?;
        let right = right.checked_mul(wide_power(common - self.right)?)?;
        let exact = match operation {
            ArithmeticOperation::Add => left.checked_add(right)?,
            ArithmeticOperation::Subtract => left.checked_sub(right)?,
            ArithmeticOperation::Quotient => return left.checked_div(right)?.to_i128(),
            _ => match left.checked_rem(right)? {
                rest if rest.is_negative() && operation == ArithmeticOperation::Modulus => {
                    rest.checked_add(right)?.checked_rem(right)?
                }
                rest => rest,
            },
        };
        rounded_quotient(exact, wide_power(common - self.result)?)
    }
}

fn wide_power(exponent: i8) -> Option<i256> {
    let narrow = power_of_ten(exponent.into()).map(i256::from_i128);
    narrow.or_else(|| i256::from_i128(10).checked_pow(exponent.try_into().ok()?))
}

fn rounded_quotient(above: i256, below: i256) -> Option<i128> {
    let quotient = above.checked_div(below)?;
    let rest = above.wrapping_sub(quotient.wrapping_mul(below)).wrapping_abs();
    let away = if above.is_negative() == below.is_negative() { 1 } else { -1 };
    quotient.to_i128()?.checked_add(if rest >= below.wrapping_abs().wrapping_sub(rest) { away } else { 0 })
}
