//! Converts the frames of windows.

use arrow::datatypes::IntervalMonthDayNano;
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::logical_expr::{WindowFrame, WindowFrameBound, WindowFrameUnits};
use shoal_spark_functions::{CastMode, ExprContext, TypedExpr, cast, error, literal};
use shoal_spark_plan::{Frame, FrameBound, Literal, SparkType};

const MICROSECONDS_PER_DAY: i64 = 86_400_000_000;

/// Checks a frame against the keys of its window's order. Offsets become positive, and of the type that the key needs.
pub(super) fn window_frame(frame: &Frame, order: &[TypedExpr], context: ExprContext<'_>) -> Result<WindowFrame> {
    if (&frame.lower, &frame.upper) == (&FrameBound::Unbounded, &FrameBound::Unbounded) {
        return Ok(WindowFrame::new(None));
    }
    if frame.is_range && order.is_empty() {
        return Err(mismatch("RANGE_FRAME_WITHOUT_ORDER", "A range window frame needs an ordered window."));
    }
    let offset = |bound: &FrameBound| -> Result<Option<ScalarValue>> {
        let (FrameBound::Preceding(distance) | FrameBound::Following(distance)) = bound else { return Ok(None) };
        let distance = match order {
            _ if !frame.is_range => row_distance(distance)?,
            [key] => range_distance(distance, &key.data_type, context)?,
            _ => return Err(mismatch("RANGE_FRAME_MULTI_ORDER", "A range with offsets needs one key of order.")),
        };
        Ok(Some(if matches!(bound, FrameBound::Preceding(_)) { distance.arithmetic_negate()? } else { distance }))
    };
    let (lower, upper) = (offset(&frame.lower)?, offset(&frame.upper)?);
    let is_reversed = match (&lower, &upper) {
        (Some(lower), Some(upper)) => lower > upper,
        _ => false,
    };
    if is_reversed {
        let what = "The lower bound of a window frame must be less than or equal to the upper bound.";
        return Err(mismatch("SPECIFIED_WINDOW_FRAME_WRONG_COMPARISON", what));
    }
    let bound = |written: &FrameBound, offset: Option<ScalarValue>, unbounded: fn(ScalarValue) -> WindowFrameBound| {
        let distance = |distance: ScalarValue| match frame.is_range {
            true => Ok(distance),
            false => distance.cast_to(&arrow::datatypes::DataType::UInt64),
        };
        Ok::<_, DataFusionError>(match offset {
            Some(offset) if offset < ScalarValue::new_zero(&offset.data_type())? => {
                WindowFrameBound::Preceding(distance(offset.arithmetic_negate()?)?)
            }
            Some(offset) => WindowFrameBound::Following(distance(offset)?),
            None if *written == FrameBound::CurrentRow => WindowFrameBound::CurrentRow,
            None => unbounded(ScalarValue::UInt64(None)),
        })
    };
    let is_nested = |key: &TypedExpr| matches!(key.data_type, SparkType::Struct(_) | SparkType::Array { .. });
    let units = match frame.is_range {
        // DataFusion has no range over such keys. They allow no offsets, so groups of peers mean the same.
        true if order.iter().any(is_nested) => WindowFrameUnits::Groups,
        true => WindowFrameUnits::Range,
        false => WindowFrameUnits::Rows,
    };
    let lower = bound(&frame.lower, lower, WindowFrameBound::Preceding)?;
    Ok(WindowFrame::new_bounds(units, lower, bound(&frame.upper, upper, WindowFrameBound::Following)?))
}

/// Returns the text of a frame in the name of a column.
pub(super) fn frame_name(frame: &Frame, context: ExprContext<'_>) -> Result<String> {
    let bound = |bound: &FrameBound, side: &str| -> Result<String> {
        Ok(match bound {
            FrameBound::Unbounded => format!("UNBOUNDED {side}"),
            FrameBound::CurrentRow => "CURRENT ROW".into(),
            FrameBound::Preceding(distance) if frame.is_range => {
                format!("(- {}) FOLLOWING", literal(distance, context)?.name)
            }
            FrameBound::Preceding(distance) => format!("{} PRECEDING", literal(distance, context)?.name),
            FrameBound::Following(distance) => format!("{} FOLLOWING", literal(distance, context)?.name),
        })
    };
    let units = if frame.is_range { "RANGE" } else { "ROWS" };
    Ok(format!("{units} BETWEEN {} AND {}", bound(&frame.lower, "PRECEDING")?, bound(&frame.upper, "FOLLOWING")?))
}

fn whole_number(distance: &Literal) -> Option<i32> {
    match *distance {
        Literal::Byte(number) => Some(number.into()),
        Literal::Short(number) => Some(number.into()),
        Literal::Integer(number) => Some(number),
        Literal::Long(number) => number.try_into().ok(),
        _ => None,
    }
}

fn row_distance(distance: &Literal) -> Result<ScalarValue> {
    let rows = whole_number(distance).map(|rows| ScalarValue::Int64(Some(rows.into())));
    rows.ok_or_else(|| mismatch("SPECIFIED_WINDOW_FRAME_UNACCEPTED_TYPE", "An offset of ROWS must be an \"INT\"."))
}

fn range_distance(distance: &Literal, key: &SparkType, context: ExprContext<'_>) -> Result<ScalarValue> {
    let interval = |months, days, microseconds: i64| {
        let days = i32::try_from(microseconds / MICROSECONDS_PER_DAY).ok()?.checked_add(days)?;
        let nanoseconds = microseconds % MICROSECONDS_PER_DAY * 1000;
        Some(ScalarValue::IntervalMonthDayNano(Some(IntervalMonthDayNano::new(months, days, nanoseconds))))
    };
    let is_time = matches!(key, SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz);
    let converted = match *distance {
        _ if key.is_numeric() && distance.data_type().is_numeric() => {
            cast(literal(distance, context)?, key, CastMode::Try, context)?.constant().cloned()
        }
        Literal::YearMonthInterval { months } if is_time => interval(months, 0, 0),
        Literal::DayTimeInterval { microseconds } if is_time => interval(0, 0, microseconds),
        Literal::CalendarInterval { months, days, microseconds } if is_time => interval(months, days, microseconds),
        _ if *key == SparkType::Date => whole_number(distance).and_then(|days| interval(0, days, 0)),
        _ => None,
    };
    converted.filter(|distance| !distance.is_null()).ok_or_else(|| {
        let class = if is_time || key.is_numeric() {
            "RANGE_FRAME_INVALID_TYPE"
        } else {
            "SPECIFIED_WINDOW_FRAME_UNACCEPTED_TYPE"
        };
        let (offset, key) = (distance.data_type().sql(), key.sql());
        mismatch(class, &format!("This offset of type \"{offset}\" does not fit an order by \"{key}\"."))
    })
}

fn mismatch(class: &str, what: &str) -> DataFusionError {
    error(&format!("DATATYPE_MISMATCH.{class}"), what)
}
