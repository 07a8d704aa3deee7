//! The functions of KLL sketches. The second argument of each kernel and aggregate is the function's name.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, Int64Array, ListArray};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Float32Type, Float64Type, Int64Type};
use datafusion::common::{DataFusionError, Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::kll::{DEFAULT_SIZE, ItemType, KllSketch, LEVEL_ITEMS_MIN};
use super::kll_text::describe;
use super::{read_each, write_each};
use crate::aggregates::calls::{aggregate, constant, constant_integer, expect_plain, out_of_range};
use crate::aggregates::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use crate::by_row::add_to_batch;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

macro_rules! of_each_type {
    ($name:literal) => {
        &[concat!($name, "_bigint"), concat!($name, "_float"), concat!($name, "_double")]
    };
}

pub(in crate::aggregates) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(of_each_type!("kll_sketch_agg"), of_values),
        aggregate(of_each_type!("kll_merge_agg"), |call| aggregate_as(call, &SparkType::Binary)),
        SparkFunction::scalar(of_each_type!("kll_sketch_get_n"), |call| of_sketch(call, &COUNT, &SparkType::Long)),
        SparkFunction::scalar(of_each_type!("kll_sketch_to_string"), |call| of_sketch(call, &TEXT, &SparkType::String)),
        SparkFunction::scalar(of_each_type!("kll_sketch_merge"), |call| {
            let [one, other] = call.arguments_as([SparkType::Binary, SparkType::Binary])?;
            Ok(MERGE.call_strict(vec![one, lit(call.name), other], &SparkType::Binary))
        }),
        SparkFunction::scalar(of_each_type!("kll_sketch_get_quantile"), |call| {
            look_up(call, &QUANTILE, SparkType::Double, types_of(call.name).1)
        }),
        SparkFunction::scalar(of_each_type!("kll_sketch_get_rank"), |call| {
            look_up(call, &RANK, types_of(call.name).1, SparkType::Double)
        }),
    ],
    kernels: &[COUNT, TEXT, MERGE, QUANTILE, RANK],
};

pub(in crate::aggregates) const DEFINITIONS: &[AggregateDefinition] = &[SKETCH];

/// Takes values or sketches. Its third argument is the size, or 0 for that of the first sketch.
const SKETCH: AggregateDefinition = AggregateDefinition::new::<Kll>("spark_kll_agg", |_| DataType::Binary);

const COUNT: Kernel = Kernel {
    name: "spark_kll_count",
    run: |arguments| {
        let (sketches, name) = (arguments.byte_views(0)?, arguments.constant_text(1)?);
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(decode(sketches.value(row), name)?.count as i64)))
    },
};
const TEXT: Kernel = Kernel {
    name: "spark_kll_text",
    run: |arguments| {
        let (sketches, name) = (arguments.byte_views(0)?, arguments.constant_text(1)?);
        arguments.text_by_row(|row, out| {
            out.push_str(&describe(&decode(sketches.value(row), name)?, types_of(name).0, sketches.value(row)));
            Ok(true)
        })
    },
};
const MERGE: Kernel = Kernel {
    name: "spark_kll_merge",
    run: |arguments| {
        let (left, name, right) = (arguments.byte_views(0)?, arguments.constant_text(1)?, arguments.byte_views(2)?);
        arguments.bytes_by_row(|row, out| {
            let mut sketch = decode(left.value(row), name)?;
            sketch.merge(&decode(right.value(row), name)?);
            sketch.encode(types_of(name).0, out);
            Ok(true)
        })
    },
};
const QUANTILE: Kernel = Kernel { name: "spark_kll_quantile", run: quantiles };
const RANK: Kernel = Kernel { name: "spark_kll_rank", run: ranks };

fn types_of(function: &str) -> (ItemType, SparkType) {
    match function.rsplit('_').next() {
        Some("float") => (ItemType::Float, SparkType::Float),
        Some("double") => (ItemType::Double, SparkType::Double),
        _ => (ItemType::Long, SparkType::Long),
    }
}

