//! Compiles the format of a time into its parts. chrono reads and writes most of them.

use chrono::format::{Item, StrftimeItems};
use datafusion::common::{DataFusionError, Result as DfResult};
use shoal_arrow::error::external;
use shoal_types::Error;

/// PostgreSQL's patterns and their specifiers. A pattern precedes its prefixes.
const POSTGRES: [(&str, &str); 33] = [
    ("YYYY", "%Y"),
    ("IYYY", "%G"),
    ("YY", "%y"),
    ("MONTH", "%B"),
    ("MON", "%b"),
    ("MM", "%m"),
    ("MI", "%M"),
    ("MS", "%g"),
    ("DAY", "%A"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("DY", "%a"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("SSSS", ""),
    ("SS", "%S"),
    ("US", "%f"),
    ("FF3", "%g"),
    ("FF6", "%f"),
    ("FF9", "%n"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("IW", "%V"),
    ("IDDD", ""),
    ("ID", "%u"),
    ("TZH:TZM", "%:z"),
    ("TZHTZM", "%z"),
    ("TZH", "%z"),
    ("TZM", ""),
    ("TZ", "%Z"),
    ("OF", "%z"),
    ("Q", "%q"),
];

#[derive(Debug)]
pub(super) struct TimePattern {
    pub parts: Vec<PatternPart>,
    /// Whether the format is PostgreSQL's, which lets a text go on or end after its date.
    pub is_postgres: bool,
}

#[derive(Debug)]
pub(super) enum PatternPart {
    Chrono(Vec<Item<'static>>, LetterCase),
    /// The digits after the point of the seconds. This many are written; one to nine are read.
    Fraction(u32),
    /// A year of two digits.
    ShortYear,
    /// `+02` or `+05:30`. `+0530` and `Z` are read too.
    Offset,
    /// The name of a zone.
    Zone,
    /// A sign between fields. Any other is read in its place.
    Separator(char),
    /// The day of the week from 1, which is Sunday.
    Weekday,
    /// The week of the year, which starts on its first day.
    WeekOfYear,
    /// The week of the month, which starts on its first day.
    WeekOfMonth,
}

/// The capitals in which a name is written.
#[derive(Debug, Clone, Copy)]
pub(super) enum LetterCase {
    Usual,
    Upper,
    Lower,
}

impl TimePattern {
    /// Compiles a format of `strftime` if it has a `%`, and one of PostgreSQL otherwise.
    pub(super) fn either(format: &str) -> DfResult<Self> {
        if format.contains('%') { Self::strftime(format) } else { Self::postgres(format) }
    }

    pub(super) fn strftime(format: &str) -> DfResult<Self> {
        let (mut parts, mut rest) = (Vec::new(), format);
        while !rest.is_empty() {
            let end = match rest.strip_prefix('%') {
                Some(specifier) => {
                    let mut letter =
                        specifier.trim_start_matches(['-', '_', '0', '.', ':', '#', '3', '6', '9']).chars();
                    letter.next();
                    rest.len() - letter.as_str().len()
                }
                None => rest.find('%').unwrap_or(rest.len()),
            };
            parts.push(PatternPart::of(&rest[..end], LetterCase::Usual).ok_or_else(|| not_understood(format, rest))?);
            rest = &rest[end..];
        }
        Ok(Self { parts, is_postgres: false })
    }

    fn postgres(format: &str) -> DfResult<Self> {
        let (mut parts, mut rest) = (Vec::new(), format);
        while !rest.is_empty() {
            let (part, behind) = postgres_part(rest).ok_or_else(|| not_understood(format, rest))?;
            parts.push(part);
            rest = behind;
        }
        Ok(Self { parts, is_postgres: true })
    }
}

impl PatternPart {
    /// Compiles one specifier, or text without any.
    fn of(specifier: &str, case: LetterCase) -> Option<Self> {
        let specifier = match specifier {
            "%g" => return Some(Self::Fraction(3)),
            "%f" => return Some(Self::Fraction(6)),
            "%n" => return Some(Self::Fraction(9)),
            "%y" => return Some(Self::ShortYear),
            "%z" => return Some(Self::Offset),
            "%Z" => return Some(Self::Zone),
            "%c" => "%Y-%m-%d %H:%M:%S",
            "%x" => "%Y-%m-%d",
            other => other,
        };
        Some(Self::Chrono(StrftimeItems::new(specifier).parse_to_owned().ok()?, case))
    }

    fn text(text: &str) -> Self {
        Self::Chrono(vec![Item::OwnedLiteral(text.into())], LetterCase::Usual)
    }
}

/// Compiles the first part of a format, and returns what follows it.
fn postgres_part(format: &str) -> Option<(PatternPart, &str)> {
    if let Some(quoted) = format.strip_prefix('"') {
        let (text, behind) = quoted.split_once('"').unwrap_or((quoted, ""));
        return Some((PatternPart::text(text), behind));
    }
    let sign = format.chars().next()?;
    let (first, behind) = format.split_at(sign.len_utf8());
    if !sign.is_ascii_alphabetic() {
        return Some((
            if sign.is_alphanumeric() { PatternPart::text(first) } else { PatternPart::Separator(sign) },
            behind,
        ));
    }
    // The prefix FM leaves out the zeros before a number.
    let (is_padded, format) = split_pattern(format, "FM").map_or((true, format), |(_, behind)| (false, behind));
    let known = POSTGRES.iter().find_map(|(pattern, specifier)| Some((split_pattern(format, pattern)?, *specifier)));
    let Some(((written, behind), specifier)) = known else {
        // `T` is the separator of ISO 8601.
        let others = [
            ("WW", PatternPart::WeekOfYear),
            ("W", PatternPart::WeekOfMonth),
            ("D", PatternPart::Weekday),
            ("T", PatternPart::text("T")),
        ];
        return others.into_iter().find_map(|(pattern, part)| Some((part, split_pattern(format, pattern)?.1)));
    };
    let letter = specifier.strip_prefix('%')?;
    let case = match written {
        _ if !"BbAap".contains(letter) => LetterCase::Usual,
        _ if written.bytes().all(|letter| letter.is_ascii_uppercase()) => LetterCase::Upper,
        _ if written.bytes().all(|letter| letter.is_ascii_lowercase()) => LetterCase::Lower,
        _ => LetterCase::Usual,
    };
    let flag = if is_padded || !"YGmMjdHISV".contains(letter) { "" } else { "-" };
    Some((PatternPart::of(&format!("%{flag}{letter}"), case)?, behind))
}

fn split_pattern<'a>(format: &'a str, pattern: &str) -> Option<(&'a str, &'a str)> {
    format.split_at_checked(pattern.len()).filter(|(start, _)| start.eq_ignore_ascii_case(pattern))
}

fn not_understood(format: &str, rest: &str) -> DataFusionError {
    external(Error::invalid(
        format!("the format '{format}' is not understood at '{rest}'"),
        "for example '%Y-%m-%d %H:%M:%S'; to_char, to_date and to_timestamp also take 'YYYY-MM-DD HH24:MI:SS'",
    ))
}
