//! Decides whether the first record of a file is a header or a row.

use arrow::datatypes::DataType;

use super::sniffer::{str_of, types};
use super::values::{float, holds, widen_to_hold};
use super::{RecordParser, ValueFormats};
use crate::spelling::number::strip_unit;
use crate::spelling::{is_date, is_number, is_placeholder};

/// What the records of a file show about the first of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstRecord {
    Row,
    /// It has a name above values such as numbers or dates.
    Header,
    /// Nothing shows what it is, as in a file of text. By convention it is the header.
    PresumedHeader,
    /// There is evidence for both.
    Ambiguous,
}

/// Judges the first of the records, of which there is at least one.
pub(super) fn judge_first_record(records: &RecordParser, spelling: &ValueFormats) -> FirstRecord {
    if is_data(records, spelling) {
        return FirstRecord::Row;
    }
    let cells = Cells { records, spelling };
    let first: Vec<&str> = (0..records.width(0)).map(|column| cells.get(0, column)).collect();
    let numbers: Vec<f64> = first.iter().filter_map(|field| cells.number(field)).collect();
    // As in `region,01,04,07` or `name,0.5,0.9`.
    let is_series = numbers.len() > 1 && cells.number(first[0]).is_none() && numbers.is_sorted_by(|a, b| a < b);
    let may_be_label = |number: f64| is_series || is_year(number);
    if records.len() == 1 {
        let is_value = |field: &&str| match cells.number(field) {
            Some(number) => is_code(field) || !may_be_label(number),
            None => is_date(field) || cells.is_value(field) && !is_number(field) && !is_truth(field),
        };
        return if first.iter().any(is_value) { FirstRecord::Row } else { FirstRecord::PresumedHeader };
    }
    let is_like = |field: &str, other: &str| match cells.number(field) {
        Some(_) if is_code(field) => other.len() == field.len() && other.bytes().all(|byte| byte.is_ascii_digit()),
        Some(number) => !may_be_label(number) && cells.number(other).is_some(),
        // `id1` is a name above `id001`, whose number is padded.
        None if is_padded(other) && field.len() != other.len() => false,
        None => !is_number(field) && form(field).is_some_and(|its| Some(its) == form(other)),
    };
    let columns = || (0..first.len()).filter(|column| is_given(first[*column]));
    let is_name = |record: usize, column: usize| {
        let field = cells.get(record, column);
        is_given(field) && !cells.is_value(field) && cells.most_below(record, column, |it| cells.is_value(it))
    };
    let alike: Vec<usize> = columns().filter(|at| cells.most_below(0, *at, |it| is_like(first[*at], it))).collect();
    match columns().filter(|column| is_name(0, *column)).count() {
        0 => {}
        1 if alike.first() == Some(&0) => return FirstRecord::Ambiguous,
        _ => return FirstRecord::Header,
    }
    if !alike.is_empty() {
        // The second record may be the header, below a line such as `Rows,3`.
        return if alike.iter().all(|at| is_name(1, *at)) { FirstRecord::Ambiguous } else { FirstRecord::Row };
    }
    // `ann,2000` may name a year, or be an amount like those below it.
    let is_in_range = |column: usize| {
        let below = || cells.below(0, column).filter_map(|field| cells.number(field));
        cells.number(first[column]).is_some_and(|it| below().any(|low| low <= it) && below().any(|high| high >= it))
    };
    // A file may repeat its whole header, but a name seldom recurs in its column.
    let repeats_all = |record: usize| records.fields(record).eq(records.fields(0));
    let recurs = |column: usize| {
        (1..records.len()).filter(|it| cells.get(*it, column) == first[column] && !repeats_all(*it)).count() > 1
    };
    if columns().any(|column| numbers.len() == 1 && is_in_range(column) || recurs(column)) {
        return FirstRecord::Ambiguous;
    }
    FirstRecord::PresumedHeader
}

