//! Collects what the values of one text column show about its type.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, TimeUnit};
use chrono::Timelike;
use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::date::{WrittenDate, order_of_format, time_of_day};
use shoal_formats::spelling::{Spelling, is_date, is_number, number};

use super::TextMeaning;
use super::reading::{Reading, integer, is_missing, is_standard_number};
use super::refusal::Refusals;
use crate::csv::values::DecimalMark;
use crate::csv::{CsvOptions, shorten_value};

/// A candidate is given up once its lead falls this far below zero.
const MISFITS_AHEAD_MAX: isize = 32;

/// Any text has a number here and there, so it takes this many numbers to outweigh a value that is none.
const NUMBERS_PER_MISFIT: isize = 4;

pub(super) const UTC: &str = "+00:00";

/// The evidence that a column has dates, times of day or numbers.
#[derive(Debug, Clone)]
pub(crate) struct TextEvidence {
    pub(super) dates: Candidate,
    times: Candidate,
    pub(super) numbers: Candidate,
    pub(super) has_placeholders: bool,
    /// Whether a number is written as a telephone number or an IP address could be.
    has_codes: bool,
    has_negatives: bool,
    /// Whether all values are strings of JSON, where plain numbers in quotes are codes.
    pub(crate) is_quoted: bool,
    /// Whether the file's numbers have decimal points, so that `1.250` is in standard spelling.
    has_points: bool,
    /// Whether the column gets no type even if one reading fits.
    pub(super) stays_text: bool,
    /// The delimiter of the file's fields, if it has one.
    pub(crate) delimiter: u8,
    /// For each delimiter and separator of dates, an example and the orders that fit. `20.02.2026` says nothing about
    /// the order in `02/03/2026`.
    date_forms: BTreeMap<(u8, char), (String, Vec<Spelling>)>,
}

/// The evidence for one kind of value.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    /// The narrowest type of the values that fit. It is `Null` until there is one.
    pub(super) data_type: DataType,
    /// The spellings that fit all those values.
    pub(super) spellings: Vec<Spelling>,
    /// The spelling of the query's options or the file's other columns. It decides where several fit.
    pub(super) preferred: Option<Spelling>,
    /// A value that is not in standard spelling: one whose meaning depends on the spelling, if there is any.
    pub(super) example: Option<String>,
    pub(super) depends_on_spelling: bool,
    /// The first value that no spelling fits, and that is no placeholder.
    pub(super) word: Option<String>,
    /// The first value with a currency, a percent sign, parentheses or the name of a time zone.
    pub(super) with_unit: Option<String>,
    /// The number of values that fit, less the weight of those that do not.
    lead: isize,
}

impl TextEvidence {
    /// `decimal` is the file's decimal mark, if that is known.
    pub(crate) fn new(options: &CsvOptions, decimal: Option<DecimalMark>) -> Self {
        let order = options.date.as_deref().or(options.timestamp.as_deref()).and_then(order_of_format);
        let orders = order.as_ref().map_or(&Spelling::DATES[..], std::slice::from_ref);
        Self {
            dates: Candidate::new(orders, order),
            times: Candidate::new(&[], None),
            numbers: Candidate::new(&Spelling::NUMBERS, decimal.and_then(spelling_of)),
            has_placeholders: false,
            has_codes: false,
            has_negatives: false,
            is_quoted: false,
            stays_text: false,
            delimiter: 0,
            date_forms: BTreeMap::new(),
            has_points: matches!(decimal, None | Some(DecimalMark::Point)),
        }
    }

    pub(crate) fn see(&mut self, text: &str) {
        if self.has_given_up() {
            return;
        }
        let text = text.trim();
        if is_missing(text) {
            self.has_placeholders = true;
            return;
        }
        if self.dates.is_open() {
            self.see_date(text);
        }
        if self.times.is_open() {
            match time_of_day(text) {
                Some(time) => self.times.add(DataType::Time64(unit_for(time.nanosecond())), |_| true),
                None => self.times.reject(text, NUMBERS_PER_MISFIT),
            }
        }
        if self.numbers.is_open() {
            self.see_number(text);
        }
    }