fn of_values(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let (given, wanted) = (&call.arguments[0].data_type, types_of(call.name).1);
    let fits = if wanted.is_integral() { given.is_integral() } else { *given == wanted || *given == SparkType::Float };
    if fits { aggregate_as(call, &wanted) } else { Err(call.mismatch(0, &format!("\"{}\"", wanted.sql()))) }
}

fn aggregate_as(call: &FunctionCall<'_>, input: &SparkType) -> Result<Expr> {
    expect_plain(call, 1..=2)?;
    let size = match call.arguments.len() {
        1 => Some(0),
        _ => u16::try_from(constant_integer(call, 1)?).ok().filter(|size| *size >= LEVEL_ITEMS_MIN),
    };
    let size = size.ok_or_else(|| out_of_range(call, "`k` must be between 8 and 65535"))?;
    Ok(SKETCH.call(vec![call.argument(0, input)?, lit(call.name), lit(size)], call))
}

fn of_sketch(call: &FunctionCall<'_>, kernel: &Kernel, returns: &SparkType) -> Result<Expr> {
    let [sketch] = call.arguments_as([SparkType::Binary])?;
    Ok(kernel.call_strict(vec![sketch, lit(call.name)], returns))
}

/// Builds a call that asks a sketch for one constant, or for an array of them.
fn look_up(call: &FunctionCall<'_>, kernel: &Kernel, mut takes: SparkType, mut returns: SparkType) -> Result<Expr> {
    call.expect(2..=2)?;
    if matches!(call.arguments[1].data_type, SparkType::Array { .. }) {
        (takes, returns) = (SparkType::array(takes), SparkType::array(returns));
    }
    let arguments = vec![call.argument(0, &SparkType::Binary)?, lit(call.name), lit(constant(call, 1, &takes)?)];
    Ok(kernel.call_strict(arguments, &returns))
}

fn decode(bytes: &[u8], function: &str) -> Result<KllSketch> {
    KllSketch::decode(bytes, types_of(function).0).ok_or_else(|| invalid(function, "no KLL sketch of its type"))
}

fn invalid(function: &str, what: &str) -> DataFusionError {
    error("KLL_INVALID_INPUT_SKETCH_BUFFER", format!("An argument of `{function}` is {what}."))
}

/// NaN is no item.
fn items_of(values: &ArrayRef) -> Int64Array {
    if let Some(floats) = values.as_primitive_opt::<Float32Type>() {
        return floats.unary_opt(|value| (!value.is_nan()).then(|| ItemType::Float.flip(value.to_bits().into())));
    }
    match values.as_primitive_opt::<Float64Type>() {
        Some(doubles) => {
            doubles.unary_opt(|value| (!value.is_nan()).then(|| ItemType::Double.flip(value.to_bits() as i64)))
        }
        None => values.as_primitive::<Int64Type>().clone(),
    }
}

fn quantiles(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (ranks, of) = (questions(arguments)?, types_of(arguments.constant_text(1)?).0);
    let ranks: Vec<_> = ranks.as_primitive::<Float64Type>().iter().collect();
    if ranks.iter().flatten().any(|rank| !(0.0..=1.0).contains(rank)) {
        return Err(error("KLL_SKETCH_INVALID_QUANTILE_RANGE", "The rank of a quantile must be between 0.0 and 1.0."));
    }
    let bits = Int64Array::from(answer_each(arguments, &ranks, |items, count, rank| {
        // Without the rounding, 0.07 of 100 values would be more than 7.
        let wanted = (((rank * count as f64 * 1e7).round() / 1e7).ceil() as u64).min(count);
        of.flip(items[items.partition_point(|(_, up_to)| *up_to < wanted).min(items.len() - 1)].0)
    })?);
    let values: ArrayRef = match of {
        ItemType::Long => Arc::new(bits),
        ItemType::Float => Arc::new(bits.unary::<_, Float32Type>(|bits| f32::from_bits(bits as u32))),
        ItemType::Double => Arc::new(bits.unary::<_, Float64Type>(|bits| f64::from_bits(bits as u64))),
    };
    group_by_row(arguments, values, ranks.len())
}

fn ranks(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let values: Vec<_> = items_of(&questions(arguments)?).iter().collect();
    let ranks = answer_each(arguments, &values, |items, count, value| {
        items[..items.partition_point(|(item, _)| *item <= value)]
            .last()
            .map_or(0.0, |last| last.1 as f64 / count as f64)
    })?;
    group_by_row(arguments, Arc::new(Float64Array::from(ranks)), values.len())
}

