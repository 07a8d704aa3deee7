//! Averages decimals at full precision, as a DOUBLE. DataFusion truncates after a few digits.
//!
//! The partial state is a sum and a count, which are exact in any order.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Field, FieldRef, UInt64Type};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, ReversedUDAF, Signature,
};
use shoal_arrow::error::external;
use shoal_types::{Error, ErrorCode};

use crate::decimal_divide::{ratio, to_decimal128};
use crate::sliding::sliding_average;

pub(crate) fn average() -> Arc<AggregateUDF> {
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

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> DfResult<Box<dyn Accumulator>> {
        match args.expr_fields {
            [of] if *of.data_type() == DataType::Float64 && !args.is_distinct => Ok(sliding_average()),
            _ => self.accumulator(args),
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
            let Some(sum) = exact else {
                return Err(external(
                    Error::invalid("a sum is too large for DECIMAL of 38 digits", "").with_code(ErrorCode::Overflow),
                ));
            };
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
