//! The proleptic Gregorian calendar, over the whole range of Spark's dates, which is wider than `chrono`'s.

pub(crate) const MICROS_PER_SECOND: i64 = 1_000_000;
pub(crate) const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
pub(crate) const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;
pub(crate) const MICROS_PER_DAY: i64 = 24 * MICROS_PER_HOUR;

/// The calendar repeats after 400 years.
const DAYS_PER_CYCLE: i64 = 146_097;

/// The days from 1 March of the year 0 to 1970.
const DAYS_TO_EPOCH: i64 = 719_468;

/// A day of the calendar. Months and days count from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Date {
    pub year: i64,
    pub month: i64,
    pub day: i64,
}

impl Date {
    /// Returns the date if it exists.
    pub(crate) fn new(year: i64, month: i64, day: i64) -> Option<Self> {
        let date = Self { year, month, day };
        let exists = year.unsigned_abs() < 1_000_000_000 && (1..=12).contains(&month);
        (exists && (1..=date.month_length()).contains(&day)).then_some(date)
    }

    /// Converts days since 1970, by Howard Hinnant's `civil_from_days`.
    pub(crate) fn of(days: i64) -> Self {
        let days = days + DAYS_TO_EPOCH;
        let (cycle, day) = (days.div_euclid(DAYS_PER_CYCLE), days.rem_euclid(DAYS_PER_CYCLE) as u32);
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let since_march = day - (365 * year + year / 4 - year / 100);
        let month = (5 * since_march + 2) / 153;
        let day = since_march - (153 * month + 2) / 5 + 1;
        let (year, month) = if month < 10 { (year, month + 3) } else { (year + 1, month - 9) };
        Self { year: cycle * 400 + i64::from(year), month: month.into(), day: day.into() }
    }

    /// Returns the days since 1970.
    pub(crate) fn days(self) -> i64 {
        let (year, month) = if self.month > 2 { (self.year, self.month - 3) } else { (self.year - 1, self.month + 9) };
        let (cycle, year) = (year.div_euclid(400), year.rem_euclid(400));
        let since_march = (153 * month + 2) / 5 + self.day - 1;
        cycle * DAYS_PER_CYCLE + 365 * year + year / 4 - year / 100 + since_march - DAYS_TO_EPOCH
    }

    pub(crate) fn is_leap(self) -> bool {
        self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0)
    }

    pub(crate) fn month_length(self) -> i64 {
        match self.month {
            2 => 28 + i64::from(self.is_leap()),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }

    pub(crate) fn new_year(self) -> Self {
        Self { month: 1, day: 1, ..self }
    }

    pub(crate) fn day_of_year(self) -> i64 {
        self.days() - self.new_year().days() + 1
    }

    pub(crate) fn quarter(self) -> i64 {
        (self.month + 2) / 3
    }

    /// A day that the other month lacks becomes its last.
    pub(crate) fn plus_months(self, months: i32) -> Self {
        let months = self.year * 12 + self.month - 1 + i64::from(months);
        let first = Self { year: months.div_euclid(12), month: months.rem_euclid(12) + 1, day: 1 };
        Self { day: self.day.min(first.month_length()), ..first }
    }
}

/// Returns the day of the week. Monday is 0.
pub(crate) fn weekday(days: i64) -> i64 {
    (days + 3).rem_euclid(7)
}

/// Returns the days since 1970 and the microseconds since midnight.
pub(crate) fn split(micros: i64) -> (i64, i64) {
    (micros.div_euclid(MICROS_PER_DAY), micros.rem_euclid(MICROS_PER_DAY))
}

/// The inverse of [`split`].
pub(crate) fn join(days: i64, time: i64) -> Option<i64> {
    (i128::from(days) * i128::from(MICROS_PER_DAY) + i128::from(time)).try_into().ok()
}

/// Returns the microseconds since midnight, if a clock can show this time.
pub(crate) fn time_of(hour: i64, minute: i64, second: i64) -> Option<i64> {
    let exists = (0..24).contains(&hour) && (0..60).contains(&minute) && (0..60).contains(&second);
    exists.then(|| hour * MICROS_PER_HOUR + minute * MICROS_PER_MINUTE + second * MICROS_PER_SECOND)
}

/// Returns the hour, minute, second and microsecond of a time of day.
pub(crate) fn clock(time: i64) -> [i64; 4] {
    let seconds = time / MICROS_PER_SECOND;
    [seconds / 3600, seconds / 60 % 60, seconds % 60, time % MICROS_PER_SECOND]
}
