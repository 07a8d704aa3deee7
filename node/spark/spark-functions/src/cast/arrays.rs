//! Spark's casts, on arrays.

use std::sync::Arc;

use arrow::array::*;
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast_with_options, is_null, nullif, take};
use arrow::datatypes::*;
use datafusion::common::{DataFusionError, Result, internal_err};
use shoal_arrow::error::external;
use shoal_spark_plan::SparkType;

use super::{CastMode, legacy, numbers, parse, print};
use crate::datetime::{self, MICROS_PER_DAY, SparkTimeZone};
use crate::error;

/// Casts an array as Spark does. Structs are cast by position. `zone` is the session's time zone.
pub fn cast_array(array: &ArrayRef, to: &DataType, mode: CastMode, zone: &str) -> Result<ArrayRef> {
    if array.data_type() == to {
        return Ok(Arc::clone(array));
    }
    if array.logical_null_count() == array.len() {
        return Ok(new_null_array(to, array.len()));
    }
    let spark_type = |of| SparkType::of(of).map_err(external);
    let step = CastStep { from: spark_type(array.data_type())?, to: spark_type(to)?, mode, zone };
    let array = usual_layout(array, &step.from)?;
    let result = match (&step.from, &step.to) {
        (SparkType::Array { .. }, SparkType::Array { .. })
        | (SparkType::Map { .. }, SparkType::Map { .. })
        | (SparkType::Struct(_), SparkType::Struct(_)) => step.nested(&array, to)?,
        (from, to) if from == to => array,
        (from, to)
            if mode == CastMode::Legacy
                && let Some(result) = legacy::cast(&array, from, to, zone)? =>
        {
            result
        }
        (_, SparkType::String) => print::texts(&array, SparkTimeZone::named(zone)?)?,
        (SparkType::String, _) => step.parse(array.as_string_view())?,
        (from, to) if from.is_numeric() || to.is_numeric() => numbers::cast(&array, &step)?,
        _ => step.between_times(&array)?,
    };
    with_layout(&result, to)
}

/// Gives the outermost level of an array the layout of [`SparkType::to_arrow`].
pub(super) fn usual_layout(array: &ArrayRef, of: &SparkType) -> Result<ArrayRef> {
    match array.data_type() {
        DataType::List(_) | DataType::Map(..) | DataType::Struct(_) => Ok(Arc::clone(array)),
        _ => with_layout(array, &of.to_arrow()),
    }
}

