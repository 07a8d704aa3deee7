//! Converts JSON to arrays of a type, one column at a time.
//!
//! A value that does not fit makes its record malformed. It becomes NULL, with the arrays and maps around it, up to
//! the nearest field of a struct.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, BooleanArray, NullArray, PrimitiveArray, StringViewArray};
use arrow::datatypes::*;
use data_encoding::BASE64;
use datafusion::common::{DataFusionError, Result};
use shoal_spark_plan::{SparkType, StructField};

use super::{Json, JsonOptions, ParseMode, special_double};
use crate::cast::parse_decimal;
use crate::collections::layout::{nullable, structs, structs_as};
use crate::collections::lists::{ListColumn, null_test};
use crate::datetime::{DatetimePattern, MICROS_PER_DAY, MICROS_PER_SECOND};
use crate::datetime::{has_zone, parse_date, parse_day_time, parse_timestamp, parse_timestamp_ntz, parse_year_month};
use crate::{error, refusal};

/// A text, and its value unless it could not be parsed.
pub(crate) type JsonRecord<'a> = (&'a str, Option<Json<'a>>);

/// A value, and the record that it is part of. A missing value is `Json::Null`.
type Cell<'a> = (&'a Json<'a>, usize);

/// Values, and for each whether it did not fit.
type Column = (ArrayRef, Vec<bool>);

struct JsonReader<'a> {
    options: &'a JsonOptions,
    malformed: Vec<bool>,
}

