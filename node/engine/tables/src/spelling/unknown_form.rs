//! Recognises text columns that look like numbers or times in a form that no query reads: `+9.50`, `7 kg`, `9:05:00`.
//!
//! They stay plain text. The planner warns if a query orders them.

use std::collections::BTreeSet;

use chrono::Month;
use shoal_formats::spelling::is_placeholder;

use super::{MISFITS_AHEAD_MAX, SpelledColumn, SpelledType};
use crate::csv::shorten_value;

/// A longer run of digits is an identifier, such as a telephone number.
const DIGITS_MAX: usize = 9;

const UNIT_CHARS_MAX: usize = 3;

/// Collects the evidence in a sample of one column.
#[derive(Debug, Clone, Default)]
pub(super) struct FormSniffer {
    /// The number of values that look like numbers or times, less that of the others.
    lead: isize,
    example: Option<String>,
    /// Whether their order as text may differ from the order of their values.
    is_misordered: bool,
    has_earlier_values: bool,
}

impl FormSniffer {
    pub(super) fn see(&mut self, text: &str) {
        let text = text.trim();
        if !self.is_open() || is_placeholder(text) {
            return;
        }
        let Some(is_misordered) = quantity(text).or_else(|| ends_with_year(text).then_some(true)) else {
            self.is_misordered |= self.has_earlier_values;
            self.lead -= 1;
            return;
        };
        let example = self.example.get_or_insert_with(|| shorten_value(text));
        self.is_misordered |= is_misordered || !shape(example).eq(shape(text));
        self.lead += 1;
    }

    pub(super) fn count_earlier_values(&mut self, count: u64) {
        self.lead = self.lead.saturating_add_unsigned(usize::try_from(count).unwrap_or(usize::MAX));
        self.has_earlier_values = true;
    }

    pub(super) fn is_open(&self) -> bool {
        self.lead > -MISFITS_AHEAD_MAX
    }

    pub(super) fn finish(self) -> Option<SpelledColumn> {
        (self.lead >= 0 && self.is_misordered).then(|| SpelledColumn::unknown(self.example, BTreeSet::new()))
    }
}

impl SpelledColumn {
    fn unknown(example: Option<String>, members: BTreeSet<String>) -> Self {
        Self { plain_example: example, unknown_form: Some(members), ..Self::new(SpelledType::Date) }
    }

    pub fn has_unknown_form(&self) -> bool {
        self.unknown_form.is_some()
    }

    /// Whether the order of its texts is that of its values, as with ISO dates and times in UTC.
    pub fn sorts_as_text(&self) -> bool {
        self.is_dates() && self.is_plain() && !self.has_offsets && !self.has_misfit() && !self.has_unknown_form()
    }

    /// Whether the member of this name may hold the column's values, or lead to them.
    pub fn may_be_in_member(&self, name: &str) -> bool {
        self.unknown_form.as_ref().is_none_or(|members| members.is_empty() || members.contains(name))
    }

    /// Returns the evidence for the nested column that holds these values, unless their order as text is right.
    pub(crate) fn nested_in(self, members: &[String]) -> Option<Self> {
        let are_codes = self.is_numbers() && self.is_plain();
        if are_codes || self.sorts_as_text() {
            return None;
        }
        let unknown = Self::unknown(self.example.or(self.plain_example), members.iter().cloned().collect());
        Some(Self { name: self.name, file: self.file, ..unknown })
    }
}

/// Recognises a number or a time of day, with a sign or a unit. Returns whether it has a minus or is of a 12-hour clock.
fn quantity(text: &str) -> Option<bool> {
    let body = text.trim_start_matches(|sign: char| !sign.is_alphanumeric() && sign != '#');
    let is_part = |sign: char| sign.is_ascii_digit() || sign.is_whitespace() || ".,:'’".contains(sign);
    let (digits, unit) = body.split_at(body.find(|sign| !is_part(sign)).unwrap_or(body.len()));
    let is_quantity = digits.starts_with(|sign: char| sign.is_ascii_digit())
        && digits.matches('.').count() <= 1
        && digits.split(|sign: char| !sign.is_ascii_digit()).all(|run| run.len() <= DIGITS_MAX)
        && unit.chars().count() <= UNIT_CHARS_MAX
        && !unit.contains(|sign: char| sign.is_ascii_digit())
        && unit.strip_prefix('-').is_none_or(str::is_empty);
    is_quantity.then(|| text.contains(['-', '−', '–']) || digits.contains(':') && !unit.is_empty())
}

/// Recognises `03/2026`, `Q1 2026`, `March 2026` and `5. März 2026`.
fn ends_with_year(text: &str) -> bool {
    let is_year = |word: &str| word.len() == 4 && word.parse().is_ok_and(|year: u32| (1900..2100).contains(&year));
    if !text.get(text.len().saturating_sub(4)..).is_some_and(is_year) {
        return false;
    }
    let is_short_number = |word: &str| word.len() <= 2 && word.ends_with(|sign: char| sign.is_ascii_digit());
    let words: Vec<&str> = text.split(|sign: char| !sign.is_alphanumeric()).filter(|it| !it.is_empty()).collect();
    match words[..] {
        [period, year] => is_year(year) && (is_short_number(period) || period.parse::<Month>().is_ok()),
        [day, month, year] => is_year(year) && is_short_number(day) && month.chars().all(char::is_alphabetic),
        _ => false,
    }
}

/// Returns a text with one digit for all, and one letter for all. Texts of one shape sort as their numbers do.
fn shape(text: &str) -> impl Iterator<Item = char> {
    text.chars().map(|sign| match sign {
        '0'..='9' => '9',
        _ if sign.is_alphabetic() => 'a',
        _ => sign,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_told_from_codes() {
        for (texts, is_found) in [
            (&["+9.50", "+100.00"][..], true),
            (&["9.5", "−2.5"], true),
            (&["9:30:00", "23:00:00"], true),
            (&["11:30 AM", "01:30 PM"], true),
            (&["7 kg", "12 kg"], true),
            (&["9", "#DIV/0!", "100"], true),
            (&["Q1 2026", "Q4 2025"], true),
            (&["5. März 2026"], true),
            (&["09:30:00", "23:00:00"], false),
            (&["01234", "99999"], false),
            (&["10.0.0.1", "10.0.0.12"], false),
            (&["+4915112345678", "+15551234567"], false),
            (&["12-A", "7-B", "100-C"], false),
            (&["555-1234", "55-12345"], false),
            (&["Report 2024", "ü2026", "Oslo", "7", "12"], false),
        ] {
            let mut sniffer = FormSniffer::default();
            texts.iter().for_each(|text| sniffer.see(text));
            assert_eq!(sniffer.finish().is_some(), is_found, "{texts:?}");
        }
    }
}
