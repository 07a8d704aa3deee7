//! Limits the functions that make a large value from a number, such as `range` and `repeat`.
//!
//! A task's memory limit covers operators, not the results of functions. So the size of a result is computed from
//! the arguments, before anything is allocated.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::compute::kernels::length::length;
use arrow::datatypes::{DataType, FieldRef, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use shoal_arrow::batches::BATCH_ROWS;
use shoal_arrow::error::external;
use shoal_types::Error;

/// One call makes at most this many bytes for a batch of rows.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// A larger constant is not folded: it would be part of the plan, and be copied for each row unchecked.
const CONSTANT_BYTES_MAX: usize = BATCH_BYTES_MAX / BATCH_ROWS;

/// The size of a string view, and the estimate for an item whose size is not known.
const ITEM_BYTES: f64 = 16.0;

const DAY_NS: f64 = 86_400e9;

const LIMITED: [(&str, Growth); 7] = [
    ("range", Growth::Series),
    ("generate_series", Growth::Series),
    ("repeat", Growth::RepeatText),
    ("lpad", Growth::Pad),
    ("rpad", Growth::Pad),
    ("array_repeat", Growth::RepeatItem),
    ("array_resize", Growth::Resize),
];

/// Replaces the registered functions by limited ones.
pub(crate) fn limit_sizes(state: &mut SessionState) {
    for (name, growth) in LIMITED {
        if let Ok(plain) = state.udf(name) {
            // Registration fails only for a read-only registry.
            let _ = state.register_udf(Arc::new(ScalarUDF::from(SizeLimited { plain, growth })));
        }
    }
}

/// How the size of a result follows from the arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Growth {
    Series,
    RepeatText,
    Pad,
    RepeatItem,
    Resize,
}

impl Growth {
    /// Estimates the bytes of the results for `rows` rows.
    fn bytes(self, args: &[ColumnarValue], rows: usize) -> DfResult<f64> {
        if args.iter().take(2).any(|arg| arg.data_type().is_null()) && self != Self::RepeatItem {
            return Ok(0.0);
        }
        let (item_bytes, counts) = match (self, args) {
            (Self::Series, _) => (PerRow::same(8.0), series_lengths(args, rows)?),
            (Self::RepeatText, [text, count]) => (PerRow::of(text, text_bytes)?, PerRow::of(count, numbers)?),
            (Self::Pad, [_, count, ..]) => (PerRow::same(1.0), PerRow::of(count, numbers)?),
            (Self::RepeatItem, [item, count]) | (Self::Resize, [_, count, item]) => {
                (PerRow::of(item, value_bytes)?, PerRow::of(count, numbers)?)
            }
            (Self::Resize, [_, count]) => (PerRow::same(ITEM_BYTES), PerRow::of(count, numbers)?),
            _ => return Ok(0.0),
        };
        // `max` also turns the NaN of a NULL into 0.
        Ok((0..rows).map(|row| (item_bytes.at(row) * counts.at(row)).max(0.0)).sum())
    }
}

/// A number for each row, or one for all rows. NaN stands for NULL.
struct PerRow(Vec<f64>);

impl PerRow {
    fn same(number: f64) -> Self {
        Self(vec![number])
    }

    fn of(arg: &ColumnarValue, measure: fn(&ArrayRef) -> DfResult<Vec<f64>>) -> DfResult<Self> {
        measure(&arg.to_array(1)?).map(Self)
    }

    fn at(&self, row: usize) -> f64 {
        self.0.get(row).or(self.0.first()).copied().unwrap_or(f64::NAN)
    }
}