    fn see_date(&mut self, text: &str) {
        let fits_some = |date: &WrittenDate| Spelling::DATES.iter().any(|order| date.read(*order).is_some());
        let Some(date) = WrittenDate::parse(text).filter(fits_some) else { return self.dates.reject(text, 1) };
        let zone = date.offset.map(|_| UTC.into());
        let data_type =
            date.time.map_or(DataType::Date32, |time| DataType::Timestamp(unit_for(time.nanosecond()), zone));
        self.dates.add(data_type, |order| date.read(order).is_some());
        if date.needs_order() {
            let new = || (shorten_value(text), Spelling::DATES.to_vec());
            let (_, orders) = self.date_forms.entry((self.delimiter, date.separator)).or_insert_with(new);
            orders.retain(|order| date.read(*order).is_some());
        }
        if !date.is_iso {
            self.dates.note_example(text, date.needs_order());
        }
        if date.has_more {
            self.dates.with_unit.get_or_insert_with(|| shorten_value(text));
        }
    }

    fn see_number(&mut self, text: &str) {
        let (digits, has_unit) = number::strip_unit(text);
        let is_integer = integer(digits).is_some();
        let [with_point, with_comma] = Spelling::NUMBERS.map(|mark| is_integer || number::read(digits, mark).is_some());
        if !with_point && !with_comma {
            return self.numbers.reject(text, NUMBERS_PER_MISFIT);
        }
        let data_type = if is_integer { DataType::Int64 } else { DataType::Float64 };
        self.numbers.add(data_type, |mark| if mark == Spelling::DecimalPoint { with_point } else { with_comma });
        self.has_negatives |= text.starts_with('-');
        let depends = digits.contains(',') || digits.contains('.') && !self.has_points;
        if number::may_be_code(text) {
            self.has_codes = true;
        } else if depends || !is_standard_number(text) {
            self.numbers.note_example(text, depends);
        }
        if has_unit {
            self.numbers.with_unit.get_or_insert_with(|| shorten_value(text));
        }
    }

    /// Notes that the column also has so many values of a type. Fractions have the mark `decimal`, if that is known.
    pub(crate) fn see_type(&mut self, data_type: &DataType, count: usize, decimal: Option<DecimalMark>) {
        let kind = match data_type {
            DataType::Null => return,
            DataType::Int64 | DataType::Float64 => &mut self.numbers,
            DataType::Date32 | DataType::Timestamp(..) => &mut self.dates,
            DataType::Time64(_) => &mut self.times,
            other => {
                let word = sql_type_name(other);
                return self.candidates_mut().into_iter().for_each(|kind| kind.reject(&word, MISFITS_AHEAD_MAX));
            }
        };
        let decimal = decimal.filter(|_| *data_type == DataType::Float64);
        let own = decimal.map(|mark| spelling_of(mark).unwrap_or(Spelling::DecimalComma));
        kind.add(data_type.clone(), |mark| own.is_none_or(|own| own == mark));
        kind.lead += count.cast_signed() - 1;
        self.is_quoted = false;
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.is_quoted &= other.is_quoted;
        self.has_placeholders |= other.has_placeholders;
        self.has_codes |= other.has_codes;
        self.has_negatives |= other.has_negatives;
        for (form, (example, orders)) in other.date_forms {
            self.date_forms.entry(form).or_insert((example, orders.clone())).1.retain(|it| orders.contains(it));
        }
        self.candidates_mut()
            .into_iter()
            .zip([other.dates, other.times, other.numbers])
            .for_each(|(own, its)| own.merge(its));
    }

