//! Recognises text columns that hold dates or numbers in a local spelling, such as `01/20/2026` or `1.250,40`.
//!
//! Such a column stays text, with every value as it was written. Sampling records which spellings fit its values. If a
//! query orders, compares or computes with the column, the planner reads it by the one spelling that fits, or refuses.

mod carrier;
mod date;
mod function;
mod number;
mod refusal;

use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, lit};
use serde::{Deserialize, Serialize};

use crate::csv::shorten_value;
use crate::csv::values::DecimalMark;
pub(crate) use carrier::stored_spellings;
pub use carrier::{carrier_name, store_spellings};
use function::SpelledType;
pub(crate) use function::functions;
pub use function::is_reader;
pub(crate) use refusal::reader_of;

/// A column is given up once its lead falls this far below zero.
const MISFITS_AHEAD_MAX: isize = 32;

/// Any text has a number here and there, so it takes this many numbers to outweigh a value that is none.
const NUMBERS_PER_MISFIT: isize = 4;

/// Texts that stand for a missing value. They say nothing about the kind of the others.
const PLACEHOLDERS: [&str; 10] = ["n/a", "#n/a", "na", "null", "none", "nan", "unknown", "-", "--", "?"];

/// The order of the numbers in a date, or the decimal mark of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Spelling {
    MonthFirst,
    DayFirst,
    YearFirst,
    DecimalPoint,
    DecimalComma,
}

impl Spelling {
    const DATES: [Self; 3] = [Self::MonthFirst, Self::DayFirst, Self::YearFirst];
    const NUMBERS: [Self; 2] = [Self::DecimalPoint, Self::DecimalComma];

    fn name(self) -> &'static str {
        match self {
            Self::MonthFirst => "month first",
            Self::DayFirst => "day first",
            Self::YearFirst => "year first",
            Self::DecimalPoint => "decimal point",
            Self::DecimalComma => "decimal comma",
        }
    }
}

/// A text column whose sampled values are mostly dates, or mostly numbers, and not all in standard spelling.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SpelledColumn {
    pub name: String,
    /// The name of the file in which `example` stands.
    file: String,
    target: SpelledType,
    /// The spellings that fit all values.
    spellings: Vec<Spelling>,
    /// The spelling that the query gave, or that the file's other columns have. It decides where several fit.
    preferred: Option<Spelling>,
    /// The first value that is not in standard spelling.
    example: Option<String>,
    /// The first value that no spelling fits.
    misfit: Option<String>,
    /// The first value with a currency, a percent sign, parentheses or a time zone.
    with_unit: Option<String>,
    /// The number of values that fit, less the weight of those that do not.
    lead: isize,
}

/// Collects the evidence in a sample of one column.
#[derive(Debug, Clone)]
pub(crate) struct SpellingSniffer {
    dates: SpelledColumn,
    numbers: SpelledColumn,
    /// The file's numbers have decimal points, so `1.25` is in standard spelling.
    has_points: bool,
}

impl SpellingSniffer {
    /// `date_format` is the one that the query gave; `decimal` is the file's mark, if that is known.
    pub(crate) fn new(date_format: Option<&str>, decimal: Option<DecimalMark>) -> Self {
        let column = |target, spellings: &[Spelling], preferred| SpelledColumn {
            name: String::new(),
            file: String::new(),
            target,
            spellings: spellings.to_vec(),
            preferred,
            example: None,
            misfit: None,
            with_unit: None,
            lead: 0,
        };
        let mark = decimal.and_then(|decimal| match decimal {
            DecimalMark::Point => Some(Spelling::DecimalPoint),
            DecimalMark::Comma => Some(Spelling::DecimalComma),
            DecimalMark::CommaUnlessThousands => None,
        });
        let order = date_format.and_then(date::order_of_format);
        Self {
            dates: column(SpelledType::Date, order.as_ref().map_or(&Spelling::DATES[..], std::slice::from_ref), order),
            numbers: column(SpelledType::Number, &Spelling::NUMBERS, mark),
            has_points: matches!(decimal, None | Some(DecimalMark::Point)),
        }
    }

    pub(crate) fn see(&mut self, text: &str) {
        if text.trim_ascii().is_empty() {
            return;
        }
        if self.dates.is_open() {
            let date = date::WrittenDate::parse(text);
            let fits = |spelling| date.as_ref().is_some_and(|date| date.read(spelling).is_some());
            if self.dates.see(text, &Spelling::DATES, fits, date.as_ref().is_some_and(|date| !date.is_iso))
                && let Some(date) = date.filter(|date| date.time.is_some())
            {
                self.dates.target = SpelledType::Timestamp;
                if date.has_more {
                    self.dates.with_unit.get_or_insert_with(|| shorten_value(text));
                }
            }
        }
        if self.numbers.is_open() {
            let (digits, has_unit) = number::strip_unit(text);
            let is_marked = has_unit || number::is_marked(digits, self.has_points);
            if self.numbers.see(text, &Spelling::NUMBERS, |mark| number::read(digits, mark).is_some(), is_marked)
                && has_unit
            {
                self.numbers.with_unit.get_or_insert_with(|| shorten_value(text));
            }
        }
    }

    pub(crate) fn has_given_up(&self) -> bool {
        !self.dates.is_open() && !self.numbers.is_open()
    }

    pub(crate) fn finish(self, name: &str, file: &str) -> Option<SpelledColumn> {
        let found =
            [self.dates, self.numbers].into_iter().find(|column| column.lead >= 0 && column.example.is_some())?;
        Some(SpelledColumn { name: name.to_owned(), file: file.to_owned(), ..found })
    }
}

