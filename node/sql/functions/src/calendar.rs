//! Calendar arithmetic on integers, for dates and for timestamps without a changing zone.
//!
//! The conversions are those of Neri and Schneider, "Euclidean affine functions and their application to calendar
//! algorithms" (2022). They have no branches, so their loops are vectorized. Values outside their range are left to
//! Arrow, which also reports the errors.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int32Array, Int64Array, IntervalMonthDayNanoArray};
use arrow::buffer::NullBuffer;
use arrow::compute::{DatePart, cast};
use arrow::datatypes::{DataType, Date32Type, Int64Type, IntervalMonthDayNano, TimeUnit};
use shoal_arrow::kernels::collect_vectorized;

use crate::clock::{DAY_NS, SECOND_NS, tick_ns, ticks_of};

/// Days and shifts are at most this far from 1970, which is about 11,000 years.
const DAYS_MAX: i64 = 1 << 22;

/// The computation counts from a year that lies so many cycles of 400 years before the year 0.
const CYCLES: u32 = 82;
const DAY_ORIGIN: u32 = 719_468 + 146_097 * CYCLES;
const YEAR_ORIGIN: u32 = 400 * CYCLES;

const DAY_US: i64 = DAY_NS / 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CivilDate {
    pub year: i32,
    /// From 1.
    pub month: u32,
    pub day: u32,
}

/// Dates, or the days of timestamps, since 1970.
pub(crate) struct Days {
    pub days: Int32Array,
    /// The microseconds of timestamps.
    times: Option<Int64Array>,
}

impl CivilDate {
    #[inline(always)]
    pub(crate) fn of(days: i32) -> Self {
        let quarter_days = days.cast_unsigned().wrapping_add(DAY_ORIGIN).wrapping_mul(4) | 3;
        let (century, of_century) = (quarter_days / 146_097, (quarter_days % 146_097) | 3);
        let (year, since_march) = (100 * century + of_century / 1_461, of_century % 1_461 / 4);
        let (scaled, is_early) = (2_141 * since_march + 197_913, u32::from(since_march >= 306));
        Self {
            year: (year + is_early).wrapping_sub(YEAR_ORIGIN).cast_signed(),
            month: (scaled >> 16) - 12 * is_early,
            day: (scaled & 0xffff) / 2_141 + 1,
        }
    }

    /// Counts the months since the year 0.
    #[inline(always)]
    pub(crate) fn months(self) -> i32 {
        self.year * 12 + self.month.cast_signed() - 1
    }
}

/// Returns the first day of a month that is counted from the year 0.
#[inline(always)]
pub(crate) fn first_day_of(months: i32) -> i32 {
    let since_march = months.cast_unsigned().wrapping_add(12 * YEAR_ORIGIN - 2);
    let (year, month) = (since_march / 12, since_march % 12 + 3);
    let days = 1_461 * year / 4 - year / 100 + year / 400 + (979 * month - 2_919) / 32;
    days.wrapping_sub(DAY_ORIGIN).cast_signed()
}

impl Days {
    /// Returns `None` for another type than `DATE` or `TIMESTAMP`, in UTC if it has a zone, or for a distant value.
    pub(crate) fn of(values: &ArrayRef) -> Option<Self> {
        if let Some(dates) = values.as_primitive_opt::<Date32Type>() {
            let is_near = dates.values().iter().fold(true, |all, day| all & (day.unsigned_abs() < DAYS_MAX as u32));
            return is_near.then(|| Self { days: dates.reinterpret_cast(), times: None });
        }
        let times = near_microseconds(values)?;
        let day = |time: &i64| ((time + DAYS_MAX * DAY_US).cast_unsigned() / DAY_US as u64) as i32 - DAYS_MAX as i32;
        let days = Int32Array::new(times.values().iter().map(day).collect(), times.nulls().cloned());
        Some(Self { days, times: Some(times) })
    }

    #[inline(always)]
    pub(crate) fn map(&self, map: impl Fn(i32) -> i32) -> Int32Array {
        let mapped = collect_vectorized(self.days.values().iter().map(|day| map(*day)));
        Int32Array::new(mapped.into(), self.days.nulls().cloned())
    }