pub(super) fn with_layout(array: &dyn Array, to: &DataType) -> Result<ArrayRef> {
    Ok(cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

/// One level of a cast.
pub(super) struct CastStep<'a> {
    pub from: SparkType,
    pub to: SparkType,
    pub mode: CastMode,
    zone: &'a str,
}

impl CastStep<'_> {
    /// Converts each value. Where that gives none, the cast fails or gives NULL, as its mode says.
    pub(super) fn each<From: Copy, To, Out: FromIterator<Option<To>>>(
        &self,
        values: impl IntoIterator<Item = Option<From>>,
        convert: impl Fn(From) -> Option<To>,
        failure: impl Fn(From) -> DataFusionError,
    ) -> Result<Out> {
        let one = |value: From| match convert(value) {
            None if self.mode == CastMode::Ansi => Err(failure(value)),
            result => Ok(result),
        };
        values.into_iter().map(|value| value.map_or(Ok(None), &one)).collect()
    }

    pub(super) fn overflow(&self, value: &str) -> DataFusionError {
        self.failure("CAST_OVERFLOW", value, "due to an overflow")
    }

    pub(super) fn malformed(&self, value: &str) -> DataFusionError {
        self.failure("CAST_INVALID_INPUT", value, "because it is malformed")
    }

    fn failure(&self, class: &str, value: &str, cause: &str) -> DataFusionError {
        let (from, to) = (self.from.sql(), self.to.sql());
        let what = format!("The value {value} of the type \"{from}\" cannot be cast to \"{to}\" {cause}.");
        error(class, format!("{what} Use `try_cast` to get NULL instead."))
    }

    fn malformed_text(&self, text: &str) -> DataFusionError {
        const SHOWN_CHARACTERS_MAX: usize = 200;
        self.malformed(&format!("'{}'", text.chars().take(SHOWN_CHARACTERS_MAX).collect::<String>()))
    }

    fn parse(&self, texts: &StringViewArray) -> Result<ArrayRef> {
        match self.to {
            SparkType::Binary => with_layout(texts, &DataType::Binary),
            SparkType::Boolean => {
                let values: BooleanArray = self.each(texts, parse::parse_boolean, |text| self.malformed_text(text))?;
                Ok(Arc::new(values))
            }
            SparkType::Byte => self.parse_as::<Int8Type>(texts, parse::parse_integer),
            SparkType::Short => self.parse_as::<Int16Type>(texts, parse::parse_integer),
            SparkType::Integer => self.parse_as::<Int32Type>(texts, parse::parse_integer),
            SparkType::Long => self.parse_as::<Int64Type>(texts, parse::parse_long),
            SparkType::Float => self.parse_as::<Float32Type>(texts, parse::parse_float),
            SparkType::Double => self.parse_as::<Float64Type>(texts, parse::parse_double),
            SparkType::Decimal { precision, scale } => {
                let convert = |text| numbers::within(parse::parse_decimal(text, scale)?, precision);
                let failure = |text| match parse::is_decimal(text) {
                    true => numbers::out_of_range(text, precision, scale),
                    false => self.malformed_text(text),
                };
                let values: Decimal128Array = self.each(texts, convert, failure)?;
                Ok(Arc::new(values.with_precision_and_scale(precision, scale)?))
            }
            SparkType::Date => self.parse_as::<Date32Type>(texts, datetime::parse_date),
            SparkType::Timestamp => {
                let zone = SparkTimeZone::named(self.zone)?;
                self.parse_as::<TimestampMicrosecondType>(texts, |text| datetime::parse_timestamp(text, zone))
            }
            SparkType::TimestampNtz => self.parse_as::<TimestampMicrosecondType>(texts, datetime::parse_timestamp_ntz),
            SparkType::Time => self.parse_as::<Time64NanosecondType>(texts, datetime::parse_time),
            SparkType::YearMonthInterval => self.parse_as::<IntervalYearMonthType>(texts, datetime::parse_year_month),
            SparkType::DayTimeInterval => self.parse_as::<DurationMicrosecondType>(texts, datetime::parse_day_time),
            SparkType::CalendarInterval => {
                let intervals = texts.iter().map(|text| datetime::parse_calendar_interval(text?));
                Ok(Arc::new(intervals.collect::<IntervalMonthDayNanoArray>()))
            }
            _ => self.impossible(),
        }
    }

    fn parse_as<T: ArrowPrimitiveType>(
        &self,
        texts: &StringViewArray,
        parse: impl Fn(&str) -> Option<T::Native>,
    ) -> Result<ArrayRef> {
        let values: PrimitiveArray<T> = self.each(texts, parse, |text| self.malformed_text(text))?;
        Ok(Arc::new(values.with_data_type(self.to.to_arrow())))
    }

    /// Casts among dates and both kinds of timestamps, by way of the session's wall clock.
    fn between_times(&self, array: &ArrayRef) -> Result<ArrayRef> {
        let zone = SparkTimeZone::named(self.zone)?;
        let is_time = |of| matches!(of, &(SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz));
        if !is_time(&self.from) || !is_time(&self.to) {
            return self.impossible();
        }
        let convert = |value: i64| {
            let local = match self.from {
                SparkType::Date => value.checked_mul(MICROS_PER_DAY)?,
                SparkType::Timestamp => zone.to_local(value)?,
                _ => value,
            };
            match self.to {
                SparkType::Date => Some(local.div_euclid(MICROS_PER_DAY)),
                SparkType::Timestamp => zone.to_instant(local),
                _ => Some(local),
            }
        };
        let values = with_layout(array, &DataType::Int64)?;
        let values: Int64Array =
            self.each(values.as_primitive::<Int64Type>(), convert, |value| self.overflow(&value.to_string()))?;
        with_layout(&values, &self.to.to_arrow())
    }

    /// Casts what is inside. What lies under a NULL or outside a slice is dropped first, lest it fail.
    fn nested(&self, array: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
        let inner = |array: &ArrayRef, to: &Field, mode| cast_array(array, to.data_type(), mode, self.zone);
        let nulls = array.nulls().cloned();
        Ok(match to {
            DataType::List(item) => {
                let list = array.as_list::<i32>();
                let (offsets, values) = visible(list.offsets(), nulls.as_ref(), list.values())?;
                Arc::new(ListArray::try_new(Arc::clone(item), offsets, inner(&values, item, self.mode)?, nulls)?)
            }
            DataType::Map(entry, is_sorted) => {
                let DataType::Struct(fields) = entry.data_type() else { return self.impossible() };
                let (offsets, pairs) = visible(array.as_map().offsets(), nulls.as_ref(), array.as_map().entries())?;
                // A key cannot become NULL.
                let keys = match inner(pairs.as_struct().column(0), &fields[0], self.mode)? {
                    keys if keys.null_count() == 0 => keys,
                    _ => inner(pairs.as_struct().column(0), &fields[0], CastMode::Ansi)?,
                };
                let values = inner(pairs.as_struct().column(1), &fields[1], self.mode)?;
                let pairs = StructArray::try_new(fields.clone(), vec![keys, values], None)?;
                Arc::new(MapArray::try_new(Arc::clone(entry), offsets, pairs, nulls, *is_sorted)?)
            }
            DataType::Struct(fields) => {
                let absent = is_null(array)?;
                let column =
                    |(column, field): (&ArrayRef, &FieldRef)| inner(&nullif(column, &absent)?, field, self.mode);
                let columns = array.as_struct().columns().iter().zip(fields).map(column).collect::<Result<_>>()?;
                Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, array.len())?)
            }
            _ => self.nested(array, &self.to.to_arrow())?,
        })
    }

    pub(super) fn impossible<T>(&self) -> Result<T> {
        internal_err!("there is no cast from {} to {}", self.from, self.to)
    }
}

/// Returns the elements of the lists that are not NULL, with new offsets.
fn visible(
    offsets: &OffsetBuffer<i32>,
    nulls: Option<&NullBuffer>,
    values: &dyn Array,
) -> Result<(OffsetBuffer<i32>, ArrayRef)> {
    let is_valid = |row| nulls.is_none_or(|nulls| nulls.is_valid(row));
    let ranges =
        || offsets.windows(2).enumerate().map(|(row, ends)| if is_valid(row) { ends[0]..ends[1] } else { 0..0 });
    let kept = OffsetBuffer::from_lengths(ranges().map(|range| range.len()));
    let count = ranges().map(|range| range.len()).sum::<usize>();
    if count == values.len() {
        return Ok((kept, values.slice(0, count)));
    }
    Ok((kept, take(values, &Int32Array::from_iter_values(ranges().flatten()), None)?))
}
