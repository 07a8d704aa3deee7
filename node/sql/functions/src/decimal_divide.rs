//! Divides decimals at full precision.
//!
//! The result is a DOUBLE, as in DuckDB, and correct to its last digit, as in PostgreSQL.
//! DataFusion truncates after a few digits.
//!
//! A divisor of zero is an error. A literal with a point makes it an infinity or NaN, as it does among other numbers:
//! `100.0 * part / total` has a value whatever the type of its columns.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use arrow::compute::cast;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type};
use arrow::error::ArrowError;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::functions::math::trunc;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    BinaryExpr, Cast, ColumnarValue, Expr, ExprSchemable, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, Volatility,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;
use shoal_arrow::function_names::{FULL_QUOTIENT, WHOLE_QUOTIENT};
use shoal_arrow::walk::Walk;

use crate::signed_counts::MIXED_INTEGER;

/// An `f64` represents all integers up to this one exactly.
const EXACT_MAX: u128 = 1 << 53;

/// Casts decimals to 128 bits and returns their scale; `None` if a value does not fit.
pub(crate) fn to_decimal128(values: &ArrayRef) -> DfResult<Option<(ArrayRef, i8)>> {
    let (DataType::Decimal32(_, scale)
    | DataType::Decimal64(_, scale)
    | DataType::Decimal128(_, scale)
    | DataType::Decimal256(_, scale)) = values.data_type()
    else {
        return exec_err!("no decimals: {}", values.data_type());
    };
    let to = DataType::Decimal128(DECIMAL128_MAX_PRECISION, *scale);
    if *values.data_type() == to {
        return Ok(Some((Arc::clone(values), *scale)));
    }
    let narrow = cast(values, &to)?;
    Ok((narrow.null_count() == values.null_count()).then_some((narrow, *scale)))
}

/// Computes `above / below / 10^scale`, with one rounding if both operands are exact as floats.
pub(crate) fn ratio(above: i128, below: i128, scale: i8) -> f64 {
    let power = 10_i128.checked_pow(scale.unsigned_abs().into());
    let scaled = power.and_then(|power| match scale < 0 {
        true => Some((above.checked_mul(power)?, below)),
        false => Some((above, below.checked_mul(power)?)),
    });
    match scaled {
        None => above as f64 / below as f64 / 10_f64.powi(scale.into()),
        Some((above, below)) if above.unsigned_abs().max(below.unsigned_abs()) <= EXACT_MAX => {
            above as i64 as f64 / below as i64 as f64
        }
        // Dividing the remainder separately keeps enough precision.
        Some((above, below)) => (above / below) as f64 + (above % below) as f64 / below as f64,
    }
}

/// Plans `a / b` where one is a decimal, `a // b`, and the marks behind both.
#[derive(Debug)]
pub(crate) struct DecimalDivisionPlanner;

impl ExprPlanner for DecimalDivisionPlanner {
    fn plan_binary_op(&self, mut expr: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if let BinaryOperator::Custom(mark) = &expr.op
            && [FULL_QUOTIENT, WHOLE_QUOTIENT].contains(&mark.as_str())
        {
            return Ok(PlannerResult::Planned(divide_mixed_integers(expr.left, mark == WHOLE_QUOTIENT, schema)));
        }
        let truncates = expr.op == BinaryOperator::DuckIntegerDivide;
        if truncates {
            // `/` already truncates integers.
            expr.op = BinaryOperator::Divide;
        }
        if expr.op != BinaryOperator::Divide {
            return Ok(PlannerResult::Original(expr));
        }
        let (Ok(left), Ok(right)) = (expr.left.get_type(schema), expr.right.get_type(schema)) else {
            return Ok(PlannerResult::Original(expr));
        };
        let is_exact = |of: &DataType| of.is_decimal() || of.is_integer();
        // Arithmetic on a UBIGINT, such as `row_number() OVER () - 1`, gives a decimal without a fraction.
        let is_whole = |of: &DataType| of.is_integer() || matches!(of, DataType::Decimal128(_, 0));
        match (left.is_decimal() || right.is_decimal()) && is_exact(&left) && is_exact(&right) {
            true if truncates && is_whole(&left) && is_whole(&right) => {
                Ok(PlannerResult::Planned(whole_quotient().call(vec![expr.left, expr.right])))
            }
            true => Ok(PlannerResult::Planned(divide(expr.left, expr.right))),
            false => Ok(PlannerResult::Original(expr)),
        }
    }
}

/// Corrects the quotient of a signed integer and a BIGINT UNSIGNED, which DataFusion cuts to four places.
fn divide_mixed_integers(quotient: Expr, truncates: bool, schema: &DFSchema) -> Expr {
    let is_mixed = |both: &BinaryExpr| match (both.left.get_type(schema), both.right.get_type(schema)) {
        (Ok(DataType::UInt64), Ok(other)) | (Ok(other), Ok(DataType::UInt64)) => other.is_signed_integer(),
        _ => false,
    };
    match quotient {
        Expr::BinaryExpr(both) if both.op == Operator::Divide && is_mixed(&both) => match truncates {
            true => Expr::Cast(Cast::new(Box::new(trunc().call(vec![Expr::BinaryExpr(both)])), MIXED_INTEGER)),
            false => divide(*both.left, *both.right),
        },
        other => other,
    }
}

