//! Reads times from text and writes them as text, by a format.
//!
//! | function | format |
//! |---|---|
//! | `strptime`, `try_strptime`, `strftime` | `%Y-%m-%d`, as in DuckDB |
//! | `parse_timestamp`, `parse_date`, `format_time` | that, or PostgreSQL's `YYYY-MM-DD` |
//!
//! The last three serve `to_timestamp`, `to_date` and `to_char`.

mod parse;
mod pattern;
mod print;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringArray, StringBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Time64MicrosecondType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::{Result as DfResult, exec_err, plan_err};
use datafusion::logical_expr::{ReturnFieldArgs, ScalarUDF};
use pattern::TimePattern;
use shoal_arrow::error::external;
use shoal_types::Error;

use crate::UTC;
use crate::clock::{TIMESTAMP, TimestampClock, out_of_range, ticks_of, timestamp_type};
use crate::kernel::{ScalarDefinition, argument_type, is_text, value_type};

type Compile = fn(&str) -> DfResult<TimePattern>;

pub(crate) fn functions() -> [Arc<ScalarUDF>; 6] {
    let reader = |name, gives, compute| ScalarDefinition { name, takes: text_and_formats, gives, compute };
    let writer = |name, compute| ScalarDefinition { name, takes: time_and_format, gives: |_| DataType::Utf8, compute };
    [
        reader("strptime", strptime_type, |args, to| read(args, to, TimePattern::strftime, false)),
        reader("try_strptime", strptime_type, |args, to| read(args, to, TimePattern::strftime, true)),
        reader("parse_timestamp", to_timestamp_type, |args, to| read(args, to, TimePattern::either, false)),
        reader("parse_date", |_| DataType::Date32, |args, to| read(args, to, TimePattern::either, false)),
        writer("strftime", |args, _| write(args, TimePattern::strftime)),
        ScalarDefinition {
            takes: value_and_format,
            ..writer("format_time", |args, _| match args[0].data_type().is_numeric() {
                true => crate::number_format::write(args),
                false => write(args, TimePattern::either),
            })
        },
    ]
    .map(ScalarDefinition::into_function)
}

fn text_and_formats(types: &[DataType]) -> DfResult<Vec<DataType>> {
    let first = match types.first().map(value_type) {
        // A column of a file may have been read as times already.
        Some(time @ (DataType::Date32 | DataType::Date64 | DataType::Timestamp(..))) => Some(time.clone()),
        Some(DataType::Time64(_)) => Some(DataType::Time64(TimeUnit::Microsecond)),
        Some(text) if is_text(text) || text.is_integer() => Some(DataType::Utf8),
        _ => None,
    };
    match (first, types) {
        (Some(first), [_, formats @ ..]) if !formats.is_empty() && formats.iter().all(is_text) => {
            Ok([vec![first], vec![DataType::Utf8; formats.len()]].concat())
        }
        _ => plan_err!("a time is read from a text by a format, as in strptime(day, '%d.%m.%Y')"),
    }
}

fn value_and_format(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types {
        [of, format] if of.is_floating() && is_text(format) => Ok(vec![DataType::Float64, DataType::Utf8]),
        [of, format] if of.is_numeric() && is_text(format) => Ok(vec![of.clone(), DataType::Utf8]),
        _ => time_and_format(types),
    }
}

fn time_and_format(types: &[DataType]) -> DfResult<Vec<DataType>> {
    let time = |of: &DataType| match of {
        DataType::Time32(_) | DataType::Time64(_) => Some(DataType::Time64(TimeUnit::Nanosecond)),
        other => timestamp_type(other),
    };
    let taken = match types {
        [of, format] if is_text(format) => time(of).map(|time| vec![time, DataType::Utf8]),
        [format, of] if is_text(format) => time(of).map(|time| vec![DataType::Utf8, time]),
        _ => None,
    };
    match taken {
        Some(taken) => Ok(taken),
        None => plan_err!("a format writes a time, as in strftime(day, '%d.%m.%Y'); format('{{:.2f}}', x) a number"),
    }
}

/// Whether a constant format has one of these specifiers.
fn has_specifier(args: &ReturnFieldArgs, specifiers: &[&str]) -> bool {
    let mut formats = args.scalar_arguments.iter().skip(1).flatten().filter_map(|format| format.try_as_str()?);
    formats.any(|format| specifiers.iter().any(|specifier| format.contains(specifier)))
}

