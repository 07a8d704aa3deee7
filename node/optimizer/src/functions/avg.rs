//! Averages and divides decimals at full precision.
//!
//! The result is a DOUBLE, as in DuckDB, and correct to its last digit, as in PostgreSQL.
//! DataFusion truncates after a few digits. The partial state of an average is a sum and a count,
//! which are exact in any order.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array};
use arrow::compute::cast;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Field, FieldRef, UInt64Type};
use arrow::error::ArrowError;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, EmitTo, ExprSchemable, GroupsAccumulator, ReversedUDAF,
    ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::sql::sqlparser::ast::BinaryOperator;

/// An `f64` represents all integers up to this one exactly.
const EXACT_MAX: u128 = 1 << 53;

pub(super) fn average() -> Arc<AggregateUDF> {
    let plain = avg_udaf();
    Arc::new(AggregateUDF::from(Average { signature: plain.signature().clone(), plain }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Average {
    signature: Signature,
    plain: Arc<AggregateUDF>,
}

impl Average {
    /// Adapts the arguments for DataFusion's own `avg`, which has another return type.
    fn builtin_args<'a>(&self, args: AccumulatorArgs<'a>) -> DfResult<AccumulatorArgs<'a>> {
        let of = args.expr_fields.iter().map(|field| field.data_type().clone()).collect::<Vec<_>>();
        let field = Field::new(args.return_field.name(), self.plain.return_type(&of)?, true);
        Ok(AccumulatorArgs { return_field: Arc::new(field), ..args })
    }
}

fn is_of_decimals(args: &AccumulatorArgs) -> bool {
    args.expr_fields.first().is_some_and(|field| field.data_type().is_decimal())
}

impl AggregateUDFImpl for Average {
    fn name(&self) -> &'static str {
        "avg"
    }

    fn aliases(&self) -> &[String] {
        self.plain.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        match types {
            [of] if of.is_decimal() => Ok(DataType::Float64),
            _ => self.plain.return_type(types),
        }
    }

    fn accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        match is_of_decimals(&args) {
            true => Ok(Box::new(DecimalAvgAccumulator {
                is_distinct: args.is_distinct,
                parts: self.plain.accumulator(self.builtin_args(args)?)?,
            })),
            false => self.plain.accumulator(args),
        }
    }

    fn state_fields(&self, args: StateFieldsArgs) -> DfResult<Vec<FieldRef>> {
        self.plain.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.plain.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
        match is_of_decimals(&args) {
            true => Ok(Box::new(DecimalAvgGroupsAccumulator {
                parts: self.plain.create_groups_accumulator(self.builtin_args(args)?)?,
            })),
            false => self.plain.create_groups_accumulator(args),
        }
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }
}

#[derive(Debug)]
struct DecimalAvgAccumulator {
    is_distinct: bool,
    parts: Box<dyn Accumulator>,
}

impl Accumulator for DecimalAvgAccumulator {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.parts.update_batch(values)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.parts.retract_batch(values)
    }

    fn supports_retract_batch(&self) -> bool {
        self.parts.supports_retract_batch()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        let state = self.parts.state()?;
        if self.is_distinct {
            let Some(ScalarValue::List(values)) = state.first() else { return exec_err!("no values were kept") };
            let values = values.values();
            let mut total = 0.0;
            let mut exact = Some(0_i128);
            let Some((wholes, scale)) = to_decimal128(values)? else {
                let values = cast(values, &DataType::Float64)?;
                let values = values.as_primitive::<arrow::datatypes::Float64Type>();
                values.iter().flatten().for_each(|value| total += value);
                let count = values.len() - values.null_count();
                return Ok(ScalarValue::Float64((count > 0).then(|| total / count as f64)));
            };
            let wholes = wholes.as_primitive::<Decimal128Type>();
            wholes.iter().flatten().for_each(|value| exact = exact.and_then(|sum| sum.checked_add(value)));
            let count = (wholes.len() - wholes.null_count()) as u64;
            let Some(sum) = exact else { return exec_err!("a sum is too large for DECIMAL of 38 digits") };
            return Ok(ScalarValue::Float64((count > 0).then(|| ratio(sum, count.into(), scale))));
        }
        let parts = state.iter().map(ScalarValue::to_array).collect::<DfResult<Vec<_>>>()?;
        ScalarValue::try_from_array(&averages(&parts)?, 0)
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.parts.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.parts.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.parts.size()
    }
}

