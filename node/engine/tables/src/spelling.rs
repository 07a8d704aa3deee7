//! Recognises text columns that hold dates or numbers, such as `01/20/2026`, `1.250,40` or `2026-01-20T08:30+02:00`.
//!
//! Such a column stays text, with every value as it was written. Sampling records which spellings fit its values. If a
//! query orders, compares or computes with the column, the planner reads it by the one spelling that fits, or refuses.
//!
//! A *plain* column has no local spelling: it is text because of its format, an offset, or an `NA` among its values.

mod carrier;
mod function;
mod plain;
mod refusal;
mod revision;
mod unknown_form;

use std::collections::BTreeSet;

use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, lit};
use serde::{Deserialize, Serialize};
use shoal_formats::spelling::{Spelling, date, is_date, is_number, is_placeholder, number};

use crate::csv::shorten_value;
use crate::csv::values::DecimalMark;
pub(crate) use carrier::stored_spellings;
pub use carrier::{
    COLUMN_KEY, SPELLINGS_KEY, carrier_name, encode_spellings, mark_documents, spellings_of_file, store_spellings,
    stored_spelling,
};
pub use function::is_reader;
use function::{OR_MISSING, SpelledType};
pub use plain::{PlainFunction, day_of_time};
pub(crate) use refusal::reader_of;
pub use revision::WrittenText;
use unknown_form::FormSniffer;

/// A column is given up once its lead falls this far below zero.
const MISFITS_AHEAD_MAX: isize = 32;

/// Any text has a number here and there, so it takes this many numbers to outweigh a value that is none.
const NUMBERS_PER_MISFIT: isize = 4;

/// A text column whose sampled values are mostly dates, or mostly numbers; or one that is declared as `jsonb`.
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
    /// A value in standard spelling; one with a point, if there is any.
    #[serde(default)]
    plain_example: Option<String>,
    /// Whether a misfit is no placeholder.
    #[serde(default)]
    has_words: bool,
    /// Whether a time has an offset other than zero, so that its day in UTC may not be the written one.
    #[serde(default)]
    has_offsets: bool,
    /// Set if the values look like numbers or times, and no query reads them as such. For a nested column it has the
    /// names of the members that lead to them. The other fields then describe ISO dates, which compare as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unknown_form: Option<BTreeSet<String>>,
    /// Whether a table's column had a local spelling before a write changed it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    was_local: bool,
    /// Whether a table or a Parquet file has recorded all this, so that no option of a reader changes it.
    #[serde(skip)]
    pub is_stored: bool,
}

pub(crate) fn functions() -> impl Iterator<Item = datafusion::logical_expr::ScalarUDF> {
    function::functions().chain(plain::functions())
}

/// Collects the evidence in a sample of one column.
#[derive(Debug, Clone)]
pub(crate) struct SpellingSniffer {
    dates: SpelledColumn,
    numbers: SpelledColumn,
    other_forms: FormSniffer,
    /// The file's numbers have decimal points, so `1.25` is in standard spelling.
    has_points: bool,
}

impl SpellingSniffer {
    /// `date_format` is the one that the query gave; `decimal` is the file's mark, if that is known.
    pub(crate) fn new(date_format: Option<&str>, decimal: Option<DecimalMark>) -> Self {
        let column = |target, spellings: &[Spelling], preferred| SpelledColumn {
            spellings: spellings.to_vec(),
            preferred,
            ..SpelledColumn::new(target)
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
            other_forms: FormSniffer::default(),
            has_points: matches!(decimal, None | Some(DecimalMark::Point)),
        }
    }

