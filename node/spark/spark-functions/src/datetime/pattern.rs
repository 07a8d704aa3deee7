//! Java's patterns of dates and times, such as `yyyy-MM-dd HH:mm`, with the letters that Spark allows.

mod parse;
mod print;

use datafusion::common::{DataFusionError, Result};

use super::SparkTimeZone;
use crate::{error, refusal};

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
pub(super) const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// Optional sections nest at most this deep.
const DEPTH_MAX: usize = 32;

/// A compiled pattern. Names are English, and parsing is strict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatetimePattern {
    items: Vec<Item>,
    /// With `G`, years count backwards before Christ.
    has_era: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Item {
    Literal(char),
    /// A letter, and how often it stands.
    Field(char, usize),
    /// `[` and `]`, around what a text may lack.
    Open,
    Close,
}

impl DatetimePattern {
    pub fn for_printing(pattern: &str) -> Result<Self> {
        Self::compile(pattern, false)
    }

    pub fn for_parsing(pattern: &str) -> Result<Self> {
        Self::compile(pattern, true)
    }

    /// Refuses `z` for a region whose abbreviation only Java knows.
    pub(super) fn check_zone(&self, zone: SparkTimeZone) -> Result<()> {
        match zone {
            SparkTimeZone::Region(region)
                if self.items.iter().any(|item| matches!(item, Item::Field('z', _)))
                    && zone.abbreviation_at(i64::MAX).is_none() =>
            {
                Err(refusal(format!("the letter z of a date pattern in the time zone {region}"), "use VV or XXX"))
            }
            _ => Ok(()),
        }
    }

    fn compile(pattern: &str, is_for_parsing: bool) -> Result<Self> {
        let (mut items, mut letters, mut depth) = (Vec::new(), pattern.chars().peekable(), 0);
        while let Some(letter) = letters.next() {
            match letter {
                'a'..='z' | 'A'..='Z' => {
                    let count = 1 + std::iter::from_fn(|| letters.next_if_eq(&letter)).count();
                    check_field(pattern, letter, count, is_for_parsing)?;
                    items.push(Item::Field(letter, count));
                }
                '\'' if letters.next_if_eq(&'\'').is_some() => items.push(Item::Literal('\'')),
                '\'' => loop {
                    match letters.next().ok_or_else(|| invalid(pattern, "a quote is not closed"))? {
                        '\'' if letters.next_if_eq(&'\'').is_none() => break,
                        quoted => items.push(Item::Literal(quoted)),
                    }
                },
                '[' if depth < DEPTH_MAX => {
                    depth += 1;
                    items.push(Item::Open);
                }
                ']' if depth > 0 => {
                    depth -= 1;
                    items.push(Item::Close);
                }
                '[' | ']' | '#' | '{' | '}' => return Err(outdated(pattern, &format!("put {letter} in quotes"))),
                other => items.push(Item::Literal(other)),
            }
        }
        items.extend(std::iter::repeat_n(Item::Close, depth));
        Ok(Self { has_era: items.iter().any(|item| matches!(item, Item::Field('G', _))), items })
    }
}

fn check_field(pattern: &str, letter: char, count: usize, is_for_parsing: bool) -> Result<()> {
    let illegal = |why| {
        let message = format!("Unrecognized datetime pattern: '{pattern}': the letter {letter} {why}.");
        error("INVALID_DATETIME_PATTERN.ILLEGAL_CHARACTER", message)
    };
    let is_allowed = match letter {
        'Y' => return Err(outdated(pattern, "Y is the year of a week; write y for the year")),
        'W' | 'w' | 'u' | 'e' | 'c' => return Err(outdated(pattern, "use EXTRACT for weeks and their days")),
        'E' | 'F' if is_for_parsing => return Err(outdated(pattern, &format!("{letter} is only for printing"))),
        'Q' | 'q' if is_for_parsing => return Err(illegal("is only for printing")),
        'A' | 'B' | 'n' | 'N' | 'p' => return Err(illegal("is not allowed")),
        'z' if count == 4 => return Err(refusal("the long names of time zones in date patterns", "use VV or z")),
        'a' | 'F' => count == 1,
        'd' | 'H' | 'h' | 'K' | 'k' | 'm' | 's' => count <= 2,
        'D' | 'z' => count <= 3,
        'G' | 'M' | 'L' | 'E' | 'Q' | 'q' => count <= 4,
        'X' | 'x' | 'Z' => count <= 5,
        'y' => count <= 6,
        'S' => count <= 9,
        'V' => count == 2,
        'O' => count == 1 || count == 4,
        _ => return Err(invalid(pattern, &format!("{letter} means nothing; put text in quotes"))),
    };
    let why = || format!("{letter} cannot stand {count} times");
    match letter {
        _ if is_allowed => Ok(()),
        'Q' | 'q' | 'V' | 'O' | 'X' | 'x' => Err(invalid(pattern, &why())),
        _ => Err(outdated(pattern, &why())),
    }
}

fn invalid(pattern: &str, why: &str) -> DataFusionError {
    error("INVALID_DATETIME_PATTERN.WITH_SUGGESTION", format!("Unrecognized datetime pattern: '{pattern}': {why}."))
}

/// Returns the error for a pattern that only Spark 2 took.
fn outdated(pattern: &str, why: &str) -> DataFusionError {
    let class = "INCONSISTENT_BEHAVIOR_CROSS_VERSION.DATETIME_PATTERN_RECOGNITION";
    error(class, format!("Unrecognized datetime pattern: '{pattern}': {why}."))
}

/// Returns the name of a month or a day, in full for four letters.
fn name_of(names: &[&'static str], index: i64, count: usize) -> &'static str {
    let name = names[index as usize];
    if count == 4 { name } else { &name[..3] }
}

fn eras(count: usize) -> [&'static str; 2] {
    if count == 4 { ["Before Christ", "Anno Domini"] } else { ["BC", "AD"] }
}