fn unit(args: &ReturnFieldArgs, nanosecond_specifiers: &[&str]) -> TimeUnit {
    let has_nanoseconds = matches!(argument_type(args, 0), DataType::Timestamp(TimeUnit::Nanosecond, _));
    if has_nanoseconds || has_specifier(args, nanosecond_specifiers) {
        TimeUnit::Nanosecond
    } else {
        TimeUnit::Microsecond
    }
}

fn strptime_type(args: &ReturnFieldArgs) -> DataType {
    let has_zone = has_specifier(args, &["%z", "%Z", "%:z", "%#z"]);
    DataType::Timestamp(unit(args, &["%n", "%9f", "%.9f"]), has_zone.then(|| UTC.into()))
}

fn to_timestamp_type(args: &ReturnFieldArgs) -> DataType {
    DataType::Timestamp(unit(args, &["%n", "%9f", "%.9f", "%f", "%.f", "%+", "FF9"]), None)
}

/// A column of formats. A format is compiled again only if it differs from that of the row before.
struct Formats<'a> {
    texts: &'a StringArray,
    compile: Compile,
    last: Option<(&'a str, TimePattern)>,
}

impl<'a> Formats<'a> {
    fn new(texts: &'a ArrayRef, compile: Compile) -> Self {
        Self { texts: texts.as_string(), compile, last: None }
    }

    fn pattern(&mut self, row: usize) -> DfResult<&TimePattern> {
        let text = self.texts.value(row);
        let known = match self.last.take_if(|(last, _)| *last == text) {
            Some(known) => known,
            None => (text, (self.compile)(text)?),
        };
        Ok(&self.last.insert(known).1)
    }
}

/// Reads each text by the first format that fits it.
fn read(args: &[ArrayRef], to: &DataType, compile: Compile, is_try: bool) -> DfResult<ArrayRef> {
    if let Some(clocks) = args[0].as_primitive_opt::<Time64MicrosecondType>() {
        // A format without a date gives 1 January 1900.
        const FIRST_DAY_US: i64 = -2_208_988_800_000_000;
        return Ok(cast(&clocks.unary::<_, TimestampMicrosecondType>(|clock| FIRST_DAY_US + clock), to)?);
    }
    let Some(texts) = args[0].as_string_opt::<i32>() else { return Ok(cast(&args[0], to)?) };
    let timestamp = if *to == DataType::Date32 { &TIMESTAMP } else { to };
    let clock = TimestampClock::of(timestamp)?;
    let mut formats: Vec<_> = args[1..].iter().map(|formats| Formats::new(formats, compile)).collect();
    let one = |row: usize| -> DfResult<Option<i64>> {
        if args.iter().any(|arg| arg.is_null(row)) {
            return Ok(None);
        }
        let text = texts.value(row);
        for format in &mut formats {
            if let Some(time) = format.pattern(row)?.parse(text) {
                return match clock.ticks(if *to == DataType::Date32 { time.local } else { time.utc }) {
                    None if !is_try => Err(out_of_range(&format!("'{text}'"))),
                    ticks => Ok(ticks),
                };
            }
        }
        if is_try {
            return Ok(None);
        }
        let tried: Vec<_> = formats.iter().map(|format| format!("'{}'", format.texts.value(row))).collect();
        Err(external(Error::invalid(
            format!("'{text}' is not a time in the format {}", tried.join(" or ")),
            "try_strptime(text, '%d.%m.%Y') gives NULL for such a text, and takes a list of formats too",
        )))
    };
    let ticks = (0..texts.len()).map(one).collect::<DfResult<Int64Array>>()?;
    Ok(cast(&cast(&ticks, timestamp)?, to)?)
}

