//! Interval literals and types.
//!
//! `INTERVAL 1 DAY 2 HOURS`, `INTERVAL '1 day 2 hours'` and `INTERVAL '1 02' DAY TO HOUR` are the same.

use shoal_spark_plan::{Literal, SparkType};
use shoal_types::{Error, Result};

use crate::parser::SqlParser;
use crate::token::TokenKind;

/// The fields of interval types, from the largest.
pub(crate) const FIELDS: [&str; 6] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"];

/// The character before each of the [`FIELDS`] where it is not the first, and its greatest value there.
const LATER_FIELDS: [(char, i128); 6] = [(' ', 0), ('-', 11), (' ', 0), (' ', 23), (':', 59), (':', 59)];

const SECOND: i128 = 1_000_000;

/// The index of `WEEK` among the [`UNITS`].
const WEEK: usize = 6;

/// The [`FIELDS`] come first.
const UNITS: [(&str, Unit); 9] = [
    ("YEAR", Unit::Months(12)),
    ("MONTH", Unit::Months(1)),
    ("DAY", Unit::Microseconds(86_400 * SECOND)),
    ("HOUR", Unit::Microseconds(3_600 * SECOND)),
    ("MINUTE", Unit::Microseconds(60 * SECOND)),
    ("SECOND", Unit::Microseconds(SECOND)),
    ("WEEK", Unit::Microseconds(7 * 86_400 * SECOND)),
    ("MILLISECOND", Unit::Microseconds(1_000)),
    ("MICROSECOND", Unit::Microseconds(1)),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Unit {
    Months(i128),
    Microseconds(i128),
}

/// The sum of the parts of a literal.
#[derive(Default)]
struct Sum {
    months: Option<i128>,
    microseconds: Option<i128>,
    /// The indices of the first and the last of its [`FIELDS`].
    fields: Option<(usize, usize)>,
}

impl SqlParser<'_> {
    /// Whether an interval literal comes next, and not a column named `interval`.
    pub(crate) fn sees_interval(&self) -> bool {
        let value = 1 + usize::from(self.peek(1).is_any(&["+", "-"]));
        let has_unit = || unit(self.peek(value + 1).text).is_some();
        self.sees("INTERVAL")
            && (self.peek(1).kind == TokenKind::Text
                || matches!(self.peek(value).kind, TokenKind::Number | TokenKind::Text) && has_unit())
    }

    /// Returns the value and its name. Only the name tells the fields: `INTERVAL '01' HOUR`.
    pub(crate) fn interval(&mut self) -> Result<(Literal, String)> {
        self.expect("INTERVAL")?;
        let mut sum = Sum::default();
        loop {
            let is_negative = self.eat_any(&["+", "-"]) == Some("-");
            let value = if self.peek(0).kind == TokenKind::Text { self.string()? } else { self.advance().text.into() };
            let added = if self.peek(1).is("TO") {
                let (first, last) = self.interval_fields()?;
                sum.add_fields(&value, is_negative, first, last)
            } else if let Some(unit) = unit(self.peek(0).text) {
                self.advance();
                sum.add(value.trim(), is_negative, unit)
            } else {
                sum.add_text(&value)
            };
            added.ok_or_else(|| self.invalid_interval(&format!("'{value:.60}' is no value of an interval here")))?;
            let value = usize::from(self.peek(0).is_any(&["+", "-"]));
            if !matches!(self.peek(value).kind, TokenKind::Number | TokenKind::Text)
                || unit(self.peek(value + 1).text).is_none()
            {
                break;
            }
        }
        let literal = match (sum.months, sum.microseconds) {
            (Some(months), None) => months.try_into().map(|months| Literal::YearMonthInterval { months }),
            (None, Some(micros)) => micros.try_into().map(|microseconds| Literal::DayTimeInterval { microseconds }),
            _ => return Err(self.invalid_interval("years and months cannot be mixed with days and times")),
        };
        Ok((literal.map_err(|_| self.invalid_interval("it is out of range"))?, sum.name()))
    }

    /// Parses what follows `INTERVAL` in a type.
    pub(crate) fn interval_type(&mut self) -> Result<SparkType> {
        if !self.peek(0).is_any(&FIELDS) {
            return Ok(SparkType::CalendarInterval);
        }
        Ok(if self.interval_fields()?.0 < 2 { SparkType::YearMonthInterval } else { SparkType::DayTimeInterval })
    }

    /// Parses `DAY` or `DAY TO HOUR`, and returns the indices of the first and the last of these [`FIELDS`].
    fn interval_fields(&mut self) -> Result<(usize, usize)> {
        let field = |parser: &mut Self| {
            FIELDS.iter().position(|field| parser.eat(field)).ok_or_else(|| parser.expected("a field such as DAY"))
        };
        let first = field(self)?;
        match self.after("TO", field)? {
            None => Ok((first, first)),
            Some(last) if first < last && (first < 2) == (last < 2) => Ok((first, last)),
            Some(last) => {
                Err(self.invalid_interval(&format!("there is none from {} to {}", FIELDS[first], FIELDS[last])))
            }
        }
    }

    fn invalid_interval(&self, why: &str) -> Error {
        self.error("INVALID_INTERVAL_FORMAT.INTERVAL_PARSING", &format!("The interval is invalid: {why}."))
    }
}