    pub(crate) fn see(&mut self, text: &str) {
        if text.trim_ascii().is_empty() {
            return;
        }
        self.other_forms.see(text);
        if self.dates.is_open() {
            let date = date::WrittenDate::parse(text);
            let fits = |spelling| date.as_ref().is_some_and(|date| date.read(spelling).is_some());
            if self.dates.see(text, &Spelling::DATES, fits, date.as_ref().is_some_and(|date| !date.is_iso))
                && let Some(date) = date.filter(|date| date.time.is_some())
            {
                let target = if date.offset.is_some() { SpelledType::Moment } else { SpelledType::Timestamp };
                self.dates.target = self.dates.target.max(target);
                self.dates.has_offsets |= date.offset.is_some_and(|seconds| seconds != 0);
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

    /// Notes that the column has values of this type too, which were not seen as texts.
    pub(crate) fn see_values_of(&mut self, data_type: &DataType) {
        if data_type.is_numeric() {
            self.numbers.plain_example.get_or_insert_default();
        } else if matches!(data_type, DataType::Date32 | DataType::Timestamp(..)) {
            self.dates.plain_example.get_or_insert_default();
            let target = if *data_type == DataType::Date32 { SpelledType::Date } else { SpelledType::Timestamp };
            self.dates.target = self.dates.target.max(target);
        }
    }

    /// Notes that so many numbers or times came before the first text.
    pub(crate) fn count_earlier_values(&mut self, count: u64) {
        self.other_forms.count_earlier_values(count);
    }

    /// Whether a text is a date or a marked number like all that were seen.
    pub(crate) fn is_like_others(&self, text: &str) -> bool {
        let are_all = |column: &SpelledColumn| column.lead > 0 && !column.has_words;
        are_all(&self.dates) && is_date(text)
            || are_all(&self.numbers) && is_number(text) && text.parse::<i64>().is_err()
    }

    pub(crate) fn has_given_up(&self) -> bool {
        !self.dates.is_open() && !self.numbers.is_open() && !self.other_forms.is_open()
    }

    pub(crate) fn finish(self, name: &str, file: &str) -> Option<SpelledColumn> {
        let is_found = |column: &SpelledColumn| column.lead >= 0 && (!column.is_plain() || column.has_only_values());
        let found = [self.dates, self.numbers].into_iter().find(is_found).or_else(|| self.other_forms.finish())?;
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
        match (&mut known.unknown_form, &column.unknown_form) {
            (Some(members), Some(more)) => members.extend(more.iter().cloned()),
            (Some(_), None) => *known = column.clone(),
            (None, _) => {}
        }
        if column.has_unknown_form() {
            continue;
        }
        if known.is_dates() != column.is_dates() {
            if known.is_plain() && !column.is_plain() {
                *known = column;
            } else {
                known.misfit = known.misfit.take().or(column.example);
                known.has_words = true;
            }
            continue;
        }
        known.spellings.retain(|spelling| column.spellings.contains(spelling));
        known.preferred = known.preferred.filter(|_| known.preferred == column.preferred);
        column.example.iter().for_each(|example| known.take_example(example));
        known.misfit = known.misfit.take().or(column.misfit);
        known.with_unit = known.with_unit.take().or(column.with_unit);
        known.target = known.target.max(column.target);
        known.has_words |= column.has_words;
        known.has_offsets |= column.has_offsets;
        known.is_stored |= column.is_stored;
        column.plain_example.iter().for_each(|example| known.take_plain_example(example));
    }
}

/// Concludes from the evidence of all columns of a table. Numbers that are all in quotes, as in JSON, are codes unless
/// `has_numbers_as_text`.
pub(crate) fn settle_evidence(columns: &mut Vec<SpelledColumn>, has_numbers_as_text: bool) {
    let shows = |mark| {
        let is_evident = |it: &SpelledColumn| it.is_numbers() && !it.has_words && it.spellings == [mark];
        columns.iter().any(|it| is_evident(it) && (mark == Spelling::DecimalPoint || !it.is_plain()))
    };
    // Beside `99,95`, the `1.500` of another column is fifteen hundred.
    if shows(Spelling::DecimalComma) && !shows(Spelling::DecimalPoint) {
        for column in
            columns.iter_mut().filter(|it| it.is_numbers() && it.preferred.is_none() && it.spellings.len() > 1)
        {
            column.preferred = Some(Spelling::DecimalComma);
            column.example = column.example.take().or(column.plain_example.clone().filter(|it| it.contains('.')));
        }
    }
    let are_codes = |column: &SpelledColumn| column.is_numbers() && column.misfit.is_none() && !has_numbers_as_text;
    let is_read = |column: &SpelledColumn| !column.is_plain() || column.has_only_values() && !are_codes(column);
    columns.retain(|column| is_read(column) || column.is_documents() || column.has_unknown_form());
}

impl SpelledColumn {
    fn new(target: SpelledType) -> Self {
        Self {
            name: String::new(),
            file: String::new(),
            target,
            spellings: Vec::new(),
            preferred: None,
            example: None,
            misfit: None,
            with_unit: None,
            lead: 0,
            plain_example: None,
            has_words: false,
            has_offsets: false,
            unknown_form: None,
            was_local: false,
            is_stored: false,
        }
    }

    /// Stands for the texts that a query casts to `jsonb`.
    pub fn documents() -> Self {
        Self::new(SpelledType::Document)
    }

    /// Whether its values have a time of day, which can be written in several ways.
    pub fn is_times(&self) -> bool {
        matches!(self.target, SpelledType::Timestamp | SpelledType::Moment)
    }

    /// Whether no sampled value has a time of day.
    pub fn is_days(&self) -> bool {
        self.target == SpelledType::Date
    }

    pub fn is_dates(&self) -> bool {
        matches!(self.target, SpelledType::Date | SpelledType::Timestamp | SpelledType::Moment)
    }

    pub fn is_numbers(&self) -> bool {
        self.target == SpelledType::Number
    }

    pub fn is_documents(&self) -> bool {
        self.target == SpelledType::Document
    }

    /// Whether no value has a local spelling. Answers show such a column as it was written, however it is used.
    pub fn is_plain(&self) -> bool {
        self.example.is_none()
    }

    pub fn has_offsets(&self) -> bool {
        self.has_offsets
    }

    pub fn has_decimal_commas(&self) -> bool {
        self.is_numbers() && self.spelling() == Some(Spelling::DecimalComma)
    }

    /// Whether a column of this type can have such values.
    pub fn applies_to(&self, data_type: &DataType) -> bool {
        data_type.is_string() || self.has_unknown_form() && data_type.is_nested()
    }

    /// Whether a text such as `NA` stands among the values.
    pub fn has_misfit(&self) -> bool {
        self.misfit.is_some()
    }

    /// Whether a text of this column and one of the other mean the same only if they are the same.
    pub fn is_equal_as_text(&self, other: &Self) -> bool {
        [self, other]
            .iter()
            .all(|column| column.target == SpelledType::Date && column.is_plain() && !column.has_misfit())
    }

    /// Whether some text would have another meaning in the other column.
    pub fn contradicts(&self, other: &Self) -> bool {
        let is_local =
            |column: &Self| depends_on_spelling(column.example.as_deref().unwrap_or_default(), column.is_dates());
        let differs = self.is_unambiguous() && self.spelling() != other.spelling();
        self.is_dates() == other.is_dates() && is_local(self) && other.spelling().is_some() && differs
    }

    /// Whether a write of its texts into a table's column is refused.
    pub fn is_refused_by(&self, stored: &Self) -> bool {
        self.contradicts(stored) && !stored.has_lost_spelling()
    }

    /// Whether the texts of both columns cannot be read by one spelling.
    pub fn disagrees_with(&self, other: &Self) -> bool {
        let differ = self.is_numbers() && other.is_numbers() && self.has_decimal_commas() != other.has_decimal_commas();
        differ || self.contradicts(other) && other.contradicts(self)
    }

    fn has_only_values(&self) -> bool {
        self.plain_example.is_some() && !self.has_words && self.with_unit.is_none() && !self.spellings.is_empty()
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

    /// Returns the expression that reads `text` in the column's own type. A placeholder such as `NA` is NULL.
    pub fn read_or_missing(&self, text: Expr) -> Expr {
        self.read_as(self.target, text)
    }

    /// Like [`Self::read_or_missing`], with dates as timestamps, since a value that no sample had may have a time.
    pub fn read_to_compare(&self, text: Expr) -> Expr {
        self.read_as(if self.target == SpelledType::Date { SpelledType::Timestamp } else { self.target }, text)
    }

    fn read_as(&self, target: SpelledType, text: Expr) -> Expr {
        let spelling = format!("{}{OR_MISSING}", self.assumed_spelling().name());
        target.function().call(vec![text, lit(spelling), lit(&self.name)])
    }

    /// Returns a value in standard spelling, if the column has one spelling and that fits.
    pub(crate) fn standardize(&self, text: &str) -> Option<String> {
        let spelling = self.spelling().filter(|_| self.with_unit.is_none())?;
        if !self.is_dates() {
            return number::standardize(text.trim(), spelling);
        }
        let date = date::WrittenDate::parse(text).filter(|date| !date.has_more && date.offset.is_none())?;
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
        // Beside days, a constant is a day, as it is beside a DATE.
        if self.is_days() {
            return Some((ScalarValue::Date32(Some(date::days(date.without_time().read(spelling)?))), date.is_iso));
        }
        let value = match date.time {
            Some(_) => {
                let zone = date.offset.map(|_| function::UTC.into());
                ScalarValue::TimestampMicrosecond(Some(time.and_utc().timestamp_micros()), zone)
            }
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
            if !is_placeholder(text) {
                self.has_words = true;
                self.lead -= if self.is_dates() { 1 } else { NUMBERS_PER_MISFIT };
            }
            self.misfit.get_or_insert_with(|| shorten_value(text));
            return false;
        }
        self.lead += 1;
        self.spellings.retain(|spelling| fits(*spelling));
        if is_marked {
            self.take_example(text);
        } else {
            self.take_plain_example(text);
        }
        true
    }

    fn take_plain_example(&mut self, text: &str) {
        if self.plain_example.as_deref().is_none_or(|known| !known.contains('.') && text.contains('.')) {
            self.plain_example = Some(shorten_value(text.trim()));
        }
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