/// Adds the evidence of another sample or file to what is known of a table's columns.
pub(crate) fn merge_evidence(known: &mut Vec<SpelledColumn>, more: impl IntoIterator<Item = SpelledColumn>) {
    for column in more {
        let Some(known) = known.iter_mut().find(|known| known.name == column.name) else {
            known.push(column);
            continue;
        };
        if known.is_dates() != column.is_dates() {
            known.misfit = known.misfit.take().or(column.example);
            continue;
        }
        known.spellings.retain(|spelling| column.spellings.contains(spelling));
        known.preferred = known.preferred.filter(|_| known.preferred == column.preferred);
        column.example.iter().for_each(|example| known.take_example(example));
        known.misfit = known.misfit.take().or(column.misfit);
        known.with_unit = known.with_unit.take().or(column.with_unit);
        if column.target == SpelledType::Timestamp {
            known.target = SpelledType::Timestamp;
        }
    }
}

impl SpelledColumn {
    pub fn is_dates(&self) -> bool {
        self.target != SpelledType::Number
    }

    /// Whether values of this type are what the column spells.
    pub fn spells(&self, data_type: &DataType) -> bool {
        if self.is_dates() { data_type.is_temporal() } else { data_type.is_numeric() }
    }

    /// Whether one spelling fits all values that any fits.
    pub fn is_unambiguous(&self) -> bool {
        self.spelling().is_some() && self.with_unit.is_none()
    }

    /// Whether both columns have the same marks between their digits.
    pub fn looks_like(&self, other: &Self) -> bool {
        let marks = |column: &Self| column.example.as_ref().map(|text| text.replace(char::is_alphanumeric, ""));
        marks(self) == marks(other)
    }

    /// Returns the expression that reads `text` by the column's spelling. A value that does not fit is an error, or
    /// NULL if `is_lenient`.
    pub fn read(&self, text: Expr, is_lenient: bool) -> Expr {
        let column = ScalarValue::Utf8((!is_lenient).then(|| self.name.clone()));
        self.target.function().call(vec![text, lit(self.assumed_spelling().name()), lit(column)])
    }

    /// Returns a value in standard spelling, if the column has one spelling and that fits.
    pub(crate) fn standardize(&self, text: &str) -> Option<String> {
        let spelling = self.spelling().filter(|_| self.with_unit.is_none())?;
        if !self.is_dates() {
            return number::standardize(text.trim(), spelling);
        }
        let date = date::WrittenDate::parse(text).filter(|date| !date.has_more)?;
        let time = date.read(spelling)?;
        Some(if date.time.is_some() { time.to_string() } else { time.date().to_string() })
    }

    /// Reads a constant that is compared with the column. Also returns whether it is an ISO date.
    pub fn read_constant(&self, text: &str) -> Option<(ScalarValue, bool)> {
        let spelling = self.assumed_spelling();
        if !self.is_dates() {
            let number = number::read(text.trim(), spelling).or_else(|| text.parse().ok())?;
            return Some((number.into(), false));
        }
        let date = date::WrittenDate::parse(text).filter(|date| !date.has_more)?;
        let time = date.read(spelling)?;
        let value = match date.time {
            Some(_) => ScalarValue::TimestampMicrosecond(Some(time.and_utc().timestamp_micros()), None),
            None => ScalarValue::Date32(Some(date::days(time))),
        };
        Some((value, date.is_iso))
    }

    fn spelling(&self) -> Option<Spelling> {
        let all = if self.is_dates() { &Spelling::DATES[..] } else { &Spelling::NUMBERS[..] };
        let example = self.example.as_deref().unwrap_or_default();
        match &self.spellings[..] {
            [one] => Some(*one),
            [] => None,
            several => self.preferred.filter(|preferred| several.contains(preferred)).or_else(|| {
                // Month names, years in front and numbers without marks read alike in every spelling.
                (several == all && !depends_on_spelling(example, self.is_dates())).then_some(all[0])
            }),
        }
    }

    /// Returns the spelling, or any that serves to plan a query which [`Self::check`] then refuses.
    fn assumed_spelling(&self) -> Spelling {
        let any = if self.is_dates() { Spelling::MonthFirst } else { Spelling::DecimalPoint };
        self.spelling().or(self.spellings.first().copied()).unwrap_or(any)
    }

    fn is_open(&self) -> bool {
        self.lead > -MISFITS_AHEAD_MAX
    }

    /// Takes a value, and returns whether any of `all` spellings fits it.
    fn see(&mut self, text: &str, all: &[Spelling], fits: impl Fn(Spelling) -> bool, is_marked: bool) -> bool {
        if !all.iter().any(|spelling| fits(*spelling)) {
            if !PLACEHOLDERS.iter().any(|placeholder| placeholder.eq_ignore_ascii_case(text.trim())) {
                self.lead -= if self.is_dates() { 1 } else { NUMBERS_PER_MISFIT };
            }
            self.misfit.get_or_insert_with(|| shorten_value(text));
            return false;
        }
        self.lead += 1;
        self.spellings.retain(|spelling| fits(*spelling));
        if is_marked {
            self.take_example(text);
        }
        true
    }

    /// Keeps the first example, or the first whose value depends on the spelling.
    fn take_example(&mut self, text: &str) {
        let depends = |text: &str| depends_on_spelling(text, self.is_dates());
        if self.example.as_deref().is_none_or(|known| !depends(known) && depends(text)) {
            self.example = Some(shorten_value(text.trim()));
        }
    }
}

fn depends_on_spelling(text: &str, is_date: bool) -> bool {
    if is_date {
        date::WrittenDate::parse(text).is_some_and(|date| date.needs_order())
    } else {
        text.contains(['.', ','])
    }
}
