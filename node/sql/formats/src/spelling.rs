//! Parses dates and numbers as people spell them, for the search of a header and for queries alike.

pub mod date;
pub mod number;

use serde::{Deserialize, Serialize};

/// Texts that stand for a missing value, and the errors of spreadsheets. They say nothing about a column's type.
const PLACEHOLDERS: [&str; 18] = [
    "n/a", "na", "null", "none", "nan", "unknown", "-", "--", "?", "#n/a", "#div/0!", "#value!", "#ref!", "#name?",
    "#num!", "#null!", "#spill!", "#calc!",
];

/// The order of the numbers in a date, or the decimal mark of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Spelling {
    MonthFirst,
    DayFirst,
    YearFirst,
    DecimalPoint,
    DecimalComma,
}

impl Spelling {
    pub const DATES: [Self; 3] = [Self::MonthFirst, Self::DayFirst, Self::YearFirst];
    pub const NUMBERS: [Self; 2] = [Self::DecimalPoint, Self::DecimalComma];

    pub fn name(self) -> &'static str {
        match self {
            Self::MonthFirst => "month first",
            Self::DayFirst => "day first",
            Self::YearFirst => "year first",
            Self::DecimalPoint => "decimal point",
            Self::DecimalComma => "decimal comma",
        }
    }
}

pub fn is_placeholder(text: &str) -> bool {
    let text = text.trim();
    PLACEHOLDERS.iter().any(|placeholder| placeholder.eq_ignore_ascii_case(text))
}

/// Whether a text is a date in some order of its parts.
pub fn is_date(text: &str) -> bool {
    date::WrittenDate::parse(text).is_some_and(|date| Spelling::DATES.iter().any(|order| date.read(*order).is_some()))
}

/// Whether a text is a number with either decimal mark, and perhaps with a currency or a percent sign.
pub fn is_number(text: &str) -> bool {
    let (digits, _) = number::strip_unit(text);
    Spelling::NUMBERS.iter().any(|mark| number::read(digits, *mark).is_some())
}