    /// Whether a text is a date or a marked number like all that were seen.
    pub(crate) fn is_like_others(&self, text: &str) -> bool {
        let are_all = |kind: &Candidate| kind.lead > 0 && kind.word.is_none();
        are_all(&self.dates) && is_date(text)
            || are_all(&self.numbers) && is_number(text) && text.parse::<i64>().is_err()
    }

    pub(crate) fn has_given_up(&self) -> bool {
        self.candidates().iter().all(|kind| !kind.is_open())
    }

    /// Whether any value was seen that is no placeholder.
    pub(crate) fn has_values(&self) -> bool {
        self.candidates().iter().any(|kind| kind.word.is_some() || !kind.data_type.is_null())
    }

    /// Whether further values are needed to find the type, or to choose among spellings.
    pub(crate) fn needs_more(&self) -> bool {
        !self.has_values() || self.candidates().iter().any(|kind| kind.is_open() && kind.reading().is_none())
    }

    /// Whether the column has numbers that only this decimal mark reads.
    pub(super) fn shows(&self, mark: Spelling) -> bool {
        let numbers = &self.numbers;
        numbers.word.is_none()
            && numbers.spellings == [mark]
            && (mark == Spelling::DecimalPoint || numbers.example.is_some())
    }

    pub(super) fn prefer_decimal_comma(&mut self) {
        if self.numbers.preferred.is_none() && self.numbers.spellings.len() > 1 {
            self.numbers.preferred = Some(Spelling::DecimalComma);
            self.is_quoted &= self.numbers.data_type != DataType::Float64;
        }
    }

    /// Returns what the column means, unless it is plain text. `file` is `None` for a table of an earlier release.
    /// `late` are the values that did not fit an earlier plan.
    pub(super) fn meaning(
        &self,
        path: &[String],
        file: Option<&str>,
        expects_types: bool,
        late: &[&String],
    ) -> Option<TextMeaning> {
        let kind = self.candidates().into_iter().find(|kind| kind.lead >= 0 && !kind.data_type.is_null())?;
        let open_form = self.open_date_form().filter(|_| std::ptr::eq(kind, &self.dates));
        let has_words = self.candidates().iter().any(|other| !std::ptr::eq(*other, kind) && !other.data_type.is_null())
            || kind.word.is_some()
            || self.stays_text;
        let kind = open_form.as_ref().unwrap_or(kind);
        let refusals = Refusals { path, file, kind };
        let (is_local, is_numbers) = (kind.example.is_some(), kind.data_type.is_numeric());
        let are_codes = self.has_codes && !self.has_negatives || self.is_quoted && !self.has_placeholders;
        if is_numbers && !is_local && are_codes {
            return None;
        }
        let reading = kind.reading().filter(|_| kind.with_unit.is_none());
        if let Some(reading) = reading.clone().filter(|_| !has_words) {
            let was_double = reading.data_type == DataType::Int64 && (expects_types || !self.has_placeholders);
            let division_refusal = was_double.then(|| refusals.of_division());
            let fits = late.iter().all(|value| reading.fits(value));
            return fits.then(|| TextMeaning::Typed { reading, refusal: refusals.of_text_use(), division_refusal });
        }
        // ISO dates sort as text, and numbers beside `A17` or `01220` are codes.
        let is_numbers_and_words = is_numbers && kind.word.as_ref().is_some_and(|it| !it.contains(char::is_numeric));
        let has_groups = !is_numbers && is_local || matches!(kind.data_type, DataType::Timestamp(..));
        let has_two_marks = kind.reading().is_none();
        (is_local || is_numbers_and_words || self.stays_text || has_two_marks && !has_words).then(|| {
            TextMeaning::Undecided {
                refusal: refusals.of_value_use(),
                data_type: kind.data_type.clone(),
                partial_reading: reading,
                is_storable: is_numbers && (has_words || kind.with_unit.is_some()),
                group_reading: kind.reading().filter(|_| has_groups).map(|it| Reading {
                    data_type: DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into())),
                    ..it
                }),
            }
        })
    }

    /// Returns the one reading of the values that are no words.
    pub(crate) fn local_reading(&self) -> Option<Reading> {
        let is_local = |kind: &&Candidate| kind.lead >= 0 && kind.example.is_some() && kind.with_unit.is_none();
        self.candidates().into_iter().find(is_local)?.reading().filter(|_| self.open_date_form().is_none())
    }

    /// Returns the reading for a type that the query gives, if the decoder could not read the column's values itself.
    pub(super) fn reading_as(&self, given: &DataType, options: &CsvOptions) -> Option<Reading> {
        let has_format = options.date.is_some() || options.timestamp.is_some();
        let is_readable = match given {
            DataType::Float64 | DataType::Decimal128(..) | DataType::Decimal256(..) => true,
            DataType::Date32 | DataType::Timestamp(TimeUnit::Microsecond | TimeUnit::Nanosecond, None) => !has_format,
            _ => false,
        };
        let kind = if given.is_numeric() { &self.numbers } else { &self.dates };
        let has_gaps = self.has_placeholders && given.is_decimal() && kind.word.is_none();
        let reading =
            self.local_reading().or_else(|| kind.reading().filter(|_| has_gaps && kind.with_unit.is_none()))?;
        let is_of_kind =
            !matches!(reading.data_type, DataType::Time64(_)) && reading.data_type.is_numeric() == given.is_numeric();
        (is_readable && is_of_kind).then(|| Reading { data_type: given.clone(), ..reading })
    }

    /// Returns the evidence for the dates of one form, if only those of another form have shown the order.
    fn open_date_form(&self) -> Option<Candidate> {
        let is_shown = self.dates.preferred.is_none() && self.dates.spellings.len() == 1;
        let (example, orders) = self.date_forms.values().find(|(_, orders)| is_shown && orders.len() > 1)?;
        Some(Candidate { spellings: orders.clone(), example: Some(example.clone()), ..self.dates.clone() })
    }

    fn candidates(&self) -> [&Candidate; 3] {
        [&self.dates, &self.times, &self.numbers]
    }

    fn candidates_mut(&mut self) -> [&mut Candidate; 3] {
        [&mut self.dates, &mut self.times, &mut self.numbers]
    }
}