    /// Returns the timestamps at which other days begin.
    pub(crate) fn midnights(days: &Int32Array) -> Int64Array {
        days.unary(|day| i64::from(day) * DAY_US)
    }
}

/// Returns a part of dates or timestamps, if it has a kernel here.
pub(crate) fn part_of(values: &ArrayRef, part: DatePart) -> Option<Int32Array> {
    fn of_day<const UNIT_S: i64, const COUNT: u64>(values: &ArrayRef) -> Option<Int32Array> {
        let unit_us = (UNIT_S * SECOND_NS / 1_000).cast_unsigned();
        let part = |time: i64| ((time + DAYS_MAX * DAY_US).cast_unsigned() / unit_us % COUNT) as i32;
        Some(near_microseconds(values)?.unary(part))
    }
    Some(match part {
        DatePart::Hour => of_day::<3_600, 24>(values)?,
        DatePart::Minute => of_day::<60, 60>(values)?,
        DatePart::Year => Days::of(values)?.map(|day| CivilDate::of(day).year),
        DatePart::Quarter => Days::of(values)?.map(|day| CivilDate::of(day).month.div_ceil(3).cast_signed()),
        DatePart::Month => Days::of(values)?.map(|day| CivilDate::of(day).month.cast_signed()),
        DatePart::Day => Days::of(values)?.map(|day| CivilDate::of(day).day.cast_signed()),
        DatePart::DayOfYear => Days::of(values)?.map(|day| day - first_day_of(CivilDate::of(day).year * 12) + 1),
        DatePart::DayOfWeekSunday0 => Days::of(values)?.map(|day| (day + 4).rem_euclid(7)),
        DatePart::YearISO => Days::of(values)?.map(|day| CivilDate::of(thursday_of(day)).year),
        DatePart::Week | DatePart::WeekISO => Days::of(values)?.map(|day| {
            let thursday = thursday_of(day);
            (thursday - first_day_of(CivilDate::of(thursday).year * 12)) / 7 + 1
        }),
        _ => return None,
    })
}

/// Adds an interval to each date or timestamp, if none has months, and a date gets only days.
pub(crate) fn add_intervals(values: &ArrayRef, spans: &IntervalMonthDayNanoArray) -> Option<ArrayRef> {
    let is_date = *values.data_type() == DataType::Date32;
    let is_plain = |span: &IntervalMonthDayNano| {
        let is_whole = if is_date { span.nanoseconds == 0 } else { span.nanoseconds % 1_000 == 0 };
        (span.months == 0) & (i64::from(span.days).abs() < DAYS_MAX / 2) & is_whole
    };
    spans.values().iter().all(is_plain).then_some(())?;
    let (nulls, spans) = (NullBuffer::union(values.nulls(), spans.nulls()), spans.values());
    let sums: ArrayRef = if is_date {
        let days = Days::of(values)?.days;
        Arc::new(Int32Array::new(days.values().iter().zip(spans).map(|(day, span)| day + span.days).collect(), nulls))
    } else {
        let add = |(time, span): (&i64, &IntervalMonthDayNano)| {
            time + i64::from(span.days) * DAY_US + span.nanoseconds / 1_000
        };
        Arc::new(Int64Array::new(near_microseconds(values)?.values().iter().zip(spans).map(add).collect(), nulls))
    };
    cast(&sums, values.data_type()).ok()
}