/// The fields of the first records, as text.
pub(super) struct Cells<'a> {
    pub records: &'a RecordParser,
    pub spelling: &'a ValueFormats,
}

impl<'a> Cells<'a> {
    /// Returns a field without blanks around it, and without a `#` that begins its line.
    pub(super) fn get(&self, record: usize, column: usize) -> &'a str {
        let field = str_of(self.records.field(record, column)).trim();
        field.strip_prefix('#').filter(|_| column == 0).unwrap_or(field)
    }

    /// Returns the fields below a record, other than empty ones and placeholders.
    pub(super) fn below(&self, record: usize, column: usize) -> impl Iterator<Item = &'a str> {
        (record + 1..self.records.len()).map(move |below| self.get(below, column)).filter(|field| is_given(field))
    }

    /// Whether a field is a number, a date, a truth value or an address, none of which is a usual name.
    pub(super) fn is_value(&self, field: &str) -> bool {
        self.number(field).is_some()
            || is_number(field)
            || is_date(field)
            || form(field).is_some_and(|form| !matches!(form, TextForm::Pattern(_)))
    }

    fn most_below(&self, record: usize, column: usize, is_such: impl Fn(&str) -> bool) -> bool {
        self.below(record, column).map(|field| if is_such(field) { 1 } else { -1 }).sum::<i32>() > 0
    }

    fn number(&self, field: &str) -> Option<f64> {
        field.parse().ok().or_else(|| float(field, self.spelling.decimal)).filter(|number| number.is_finite())
    }
}

/// A recognizable form of text.
#[derive(PartialEq, Eq)]
enum TextForm {
    Truth,
    Email,
    Url,
    /// A hash or a UUID.
    Hexadecimal,
    /// The text with `0` for each run of digits, as `A-0` for `A-17` and `0:0` for `08:30`.
    Pattern(String),
}

fn form(field: &str) -> Option<TextForm> {
    let has_digit = field.bytes().any(|byte| byte.is_ascii_digit());
    if is_truth(field) {
        Some(TextForm::Truth)
    } else if field.contains("://") {
        Some(TextForm::Url)
    } else if field.split_once('@').is_some_and(|(user, host)| !user.is_empty() && host.contains('.')) {
        Some(TextForm::Email)
    } else if has_digit && field.len() >= 32 && field.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-') {
        Some(TextForm::Hexadecimal)
    } else if has_digit {
        let mut pattern: Vec<char> = field.chars().map(|it| if it.is_ascii_digit() { '0' } else { it }).collect();
        pattern.dedup_by(|one, other| *one == '0' && *other == '0');
        Some(TextForm::Pattern(pattern.into_iter().collect()))
    } else {
        None
    }
}

pub(super) fn is_given(field: &str) -> bool {
    !field.is_empty() && !is_placeholder(field)
}

fn is_truth(field: &str) -> bool {
    ["true", "false", "yes", "no"].iter().any(|truth| truth.eq_ignore_ascii_case(field))
}