/// Divides exact numbers whose literals are decimals already.
pub(crate) fn divide(above: Expr, below: Expr) -> Expr {
    let function =
        if has_decimal_literal(&above) || has_decimal_literal(&below) { float_quotient() } else { quotient() };
    function.call(vec![above, below])
}

/// A cast gives its own type, whatever the literals in it.
fn has_decimal_literal(operand: &Expr) -> bool {
    let found = operand.apply(|part| {
        Ok(match part {
            Expr::Literal(ScalarValue::Decimal128(..), _) => TreeNodeRecursion::Stop,
            Expr::Cast(_) | Expr::TryCast(_) => TreeNodeRecursion::Jump,
            _ => TreeNodeRecursion::Continue,
        })
    });
    matches!(found, Ok(TreeNodeRecursion::Stop))
}

pub(crate) fn quotient() -> Arc<ScalarUDF> {
    Quotient::function(Division::Exact)
}

pub(crate) fn float_quotient() -> Arc<ScalarUDF> {
    Quotient::function(Division::Float)
}

pub(crate) fn whole_quotient() -> Arc<ScalarUDF> {
    Quotient::function(Division::Whole)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Division {
    Exact,
    /// A divisor of zero gives what IEEE 754 says, and no error.
    Float,
    /// Of whole numbers, without the remainder.
    Whole,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Quotient {
    signature: Signature,
    division: Division,
}

impl Quotient {
    fn function(division: Division) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::from(Self { signature: Signature::user_defined(Volatility::Immutable), division }))
    }
}

impl ScalarUDFImpl for Quotient {
    fn name(&self) -> &'static str {
        match self.division {
            Division::Exact => "quotient",
            Division::Float => "float_quotient",
            Division::Whole => "whole_quotient",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let exact = |of: &DataType| match of {
            DataType::Decimal32(..) | DataType::Decimal64(..) | DataType::Decimal128(..) | DataType::Decimal256(..) => {
                Some(of.clone())
            }
            of if of.is_integer() => Some(DataType::Decimal128(20, 0)),
            _ => None,
        };
        match types {
            [above, below] => match (exact(above), exact(below)) {
                (Some(above), Some(below)) => Ok(vec![above, below]),
                _ => plan_err!("quotient takes two decimals"),
            },
            _ => plan_err!("quotient takes two decimals"),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [above, below] = &args.args[..] else { return exec_err!("quotient takes two decimals") };
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let (above, below) = (above.to_array(rows)?, below.to_array(rows)?);
        let quotients: Float64Array = match (to_decimal128(&above)?, to_decimal128(&below)?) {
            (Some((above, above_scale)), Some((below, below_scale))) => {
                let (above, below) = (above.as_primitive::<Decimal128Type>(), below.as_primitive::<Decimal128Type>());
                let one = |at: usize| {
                    if above.is_null(at) || below.is_null(at) {
                        return Ok(None);
                    }
                    match below.value(at) {
                        0 if self.division == Division::Float => Ok(Some(above.value(at) as f64 / 0.0)),
                        0 => Err(ArrowError::DivideByZero),
                        divisor if self.division == Division::Whole => Ok(Some((above.value(at) / divisor) as f64)),
                        divisor => Ok(Some(ratio(above.value(at), divisor, above_scale - below_scale))),
                    }
                };
                (0..rows).map(one).collect::<Result<_, _>>()?
            }
            _ => {
                let (above, below) = (cast(&above, &DataType::Float64)?, cast(&below, &DataType::Float64)?);
                let (above, below) = (
                    above.as_primitive::<arrow::datatypes::Float64Type>(),
                    below.as_primitive::<arrow::datatypes::Float64Type>(),
                );
                let one = |(above, below): (Option<f64>, Option<f64>)| match (above, below) {
                    (Some(_), Some(0.0)) if self.division != Division::Float => Err(ArrowError::DivideByZero),
                    (Some(above), Some(below)) => Ok(Some(above / below)),
                    _ => Ok(None),
                };
                above.iter().zip(below).map(one).collect::<Result<_, _>>()?
            }
        };
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&quotients, 0)?),
            false => ColumnarValue::Array(Arc::new(quotients)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quotient_is_right_to_its_last_digit() {
        for (above, below, scale, expected) in [
            (500, 3, 2, 5.0 / 3.0),
            (2769, 7, 2, 27.69 / 7.0),
            (1, 2, -2, 50.0),
            (10_i128.pow(37), 3, 2, 1e35 / 3.0),
            (-5, 2, 0, -2.5),
        ] {
            let got = ratio(above, below, scale);
            assert!(
                (got - expected).abs() <= expected.abs() * f64::EPSILON,
                "{above} / {below}: {got}, not {expected}"
            );
        }
        assert_eq!(ratio(2_769, 7, 2), 3.955_714_285_714_285_5);
    }
}