/// Adds an interval to dates or timestamps, if that has a kernel here. A day beyond its new month becomes the last.
pub(crate) fn add_interval(values: &ArrayRef, span: IntervalMonthDayNano) -> Option<ArrayRef> {
    let shift_ns = i128::from(span.days) * i128::from(DAY_NS) + i128::from(span.nanoseconds);
    let is_near =
        shift_ns.abs() < i128::from(DAYS_MAX / 2) * i128::from(DAY_NS) && span.months.unsigned_abs() < 1 << 16;
    let tick_ns = i128::from(tick_ns(values.data_type()));
    let shift = (is_near && shift_ns % tick_ns == 0).then_some((shift_ns / tick_ns) as i64)?;
    let add_months = |day| {
        let date = CivilDate::of(day);
        let months = date.months() + span.months;
        (first_day_of(months) + date.day.cast_signed()).min(first_day_of(months + 1)) - 1
    };
    let sums: ArrayRef = match (span.months, values.data_type()) {
        (0, DataType::Date32) => Arc::new(Days::of(values)?.map(|day| day + shift as i32)),
        (_, DataType::Date32) => Arc::new(Days::of(values)?.map(|day| add_months(day) + shift as i32)),
        (0, _) => Arc::new(near_microseconds(values)?.unary::<_, Int64Type>(|time| time + shift)),
        _ => {
            let before = Days::of(values)?;
            let (moved, times) = (before.map(|day| add_months(day) - day), before.times?);
            let sums =
                times.values().iter().zip(moved.values()).map(|(time, days)| time + i64::from(*days) * DAY_US + shift);
            Arc::new(Int64Array::new(sums.collect(), times.nulls().cloned()))
        }
    };
    cast(&sums, values.data_type()).ok()
}

/// The Thursday of a week decides its ISO year.
#[inline(always)]
fn thursday_of(day: i32) -> i32 {
    day + 3 - (day + 3).rem_euclid(7)
}

fn near_microseconds(values: &ArrayRef) -> Option<Int64Array> {
    let DataType::Timestamp(TimeUnit::Microsecond, zone) = values.data_type() else { return None };
    let times = zone.as_deref().is_none_or(|zone| ["UTC", "+00:00"].contains(&zone)).then(|| ticks_of(values))?.ok()?;
    let is_near = |time: &i64| time.unsigned_abs() < (DAYS_MAX * DAY_US).cast_unsigned();
    times.values().iter().fold(true, |all, time| all & is_near(time)).then_some(times)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Date32Array, IntervalMonthDayNanoArray, TimestampMicrosecondArray};
    use arrow::compute::date_part;
    use arrow::compute::kernels::numeric::add;

    use super::*;

    /// Every day of nine years around 1900, 1970 and 2000, and a sample of the whole range.
    fn columns() -> [ArrayRef; 2] {
        let near = [-27_000, -1_500, 9_500].into_iter().flat_map(|first| first..first + 3_300);
        let days: Vec<i32> = near.chain((1 - DAYS_MAX as i32..DAYS_MAX as i32).step_by(2_003)).collect();
        let time =
            |day: &i32| (day % 50 != 0).then(|| i64::from(*day) * DAY_US + i64::from(day % 97).abs() * (DAY_US / 97));
        [Arc::new(days.iter().map(time).collect::<TimestampMicrosecondArray>()), Arc::new(Date32Array::from(days))]
    }

    #[test]
    fn parts_are_those_of_arrow() {
        use DatePart::*;
        let [times, dates] = columns();
        let of_days = [Year, Quarter, Month, Day, DayOfYear, DayOfWeekSunday0, YearISO, Week, WeekISO];
        let cases = of_days.iter().flat_map(|part| [(&times, *part), (&dates, *part)]);
        for (values, part) in cases.chain([(&times, Hour), (&times, Minute)]) {
            assert!(*date_part(values, part).unwrap() == *(&part_of(values, part).unwrap() as &dyn Array), "{part}");
        }
    }

    #[test]
    fn sums_are_those_of_arrow() {
        for values in columns() {
            for (months, days) in [(0, 0), (0, -45), (1, 0), (-1, 0), (12, 1), (-14, -30), (60_000, 2_000_000)] {
                let nanoseconds = if values.data_type() == &DataType::Date32 { 0 } else { -5_000 };
                let span = IntervalMonthDayNano::new(months, days, nanoseconds);
                let expected = add(&values, &IntervalMonthDayNanoArray::new_scalar(span)).unwrap();
                assert!(*add_interval(&values, span).unwrap() == *expected, "{span:?}");
            }
        }
    }

    #[test]
    fn distant_values_are_left_to_arrow() {
        let times: ArrayRef = Arc::new(TimestampMicrosecondArray::from(vec![0, i64::MIN]));
        assert!(part_of(&times, DatePart::Year).is_none());
        assert!(add_interval(&times, IntervalMonthDayNano::new(0, 1, 0)).is_none());
    }
}
