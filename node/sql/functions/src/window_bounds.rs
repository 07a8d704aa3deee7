//! Computes the bounds of time windows. Windows are aligned to 1970-01-01 UTC plus an offset. Bounds are in µs.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, ListArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use datafusion::common::{Result as DfResult, exec_err, internal_err, plan_err};
use datafusion::logical_expr::{ReturnFieldArgs, ScalarUDF};
use shoal_arrow::function_names::{SESSION_END, SESSION_START, WINDOW_END, WINDOW_START};
use shoal_arrow::type_names::sql_type_name;

use crate::clock::{ticks_of, timestamp_type};
use crate::kernel::{ScalarDefinition, argument_type};

/// The most windows of one row. `shoal-sql` refuses more.
const WINDOWS_MAX: i64 = 1_000;

pub(crate) fn functions() -> [Arc<ScalarUDF>; 6] {
    let marker = |name| {
        let compute = |_: &[ArrayRef], _: &DataType| internal_err!("a session was not expanded");
        ScalarDefinition { name, takes, gives, compute }.into_function()
    };
    [window_start(), window_end(), marker(SESSION_START), marker(SESSION_END), window_starts(), later_by()]
}

/// `(time, slide, size[, offset])`: the start of the last window that holds the time.
pub fn window_start() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| map_times(args, to, last_start(args)?);
    ScalarDefinition { name: WINDOW_START, takes, gives, compute }.into_function()
}

fn window_end() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| {
        let (start, size) = (last_start(args)?, length(args, 2)?);
        map_times(args, to, |us| start(us)?.checked_add(size))
    };
    ScalarDefinition { name: WINDOW_END, takes, gives, compute }.into_function()
}

/// `(time, us)`: the time, rounded down to µs, plus so many.
pub fn later_by() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| {
        let by = constant(args, 1)?.unwrap_or(0);
        map_times(args, to, |us| us.checked_add(by))
    };
    ScalarDefinition { name: "__later_by", takes, gives, compute }.into_function()
}

/// `(time, slide, size[, offset])`: the starts of all windows that hold the time, as a list.
pub fn window_starts() -> Arc<ScalarUDF> {
    let compute = |args: &[ArrayRef], to: &DataType| {
        let (slide, size) = (length(args, 1)?, length(args, 2)?);
        let DataType::List(item) = to else { return internal_err!("the starts of windows are a list") };
        if (size - 1) / slide >= WINDOWS_MAX {
            return exec_err!("a row is in more than {WINDOWS_MAX} windows");
        }
        let (times, last_start) = (microseconds(&args[0])?, last_start(args)?);
        let (mut starts, mut counts) = (Vec::new(), Vec::with_capacity(times.len()));
        for time in &times {
            let before = starts.len();
            if let Some(time) = time {
                let earliest = time.checked_sub(size).ok_or_else(out_of_range)?;
                let mut start = last_start(time);
                while let Some(found) = start.filter(|start| *start > earliest) {
                    starts.push(found);
                    start = found.checked_sub(slide);
                }
                starts[before..].reverse();
            }
            counts.push(starts.len() - before);
        }
        let starts = cast(&Int64Array::from(starts), item.data_type())?;
        Ok(Arc::new(ListArray::try_new(Arc::clone(item), OffsetBuffer::from_lengths(counts), starts, None)?)
            as ArrayRef)
    };
    let gives = |args: &ReturnFieldArgs| DataType::List(Arc::new(Field::new_list_field(gives(args), true)));
    ScalarDefinition { name: "__window_starts", takes, gives, compute }.into_function()
}

/// Returns the function from a time to the start of its last window.
fn last_start(args: &[ArrayRef]) -> DfResult<impl Fn(i64) -> Option<i64>> {
    let (slide, offset) = (length(args, 1)?, if args.len() > 3 { constant(args, 3)?.unwrap_or(0) } else { 0 });
    Ok(move |us: i64| us.checked_sub(us.checked_sub(offset)?.rem_euclid(slide)))
}

/// A time, and then anything.
fn takes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    let [time, rest @ ..] = types else { return plan_err!("a window needs a column of times") };
    match timestamp_type(time) {
        Some(time) => Ok([&[time][..], rest].concat()),
        None => plan_err!("a window needs a column of times, and this one is {}", sql_type_name(time)),
    }
}

fn gives(args: &ReturnFieldArgs) -> DataType {
    let zone = if let DataType::Timestamp(_, zone) = argument_type(args, 0) { zone } else { None };
    DataType::Timestamp(TimeUnit::Microsecond, zone)
}

/// Returns an argument that is the same in all rows; `None` if there are none.
fn constant(args: &[ArrayRef], at: usize) -> DfResult<Option<i64>> {
    match args.get(at).and_then(|values| values.as_primitive_opt::<Int64Type>()) {
        Some(values) => Ok(values.values().first().copied()),
        None => exec_err!("a window needs a length in microseconds"),
    }
}

fn length(args: &[ArrayRef], at: usize) -> DfResult<i64> {
    match constant(args, at)?.unwrap_or(1) {
        us @ 1.. => Ok(us),
        _ => exec_err!("the length of a window is positive"),
    }
}

fn map_times(args: &[ArrayRef], to: &DataType, map: impl Fn(i64) -> Option<i64>) -> DfResult<ArrayRef> {
    let mapped: Int64Array = microseconds(&args[0])?.try_unary(|us| map(us).ok_or_else(out_of_range))?;
    Ok(cast(&mapped, to)?)
}

/// Rounds down. A cast would round times before 1970 up.
fn microseconds(times: &ArrayRef) -> DfResult<Int64Array> {
    let ticks = ticks_of(times)?;
    let times_by = |factor: i64| ticks.try_unary(|ticks| ticks.checked_mul(factor).ok_or_else(out_of_range));
    Ok(match times.data_type() {
        DataType::Timestamp(TimeUnit::Second, _) => times_by(1_000_000)?,
        DataType::Timestamp(TimeUnit::Millisecond, _) => times_by(1_000)?,
        DataType::Timestamp(TimeUnit::Nanosecond, _) => ticks.unary(|ns| ns.div_euclid(1_000)),
        _ => ticks.clone(),
    })
}

fn out_of_range() -> ArrowError {
    ArrowError::ArithmeticOverflow("the window of a time is out of range".into())
}