fn series_lengths(args: &[ColumnarValue], rows: usize) -> DfResult<PerRow> {
    let of = |arg| PerRow::of(arg, numbers);
    let (start, stop, step) = match args {
        [stop] => (PerRow::same(0.0), of(stop)?, PerRow::same(1.0)),
        [start, stop] => (of(start)?, of(stop)?, PerRow::same(1.0)),
        [start, stop, step] => (of(start)?, of(stop)?, of(step)?),
        _ => return Ok(PerRow::same(0.0)),
    };
    // The function itself refuses a step of 0.
    let length = |row| if step.at(row) == 0.0 { 0.0 } else { (stop.at(row) - start.at(row)) / step.at(row) };
    Ok(PerRow((0..rows).map(length).collect()))
}

/// Returns whole numbers as they are, and times and intervals in nanoseconds.
fn numbers(values: &ArrayRef) -> DfResult<Vec<f64>> {
    if let Some(intervals) = values.as_primitive_opt::<IntervalMonthDayNanoType>() {
        let ns = |interval: IntervalMonthDayNano| {
            (f64::from(interval.months) * 30.0 + f64::from(interval.days)) * DAY_NS + interval.nanoseconds as f64
        };
        return Ok(intervals.iter().map(|interval| interval.map_or(f64::NAN, ns)).collect());
    }
    let unit = match values.data_type() {
        DataType::Date32 => DAY_NS,
        DataType::Timestamp(TimeUnit::Second, _) => 1e9,
        DataType::Timestamp(TimeUnit::Millisecond, _) | DataType::Date64 => 1e6,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1e3,
        _ => 1.0,
    };
    let whole = cast(values, &DataType::Int64)?;
    Ok(whole.as_primitive::<Int64Type>().iter().map(|number| number.map_or(f64::NAN, |n| n as f64 * unit)).collect())
}

fn text_bytes(texts: &ArrayRef) -> DfResult<Vec<f64>> {
    numbers(&length(texts)?)
}

fn value_bytes(values: &ArrayRef) -> DfResult<Vec<f64>> {
    let data_type = values.data_type();
    if data_type.is_string() || matches!(data_type, DataType::Binary | DataType::LargeBinary | DataType::BinaryView) {
        return Ok(text_bytes(values)?.into_iter().map(|bytes| bytes.max(0.0) + ITEM_BYTES).collect());
    }
    let average = || values.to_data().get_slice_memory_size().unwrap_or(0) / values.len().max(1);
    Ok(vec![data_type.primitive_width().unwrap_or_else(average).max(1) as f64])
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct SizeLimited {
    plain: Arc<ScalarUDF>,
    growth: Growth,
}

impl SizeLimited {
    fn too_large(&self, bytes: f64, rows: usize) -> Error {
        let (name, mib, mib_max) = (self.name(), (bytes / f64::from(1 << 20)).ceil(), BATCH_BYTES_MAX >> 20);
        let rows = if rows == 1 { "one row".to_owned() } else { format!("a batch of {rows} rows") };
        let hint = match self.growth {
            Growth::Series => format!("make rows instead of a list, which has no limit: SELECT * FROM {name}(…)"),
            _ => "ask for shorter values".to_owned(),
        };
        Error::invalid(format!("{name} would make {mib} MiB for {rows}; the limit is {mib_max} MiB"), hint)
    }
}

impl ScalarUDFImpl for SizeLimited {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn aliases(&self) -> &[String] {
        self.plain.aliases()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        self.plain.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        self.plain.return_field_from_args(args)
    }

    fn should_evaluate_const(&self, args: &[&ScalarValue]) -> bool {
        let args: Vec<_> = args.iter().map(|arg| ColumnarValue::Scalar(ScalarValue::clone(arg))).collect();
        self.growth.bytes(&args, 1).is_ok_and(|bytes| bytes <= CONSTANT_BYTES_MAX as f64)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        // Constant arguments make one value even for a batch without rows.
        let rows = args.number_rows.max(1);
        let bytes = self.growth.bytes(&args.args, rows)?;
        if bytes > BATCH_BYTES_MAX as f64 {
            return Err(external(self.too_large(bytes, rows)));
        }
        self.plain.invoke_with_args(args)
    }
}
