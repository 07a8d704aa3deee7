//! Windows of time: `window`, `window_time` and `time_bucket`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, ListArray, StructArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType, StructField};

use super::arguments::{ZonedArgument, exactly, in_range, overflow, temporal_by_row, zone_at};
use super::arithmetic::IntervalStep;
use super::calendar::{Date, join};
use super::text::split_local;
use super::{SparkTimeZone, parse_calendar_interval};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["window"], window),
        SparkFunction::scalar(&["window_time"], |call| {
            call.expect(1..=1)?;
            last_moment(call)?.ok_or_else(|| call.mismatch(0, "\"STRUCT<start: TIMESTAMP, end: TIMESTAMP>\""))
        }),
        SparkFunction::scalar(&["time_bucket"], time_bucket),
    ],
    kernels: &[WINDOWS, LAST_MOMENT, BUCKET],
};

const WINDOWS: Kernel = Kernel { name: "spark_time_windows", run: windows };
const LAST_MOMENT: Kernel = Kernel {
    name: "spark_window_time",
    run: |arguments| {
        let ends = cast(arguments.array(0)?.as_struct().column(1), &DataType::Int64)?;
        let ends = ends.as_primitive::<Int64Type>();
        temporal_by_row(arguments, false, |row| in_range(ends.value(row).checked_sub(1)))
    },
};
const BUCKET: Kernel = Kernel { name: "spark_time_bucket", run: buckets };

/// A row falls into at most this many sliding windows.
const OVERLAP_MAX: i64 = 2_000;

/// Builds the window of each row. For sliding windows it builds an array of them, which the resolver unnests.
fn window(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=4)?;
    call.shown = Some("window".into());
    let given = |index, default| if index < call.arguments.len() { duration(call, index) } else { Ok(default) };
    let size = duration(call, 1)?;
    let (slide, offset) = (given(2, size)?, given(3, 0)?);
    if slide <= 0 || slide > size || offset.saturating_abs() >= slide {
        let message = "A window's slide must be positive, at most its duration, and more than its start time.";
        return Err(error("DATATYPE_MISMATCH.PARAMETER_CONSTRAINT_VIOLATION", message));
    }
    if size / slide > OVERLAP_MAX {
        return Err(refusal(format!("more than {OVERLAP_MAX} windows for one row"), "choose a longer slide"));
    }
    let time = match last_moment(call)? {
        Some(time) => call.context.value(time, "").map(|time| (time.expr, time.data_type))?,
        None => ZonedArgument::of(call, 0).map(|time| (time.expr, time.data_type))?,
    };
    let window = SparkType::Struct(["start", "end"].map(|name| StructField::new(name, time.1.clone())).into());
    let returns = if slide == size { window } else { SparkType::array(window) };
    Ok(WINDOWS.call_strict(vec![time.0, lit(size), lit(slide), lit(offset)], &returns))
}

fn duration(call: &FunctionCall<'_>, index: usize) -> Result<i64> {
    let text = match call.arguments[index].constant() {
        Some(ScalarValue::Int32(Some(micros))) => return Ok((*micros).into()),
        Some(ScalarValue::Int64(Some(micros)) | ScalarValue::DurationMicrosecond(Some(micros))) => return Ok(*micros),
        _ => call.constant_text(index)?,
    };
    let interval = parse_calendar_interval(text).filter(|interval| interval.months == 0);
    interval.and_then(|interval| join(interval.days.into(), interval.nanoseconds / 1000)).ok_or_else(|| {
        let remedy = "Give weeks, days or shorter units, as in '10 minutes'.";
        error("CANNOT_PARSE_INTERVAL", format!("Unable to parse '{text}' as the length of a window. {remedy}"))
    })
}

/// Returns the last moment of the first argument, if that is a window.
fn last_moment(call: &FunctionCall<'_>) -> Result<Option<Expr>> {
    let SparkType::Struct(fields) = &call.arguments[0].data_type else { return Ok(None) };
    let [_, end] = &fields[..] else { return Ok(None) };
    let is_window = end.name == "end" && matches!(end.data_type, SparkType::Timestamp | SparkType::TimestampNtz);
    Ok(is_window.then(|| LAST_MOMENT.call(vec![call.arguments[0].expr.clone()], &end.data_type)))
}