struct DecimalAvgGroupsAccumulator {
    parts: Box<dyn GroupsAccumulator>,
}

impl GroupsAccumulator for DecimalAvgGroupsAccumulator {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.parts.update_batch(values, groups, only, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        Ok(Arc::new(averages(&self.parts.state(emit_to)?)?))
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        self.parts.state(emit_to)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.parts.merge_batch(states, groups, total)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        self.parts.convert_to_state(values, only)
    }

    fn size(&self) -> usize {
        self.parts.size()
    }
}

/// Divides sums by counts; NULL where the count is zero.
fn averages(parts: &[ArrayRef]) -> DfResult<Float64Array> {
    let [counts, sums] = parts else { return exec_err!("an average has a count and a sum") };
    let counts = counts.as_primitive::<UInt64Type>();
    let is_there = |at: usize| sums.is_valid(at) && counts.is_valid(at) && counts.value(at) > 0;
    if let Some((sums, scale)) = to_decimal128(sums)? {
        let sums = sums.as_primitive::<Decimal128Type>();
        let one = |at: usize| is_there(at).then(|| ratio(sums.value(at), counts.value(at).into(), scale));
        return Ok((0..counts.len()).map(one).collect());
    }
    let sums = cast(sums, &DataType::Float64)?;
    let sums = sums.as_primitive::<arrow::datatypes::Float64Type>();
    Ok((0..counts.len()).map(|at| is_there(at).then(|| sums.value(at) / counts.value(at) as f64)).collect())
}

/// Casts decimals to 128 bits and returns their scale; `None` if a value does not fit.
fn to_decimal128(values: &ArrayRef) -> DfResult<Option<(ArrayRef, i8)>> {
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
fn ratio(above: i128, below: i128, scale: i8) -> f64 {
    let power = 10_i128.checked_pow(scale.unsigned_abs().into());
    let scaled = power.and_then(|power| match scale < 0 {
        true => Some((above.checked_mul(power)?, below)),
        false => Some((above, below.checked_mul(power)?)),
    });
    match scaled {
        None => above as f64 / below as f64 / 10_f64.powi(scale.into()),
        Some((above, below)) if above.unsigned_abs().max(below.unsigned_abs()) <= EXACT_MAX => {
            above as f64 / below as f64
        }
        // Dividing the remainder separately keeps enough precision.
        Some((above, below)) => (above / below) as f64 + (above % below) as f64 / below as f64,
    }
}

/// Plans `a / b` where one is a decimal.
#[derive(Debug)]
pub(super) struct DecimalDivisionPlanner;

impl ExprPlanner for DecimalDivisionPlanner {
    fn plan_binary_op(&self, expr: RawBinaryExpr, schema: &DFSchema) -> DfResult<PlannerResult<RawBinaryExpr>> {
        if expr.op != BinaryOperator::Divide {
            return Ok(PlannerResult::Original(expr));
        }
        let (Ok(left), Ok(right)) = (expr.left.get_type(schema), expr.right.get_type(schema)) else {
            return Ok(PlannerResult::Original(expr));
        };
        let is_exact = |of: &DataType| of.is_decimal() || of.is_integer();
        match (left.is_decimal() || right.is_decimal()) && is_exact(&left) && is_exact(&right) {
            true => Ok(PlannerResult::Planned(quotient().call(vec![expr.left, expr.right]))),
            false => Ok(PlannerResult::Original(expr)),
        }
    }
}

pub(super) fn quotient() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Quotient { signature: Signature::user_defined(Volatility::Immutable) }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Quotient {
    signature: Signature,
}

impl ScalarUDFImpl for Quotient {
    fn name(&self) -> &'static str {
        "quotient"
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
                        0 => Err(ArrowError::DivideByZero),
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
                    (Some(_), Some(0.0)) => Err(ArrowError::DivideByZero),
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