fn questions(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    match arguments.constant(2) {
        Some(ScalarValue::List(list)) => Ok(list.value(0)),
        Some(one) => one.to_array(),
        None => internal_err!("a sketch is asked for no constant"),
    }
}

/// Answers all questions for each row, from the cumulative counts of its sketch and their total.
fn answer_each<Q: Copy, A>(
    arguments: &KernelArguments<'_>,
    questions: &[Option<Q>],
    answer: impl Fn(&[(i64, u64)], u64, Q) -> A,
) -> Result<Vec<Option<A>>> {
    add_to_batch(0, arguments.rows * questions.len() * size_of::<Option<A>>())?;
    let (name, mut answers) = (arguments.constant_text(1)?, Vec::new());
    for bytes in &arguments.byte_views(0)? {
        match bytes.map(|bytes| decode(bytes, name)).transpose()? {
            None => answers.extend(questions.iter().map(|_| None)),
            Some(sketch) if sketch.count == 0 => return Err(invalid(name, "a sketch of no values")),
            Some(sketch) => {
                let items = sketch.cumulative();
                answers.extend(questions.iter().map(|asked| asked.map(|asked| answer(&items, sketch.count, asked))));
            }
        }
    }
    Ok(answers)
}

fn group_by_row(arguments: &KernelArguments<'_>, answers: ArrayRef, each: usize) -> Result<ArrayRef> {
    let DataType::List(item) = arguments.returns else { return Ok(answers) };
    let offsets = OffsetBuffer::from_repeated_length(each, arguments.rows);
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, answers, arguments.array(0)?.logical_nulls())?))
}

#[derive(Debug)]
struct Kll {
    function: String,
    size: Option<u16>,
}

#[derive(Debug)]
enum Input {
    Item(i64),
    Sketch(Box<KllSketch>),
}

impl Kll {
    fn sketch<'s>(&self, state: &'s mut Option<KllSketch>, default_size: u16) -> &'s mut KllSketch {
        state.get_or_insert_with(|| KllSketch::new(self.size.unwrap_or(default_size)))
    }
}

impl AggregateMethod for Kll {
    type State = Option<KllSketch>;
    type Batch = Vec<Option<Input>>;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let size: u16 = setup.constant(2)?.clone().try_into()?;
        Ok(Self { function: setup.constant(1)?.to_string(), size: (size > 0).then_some(size) })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Self::Batch> {
        match columns[0].data_type().is_numeric() {
            true => Ok(items_of(&columns[0]).iter().map(|item| item.map(Input::Item)).collect()),
            false => read_each(&columns[0], |bytes| Ok(Input::Sketch(Box::new(decode(bytes, &self.function)?)))),
        }
    }

    fn add(&self, state: &mut Self::State, batch: &Self::Batch, row: usize) {
        match &batch[row] {
            Some(Input::Item(item)) => self.sketch(state, DEFAULT_SIZE).insert(*item),
            Some(Input::Sketch(other)) => self.sketch(state, other.size).merge(other),
            None => {}
        }
    }

    fn encode(&self, state: &mut Self::State, out: &mut Vec<u8>) {
        if let Some(sketch) = state {
            sketch.encode(ItemType::Long, out);
        }
    }

    fn merge(&self, state: &mut Self::State, encoded: &[u8]) {
        if let Some(other) = KllSketch::decode(encoded, ItemType::Long) {
            self.sketch(state, other.size).merge(&other);
        }
    }

    fn finish(&self, states: &mut [Self::State]) -> Result<ArrayRef> {
        let (empty, of) = (KllSketch::new(self.size.unwrap_or(DEFAULT_SIZE)), types_of(&self.function).0);
        write_each(states, |state, out| state.as_ref().unwrap_or(&empty).encode(of, out))
    }

    fn heap_bytes(state: &Self::State) -> usize {
        state.as_ref().map_or(0, |sketch| 2 * sketch.capacity.min(sketch.count as usize) * size_of::<i64>())
    }
}
