//! Converts between Spark's literals and Arrow's values.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, MapArray, StructArray, new_empty_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::concat;
use arrow::datatypes::{DataType, IntervalMonthDayNano};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::lit;
use shoal_arrow::error::external;
use shoal_spark_plan::{Literal, SparkType, with_stack};

use crate::cast::{cast_array, decimal_text, double_text, float_text};
use crate::datetime::{self, SparkTimeZone};
use crate::{CastMode, ExprContext, TypedExpr, error};

/// Returns a literal under the name that Spark gives it.
pub fn literal(value: &Literal, context: ExprContext<'_>) -> Result<TypedExpr> {
    let zone = context.settings.time_zone.as_str();
    let name = match value {
        Literal::String(text) => text.clone(),
        _ => name(value, SparkTimeZone::named(zone)?),
    };
    context.value(lit(scalar(value, zone)?), name)
}

/// Returns one value of an array.
pub fn literal_at(array: &dyn Array, row: usize) -> Result<Literal> {
    let data_type = SparkType::of(array.data_type()).map_err(external)?;
    if row >= array.len() {
        return internal_err!("an array of {} values has no row {row}", array.len());
    }
    let one = cast_array(&array.slice(row, 1), &data_type.to_arrow(), CastMode::Ansi, "UTC")?;
    if one.logical_null_count() == 1 {
        return Ok(Literal::Null(data_type));
    }
    let all = |array: &ArrayRef| (0..array.len()).map(|row| literal_at(array, row)).collect::<Result<Vec<_>>>();
    Ok(match data_type {
        SparkType::Array { element, .. } => {
            Literal::Array { element: *element, elements: all(&one.as_list::<i32>().value(0))? }
        }
        SparkType::Map { key, value, .. } => {
            let pairs = one.as_map().value(0);
            let entries = all(pairs.column(0))?.into_iter().zip(all(pairs.column(1))?).collect();
            Literal::Map { key: *key, value: *value, entries }
        }
        SparkType::Struct(fields) => {
            let values = one.as_struct().columns().iter().map(|column| literal_at(column, 0));
            Literal::Struct(fields.into_iter().zip(values.collect::<Result<Vec<_>>>()?).collect())
        }
        _ => atomic_literal(ScalarValue::try_from_array(&one, 0)?)?,
    })
}

fn atomic_literal(value: ScalarValue) -> Result<Literal> {
    Ok(match value {
        ScalarValue::Boolean(Some(value)) => Literal::Boolean(value),
        ScalarValue::Int8(Some(value)) => Literal::Byte(value),
        ScalarValue::Int16(Some(value)) => Literal::Short(value),
        ScalarValue::Int32(Some(value)) => Literal::Integer(value),
        ScalarValue::Int64(Some(value)) => Literal::Long(value),
        ScalarValue::Float32(Some(value)) => Literal::Float(value),
        ScalarValue::Float64(Some(value)) => Literal::Double(value),
        ScalarValue::Decimal128(Some(unscaled), precision, scale) => Literal::Decimal { unscaled, precision, scale },
        ScalarValue::Utf8View(Some(text)) => Literal::String(text),
        ScalarValue::Binary(Some(bytes)) => Literal::Binary(bytes),
        ScalarValue::Date32(Some(days)) => Literal::Date(days),
        ScalarValue::TimestampMicrosecond(Some(micros), Some(_)) => Literal::Timestamp(micros),
        ScalarValue::TimestampMicrosecond(Some(micros), None) => Literal::TimestampNtz(micros),
        ScalarValue::Time64Nanosecond(Some(nanos)) => Literal::Time(nanos),
        ScalarValue::IntervalYearMonth(Some(months)) => Literal::YearMonthInterval { months },
        ScalarValue::DurationMicrosecond(Some(microseconds)) => Literal::DayTimeInterval { microseconds },
        ScalarValue::IntervalMonthDayNano(Some(IntervalMonthDayNano { months, days, nanoseconds })) => {
            Literal::CalendarInterval { months, days, microseconds: nanoseconds / 1000 }
        }
        other => return internal_err!("{} is no type of Spark", other.data_type()),
    })
}

fn scalar(value: &Literal, zone: &str) -> Result<ScalarValue> {
    Ok(match *value {
        Literal::Null(ref data_type) => ScalarValue::try_new_null(&data_type.to_arrow())?,
        Literal::Boolean(value) => value.into(),
        Literal::Byte(value) => value.into(),
        Literal::Short(value) => value.into(),
        Literal::Integer(value) => value.into(),
        Literal::Long(value) => value.into(),
        Literal::Float(value) => value.into(),
        Literal::Double(value) => value.into(),
        Literal::Decimal { unscaled, precision, scale } => ScalarValue::Decimal128(Some(unscaled), precision, scale),
        Literal::String(ref text) => ScalarValue::Utf8View(Some(text.clone())),
        Literal::Binary(ref bytes) => ScalarValue::Binary(Some(bytes.clone())),
        Literal::Date(days) => ScalarValue::Date32(Some(days)),
        Literal::Timestamp(micros) => ScalarValue::TimestampMicrosecond(Some(micros), Some("UTC".into())),
        Literal::TimestampNtz(micros) => ScalarValue::TimestampMicrosecond(Some(micros), None),
        Literal::Time(nanos) => ScalarValue::Time64Nanosecond(Some(nanos)),
        Literal::YearMonthInterval { months } => ScalarValue::IntervalYearMonth(Some(months)),
        Literal::DayTimeInterval { microseconds } => ScalarValue::DurationMicrosecond(Some(microseconds)),
        Literal::CalendarInterval { months, days, microseconds } => {
            let too_long = || error("ARITHMETIC_OVERFLOW", "An interval may have 292 years of hours at most.");
            ScalarValue::new_interval_mdn(months, days, microseconds.checked_mul(1000).ok_or_else(too_long)?)
        }
        Literal::Array { .. } | Literal::Map { .. } | Literal::Struct(_) => {
            ScalarValue::try_from_array(&with_stack(|| nested(value, zone))?, 0)?
        }
    })
}