impl Sum {
    /// Adds a number of units. Only seconds may have a fraction.
    fn add(&mut self, value: &str, is_negative: bool, unit: Unit) -> Option<()> {
        let (is_negative, value) = without_sign(value, is_negative);
        let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
        let are_digits = whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit());
        let is_allowed = !value.contains('.') || unit == Unit::Microseconds(SECOND) && fraction.len() <= 9;
        if !are_digits || !is_allowed || matches!(value, "" | ".") {
            return None;
        }
        let field = match UNITS.iter().position(|(_, known)| *known == unit)? {
            WEEK => 2,
            index => index.min(FIELDS.len() - 1),
        };
        self.fields = Some(self.fields.map_or((field, field), |(first, last)| (first.min(field), last.max(field))));
        let (total, size) = match unit {
            Unit::Months(size) => (&mut self.months, size),
            Unit::Microseconds(size) => (&mut self.microseconds, size),
        };
        let whole = i128::from(format!("0{whole}").parse::<u64>().ok()?);
        let amount = whole * size + format!("{fraction:0<6.6}").parse::<i128>().ok()?;
        *total = Some(total.unwrap_or(0).checked_add(if is_negative { -amount } else { amount })?);
        Some(())
    }

    fn name(&self) -> String {
        let (first, last) = self.fields.unwrap_or_default();
        let total = self.months.or(self.microseconds).unwrap_or_default();
        let (mut text, mut rest) = (String::from(if total < 0 { "-" } else { "" }), total.abs());
        for field in first..=last {
            let (Unit::Months(size) | Unit::Microseconds(size)) = UNITS[field].1;
            text.extend((field > first).then_some(LATER_FIELDS[field].0));
            text += &format!("{:01$}", rest / size, if field > 2 { 2 } else { 1 });
            rest %= size;
        }
        text += format!(".{rest:06}").trim_end_matches(['0', '.']);
        let to = if last > first { format!(" TO {}", FIELDS[last]) } else { String::new() };
        format!("INTERVAL '{text}' {}{to}", FIELDS[first])
    }

    /// Adds `1 day 2 hours`.
    fn add_text(&mut self, text: &str) -> Option<()> {
        let mut words = text.split_whitespace().peekable();
        words.next_if(|word| word.eq_ignore_ascii_case("INTERVAL"));
        words.peek()?;
        while words.peek().is_some() {
            let is_negative = words.next_if(|word| matches!(*word, "+" | "-")) == Some("-");
            self.add(words.next()?, is_negative, unit(words.next()?)?)?;
        }
        Some(())
    }

    /// Adds `1-2` or `1 02:03:04.5`.
    fn add_fields(&mut self, text: &str, is_negative: bool, first: usize, last: usize) -> Option<()> {
        let (is_negative, mut rest) = without_sign(text.trim(), is_negative);
        for field in (first..=last).rev() {
            let (separator, most) = LATER_FIELDS[field];
            let (before, value) = if field == first { ("", rest) } else { rest.rsplit_once(separator)? };
            let is_in_range =
                || value.split('.').next().and_then(|whole| whole.parse().ok()).is_some_and(|n: i128| n <= most);
            if value.starts_with(['+', '-']) || field != first && !is_in_range() {
                return None;
            }
            self.add(value, is_negative, UNITS[field].1)?;
            rest = before;
        }
        Some(())
    }
}

fn without_sign(text: &str, is_negative: bool) -> (bool, &str) {
    (is_negative != text.starts_with('-'), text.strip_prefix(['+', '-']).unwrap_or(text))
}

fn unit(word: &str) -> Option<Unit> {
    let singular = word.strip_suffix(['s', 'S']).unwrap_or(word);
    UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(singular)).map(|(_, unit)| *unit)
}
