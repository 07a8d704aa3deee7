//! Writes an answer as `cases.py` records it: Spark's names of types, and Python's text of values.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef, Fields, Float64Type, Int64Type};
use arrow::temporal_conversions::timestamp_us_to_datetime;
use arrow::util::display::array_value_to_string;

use super::client::{SparkAnswer, SparkError};

const SECOND_US: i64 = 1_000_000;
const DAY_US: i64 = 86_400 * SECOND_US;

/// Returns the columns and one line for each row, or the error's condition.
pub(super) fn lines(answer: &Result<SparkAnswer, SparkError>, is_ordered: bool) -> Vec<String> {
    let SparkAnswer { names, batches } = match answer {
        Ok(answer) => answer,
        Err(error) => return vec![format!("error {}", error.condition)],
    };
    let columns = names.iter().zip(batches[0].columns());
    let columns = join(columns.map(|(name, column)| format!("{name}: {}", type_name(column.data_type()))), " | ");
    let mut lines = vec![format!("columns {columns}").replace('\n', "\\n").trim_end().to_owned()];
    lines.extend(batches.iter().flat_map(|batch| (0..batch.num_rows()).map(|row| tuple(batch.columns(), row))));
    if !is_ordered {
        lines[1..].sort();
    }
    lines
}

fn type_name(of: &DataType) -> String {
    match of {
        DataType::Null => "void".into(),
        DataType::Boolean => "boolean".into(),
        DataType::Int8 => "tinyint".into(),
        DataType::Int16 => "smallint".into(),
        DataType::Int32 => "int".into(),
        DataType::Int64 => "bigint".into(),
        DataType::Float32 => "float".into(),
        DataType::Float64 => "double".into(),
        DataType::Decimal128(precision, scale) => format!("decimal({precision},{scale})"),
        DataType::Utf8 => "string".into(),
        DataType::Binary => "binary".into(),
        DataType::Date32 => "date".into(),
        DataType::Time64(_) => "time(6)".into(),
        DataType::Timestamp(_, Some(_)) => "timestamp".into(),
        DataType::Timestamp(_, None) => "timestamp_ntz".into(),
        DataType::Duration(_) => "interval day to second".into(),
        DataType::List(element) => format!("array<{}>", type_name(element.data_type())),
        DataType::Map(entry, _) if let DataType::Struct(pair) = entry.data_type() => {
            format!("map<{},{}>", type_name(pair[0].data_type()), type_name(pair[1].data_type()))
        }
        DataType::Struct(fields) => {
            let text = |field: &FieldRef| format!("{}:{}", spark_name(field, fields), type_name(field.data_type()));
            format!("struct<{}>", join(fields.iter().map(text), ","))
        }
        other => other.to_string(),
    }
}

/// In Arrow, Spark numbers the fields that share a name: `a_0`, `a_1`.
fn spark_name<'a>(field: &'a FieldRef, siblings: &Fields) -> &'a str {
    let is_shared = |name: &str| [0, 1].iter().all(|number| siblings.find(&format!("{name}_{number}")).is_some());
    field.name().rsplit_once('_').map(|(name, _)| name).filter(|name| is_shared(name)).unwrap_or(field.name())
}

fn tuple(columns: &[ArrayRef], row: usize) -> String {
    format!("({})", join(columns.iter().map(|column| value(column, row)), ", "))
}

fn value(column: &ArrayRef, row: usize) -> String {
    let ticks = || cast(column, &DataType::Int64).unwrap().as_primitive::<Int64Type>().value(row);
    match column.data_type() {
        of if of.is_null() || column.is_null(row) => "None".into(),
        DataType::Boolean => if column.as_boolean().value(row) { "True" } else { "False" }.into(),
        DataType::Float32 | DataType::Float64 => {
            float(cast(column, &DataType::Float64).unwrap().as_primitive::<Float64Type>().value(row))
        }
        DataType::Decimal128(..) => decimal(array_value_to_string(column, row).unwrap()),
        DataType::Utf8 => quoted(column.as_string::<i32>().value(row), |letter| {
            !letter.is_control() && (letter == ' ' || !letter.is_whitespace())
        }),
        DataType::Binary => {
            let letters: String = column.as_binary::<i32>().value(row).iter().map(|byte| char::from(*byte)).collect();
            format!("b{}", quoted(&letters, |letter| (' '..='~').contains(&letter)))
        }
        DataType::Timestamp(..) => {
            format!("{} {}", timestamp_us_to_datetime(ticks()).unwrap().date(), clock(ticks().rem_euclid(DAY_US), 2))
        }
        DataType::Time64(_) => clock(ticks() / 1000, 2),
        DataType::Duration(_) => match (ticks().div_euclid(DAY_US), clock(ticks().rem_euclid(DAY_US), 1)) {
            (0, time) => time,
            (days @ (1 | -1), time) => format!("{days} day, {time}"),
            (days, time) => format!("{days} days, {time}"),
        },
        DataType::List(_) => {
            let elements = column.as_list::<i32>().value(row);
            format!("[{}]", join((0..elements.len()).map(|at| value(&elements, at)), ", "))
        }
        DataType::Map(..) => {
            let map = column.as_map().value(row);
            let entry = |at| format!("{}: {}", value(map.column(0), at), value(map.column(1), at));
            let mut entries: Vec<_> = (0..map.len()).map(entry).collect();
            entries.sort();
            format!("{{{}}}", entries.join(", "))
        }
        DataType::Struct(_) => tuple(column.as_struct().columns(), row),
        _ => array_value_to_string(column, row).unwrap(),
    }
}

/// Keeps 13 digits. An exponent has a sign and at least two digits.
fn float(number: f64) -> String {
    let text = format!("{:?}", format!("{number:.12e}").parse::<f64>().unwrap()).to_lowercase();
    match text.split_once('e') {
        Some((digits, exponent)) => format!("{digits}e{:+03}", exponent.parse::<i32>().unwrap()),
        None => text,
    }
}

/// A decimal whose first digit is more than six places behind the point gets an exponent.
fn decimal(text: String) -> String {
    let Some((sign @ ("" | "-"), fraction)) = text.split_once("0.") else { return text };
    let zeros = fraction.find(|digit| digit != '0').unwrap_or(fraction.len() - 1);
    let (first, rest) = fraction[zeros..].split_at(1);
    let point = if rest.is_empty() { "" } else { "." };
    if zeros < 6 { text } else { format!("{sign}{first}{point}{rest}E-{}", zeros + 1) }
}

fn clock(time_us: i64, hour_digits: usize) -> String {
    let (seconds, fraction) = (time_us / SECOND_US, time_us % SECOND_US);
    let whole = format!("{:0hour_digits$}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    if fraction == 0 { whole } else { format!("{whole}.{fraction:06}") }
}

/// Quotes a text as `repr` does.
fn quoted(text: &str, is_printable: fn(char) -> bool) -> String {
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    let letters = text.chars().map(|letter| match letter {
        '\n' | '\r' | '\t' | '\\' => letter.escape_default().to_string(),
        _ if letter == quote => format!("\\{letter}"),
        _ if is_printable(letter) => letter.to_string(),
        ..='ÿ' => format!("\\x{:02x}", u32::from(letter)),
        _ => format!("\\u{:04x}", u32::from(letter)),
    });
    format!("{quote}{}{quote}", join(letters, ""))
}

fn join(parts: impl Iterator<Item = String>, between: &str) -> String {
    parts.collect::<Vec<_>>().join(between)
}
