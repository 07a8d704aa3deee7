//! Implements `date_part` of intervals and durations, the parts that DataFusion lacks, and exact
//! counts of ticks since 1970.
//!
//! A duration has the parts of the interval of its length: 53 hours are 2 days and 5 hours.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, Int32Array, Int64Array};
use arrow::compute::{DatePart, binary, cast};
use arrow::datatypes::{DataType, FieldRef, Int32Type, IntervalMonthDayNano, TimeUnit};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::functions::datetime;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::calendar;
use crate::clock::{SECOND_NS, TIMESTAMP, out_of_range, tick_ns, ticks_of, timestamp_type};
use crate::intervals::{intervals_of, is_span, length_ns};
use crate::kernel::{ScalarDefinition, argument_type, is_text, over_arrays, value_type};

const MINUTE_NS: i64 = 60 * SECOND_NS;

pub(crate) fn date_part() -> Arc<ScalarUDF> {
    let signature = Signature::user_defined(Volatility::Immutable);
    Arc::new(ScalarUDF::from(Parts { signature, plain: datetime::date_part() }))
}

/// `epoch_ms`, `epoch_us` and `epoch_ns`. Of a whole number, `epoch_ms` gives the timestamp.
pub(crate) fn epochs() -> [Arc<ScalarUDF>; 3] {
    let takes = |types: &[DataType]| match (types, types.first().and_then(timestamp_type)) {
        ([_], Some(time)) => Ok(vec![time]),
        ([of], _) if is_span(of) => Ok(vec![of.clone()]),
        _ => plan_err!("the ticks since 1970 are those of a date, a timestamp or an interval"),
    };
    let milliseconds = ScalarDefinition {
        name: "epoch_ms",
        takes: |types| match (types, types.first().and_then(timestamp_type)) {
            ([_], Some(time)) => Ok(vec![time]),
            ([of], _) if is_span(of) || of.is_integer() => Ok(vec![of.clone()]),
            _ => plan_err!("epoch_ms takes a time, or a whole number of milliseconds since 1970"),
        },
        gives: |args| if argument_type(args, 0).is_integer() { TIMESTAMP } else { DataType::Int64 },
        compute: |args, to| match to {
            DataType::Int64 => count_ticks(&args[0], 1_000_000),
            _ => {
                let times = cast(&ticks_of(&args[0])?, &DataType::Timestamp(TimeUnit::Millisecond, None))?;
                Ok(cast(&count_ticks(&times, 1_000)?, to)?)
            }
        },
    };
    [
        milliseconds,
        ScalarDefinition {
            name: "epoch_us",
            takes,
            gives: |_| DataType::Int64,
            compute: |args, _| count_ticks(&args[0], 1_000),
        },
        ScalarDefinition {
            name: "epoch_ns",
            takes,
            gives: |_| DataType::Int64,
            compute: |args, _| count_ticks(&args[0], 1),
        },
    ]
    .map(ScalarDefinition::into_function)
}