/// Whether a field is a code such as `01234`. A month such as `01` is too short.
fn is_code(field: &str) -> bool {
    field.len() > 2 && field.starts_with('0') && field.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a field is a word and a number with a leading zero, such as `id007`.
fn is_padded(field: &str) -> bool {
    let number = field.trim_start_matches(|sign: char| sign.is_alphabetic() || matches!(sign, '_' | '-'));
    number.len() > 1 && number.starts_with('0') && number.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_year(number: f64) -> bool {
    (1900.0..2100.0).contains(&number)
}

/// Whether the first record is data rather than a header: all its values fit their columns, and at least one is not a
/// plausible name.
fn is_data(records: &RecordParser, spelling: &ValueFormats) -> bool {
    if records.len() < 2 {
        return false;
    }
    let first: Vec<&str> = records.fields(0).map(str_of).collect();
    let below = types(records, 1, first.len(), spelling);
    let fits = |(field, known): (&&str, &DataType)| {
        field.is_empty()
            || matches!(known, DataType::Null | DataType::Utf8View)
            || holds(known, field, spelling)
            || is_spelled_like(known, field) && widen_to_hold(&DataType::Null, field, spelling) == DataType::Utf8View
    };
    // `01234` may be a postal code. After a name, as in `region,01,04`, it is more likely a month.
    let has_digits = |field: &str| field.trim().parse().is_ok_and(f64::is_finite);
    let may_be_code = |field: &str, known: &DataType| known.is_numeric() && has_digits(field) && has_digits(first[0]);
    // A row may have the only fraction, code or missing value of its column.
    let may_fit = |(field, known): (&&str, &DataType)| {
        let widens = widen_to_hold(known, field, spelling) != DataType::Utf8View;
        fits((field, known)) || is_placeholder(field) || may_be_code(field, known) || widens
    };
    if records.width(1) != first.len() {
        return false;
    }
    // No header has a date above a column of dates.
    if first.iter().zip(&below).any(|(field, known)| known.is_temporal() && is_date(field)) {
        return true;
    }
    if !first.iter().zip(&below).all(may_fit) {
        return false;
    }
    let are_numbers = first.iter().all(|field| float(field, spelling.decimal).is_some());
    let numbers: Vec<i64> = first.iter().filter_map(|field| field.parse().ok()).collect();
    // `region,1,2,3` is a header of months, but `1,2,3` is data.
    let counts =
        numbers.len() > 2 && numbers.len() < first.len() && numbers.windows(2).all(|pair| pair[1] == pair[0] + 1);
    let is_year = |field: &str| field.parse().is_ok_and(|number: i32| is_year(number.into()));
    let has_years = |column| (1..records.len()).all(|record| is_year(str_of(records.field(record, column))));
    let is_value = |(column, (field, known)): (usize, (&&str, &DataType))| match known {
        DataType::Null => false,
        _ if !fits((field, known)) => are_numbers,
        DataType::Utf8View => spelled_kind(records, column).is_some_and(|is_such| is_such(field)) && is_no_name(field),
        _ => match widen_to_hold(&DataType::Null, field, spelling) {
            DataType::Int64 => !counts && (!is_year(field) || has_years(column)),
            DataType::Float64 | DataType::Date32 | DataType::Timestamp(..) => true,
            DataType::Utf8View => is_spelled_like(known, field) && is_no_name(field),
            _ => false,
        },
    };
    let is_name = |(column, field): (usize, &&str)| {
        let is_word = !field.trim().is_empty() && !is_placeholder(field);
        is_word
            && below[column] == DataType::Utf8View
            && spelled_kind(records, column).is_some_and(|is_such| !is_such(field))
    };
    first.iter().zip(&below).enumerate().any(is_value) && !first.iter().enumerate().any(is_name)
}

/// Whether a text is a date, or an amount with its cents. Columns may well be called `10%`, `1,000` or `2025.1`.
fn is_no_name(field: &str) -> bool {
    let has_cents = matches!(strip_unit(field).0.as_bytes(), [.., b'.' | b',', _, _]);
    is_date(field) || has_cents && field.trim().parse::<f64>().is_err()
}

/// Whether a text such as `2,400.00` spells a value like those of a column's type.
fn is_spelled_like(known: &DataType, field: &str) -> bool {
    known.is_numeric() && is_number(field) || known.is_temporal() && is_date(field)
}

/// Returns the test that all values below the first record pass, if they spell dates or numbers.
fn spelled_kind(records: &RecordParser, column: usize) -> Option<fn(&str) -> bool> {
    let fields = (1..records.len()).map(|record| str_of(records.field(record, column)));
    let values = fields.filter(|field| !field.trim().is_empty() && !is_placeholder(field));
    values.clone().next()?;
    [is_date as fn(&str) -> bool, is_number].into_iter().find(|is_such| values.clone().all(is_such))
}
