//! `round`, `bround`, `ceil` and `floor`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast as arrow_cast;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::common::{DataFusionError, Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::names::name_in_capitals;
use crate::cast::{decimal_shape, decimal_text, double_text, out_of_range, power_of_ten, wrap};
use crate::function::{FunctionFamily, SparkFunction};
use crate::{FunctionCall, Kernel, KernelArguments, TypedExpr, cast, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["round", "bround"], round),
        SparkFunction::scalar(&["ceil", "ceiling", "floor"], bound),
    ],
    kernels: &[ROUND],
};

/// Takes a number, a scale, and the function's name.
const ROUND: Kernel = Kernel { name: "spark_round_to_scale", run };

/// Any scale beyond this has the same effect on every number.
const SCALE_MAX: i32 = 400;

fn round(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    call.default(1, Literal::Integer(0))?;
    to_scale(call, call.number(0)?)
}

fn bound(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let number = call.number(0)?;
    if call.arguments.len() == 2 {
        let (precision, scale) = match call.arguments[0].data_type {
            SparkType::Float => (14, 7),
            SparkType::Double => (30, 15),
            ref other => decimal_shape(other).unwrap_or((38, 18)),
        };
        let decimal = SparkType::Decimal { precision: precision as u8, scale: scale as i8 };
        return to_scale(call, cast(call.arguments[0].clone(), &decimal, call.context.cast_mode(), call.context)?);
    }
    if call.name != "ceiling" {
        name_in_capitals(call);
    }
    let returns = match number.data_type {
        SparkType::Decimal { scale: 0, .. } => return Ok(number.expr),
        SparkType::Decimal { .. } => result_type(&number.data_type, 0),
        SparkType::Float | SparkType::Double => SparkType::Long,
        _ => return call.argument(0, &SparkType::Long),
    };
    Ok(ROUND.call(call.with_leniency(vec![number.expr, lit(0), lit(call.name)]), &returns))
}

fn to_scale(call: &FunctionCall<'_>, number: TypedExpr) -> Result<Expr> {
    let scale = call.context.value(call.argument(1, &SparkType::Integer)?, "")?;
    let Some(ScalarValue::Int32(scale)) = scale.evaluate() else { return Err(call.not_constant(1)) };
    let Some(scale) = scale.map(|scale| scale.clamp(-SCALE_MAX, SCALE_MAX)) else {
        return Ok(lit(ScalarValue::try_new_null(&result_type(&number.data_type, 0).to_arrow())?));
    };
    Ok(ROUND.call(
        call.with_leniency(vec![number.expr, lit(scale), lit(call.name)]),
        &result_type(&number.data_type, scale),
    ))
}

fn result_type(of: &SparkType, wanted: i32) -> SparkType {
    let SparkType::Decimal { precision, scale } = *of else { return of.clone() };
    // Rounding may carry into one more digit.
    let whole = (i32::from(precision) - i32::from(scale) + 1).max(1 - wanted);
    let scale = wanted.min(scale.into()).max(0);
    SparkType::Decimal { precision: (whole + scale).min(SparkType::PRECISION_MAX.into()) as u8, scale: scale as i8 }
}

#[derive(Clone, Copy)]
enum Direction {
    HalfUp,
    HalfEven,
    Ceiling,
    Floor,
}

impl Direction {
    /// Drops the last `count` digits.
    fn drop_digits(self, value: i128, count: i32) -> i128 {
        let unit = power_of_ten(count.max(0));
        let (kept, rest) = unit.map_or((0, value), |unit| (value / unit, value % unit));
        let against_half = unit.map_or(std::cmp::Ordering::Less, |unit| rest.abs().cmp(&(unit - rest.abs())));
        let goes_away_from_zero = match self {
            Self::HalfUp => against_half.is_ge(),
            Self::HalfEven => against_half.is_gt() || (against_half.is_eq() && kept % 2 != 0),
            Self::Ceiling => rest > 0,
            Self::Floor => rest < 0,
        };
        kept + if goes_away_from_zero { rest.signum() } else { 0 }
    }

