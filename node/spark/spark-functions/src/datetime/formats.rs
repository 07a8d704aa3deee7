//! Dates and timestamps from and to text: `to_date`, `date_format`, `unix_timestamp` and their kin.

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::arguments::{flag_at, temporal_by_row, zone_at, zone_of};
use super::epoch::{from_count, to_count};
use super::text::split_local;
use super::{DatetimePattern, MICROS_PER_SECOND};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, SparkFunction, cast, error};

use SparkType::{Date, String as TEXT, Timestamp, TimestampNtz};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["date_format"], |call| {
            let [instant, pattern] = call.arguments_as([Timestamp, TEXT])?;
            Ok(PRINT.call_strict(vec![instant, pattern, call.time_zone()], &TEXT))
        }),
        SparkFunction::scalar(&["from_unixtime"], |call| {
            call.default(1, Literal::String(DEFAULT_PATTERN.into()))?;
            let [seconds, pattern] = call.arguments_as([SparkType::Long, TEXT])?;
            Ok(PRINT.call(vec![from_count(seconds, MICROS_PER_SECOND), pattern, call.time_zone()], &TEXT))
        }),
        SparkFunction::scalar(&["to_date", "try_to_date"], |call| convert(call, &Date)),
        SparkFunction::scalar(&["to_timestamp", "to_timestamp_ltz", "try_to_timestamp"], |call| {
            convert(call, &Timestamp)
        }),
        SparkFunction::scalar(&["to_timestamp_ntz"], |call| convert(call, &TimestampNtz)),
        SparkFunction::scalar(&["unix_timestamp", "to_unix_timestamp"], |call| {
            if call.arguments.is_empty() && call.name == "unix_timestamp" {
                call.arguments.push(call.context.call("current_timestamp", Vec::new())?);
            }
            call.default(1, Literal::String(DEFAULT_PATTERN.into()))?;
            call.expect(2..=2)?;
            // A timestamp without zone counts from 1970 on its own clock.
            let kind = if call.arguments[0].data_type == TimestampNtz { TimestampNtz } else { Timestamp };
            Ok(to_count(convert(call, &kind)?, MICROS_PER_SECOND, false))
        }),
    ],
    kernels: &[PRINT, PARSE],
};

const PRINT: Kernel = Kernel { name: "spark_date_format", run: print };
const PARSE: Kernel = Kernel { name: "spark_parse_time_or_fail", run: parse };

const DEFAULT_PATTERN: &str = "yyyy-MM-dd HH:mm:ss";

/// Parses text by a pattern, if there is one, and casts otherwise.
fn convert(call: &FunctionCall<'_>, to: &SparkType) -> Result<Expr> {
    call.expect(1..=2)?;
    let (given, has_pattern) = (&call.arguments[0], call.arguments.len() == 2);
    let is_seconds = *to == Timestamp && given.data_type.is_numeric() && !has_pattern;
    let mode = if call.name.starts_with("try_") { CastMode::Try } else { call.context.cast_mode() };
    if is_seconds || matches!(given.data_type, Date | Timestamp | TimestampNtz) {
        return Ok(cast(given.clone(), to, mode, call.context)?.expr);
    }
    let text = call.argument(0, &TEXT)?;
    match has_pattern {
        true => Ok(PARSE
            .call(vec![text, call.argument(1, &TEXT)?, zone_of(call, to), lit(call.is_lenient()), lit(call.name)], to)),
        false => Ok(cast(call.context.value(text, "")?, to, mode, call.context)?.expr),
    }
}

fn print(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (instants, texts, zone) = (arguments.counts(0)?, arguments.text(1)?, zone_at(arguments, 2)?);
    let compile =
        |text: &str| DatetimePattern::for_printing(text).and_then(|pattern| pattern.check_zone(zone).map(|()| pattern));
    let mut patterns = LastCompiled::new();
    arguments.text_by_row(|row, out| {
        patterns.get(texts.value(row), compile)?.write(out, instants.value(row), zone);
        Ok(true)
    })
}

fn parse(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, formats, zone) = (arguments.text(0)?, arguments.text(1)?, zone_at(arguments, 2)?);
    let (is_try, function, mut patterns) = (flag_at(arguments, 3), arguments.constant_text(4)?, LastCompiled::new());
    temporal_by_row(arguments, false, |row| {
        let (text, format) = (texts.value(row), formats.value(row));
        let pattern = patterns.get(format, DatetimePattern::for_parsing)?;
        let parsed = match arguments.returns {
            DataType::Date32 => pattern.parse(text, zone).map(|instant| split_local(instant, zone).0),
            DataType::Timestamp(_, None) => pattern.parse_local(text),
            _ => pattern.parse(text, zone),
        };
        if parsed.is_some() || is_try {
            return Ok(parsed);
        }
        let lenient = if function == "to_date" { "try_to_date" } else { "try_to_timestamp" };
        let message = format!("Text '{text}' could not be parsed as '{format}'. Use `{lenient}` to get NULL instead.");
        Err(error("CANNOT_PARSE_TIMESTAMP", message))
    })
}
