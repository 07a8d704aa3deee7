//! The aggregates that build, unite and intersect theta and tuple sketches. Their last three arguments are options.

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, cast, lit};
use shoal_spark_plan::SparkType;

use super::sets::{Optional, option_literals, read_options, summary_type};
use super::theta::{SummaryType, ThetaOptions, ThetaSketch, hash_key};
use super::{read_each, write_each};
use crate::FunctionCall;
use crate::aggregates::calls::{aggregate, expect_plain};
use crate::aggregates::method::{AggregateDefinition, AggregateMethod, AggregateSetup, float_word, put_words, words};
use crate::function::FunctionFamily;

/// The memory of a hash and its summary in a B-tree that is half full.
const ENTRY_BYTES: usize = 36;

pub(in crate::aggregates) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["theta_sketch_agg", "tuple_sketch_agg_double", "tuple_sketch_agg_integer"], of_keys),
        aggregate(&["theta_union_agg", "tuple_union_agg_double", "tuple_union_agg_integer"], |call| {
            of_sketches(call, UNION, Optional::SizeAndMode)
        }),
        aggregate(
            &["theta_intersection_agg", "tuple_intersection_agg_double", "tuple_intersection_agg_integer"],
            |call| of_sketches(call, INTERSECTION, Optional::Mode),
        ),
    ],
    kernels: &[],
};

pub(in crate::aggregates) const DEFINITIONS: &[AggregateDefinition] = &[BUILD, UNION, INTERSECTION];

const BUILD: AggregateDefinition = AggregateDefinition::new::<Theta>("spark_theta_sketch_agg", |_| DataType::Binary);
const UNION: AggregateDefinition = AggregateDefinition::new::<Theta>("spark_theta_union_agg", |_| DataType::Binary);
const INTERSECTION: AggregateDefinition =
    AggregateDefinition::new::<Theta>("spark_theta_intersection_agg", |_| DataType::Binary);

fn of_keys(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 1..=4)?;
    let (required, summary) = match summary_type(call.name) {
        SummaryType::Absent => (1, lit(0.0)),
        SummaryType::Double => (2, call.argument(1, &SparkType::Double)?),
        SummaryType::Integer => (2, cast(call.argument(1, &SparkType::Integer)?, DataType::Float64)),
    };
    let key = match &call.arguments[0].data_type {
        given if given.is_integral() => call.argument(0, &SparkType::Long)?,
        given if given.is_floating() => call.argument(0, &SparkType::Double)?,
        SparkType::String | SparkType::Binary => call.arguments[0].expr.clone(),
        _ => return Err(call.mismatch(0, "\"INT\", \"BIGINT\", \"FLOAT\", \"DOUBLE\", \"STRING\" or \"BINARY\"")),
    };
    let options = option_literals(call, required, Optional::SizeAndMode)?;
    Ok(BUILD.call([vec![key, summary], options].concat(), call))
}

fn of_sketches(call: &mut FunctionCall<'_>, operation: AggregateDefinition, optional: Optional) -> Result<Expr> {
    expect_plain(call, 1..=3)?;
    let options = option_literals(call, 1, optional)?;
    Ok(operation.call([vec![call.argument(0, &SparkType::Binary)?], options].concat(), call))
}

#[derive(Debug)]
struct Theta {
    name: &'static str,
    options: ThetaOptions,
}

#[derive(Debug)]
enum Input {
    Entry(u64, f64),
    Sketch(ThetaSketch),
}

impl Theta {
    fn combine(&self, state: &mut Option<ThetaSketch>, other: &ThetaSketch) {
        match state {
            _ if self.name != INTERSECTION.name => state.get_or_insert_default().unite(other, self.options),
            Some(sketch) => sketch.intersect(other, self.options),
            None => *state = Some(other.clone()),
        }
    }
}

impl AggregateMethod for Theta {
    type State = Option<ThetaSketch>;
    type Batch = Vec<Option<Input>>;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let name = setup.definition.name;
        let first = if name == BUILD.name { 2 } else { 1 };
        Ok(Self { name, options: read_options(|index| setup.constant(first + index).ok())? })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Self::Batch> {
        let options = self.options;
        if self.name != BUILD.name {
            return read_each(&columns[0], |bytes| ThetaSketch::decode(bytes, options).map(Input::Sketch));
        }
        let rows = hash_keys(&columns[0])?.into_iter().zip(columns[1].as_primitive::<Float64Type>());
        Ok(rows
            .map(|(hash, summary)| Some(Input::Entry(hash?, options.combine(options.neutral(), summary?))))
            .collect())
    }

    fn add(&self, state: &mut Self::State, batch: &Self::Batch, row: usize) {
        match &batch[row] {
            Some(Input::Entry(hash, summary)) => state.get_or_insert_default().insert(*hash, *summary, self.options),
            Some(Input::Sketch(other)) => self.combine(state, other),
            None => {}
        }
    }

    fn encode(&self, state: &mut Self::State, out: &mut Vec<u8>) {
        if let Some(ThetaSketch { theta, summaries }) = state {
            put_words(out, [*theta]);
            put_words(out, summaries.iter().flat_map(|(hash, summary)| [*hash, float_word(*summary)]));
        }
    }

    fn merge(&self, state: &mut Self::State, encoded: &[u8]) {
        let mut words = words(encoded);
        if let Some(theta) = words.next() {
            let summaries = std::iter::from_fn(|| Some((words.next()?, f64::from_bits(words.next()?)))).collect();
            self.combine(state, &ThetaSketch { theta, summaries });
        }
    }

    fn finish(&self, states: &mut [Self::State]) -> Result<ArrayRef> {
        write_each(states, |state, out| state.as_ref().unwrap_or(&ThetaSketch::default()).encode(self.options, out))
    }

    fn heap_bytes(state: &Self::State) -> usize {
        state.as_ref().map_or(0, |sketch| sketch.summaries.len() * ENTRY_BYTES)
    }
}

/// Empty texts do not count. All zeros are one key, and so are all NaNs.
fn hash_keys(keys: &ArrayRef) -> Result<Vec<Option<u64>>> {
    if let Some(integers) = keys.as_primitive_opt::<Int64Type>() {
        return Ok(integers.iter().map(|key| Some(hash_key(&key?.to_le_bytes()))).collect());
    }
    if let Some(doubles) = keys.as_primitive_opt::<Float64Type>() {
        let canonical = |key: f64| if key.is_nan() { f64::NAN } else { key + 0.0 };
        return Ok(doubles.iter().map(|key| Some(hash_key(&canonical(key?).to_le_bytes()))).collect());
    }
    let hashes = read_each(keys, |key| Ok((!key.is_empty()).then(|| hash_key(key))))?;
    Ok(hashes.into_iter().map(Option::flatten).collect())
}