    /// Rounds an unscaled value. Where `to` is negative, the result has the scale 0.
    fn round_exact(self, value: i128, from: i32, to: i32) -> Option<i128> {
        match self.drop_digits(value, from - to) {
            kept if kept == 0 || to >= 0 => Some(kept),
            kept => kept.checked_mul(power_of_ten(-to)?),
        }
    }

    /// Rounds the digits that a double is printed with to the nearest: 1.005 becomes 1.01.
    fn round_double(self, value: f64, scale: i32) -> f64 {
        if let Some(unit) = power_of_ten(scale).filter(|_| scale <= 22).map(|unit| unit as f64) {
            let scaled = value * unit;
            // Far from a half, the error of the product cannot matter.
            if scaled.abs() < 1e12 && (scaled.abs().fract() - 0.5).abs() > 1e-3 {
                return scaled.round() / unit + 0.0;
            }
        }
        let by_digits = || {
            let text = format!("{value:e}");
            let (number, exponent) = text.split_once('e')?;
            let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
            let from = fraction.len() as i32 - exponent.parse::<i32>().ok()?;
            let kept = self.drop_digits(format!("{whole}{fraction}").parse().ok()?, from - scale);
            format!("{kept}e{}", -scale.min(from)).parse().ok()
        };
        by_digits().unwrap_or(value)
    }
}

fn run(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let Some(&ScalarValue::Int32(Some(to))) = arguments.constant(1) else { return internal_err!("a scale varies") };
    let direction = match arguments.constant_text(2)? {
        "round" => Direction::HalfUp,
        "bround" => Direction::HalfEven,
        "floor" => Direction::Floor,
        _ => Direction::Ceiling,
    };
    let values = arguments.array(0)?;
    Ok(match (values.data_type(), arguments.returns) {
        (DataType::Decimal128(_, from), DataType::Decimal128(precision, scale)) => {
            let round = |value| {
                let rounded = direction.round_exact(value, (*from).into(), to);
                let fits = |rounded: &i128| Some(rounded.abs()) < power_of_ten((*precision).into());
                rounded.filter(fits).ok_or_else(|| out_of_range(&decimal_text(value, *from), *precision, *scale))
            };
            let rounded = values.as_primitive::<Decimal128Type>().try_unary::<_, Decimal128Type, _>(round)?;
            Arc::new(rounded.with_data_type(arguments.returns.clone()))
        }
        (from, returns) if from.is_floating() => {
            let doubles = arrow_cast(&values, &DataType::Float64)?;
            let doubles = doubles.as_primitive::<Float64Type>();
            if returns.is_floating() {
                return Ok(Arc::new(doubles.unary::<_, Float64Type>(|value| direction.round_double(value, to))));
            }
            let whole =
                |value: f64| match if matches!(direction, Direction::Floor) { value.floor() } else { value.ceil() } {
                    whole if arguments.is_lenient() => Ok(whole as i64),
                    whole if whole < i64::MIN as f64 || whole >= i64::MAX as f64 => Err(overflow(double_text(value))),
                    whole => Ok(whole as i64),
                };
            Arc::new(doubles.try_unary::<_, Int64Type, _>(whole)?)
        }
        (from, _) => {
            let most = (1_i128 << (from.primitive_width().unwrap_or(8) * 8 - 1)) - 1;
            let round = |value: i64| {
                let wrapped =
                    |rounded| if arguments.is_lenient() { wrap(rounded as i64, from).into() } else { rounded };
                let rounded = direction
                    .round_exact(value.into(), 0, to)
                    .map(wrapped)
                    .filter(|rounded| (-most - 1..=most).contains(rounded));
                rounded.map(|rounded| rounded as i64).ok_or_else(|| overflow(value.to_string()))
            };
            Arc::new(
                arrow_cast(&values, &DataType::Int64)?
                    .as_primitive::<Int64Type>()
                    .try_unary::<_, Int64Type, _>(round)?,
            )
        }
    })
}

fn overflow(value: String) -> DataFusionError {
    error("ARITHMETIC_OVERFLOW", format!("Rounding {value} causes an overflow. Cast it to a decimal first."))
}
