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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datetime::{parse_timestamp, write_timestamp};

    /// Knuth's linear congruential generator.
    fn numbers(mut seed: u64) -> impl FnMut(u64) -> u64 {
        move |below| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (seed >> 4) % below
        }
    }

    #[test]
    fn what_is_printed_is_parsed_as_the_same_instant() {
        let patterns = [
            "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXXXX",
            "d MMMM y G h:m:s a SSSSSSSSS OOOO",
            "D/yyy[ kk''mm] ss,SSSSSS xxxx",
            "MMM dd yyyyyy KKmmss a SSSSSS O",
        ];
        let zones = ["UTC", "Europe/Berlin", "America/St_Johns", "Australia/Lord_Howe", "-11:30"];
        let mut draw = numbers(1);
        for _ in 0..5_000 {
            let (pattern, zone) = (patterns[draw(4) as usize], SparkTimeZone::named(zones[draw(5) as usize]).unwrap());
            let span = [1 << 52, 1 << 59][draw(2) as usize];
            let instant = draw(span) as i64 - (span / 2) as i64;
            let mut text = String::new();
            DatetimePattern::for_printing(pattern).unwrap().write(&mut text, instant, zone);
            assert_eq!(
                DatetimePattern::for_parsing(pattern).unwrap().parse(&text, SparkTimeZone::UTC),
                Some(instant),
                "{text}"
            );

            text.clear();
            write_timestamp(&mut text, instant, zone);
            let first = parse_timestamp(&text, zone).unwrap();
            assert!(first <= instant && zone.to_local(first) == zone.to_local(instant), "{text} in {zone:?}");
        }
    }

    #[test]
    fn no_pattern_and_no_text_causes_a_panic() {
        let mut draw = numbers(2);
        let mut words = |letters: &str, most| {
            let letters: Vec<char> = letters.chars().collect();
            let word = |_| letters[draw(letters.len() as u64) as usize].to_string().repeat(1 + draw(3) as usize);
            (0..most).map(word).collect::<String>()
        };
        for round in 0..20_000 {
            let (pattern, text) = (words("yMdDHhmsSaGXxZOVz[]'-é", 1 + round % 4), words("0199+-:. TZé", round % 12));
            if let Ok(pattern) = DatetimePattern::for_parsing(&pattern) {
                pattern.parse(&text, SparkTimeZone::UTC);
                pattern.write(&mut String::new(), [i64::MIN, i64::MAX][round % 2], SparkTimeZone::Fixed(3600));
            }
            parse_timestamp(&text, SparkTimeZone::UTC);
        }
    }
}