impl Candidate {
    fn new(spellings: &[Spelling], preferred: Option<Spelling>) -> Self {
        Self {
            data_type: DataType::Null,
            spellings: spellings.to_vec(),
            preferred,
            example: None,
            depends_on_spelling: false,
            word: None,
            with_unit: None,
            lead: 0,
        }
    }

    fn is_open(&self) -> bool {
        self.lead > -MISFITS_AHEAD_MAX
    }

    /// Counts a value, and drops the spellings that do not fit it.
    fn add(&mut self, data_type: DataType, fits: impl Fn(Spelling) -> bool) {
        self.lead += 1;
        self.data_type = wider(&self.data_type, &data_type);
        self.spellings.retain(|spelling| fits(*spelling));
    }

    fn reject(&mut self, text: &str, weight: isize) {
        self.lead -= weight;
        self.word.get_or_insert_with(|| shorten_value(text));
    }

    fn note_example(&mut self, text: &str, depends_on_spelling: bool) {
        if self.example.is_none() || depends_on_spelling && !self.depends_on_spelling {
            (self.example, self.depends_on_spelling) = (Some(shorten_value(text)), depends_on_spelling);
        }
    }

    fn merge(&mut self, other: Self) {
        self.lead += other.lead;
        self.data_type = wider(&self.data_type, &other.data_type);
        self.spellings.retain(|spelling| other.spellings.contains(spelling));
        self.preferred = self.preferred.filter(|_| self.preferred == other.preferred);
        other.example.iter().for_each(|example| self.note_example(example, other.depends_on_spelling));
        self.word = self.word.take().or(other.word);
        self.with_unit = self.with_unit.take().or(other.with_unit);
    }

