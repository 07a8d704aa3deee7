//! Recognizes the lines of units that instruments and data servers write below the header.

use super::header::{Cells, is_given};
use super::{CsvDialect, RecordParser};

/// Loggers write up to this many lines between the names and the rows.
const LINES_MAX: usize = 3;

/// Units that show what a line is, even if it has no other. Those with brackets or signs need no entry.
const COMMON_UNITS: [&str; 24] = [
    "utc", "s", "ms", "min", "h", "mm", "cm", "m", "km", "mg", "g", "kg", "ml", "l", "degc", "degf", "pa", "hpa", "v",
    "kw", "kwh", "hz", "ppm", "psu",
];

/// The records after the header that have words above columns of numbers or dates.
#[derive(Default)]
pub(super) struct UnitLines<'a> {
    pub count: usize,
    /// Those words of the first.
    pub words: Vec<&'a str>,
}

impl<'a> UnitLines<'a> {
    /// Inspects records that begin with the header.
    pub(super) fn of(records: &'a RecordParser, dialect: &'a CsvDialect) -> Self {
        let cells = Cells { records, spelling: &dialect.spelling };
        let is_word = |field: &str| is_given(field) && !dialect.is_null(field) && !cells.is_value(field);
        let with_count = |count: usize| {
            let has_values = |column: usize| {
                let mut below = cells.below(count, column).filter(|field| !dialect.is_null(field)).peekable();
                below.peek().is_some() && below.all(|field| cells.is_value(field))
            };
            let mut first_words = Vec::new();
            for record in (1..=count).rev() {
                let fields = (0..records.width(record)).map(|column| (column, cells.get(record, column)));
                let words = fields.clone().filter(|(column, field)| is_word(field) && has_values(*column));
                first_words = words.map(|(_, field)| field).collect();
                // A unit may be `1`, but most are words. Below the units, a line has nothing else.
                let is_other = |field: &str| if record == 1 { cells.is_value(field) } else { is_given(field) };
                let others = fields.filter(|(_, field)| is_other(field)).count();
                if first_words.is_empty() || others + usize::from(record == 1) > first_words.len() {
                    return None;
                }
            }
            Some(Self { count, words: first_words })
        };
        (1..=LINES_MAX.min(records.len().saturating_sub(2))).rev().find_map(with_count).unwrap_or_default()
    }

    /// Whether the words are more likely units than a row's notes, such as `absent`.
    pub(super) fn are_likely(&self) -> bool {
        let is_unit = |word: &&str| {
            word.contains(['°', '%', '/', '[', '(', '^']) && !word.starts_with('#')
                || word.to_ascii_lowercase().starts_with("degree")
                || COMMON_UNITS.iter().any(|unit| unit.eq_ignore_ascii_case(word))
        };
        self.words.iter().any(is_unit) || self.words.iter().any(|word| *word != self.words[0])
    }
}