fn write(args: &[ArrayRef], compile: Compile) -> DfResult<ArrayRef> {
    let (times, formats) = if args[0].data_type().is_string() { (&args[1], &args[0]) } else { (&args[0], &args[1]) };
    let clock = TimestampClock::of(times.data_type())?;
    let zone = match times.data_type() {
        DataType::Timestamp(_, Some(zone)) if zone.as_ref() == UTC => "UTC",
        DataType::Timestamp(_, Some(zone)) => zone.as_ref(),
        _ => "",
    };
    let mut formats = Formats::new(formats, compile);
    let (mut texts, mut text) = (StringBuilder::new(), String::new());
    // Neighbours in a log often have the same text: that of the same format, unit and offset.
    let (mut unit, mut printed) = (None, None);
    for (row, ticks) in ticks_of(times)?.iter().enumerate() {
        let Some(ticks) = ticks.filter(|_| formats.texts.is_valid(row)) else {
            texts.append_null();
            continue;
        };
        let time = clock.read(ticks).ok_or_else(|| out_of_range("strftime"))?;
        let (format, offset) = (formats.texts.value(row), time.offset().local_minus_utc());
        if unit.is_none_or(|(known, _)| known != format) {
            (unit, printed) = (Some((format, formats.pattern(row)?.unit_seconds())), None);
        }
        let local = time.timestamp() + i64::from(offset);
        let span = unit.and_then(|(_, seconds)| Some((local.div_euclid(seconds?), offset)));
        if span.is_none() || std::mem::replace(&mut printed, span) != span {
            text.clear();
            if formats.pattern(row)?.print(&time, zone, &mut text).is_err() {
                return exec_err!("the format '{format}' reads times, but does not write them");
            }
        }
        texts.append_value(&text);
    }
    Ok(Arc::new(texts.finish()))
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, FixedOffset};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Formats that keep all of a time, to the microsecond.
    const FORMATS: [&str; 7] = [
        "%Y-%m-%d %H:%M:%S.%f%z",
        "%-d %B %Y, %-I:%M:%S.%n %p %z",
        "%G-W%V-%u %X.%f %z",
        "%Y%j%H%M%S%f%z",
        "%Y %U %a %T.%f %z",
        "YYYY-MM-DD\"T\"HH24:MI:SS.USOF",
        "FMDay, FMDD MON YYYY HH12:MI:SS.FF6 am TZH:TZM",
    ];

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_time_that_is_written_is_read_back(
            microseconds in -62_135_000_000_000_000_i64..253_402_000_000_000_000,
            quarter_hours in -48..56_i32,
        ) {
            let offset = FixedOffset::east_opt(quarter_hours * 900).unwrap();
            let time = DateTime::from_timestamp_micros(microseconds).unwrap().with_timezone(&offset);
            for format in FORMATS {
                let (pattern, mut text) = (TimePattern::either(format).unwrap(), String::new());
                pattern.print(&time, "", &mut text).unwrap();
                prop_assert_eq!(pattern.parse(&text).map(|time| time.utc), Some(time.naive_utc()), "{}", text);
            }
        }

        #[test]
        fn a_time_among_neighbours_is_written_as_it_is_alone(
            format in "(%[a-zA-Z+]|[ :]){1,3}|YYYY-MM-DD( HH24(:MI(:SS)?)?)?( TZH:TZM| AM| WW)?",
            steps_ms in prop::collection::vec(prop_oneof![0..900i64, 0..90_000i64, 0..9_000_000i64], 1..30),
            zone in prop::sample::select(&["UTC", "Australia/Lord_Howe"]),
        ) {
            // The clocks of that island go back by half an hour, an hour later.
            let times = steps_ms.iter().scan(1_775_311_200_000, |time, step| Some(std::mem::replace(time, *time + step)));
            let times = arrow::array::TimestampMillisecondArray::from_iter_values(times).with_timezone(zone);
            let formats = StringArray::from_iter_values(std::iter::repeat_n(&format, times.len()));
            let written = |at, rows| {
                write(&[Arc::new(times.slice(at, rows)), Arc::new(formats.slice(at, rows))], TimePattern::either).ok()
            };
            let together = written(0, times.len());
            for at in 0..times.len() {
                prop_assert_eq!(together.as_ref().map(|texts| texts.slice(at, 1)), written(at, 1));
            }
        }

        #[test]
        fn no_format_or_text_causes_a_panic(
            format in "(%[-.:#3]?[a-zA-Z%+é]|YYYY|MM|DD|FM|Mon|TZ|OF|[ é\"/%]){0,5}",
            text in "[0-9]{0,20}[-+ :é/A-Z0-9]{0,12}",
        ) {
            if let Ok(pattern) = TimePattern::either(&format) {
                pattern.parse(&text);
                let _ = pattern.print(&DateTime::UNIX_EPOCH.fixed_offset(), "UTC", &mut String::new());
            }
        }
    }
}