    fn reading(&self) -> Option<Reading> {
        let spelling = match (&self.spellings[..], self.preferred) {
            _ if matches!(self.data_type, DataType::Time64(_)) => None,
            ([], _) => return None,
            ([one], _) => Some(*one),
            (several, Some(preferred)) if several.contains(&preferred) => Some(preferred),
            _ if self.depends_on_spelling => return None,
            _ => None,
        };
        Some(Reading { data_type: self.data_type.clone(), spelling })
    }
}

fn spelling_of(decimal: DecimalMark) -> Option<Spelling> {
    match decimal {
        DecimalMark::Point => Some(Spelling::DecimalPoint),
        DecimalMark::Comma => Some(Spelling::DecimalComma),
        DecimalMark::CommaUnlessThousands => None,
    }
}

fn unit_for(nanoseconds: u32) -> TimeUnit {
    if nanoseconds.is_multiple_of(1_000) { TimeUnit::Microsecond } else { TimeUnit::Nanosecond }
}

/// Returns the type that holds the values of two types of one kind.
fn wider(one: &DataType, other: &DataType) -> DataType {
    use DataType::{Date32, Int64, Null, Time64, Timestamp};
    match (one, other) {
        (Timestamp(unit, zone), Timestamp(its_unit, its_zone)) => {
            Timestamp(*unit.max(its_unit), zone.clone().or(its_zone.clone()))
        }
        (Time64(unit), Time64(its_unit)) => Time64(*unit.max(its_unit)),
        (Null, wide) | (wide, Null) | (Int64 | Date32, wide) | (wide, _) => wide.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_gets_a_type_if_one_reading_fits() {
        for (texts, wanted) in [
            (&["01/20/2026", "1/2/2026", "n/a"][..], "DATE"),
            (&["2026-01-20", "20.01.2026 8:30"], "TIMESTAMP"),
            (&["2026-01-20T08:30:00Z", "2026-01-20T08:30:00+02:00"], "TIMESTAMPTZ"),
            (&["9:05 AM", "23:00:00"], "TIME"),
            (&["9", "NA", "9007199254740993", "#DIV/0!"], "BIGINT"),
            (&["+5", "-3"], "BIGINT"),
            (&["+9.50", "−2", "3.5-", "850.", "1.e-05"], "DOUBLE"),
            (&["1.250,40", "9"], "DOUBLE"),
            (&["15/01/26", "16/01/26"], "undecided"),
            (&["01/22/2025", "23/01/2025"], "undecided"),
            (&["20.02.2026", "02/03/2026"], "undecided"),
            (&["20.02.2026", "02/03/2026", "20/03/2026"], "DATE"),
            (&["1,234", "7"], "undecided"),
            (&["$8.00"], "undecided"),
            (&["1", "2", "3", "40", "error"], "undecided"),
            (&["94107", "94108", "94109", "94110", "01220"], "text"),
            (&["+4712345678", "-"], "text"),
            (&["555 123 456"], "text"),
            (&["192.168.100.200"], "text"),
            (&["7 kg", "12 kg"], "text"),
            (&["8:30:00", "25:30:00"], "text"),
            (&["2:1"], "text"),
            (&["2026-01-20", "open"], "text"),
            (&["NA", "NO"], "text"),
            (&["NA"], "text"),
        ] {
            let mut evidence = TextEvidence::new(&CsvOptions::default(), None);
            texts.iter().for_each(|text| evidence.see(text));
            let found = match evidence.meaning(&["v".into()], Some("t.csv"), false, &[]) {
                Some(TextMeaning::Typed { reading, .. }) => {
                    assert!(texts.iter().all(|text| reading.fits(text)), "{texts:?}");
                    sql_type_name(&reading.data_type)
                }
                Some(_) => "undecided".into(),
                None => "text".into(),
            };
            assert_eq!(found.replace(" WITH TIME ZONE", "TZ"), wanted, "{texts:?}");
        }
    }
}