/// Counts the units in timestamps or intervals, rounded to the nearest.
fn count_ticks(times: &ArrayRef, unit_ns: i128) -> DfResult<ArrayRef> {
    let count =
        |ns: i128| i64::try_from((ns + ns.signum() * (unit_ns / 2)) / unit_ns).map_err(|_| out_of_range("epoch"));
    let tick_ns = i128::from(tick_ns(times.data_type()));
    let counts: Int64Array = match times.data_type() {
        DataType::Interval(_) => intervals_of(times)?.try_unary(|interval| count(length_ns(interval)))?,
        _ => ticks_of(times)?.try_unary(|ticks| count(i128::from(ticks) * tick_ns))?,
    };
    Ok(Arc::new(counts))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Parts {
    signature: Signature,
    plain: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Parts {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn aliases(&self) -> &[String] {
        self.plain.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        match types {
            [part, of] if is_text(part) && is_text(of) => Ok(vec![DataType::Utf8, TIMESTAMP]),
            [part, of] if is_text(part) && value_type(of).is_temporal() => {
                Ok(vec![DataType::Utf8, value_type(of).clone()])
            }
            _ => plan_err!("a part such as the year is taken of a date, a time or an interval"),
        }
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        self.plain.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> DfResult<FieldRef> {
        self.plain.return_field_from_args(args)
    }

    fn preimage(&self, args: &[Expr], value: &Expr, info: &SimplifyContext) -> DfResult<PreimageResult> {
        self.plain.inner().preimage(args, value, info)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [ColumnarValue::Scalar(ScalarValue::Utf8(Some(part))), of] = &args.args[..] else {
            return self.plain.invoke_with_args(args);
        };
        let (part, values) = (part.trim_matches(['\'', '"']).to_lowercase(), &args.args[1..]);
        if is_span(&of.data_type()) {
            return over_arrays(values, |spans| part_of_intervals(&part, &spans[0], args.return_type()));
        }
        let derived = |from: DatePart, derive: fn(i32) -> i32| {
            over_arrays(values, |times| {
                Ok(Arc::new(part_of(&times[0], from)?.as_primitive::<Int32Type>().unary::<_, Int32Type>(derive)))
            })
        };
        match part.as_str() {
            "weekday" => derived(DatePart::DayOfWeekSunday0, |day| day),
            "dayofmonth" => derived(DatePart::Day, |day| day),
            "weekofyear" => derived(DatePart::WeekISO, |week| week),
            "decade" | "decades" => derived(DatePart::Year, |year| year / 10),
            "century" | "centuries" => derived(DatePart::Year, |year| ordinal(year, 100)),
            "millennium" | "millennia" => derived(DatePart::Year, |year| ordinal(year, 1_000)),
            "yearweek" => over_arrays(values, |times| {
                let (years, weeks) = (part_of(&times[0], DatePart::YearISO)?, part_of(&times[0], DatePart::WeekISO)?);
                let (years, weeks) = (years.as_primitive::<Int32Type>(), weeks.as_primitive::<Int32Type>());
                let both: Int32Array = binary(years, weeks, |year, week| year.wrapping_mul(100).wrapping_add(week))?;
                Ok(Arc::new(both))
            }),
            _ => match (of, part.parse().ok().filter(|_| *args.return_type() == DataType::Int32)) {
                (ColumnarValue::Array(times), Some(part)) if let Some(parts) = calendar::part_of(times, part) => {
                    Ok(ColumnarValue::Array(Arc::new(parts)))
                }
                _ => self.plain.invoke_with_args(args),
            },
        }
    }
}

fn part_of(times: &ArrayRef, part: DatePart) -> DfResult<ArrayRef> {
    Ok(calendar::part_of(times, part)
        .map_or_else(|| arrow::compute::date_part(times, part), |parts| Ok(Arc::new(parts)))?)
}

/// Returns the number of the century or millennium of a year. The first begins with the year 1.
fn ordinal(year: i32, years: i32) -> i32 {
    if year > 0 { (year - 1) / years + 1 } else { year / years - 1 }
}

fn part_of_intervals(name: &str, spans: &ArrayRef, to: &DataType) -> DfResult<ArrayRef> {
    let intervals = intervals_of(spans)?;
    let part: fn(IntervalMonthDayNano) -> i64 = match (name.parse::<DatePart>(), name) {
        (_, "epoch") => {
            let seconds: Float64Array = intervals.unary(epoch_of_interval);
            return Ok(Arc::new(seconds));
        }
        (_, "millennium" | "millennia") => |span| i64::from(span.months / 12_000),
        (_, "century" | "centuries") => |span| i64::from(span.months / 1_200),
        (_, "decade" | "decades") => |span| i64::from(span.months / 120),
        (Ok(DatePart::Year), _) => |span| i64::from(span.months / 12),
        (Ok(DatePart::Quarter), _) => |span| i64::from(span.months % 12 / 3 + 1),
        (Ok(DatePart::Month), _) => |span| i64::from(span.months % 12),
        (Ok(DatePart::Week), _) => |span| i64::from(span.days / 7),
        (Ok(DatePart::Day), _) => |span| i64::from(span.days),
        (Ok(DatePart::Hour), _) => |span| span.nanoseconds / MINUTE_NS / 60,
        (Ok(DatePart::Minute), _) => |span| span.nanoseconds / MINUTE_NS % 60,
        (Ok(DatePart::Second), _) => |span| span.nanoseconds % MINUTE_NS / SECOND_NS,
        (Ok(DatePart::Millisecond), _) => |span| span.nanoseconds % MINUTE_NS / 1_000_000,
        (Ok(DatePart::Microsecond), _) => |span| span.nanoseconds % MINUTE_NS / 1_000,
        (Ok(DatePart::Nanosecond), _) => |span| span.nanoseconds % MINUTE_NS,
        _ => return exec_err!("an interval has no part '{name}': year, month, day, hour, minute, second, epoch, …"),
    };
    let parts: Int64Array = intervals.unary(part);
    Ok(cast(&parts, to)?)
}

/// Returns the seconds of an interval. A year has 365.25 days here, and any other month 30.
fn epoch_of_interval(span: IntervalMonthDayNano) -> f64 {
    let days = f64::from(span.months / 12) * 365.25 + f64::from(span.months % 12) * 30.0 + f64::from(span.days);
    days * 86_400.0 + span.nanoseconds as f64 / 1e9
}