/// Returns the records as values that may be NULL at all depths, and for each whether it is malformed.
///
/// A record that is `None` gives NULL. Otherwise a struct is never NULL, and has the text of a malformed record if it
/// has the field for that. In the mode `FailFast`, a malformed record is an error.
pub(crate) fn read_records(
    records: &[Option<JsonRecord<'_>>],
    to: &SparkType,
    options: &JsonOptions,
) -> Result<Column> {
    let (to, no_fields) = (nullable(to), Json::Object(Vec::new()));
    let mut reader = JsonReader { options, malformed: vec![false; records.len()] };
    let mut cells = Vec::with_capacity(records.len());
    for (row, record) in records.iter().enumerate() {
        let value = match (record, &to) {
            (None, _) => &Json::Null,
            (Some((_, Some(value @ Json::Object(_)))), SparkType::Struct(_) | SparkType::Map { .. })
            | (Some((_, Some(value @ Json::Array(_)))), SparkType::Array { .. }) => value,
            (Some(_), _) => {
                reader.malformed[row] = true;
                if matches!(to, SparkType::Struct(_)) { &no_fields } else { &Json::Null }
            }
        };
        cells.push((value, row));
    }
    let (mut values, _) = reader.read(&cells, &to)?;
    let malformed = reader.malformed;
    let corrupt =
        records.iter().zip(&malformed).map(|(record, is_malformed)| Some(record.as_ref().filter(|_| *is_malformed)?.0));
    if options.mode == ParseMode::FailFast
        && let Some(text) = corrupt.clone().flatten().next()
    {
        return Err(malformed_record(text));
    }
    if let SparkType::Struct(fields) = &to
        && let Some(at) = fields.iter().position(|field| field.name == options.corrupt_record)
    {
        if fields[at].data_type != SparkType::String {
            return Err(error(
                "INVALID_CORRUPT_RECORD_TYPE",
                format!("The field `{}` must be a string.", fields[at].name),
            ));
        }
        let mut columns = values.as_struct().columns().to_vec();
        columns[at] = Arc::new(corrupt.collect::<StringViewArray>());
        values = structs_as(values.data_type(), &columns, values.nulls().cloned(), values.len())?;
    }
    Ok((values, malformed))
}

pub(crate) fn malformed_record(text: &str) -> DataFusionError {
    let start: String = text.chars().take(200).collect();
    let what = format!("A record of JSON is malformed: {start}. The mode PERMISSIVE gives NULL for such records.");
    error("MALFORMED_RECORD_IN_PARSING.WITHOUT_SUGGESTION", what)
}

impl JsonReader<'_> {
    fn read(&mut self, cells: &[Cell<'_>], to: &SparkType) -> Result<Column> {
        let values = match to {
            SparkType::Struct(fields) => self.structs(cells, fields, &to.to_arrow())?,
            SparkType::Array { element, .. } => self.arrays(cells, element, &to.to_arrow())?,
            SparkType::Map { value, .. } => self.maps(cells, value, &to.to_arrow())?,
            _ => scalars(cells, to, self.options)?,
        };
        let (is_null, mut failed) = (null_test(&values), Vec::with_capacity(cells.len()));
        for (at, (value, record)) in cells.iter().enumerate() {
            failed.push(is_null(at) && **value != Json::Null);
            self.malformed[*record] |= failed[at];
        }
        Ok((values, failed))
    }

    fn structs(&mut self, cells: &[Cell<'_>], fields: &[StructField], to: &DataType) -> Result<ArrayRef> {
        let positions: HashMap<&str, usize> = fields.iter().map(|field| field.name.as_str()).zip(0..).collect();
        let mut columns =
            vec![cells.iter().map(|(_, record)| (&Json::Null, *record)).collect::<Vec<_>>(); fields.len()];
        for (row, (value, _)) in cells.iter().enumerate() {
            let Json::Object(entries) = value else { continue };
            for (name, value) in entries {
                if let Some(position) = positions.get(name.as_ref()) {
                    columns[*position][row].0 = value;
                }
            }
        }
        let columns = columns.iter().zip(fields).map(|(cells, field)| Ok(self.read(cells, &field.data_type)?.0));
        let nulls = cells.iter().map(|(value, _)| matches!(value, Json::Object(_))).collect();
        structs_as(to, &columns.collect::<Result<Vec<_>>>()?, Some(nulls), cells.len())
    }

    fn arrays(&mut self, cells: &[Cell<'_>], element: &SparkType, to: &DataType) -> Result<ArrayRef> {
        let (mut elements, mut lengths) = (Vec::new(), Vec::new());
        for (value, record) in cells {
            let items = if let Json::Array(items) = value { Some(items) } else { None };
            elements.extend(items.into_iter().flatten().map(|item| (item, *record)));
            lengths.push(items.map(Vec::len));
        }
        whole_lists(self.read(&elements, element)?, &lengths, to)
    }

    fn maps(&mut self, cells: &[Cell<'_>], value: &SparkType, to: &DataType) -> Result<ArrayRef> {
        let (mut keys, mut values, mut lengths) = (Vec::new(), Vec::new(), Vec::new());
        for (value, record) in cells {
            let entries = if let Json::Object(entries) = value { Some(entries) } else { None };
            for (key, value) in entries.into_iter().flatten() {
                keys.push(key.as_ref());
                values.push((value, *record));
            }
            lengths.push(entries.map(Vec::len));
        }
        let (values, failed) = self.read(&values, value)?;
        let entries = structs(vec![Arc::new(StringViewArray::from(keys)), values], None, failed.len())?;
        whole_lists((entries, failed), &lengths, to)
    }
}

/// Returns lists, which are NULL if one of their elements did not fit.
fn whole_lists((elements, failed): Column, lengths: &[Option<usize>], to: &DataType) -> Result<ArrayRef> {
    let lists = ListColumn::from_lengths(elements, lengths)?;
    let whole = lists.pick(lengths.len(), &lists.values, |_, range, picks| {
        Ok(!failed[range.clone()].contains(&true) && picks.all(range)?)
    });
    whole?.finish(to)
}

fn scalars(cells: &[Cell<'_>], to: &SparkType, options: &JsonOptions) -> Result<ArrayRef> {
    let (values, zone) = (cells.iter().map(|(value, _)| *value), options.zone);
    let pattern = |format: &Option<String>| format.as_deref().map(DatetimePattern::for_parsing).transpose();
    let special = |value: &Json<'_>| match value {
        Json::Text(word) if options.syntax.special_doubles => special_double(word),
        Json::Fraction(word) => special_double(word),
        _ => None,
    };
    Ok(match to {
        SparkType::Null => Arc::new(NullArray::new(cells.len())),
        SparkType::Boolean => Arc::new(
            values
                .map(|value| if let Json::Boolean(value) = value { Some(*value) } else { None })
                .collect::<BooleanArray>(),
        ),
        // Spark's parser takes 128 to 255 as the byte with those bits.
        SparkType::Byte => {
            primitives::<Int8Type>(cells, to, |value| whole(value).or_else(|| Some(whole::<u8>(value)? as i8)))
        }
        SparkType::Short => primitives::<Int16Type>(cells, to, whole),
        SparkType::Integer => primitives::<Int32Type>(cells, to, whole),
        SparkType::Long => primitives::<Int64Type>(cells, to, whole),
        SparkType::Float => primitives::<Float32Type>(cells, to, |value| {
            special(value).map(|x| x as f32).or_else(|| digits(value)?.parse().ok())
        }),
        SparkType::Double => {
            primitives::<Float64Type>(cells, to, |value| special(value).or_else(|| digits(value)?.parse().ok()))
        }
        SparkType::Decimal { precision, scale } => primitives::<Decimal128Type>(cells, to, |value| {
            let digits = digits(value).map(Cow::from).or_else(|| Some(text(value)?.replace(',', "").into()))?;
            parse_decimal(&digits, *scale)
                .filter(|unscaled| Decimal128Type::is_valid_decimal_precision(*unscaled, *precision))
        }),
        SparkType::String => {
            Arc::new(values.map(|value| (*value != Json::Null).then(|| value.unquoted())).collect::<StringViewArray>())
        }
        SparkType::Binary => {
            Arc::new(values.map(|value| BASE64.decode(text(value)?.as_bytes()).ok()).collect::<BinaryArray>())
        }
        SparkType::Date => match pattern(&options.date_format)? {
            Some(pattern) => primitives::<Date32Type>(cells, to, |value| {
                pattern.parse_local(text(value)?)?.div_euclid(MICROS_PER_DAY).try_into().ok()
            }),
            None => primitives::<Date32Type>(cells, to, |value| {
                parse_date(text(value)?).or_else(|| text(value)?.parse().ok())
            }),
        },
        SparkType::Timestamp => {
            let pattern = pattern(&options.timestamp_format)?;
            primitives::<TimestampMicrosecondType>(cells, to, |value| match (value, &pattern) {
                (Json::Text(text), Some(pattern)) => pattern.parse(text, zone),
                (Json::Text(text), None) => parse_timestamp(text, zone),
                _ => whole::<i64>(value)?.checked_mul(MICROS_PER_SECOND),
            })
        }
        SparkType::TimestampNtz => {
            let pattern = pattern(&options.timestamp_ntz_format)?;
            primitives::<TimestampMicrosecondType>(cells, to, |value| match &pattern {
                Some(pattern) => pattern.parse_local(text(value)?),
                None => parse_timestamp_ntz(text(value).filter(|text| !has_zone(text))?),
            })
        }
        SparkType::YearMonthInterval => {
            primitives::<IntervalYearMonthType>(cells, to, |value| parse_year_month(text(value)?))
        }
        SparkType::DayTimeInterval => {
            primitives::<DurationMicrosecondType>(cells, to, |value| parse_day_time(text(value)?))
        }
        other => return Err(refusal(format!("reading JSON as {}", other.sql()), "read a string, and cast it")),
    })
}

fn primitives<T: ArrowPrimitiveType>(
    cells: &[Cell<'_>],
    to: &SparkType,
    convert: impl Fn(&Json<'_>) -> Option<T::Native>,
) -> ArrayRef {
    Arc::new(cells.iter().map(|(value, _)| convert(value)).collect::<PrimitiveArray<T>>().with_data_type(to.to_arrow()))
}

fn whole<T: std::str::FromStr>(value: &Json<'_>) -> Option<T> {
    if let Json::Exact(digits) = value { digits.parse().ok() } else { None }
}

fn digits<'a>(value: &'a Json<'_>) -> Option<&'a str> {
    match value {
        Json::Exact(digits) => Some(digits),
        Json::Fraction(digits) => Some(digits),
        _ => None,
    }
}

fn text<'a>(value: &'a Json<'_>) -> Option<&'a str> {
    if let Json::Text(text) = value { Some(text) } else { None }
}
