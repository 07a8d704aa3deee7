//! Implements `date_trunc` for all years. DataFusion computes in nanoseconds,
//! which end in 2262.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array};
use arrow::compute::{DatePart, cast};
use arrow::datatypes::{DataType, FieldRef};
use chrono::{Datelike, NaiveDate, NaiveTime, TimeZone, Weekday};
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::functions::datetime;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::calendar::{CivilDate, Days, first_day_of};
use crate::clock::{DAY_NS, SECOND_NS, TimestampClock, moment, month_number, out_of_range, ticks_of, timestamp_type};
use crate::kernel::{is_text, over_arrays};
use crate::time_spans::TimeSpans;

pub(crate) fn date_trunc() -> Arc<ScalarUDF> {
    let signature = Signature::user_defined(Volatility::Immutable);
    Arc::new(ScalarUDF::from(DateTrunc { signature, plain: datetime::date_trunc() }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateTrunc {
    signature: Signature,
    plain: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for DateTrunc {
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
        match (types, types.get(1).and_then(timestamp_type)) {
            ([unit, _], Some(time)) if is_text(unit) => Ok(vec![DataType::Utf8, time]),
            ([unit, time @ (DataType::Time32(_) | DataType::Time64(_))], _) if is_text(unit) => {
                Ok(vec![DataType::Utf8, time.clone()])
            }
            _ => plan_err!("date_trunc takes a unit and a time, as in date_trunc('month', t)"),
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

    fn output_ordering(&self, inputs: &[ExprProperties]) -> DfResult<SortProperties> {
        self.plain.inner().output_ordering(inputs)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let (Some(ColumnarValue::Scalar(ScalarValue::Utf8(Some(name)))), to @ DataType::Timestamp(..)) =
            (args.args.first(), args.return_type())
        else {
            return self.plain.invoke_with_args(args);
        };
        let Some(unit) = Unit::named(name) else {
            return exec_err!("date_trunc knows no unit '{name}': day, week, month, quarter, year, hour, …");
        };
        let clock = TimestampClock::of(to)?;
        over_arrays(&args.args[1..], |times| {
            if let Some(days) = unit.first_days(&times[0]) {
                return Ok(cast(&Days::midnights(&days), to)?);
            }
            let is_span = clock.zone.is_none() && matches!(unit, Unit::Nanoseconds(_));
            let truncate = |start: Option<i64>| if is_span { start } else { unit.truncate(start?, clock) };
            let truncate = |start| truncate(start).ok_or_else(|| out_of_range("date_trunc"));
            Ok(cast(&unit.spans(clock).map(&ticks_of(&times[0])?, truncate)?, to)?)
        })
    }
}

#[derive(Clone, Copy)]
enum Unit {
    /// A day or a part of one.
    Nanoseconds(i64),
    Week,
    Months(i32),
    IsoYear,
}

impl Unit {
    fn named(name: &str) -> Option<Self> {
        Some(match (name.parse::<DatePart>(), name.to_lowercase().as_str()) {
            (Ok(DatePart::Microsecond), _) => Self::Nanoseconds(1_000),
            (Ok(DatePart::Millisecond), _) => Self::Nanoseconds(1_000_000),
            (Ok(DatePart::Second), _) => Self::Nanoseconds(SECOND_NS),
            (Ok(DatePart::Minute), _) => Self::Nanoseconds(60 * SECOND_NS),
            (Ok(DatePart::Hour), _) => Self::Nanoseconds(3_600 * SECOND_NS),
            (Ok(DatePart::Day), _) => Self::Nanoseconds(DAY_NS),
            (Ok(DatePart::Week | DatePart::WeekISO), _) | (_, "yearweek") => Self::Week,
            (Ok(DatePart::Month), _) => Self::Months(1),
            (Ok(DatePart::Quarter), _) => Self::Months(3),
            (Ok(DatePart::Year), _) => Self::Months(12),
            (Ok(DatePart::YearISO), _) => Self::IsoYear,
            (_, "decade" | "decades") => Self::Months(120),
            (_, "century" | "centuries") => Self::Months(1_200),
            (_, "millennium" | "millennia") => Self::Months(12_000),
            _ => return None,
        })
    }

    /// Returns the first day of each time's unit, if `calendar` can compute it.
    fn first_days(self, times: &ArrayRef) -> Option<Int32Array> {
        let first_of = |day, width| first_day_of(CivilDate::of(day).months().div_euclid(width) * width);
        Some(match self {
            Self::Nanoseconds(DAY_NS) => Days::of(times)?.days,
            Self::Week => Days::of(times)?.map(|day| day - (day + 3).rem_euclid(7)),
            Self::Months(1) => Days::of(times)?.map(|day| first_of(day, 1)),
            Self::Months(3) => Days::of(times)?.map(|day| first_of(day, 3)),
            Self::Months(12) => Days::of(times)?.map(|day| first_of(day, 12)),
            _ => return None,
        })
    }

    /// Spans that no unit divides. A zone may change its offset at any second.
    fn spans(self, clock: TimestampClock) -> TimeSpans {
        let width_ns = if let Self::Nanoseconds(width) = self { width } else { DAY_NS };
        let width_ns = if clock.zone.is_some() { width_ns.min(SECOND_NS) } else { width_ns };
        TimeSpans { width: (width_ns / clock.tick_ns).max(1), origin: 0 }
    }

    /// Returns the start of the unit that holds a time, by the calendar of the time's zone.
    fn truncate(self, ticks: i64, clock: TimestampClock) -> Option<i64> {
        let floor = |width_ns: i64, offset_s: i32| {
            let local = ticks.checked_add(i64::from(offset_s) * (SECOND_NS / clock.tick_ns))?;
            ticks.checked_sub(local.rem_euclid((width_ns / clock.tick_ns).max(1)))
        };
        let time = clock.read(ticks)?;
        let day = time.date_naive();
        let first = match self {
            Self::Nanoseconds(DAY_NS) => day,
            Self::Nanoseconds(width) => return floor(width, time.offset().local_minus_utc()),
            Self::Week => day.week(Weekday::Mon).checked_first_day()?,
            Self::IsoYear => NaiveDate::from_isoywd_opt(day.iso_week().year(), 1, Weekday::Mon)?,
            Self::Months(width) => {
                let months = month_number(&day).div_euclid(width) * width;
                NaiveDate::from_ymd_opt(months.div_euclid(12), months.rem_euclid(12) as u32 + 1, 1)?
            }
        };
        let midnight = first.and_time(NaiveTime::MIN);
        let Some(zone) = clock.zone else { return clock.ticks(midnight) };
        let earliest = zone.from_local_datetime(&midnight).earliest().map(|start| start.naive_utc());
        clock.ticks(earliest.or_else(|| moment(midnight, &zone))?)
    }
}