/// Returns an array, a map or a struct as one row.
fn nested(value: &Literal, zone: &str) -> Result<ArrayRef> {
    Ok(match (value, value.data_type().to_arrow()) {
        (Literal::Array { elements, .. }, DataType::List(item)) => {
            let values = column(elements, item.data_type(), zone)?;
            Arc::new(ListArray::try_new(item, OffsetBuffer::from_lengths([values.len()]), values, None)?)
        }
        (Literal::Map { entries, .. }, DataType::Map(entry, _)) => {
            let DataType::Struct(fields) = entry.data_type().clone() else { return internal_err!("a map is odd") };
            let keys = column(entries.iter().map(|(key, _)| key), fields[0].data_type(), zone)?;
            let values = column(entries.iter().map(|(_, value)| value), fields[1].data_type(), zone)?;
            let pairs = StructArray::try_new(fields, vec![keys, values], None)?;
            Arc::new(MapArray::try_new(entry, OffsetBuffer::from_lengths([entries.len()]), pairs, None, false)?)
        }
        (Literal::Struct(values), DataType::Struct(fields)) => {
            let columns =
                values.iter().zip(&fields).map(|((_, value), field)| column([value], field.data_type(), zone));
            let columns = columns.collect::<Result<_>>()?;
            Arc::new(StructArray::try_new_with_length(fields, columns, None, 1)?)
        }
        (_, other) => return internal_err!("{other} is not nested"),
    })
}

fn column<'a>(values: impl IntoIterator<Item = &'a Literal>, of: &DataType, zone: &str) -> Result<ArrayRef> {
    let row = |value| cast_array(&scalar(value, zone)?.to_array()?, of, CastMode::Ansi, zone);
    let rows = values.into_iter().map(row).collect::<Result<Vec<_>>>()?;
    if rows.is_empty() {
        return Ok(new_empty_array(of));
    }
    Ok(concat(&rows.iter().map(AsRef::as_ref).collect::<Vec<_>>())?)
}

fn name(value: &Literal, zone: SparkTimeZone) -> String {
    let typed = |keyword: &str, write: &dyn Fn(&mut String)| {
        let mut text = String::new();
        write(&mut text);
        if keyword.is_empty() { text } else { format!("{keyword} '{text}'") }
    };
    let list = |function: &str, items: Vec<String>| format!("{function}({})", items.join(", "));
    let inner = |value| with_stack(|| name_of_element(value, zone));
    match *value {
        Literal::Null(_) => "NULL".into(),
        Literal::Boolean(value) => value.to_string(),
        Literal::Byte(value) => value.to_string(),
        Literal::Short(value) => value.to_string(),
        Literal::Integer(value) => value.to_string(),
        Literal::Long(value) => value.to_string(),
        Literal::Float(value) => float_text(value),
        Literal::Double(value) => double_text(value),
        Literal::Decimal { unscaled, scale, .. } => decimal_text(unscaled, scale),
        Literal::String(ref text) => format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'")),
        Literal::Binary(ref bytes) => format!("X'{}'", crate::cast::hex_text(bytes, "")),
        Literal::Date(days) => typed("DATE", &|out| datetime::write_date(out, days)),
        Literal::Timestamp(micros) => typed("TIMESTAMP", &|out| datetime::write_timestamp(out, micros, zone)),
        Literal::TimestampNtz(micros) => {
            typed("TIMESTAMP_NTZ", &|out| datetime::write_timestamp(out, micros, SparkTimeZone::UTC))
        }
        Literal::Time(nanos) => typed("TIME", &|out| datetime::write_time(out, nanos)),
        Literal::YearMonthInterval { months } => typed("", &|out| datetime::write_year_month(out, months)),
        Literal::DayTimeInterval { microseconds } => typed("", &|out| datetime::write_day_time(out, microseconds)),
        Literal::CalendarInterval { months, days, microseconds } => {
            let interval = IntervalMonthDayNano::new(months, days, microseconds.saturating_mul(1000));
            typed("INTERVAL", &|out| datetime::write_calendar_interval(out, interval))
        }
        Literal::Array { ref elements, .. } => list("ARRAY", elements.iter().map(inner).collect()),
        Literal::Map { ref entries, .. } => {
            list("MAP", entries.iter().flat_map(|(key, value)| [inner(key), inner(value)]).collect())
        }
        Literal::Struct(ref fields) => list(
            "NAMED_STRUCT",
            fields.iter().map(|(field, value)| format!("'{}', {}", field.name, inner(value))).collect(),
        ),
    }
}

/// Inside another literal, a number shows its type.
fn name_of_element(value: &Literal, zone: SparkTimeZone) -> String {
    let text = name(value, zone);
    match value {
        Literal::Byte(_) => text + "Y",
        Literal::Short(_) => text + "S",
        Literal::Long(_) => text + "L",
        Literal::Double(_) => text + "D",
        Literal::Decimal { .. } => text + "BD",
        Literal::Float(_) => format!("CAST('{text}' AS FLOAT)"),
        _ => text,
    }
}
