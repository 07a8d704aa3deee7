//! The functions that build, unite and read HyperLogLog sketches.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::Literal;
use shoal_spark_plan::SparkType::{self, Binary, Boolean, Long};

use super::hll::{HllSketch, SIZE_BITS, coupon};
use super::{read_each, write_each};
use crate::aggregates::calls::{aggregate, constant, constant_integer, expect_plain};
use crate::aggregates::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, SparkFunction, error};

const DEFAULT_SIZE_BITS: u8 = 12;

pub(in crate::aggregates) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["hll_sketch_agg"], of_keys),
        aggregate(&["hll_union_agg"], |call| {
            expect_plain(call, 1..=2)?;
            call.default(1, Literal::Boolean(false))?;
            Ok(UNITE.call(vec![call.argument(0, &Binary)?, lit(constant(call, 1, &Boolean)?)], call))
        }),
        SparkFunction::scalar(&["hll_sketch_estimate"], |call| {
            Ok(ESTIMATE.call_strict(call.arguments_as([Binary])?.into(), &Long))
        }),
        SparkFunction::scalar(&["hll_union"], |call| {
            call.default(2, Literal::Boolean(false))?;
            Ok(UNION.call_strict(call.arguments_as([Binary, Binary, Boolean])?.into(), &Binary))
        }),
    ],
    kernels: &[ESTIMATE, UNION],
};

pub(in crate::aggregates) const DEFINITIONS: &[AggregateDefinition] = &[BUILD, UNITE];

const BUILD: AggregateDefinition = AggregateDefinition::new::<Hll>("spark_hll_sketch_agg", |_| DataType::Binary);
const UNITE: AggregateDefinition = AggregateDefinition::new::<Hll>("spark_hll_union_agg", |_| DataType::Binary);

const ESTIMATE: Kernel = Kernel {
    name: "spark_hll_estimate",
    run: |arguments| {
        let sketches = arguments.byte_views(0)?;
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(decode(sketches.value(row))?.estimate().round() as i64)))
    },
};

const UNION: Kernel = Kernel {
    name: "spark_hll_union",
    run: |arguments| {
        let (left, right, may_mix) = (arguments.byte_views(0)?, arguments.byte_views(1)?, arguments.array(2)?);
        arguments.bytes_by_row(|row, out| {
            let (mut sketch, other) = (decode(left.value(row))?, decode(right.value(row))?);
            if sketch.size_bits != other.size_bits && !may_mix.as_boolean().value(row) {
                return Err(different_sizes());
            }
            sketch.unite(&other);
            sketch.encode(out);
            Ok(true)
        })
    },
};

fn of_keys(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=2)?;
    call.default(1, Literal::Integer(DEFAULT_SIZE_BITS.into()))?;
    let key = match call.arguments[0].data_type {
        SparkType::Integer | Long => call.argument(0, &Long)?,
        SparkType::String | Binary => call.arguments[0].expr.clone(),
        _ => return Err(call.mismatch(0, "\"INT\", \"BIGINT\", \"STRING\" or \"BINARY\"")),
    };
    let bits = u8::try_from(constant_integer(call, 1)?).ok().filter(|bits| SIZE_BITS.contains(bits));
    let bits = bits.ok_or_else(|| error("HLL_INVALID_LG_K", "The `lgConfigK` must be between 4 and 21."))?;
    Ok(BUILD.call(vec![key, lit(bits)], call))
}

fn decode(bytes: &[u8]) -> Result<HllSketch> {
    let what = "The value is no sketch of the type HLL_8. Make one with `hll_sketch_agg`.";
    HllSketch::decode(bytes).ok_or_else(|| error("HLL_INVALID_INPUT_SKETCH_BUFFER", what))
}

fn different_sizes() -> DataFusionError {
    error("HLL_UNION_DIFFERENT_LG_K", "The sketches differ in `lgConfigK`. Set `allowDifferentLgConfigK` to true.")
}

#[derive(Debug)]
struct Hll {
    takes_sketches: bool,
    size_bits: u8,
    may_mix_sizes: bool,
}

#[derive(Debug)]
enum Input {
    Coupon(u32),
    Sketch(HllSketch),
}

#[derive(Debug, Clone, Default)]
struct Union {
    sketch: Option<HllSketch>,
    has_mixed_sizes: bool,
}

impl Union {
    fn add(&mut self, other: &HllSketch) {
        let sketch = self.sketch.get_or_insert_with(|| HllSketch::new(other.size_bits));
        self.has_mixed_sizes |= sketch.size_bits != other.size_bits;
        sketch.unite(other);
    }
}

impl AggregateMethod for Hll {
    type State = Union;
    type Batch = Vec<Option<Input>>;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let size_bits = if let ScalarValue::UInt8(Some(bits)) = setup.constant(1)? { *bits } else { DEFAULT_SIZE_BITS };
        Ok(Self { takes_sketches: setup.definition.name == UNITE.name, size_bits, may_mix_sizes: setup.flag(1)? })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Self::Batch> {
        if self.takes_sketches {
            return read_each(&columns[0], |bytes| decode(bytes).map(Input::Sketch));
        }
        let input = |key: &[u8]| (!key.is_empty()).then(|| Input::Coupon(coupon(key)));
        Ok(match columns[0].as_primitive_opt::<Int64Type>() {
            Some(integers) => integers.iter().map(|key| input(&key?.to_le_bytes())).collect(),
            None => read_each(&columns[0], |key| Ok(input(key)))?.into_iter().map(Option::flatten).collect(),
        })
    }

    fn add(&self, state: &mut Union, batch: &Self::Batch, row: usize) {
        match &batch[row] {
            Some(Input::Coupon(it)) => state.sketch.get_or_insert_with(|| HllSketch::new(self.size_bits)).insert(*it),
            Some(Input::Sketch(other)) => state.add(other),
            None => {}
        }
    }

    fn encode(&self, state: &mut Union, out: &mut Vec<u8>) {
        if let Some(sketch) = &state.sketch {
            out.push(state.has_mixed_sizes.into());
            sketch.encode(out);
        }
    }

    fn merge(&self, state: &mut Union, encoded: &[u8]) {
        if let [has_mixed_sizes, sketch @ ..] = encoded
            && let Some(sketch) = HllSketch::decode(sketch)
        {
            state.has_mixed_sizes |= *has_mixed_sizes != 0;
            state.add(&sketch);
        }
    }

    fn finish(&self, states: &mut [Union]) -> Result<ArrayRef> {
        if !self.may_mix_sizes && states.iter().any(|state| state.has_mixed_sizes) {
            return Err(different_sizes());
        }
        let empty = HllSketch::new(self.size_bits);
        write_each(states, |state, out| state.sketch.as_ref().unwrap_or(&empty).encode(out))
    }

    fn heap_bytes(state: &Union) -> usize {
        state.sketch.as_ref().map_or(0, HllSketch::heap_bytes)
    }
}
