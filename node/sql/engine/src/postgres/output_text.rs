//! Writes values as PostgreSQL does when it casts them to text. Keys that are hashed from such texts depend on it.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{Array, AsArray, StringViewArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalMonthDayNanoType};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_sql::postgres::is_bare_numeric;

const SECOND_NS: u64 = 1_000_000_000;
const DAY_NS: i64 = 86_400 * SECOND_NS as i64;

pub(super) fn function() -> Arc<ScalarUDF> {
    Arc::new(OutputText(Signature::any(1, Volatility::Immutable)).into())
}

/// Whether a plain cast would write values of this type otherwise.
pub(super) fn differs(of: &DataType) -> bool {
    of.is_floating()
        || of.is_temporal() && *of != DataType::Date32
        || matches!(of, DataType::List(_))
        || is_bytes(of)
        || is_bare_numeric(of)
}

pub(super) fn is_bytes(of: &DataType) -> bool {
    matches!(of, DataType::Binary | DataType::LargeBinary | DataType::BinaryView)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct OutputText(Signature);

impl ScalarUDFImpl for OutputText {
    fn name(&self) -> &'static str {
        "pg_text"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Utf8View)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [values] = &call.args[..] else { return exec_err!("pg_text takes one argument") };
        Ok(ColumnarValue::Array(Arc::new(texts(&values.to_array(call.number_rows)?)?)))
    }
}

pub(super) fn texts(values: &dyn Array) -> DfResult<StringViewArray> {
    let of = values.data_type();
    if let DataType::Interval(_) | DataType::Duration(_) = of {
        let spans = cast(values, &DataType::Interval(arrow::datatypes::IntervalUnit::MonthDayNano))?;
        let with_days = |span| if let DataType::Duration(_) = of { with_days(span) } else { span };
        return Ok(spans
            .as_primitive::<IntervalMonthDayNanoType>()
            .iter()
            .map(|it| it.map(with_days).map(interval))
            .collect());
    }
    if let Some(lists) = values.as_list_opt::<i32>() {
        return lists.iter().map(|list| list.map(|list| array(&list)).transpose()).collect();
    }
    let (formatter, nulls) = (ArrayFormatter::try_new(values, &FormatOptions::new())?, values.logical_nulls());
    let text = |row| -> DfResult<String> {
        let plain = formatter.value(row).try_to_string()?;
        Ok(match of {
            DataType::Boolean => plain[..1].to_owned(),
            DataType::Float32 => float(plain, 6),
            DataType::Float64 => float(plain, 15),
            DataType::Timestamp(_, Some(_)) => {
                let moment = without_zeros(&plain).replace('T', " ").replace('Z', "+00:00");
                moment.strip_suffix(":00").unwrap_or(&moment).to_owned()
            }
            _ if of.is_temporal() => without_zeros(&plain).replace('T', " "),
            _ if is_bare_numeric(of) => without_zeros(&plain),
            _ if is_bytes(of) => format!("\\x{plain}"),
            _ => plain,
        })
    };
    (0..values.len())
        .map(|row| nulls.as_ref().is_none_or(|it| it.is_valid(row)).then(|| text(row)).transpose())
        .collect()
}

/// The interval that a difference of timestamps stands for: its whole days are days.
pub(crate) fn with_days(span: IntervalMonthDayNano) -> IntervalMonthDayNano {
    IntervalMonthDayNano::new(0, (span.nanoseconds / DAY_NS) as i32, span.nanoseconds % DAY_NS)
}

/// Removes the zeros at the end of a fraction.
fn without_zeros(text: &str) -> String {
    let Some(point) = text.find('.') else { return text.to_owned() };
    let (number, rest) = text.split_at(point + 1 + text[point + 1..].bytes().take_while(u8::is_ascii_digit).count());
    format!("{}{rest}", number.trim_end_matches('0').trim_end_matches('.'))
}

/// Writes an exponent from `digits` digits on.
fn float(plain: String, digits: i32) -> String {
    let Some(value) = plain.parse::<f64>().ok().filter(|it| it.is_finite()) else {
        return plain.replace("inf", "Infinity");
    };
    match format!("{value:e}").split_once('e').map(|(mantissa, exponent)| (mantissa, exponent.parse::<i32>())) {
        Some((mantissa, Ok(exponent))) if !(-4..digits).contains(&exponent) => format!("{mantissa}e{exponent:+03}"),
        _ => value.to_string(),
    }
}

fn interval(IntervalMonthDayNano { months, days, nanoseconds }: IntervalMonthDayNano) -> String {
    // A part behind a negative one has its sign.
    let (mut text, mut plus) = (String::new(), "");
    for (count, unit) in [(months / 12, "year"), (months % 12, "mon"), (days, "day")].into_iter().filter(|it| it.0 != 0)
    {
        let _ =
            write!(text, "{}{count} {unit}{} ", if count > 0 { plus } else { "" }, if count == 1 { "" } else { "s" });
        plus = if count < 0 { "+" } else { "" };
    }
    if nanoseconds != 0 || text.is_empty() {
        let (seconds, fraction) = (nanoseconds.unsigned_abs() / SECOND_NS, nanoseconds.unsigned_abs() % SECOND_NS);
        let sign = if nanoseconds < 0 { "-" } else { plus };
        let _ = write!(text, "{sign}{:02}:{:02}:{:02}.{fraction:09}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    }
    without_zeros(text.trim_end())
}

fn array(elements: &dyn Array) -> DfResult<String> {
    let needs_quotes = |text: &str| {
        text.is_empty()
            || text.eq_ignore_ascii_case("null")
            || text.contains(|c: char| c.is_ascii_whitespace() || "{},\"\\".contains(c))
    };
    let element = |text: Option<&str>| match text {
        Some(text) if needs_quotes(text) && !matches!(elements.data_type(), DataType::List(_)) => {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
        plain => plain.unwrap_or("NULL").to_owned(),
    };
    Ok(format!("{{{}}}", texts(elements)?.iter().map(element).collect::<Vec<_>>().join(",")))
}