fn windows(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let times = arguments.counts(0)?;
    let [Some(size), Some(slide), Some(offset)] = [1, 2, 3].map(|index| match arguments.constant(index) {
        Some(ScalarValue::Int64(micros)) => micros.map(i128::from),
        _ => None,
    }) else {
        return internal_err!("the lengths of windows are not constant");
    };
    let (mut starts, mut counts) = (Vec::new(), Vec::new());
    for time in times.iter().map(|time| i128::from(time.unwrap_or(0))) {
        let last = time - (time - offset).rem_euclid(slide);
        let before = starts.len();
        starts.extend((0..).map(|back| last - back * slide).take_while(|start| time < start + size));
        counts.push(starts.len() - before);
    }
    let structs = |data_type: &DataType, nulls| {
        let DataType::Struct(fields) = data_type else { return internal_err!("a window is no {data_type}") };
        let bounds = fields.iter().zip([0, size]).map(|(field, plus)| {
            let bounds = starts.iter().map(|start| i64::try_from(start + plus).map_err(|_| overflow()));
            Ok(cast(&Int64Array::from(bounds.collect::<Result<Vec<_>>>()?), field.data_type())?)
        });
        Ok(Arc::new(StructArray::try_new(fields.clone(), bounds.collect::<Result<_>>()?, nulls)?) as ArrayRef)
    };
    let nulls = arguments.array(0)?.logical_nulls();
    let DataType::List(item) = arguments.returns else { return structs(arguments.returns, nulls) };
    let windows = structs(item.data_type(), None)?;
    Ok(Arc::new(ListArray::try_new(item.clone(), OffsetBuffer::from_lengths(counts), windows, nulls)?))
}

fn time_bucket(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    let time = ZonedArgument::of(call, 1)?;
    let origin = match time.data_type {
        SparkType::TimestampNtz => Literal::TimestampNtz(0),
        _ => Literal::Timestamp(SparkTimeZone::named(&call.context.settings.time_zone)?.to_instant(0).unwrap_or(0)),
    };
    call.default(2, origin)?;
    let size = match call.arguments[0].constant() {
        Some(size @ (ScalarValue::DurationMicrosecond(Some(1..)) | ScalarValue::IntervalYearMonth(Some(1..)))) => size,
        _ => return Err(call.mismatch(0, "constant and positive \"INTERVAL\"")),
    };
    let origin = exactly(call, 2, std::slice::from_ref(&time.data_type), &time.data_type)?;
    Ok(BUCKET.call_strict(vec![lit(size.clone()), time.expr, origin, time.zone], &time.data_type))
}

/// Buckets begin at the origin plus multiples of the size, where months and days move the clocks of the zone.
fn buckets(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (sizes, times, origins) = (arguments.counts(0)?, arguments.counts(1)?, arguments.counts(2)?);
    let (is_months, zone) =
        (matches!(arguments.constant(0), Some(ScalarValue::IntervalYearMonth(_))), zone_at(arguments, 3)?);
    let month = |instant| Some(Date::of(split_local(instant, zone).0)).map(|date| date.year * 12 + date.month);
    let bucket = |size: i64, time: i64, origin: i64| {
        if !is_months && IntervalStep::of_micros(size).days == 0 {
            return time.checked_sub(time.checked_sub(origin)?.rem_euclid(size));
        }
        let distance = if is_months { month(time)? - month(origin)? } else { time.checked_sub(origin)? };
        let start = |index: i64| {
            let count = index.checked_mul(size)?;
            if is_months {
                IntervalStep { months: count, ..IntervalStep::default() }
            } else {
                IntervalStep::of_micros(count)
            }
            .after(origin, zone)
        };
        let guess = distance.div_euclid(size);
        [guess + 1, guess, guess - 1].into_iter().filter_map(start).find(|&start| start <= time)
    };
    temporal_by_row(arguments, false, |row| in_range(bucket(sizes.value(row), times.value(row), origins.value(row))))
}
