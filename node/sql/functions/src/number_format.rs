//! `to_char` of a number, by PostgreSQL's patterns such as `FM9,999.00`.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::Result as DfResult;
use shoal_arrow::error::external;
use shoal_types::Error;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// `0` keeps a zero that `9` leaves out.
    Digit {
        keeps_zero: bool,
    },
    Point,
    Comma,
    /// `S`: beside the digits.
    Sign,
    /// `MI` and `SG`: in its own place, with this for a number that is not negative.
    FixedSign(char),
    /// `PR`.
    Brackets,
    Literal(char),
}

struct NumberPattern {
    parts: Vec<Part>,
    /// `FM`: no padding.
    is_compact: bool,
}

/// Takes numbers and their patterns.
pub(crate) fn write(args: &[ArrayRef]) -> DfResult<ArrayRef> {
    let numbers = match args[0].as_primitive_opt::<Float64Type>() {
        // Arrow would write an exponent.
        Some(floats) => floats.iter().map(|it| it.map(|it| it.to_string())).collect(),
        None => cast(&args[0], &DataType::Utf8)?.as_string::<i32>().clone(),
    };
    let (mut texts, mut last) = (StringBuilder::new(), None::<(&str, NumberPattern)>);
    for (number, text) in numbers.iter().zip(args[1].as_string::<i32>()) {
        let Some((number, text)) = number.zip(text) else {
            texts.append_null();
            continue;
        };
        let pattern = match &last {
            Some((known, pattern)) if *known == text => pattern,
            _ => &last.insert((text, NumberPattern::parse(text).map_err(external)?)).1,
        };
        texts.append_value(pattern.write(number));
    }
    Ok(Arc::new(texts.finish()))
}

impl NumberPattern {
    fn parse(text: &str) -> Result<Self, Error> {
        let (mut parts, mut is_compact, mut rest) = (Vec::new(), false, text);
        while let Some(first) = rest.chars().next() {
            let begins = |word: &str| rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
            if let Some(word) = ["EEEE", "RN", "TH", "PL", "V", "L", "B", "C"].into_iter().find(|word| begins(word)) {
                let hint = "it has 9, 0, . or D, , or G, S, MI, SG, PR and FM; write other text in double quotes";
                return Err(Error::not_supported(format!("the pattern {word} of to_char is not supported"), hint));
            }
            let (part, length) = match first.to_ascii_uppercase() {
                _ if begins("FM") => {
                    is_compact = true;
                    (None, 2)
                }
                '"' => {
                    let quoted = rest[1..].split('"').next().unwrap_or_default();
                    parts.extend(quoted.chars().map(Part::Literal));
                    (None, rest.len().min(quoted.len() + 2))
                }
                _ if begins("MI") => (Some(Part::FixedSign(' ')), 2),
                _ if begins("SG") => (Some(Part::FixedSign('+')), 2),
                _ if begins("PR") => (Some(Part::Brackets), 2),
                'S' => (Some(Part::Sign), 1),
                '9' | '0' => (Some(Part::Digit { keeps_zero: first == '0' }), 1),
                '.' | 'D' if parts.contains(&Part::Point) => {
                    return Err(Error::invalid(
                        "the pattern of to_char has two decimal points",
                        "group digits by commas",
                    ));
                }
                '.' | 'D' => (Some(Part::Point), 1),
                ',' | 'G' => (Some(Part::Comma), 1),
                _ => (Some(Part::Literal(first)), first.len_utf8()),
            };
            parts.extend(part);
            rest = &rest[length..];
        }
        Ok(Self { parts, is_compact })
    }

    /// `number` is decimal, without an exponent.
    fn write(&self, number: &str) -> String {
        let zeros = |parts: &[Part]| {
            let digits = parts
                .iter()
                .filter_map(|part| if let Part::Digit { keeps_zero } = part { Some(*keeps_zero) } else { None });
            Vec::from_iter(digits)
        };
        let point = self.parts.iter().position(|part| *part == Part::Point).unwrap_or(self.parts.len());
        let (before, after) = (zeros(&self.parts[..point]), zeros(&self.parts[point..]));
        let rounded = rounded(number.trim_start_matches('-'), after.len());
        let is_negative = number.starts_with('-') && rounded.as_ref().is_none_or(|digits| !digits.is_empty());
        let width = before.len() + after.len();
        let digits = match rounded.filter(|digits| digits.len() <= width) {
            Some(digits) => format!("{digits:0>width$}"),
            None => "#".repeat(width),
        };
        // The digits in this range are written.
        let is_shown = |(digit, keeps_zero): (char, &bool)| digit != '0' || *keeps_zero;
        let mut start = digits.chars().zip(&before).position(is_shown).unwrap_or(before.len());
        let shown = Vec::from_iter(digits[before.len()..].chars().zip(&after).map(is_shown));
        let places =
            if self.is_compact { shown.iter().rposition(|it| *it).map_or(0, |at| at + 1) } else { after.len() };
        if places == 0 {
            start = start.min(before.len().saturating_sub(1));
        }
        self.arrange(digits.as_bytes(), start..before.len() + places, is_negative)
    }

    fn arrange(&self, digits: &[u8], shown: std::ops::Range<usize>, is_negative: bool) -> String {
        let (blank, is_digit) =
            (if self.is_compact { "" } else { " " }, |part: &Part| matches!(part, Part::Digit { .. }));
        let (sign_at, last_digit) =
            (self.parts.iter().position(|it| *it == Part::Sign), self.parts.iter().rposition(is_digit));
        let sign = if is_negative { "-" } else { "+" };
        let mut opening = Some(match sign_at {
            Some(at) if Some(at) < last_digit => sign,
            Some(_) => "",
            None if self.parts.iter().any(|part| matches!(part, Part::FixedSign(_))) => "",
            None if !is_negative => blank,
            None if self.parts.contains(&Part::Brackets) => "<",
            None => "-",
        });
        let (mut text, mut at) = (String::new(), 0);
        for (place, part) in self.parts.iter().enumerate() {
            match part {
                Part::Digit { .. } if shown.contains(&at) => {
                    text.extend(opening.take());
                    text.push(digits[at].into());
                }
                Part::Digit { .. } => text.push_str(blank),
                Part::Point => text.extend([opening.take().unwrap_or_default(), "."]),
                Part::Comma => text.push_str(if opening.is_some() { blank } else { "," }),
                Part::Sign if Some(place) > last_digit => text.push_str(sign),
                Part::Sign => {}
                Part::FixedSign(_) if is_negative => text.push('-'),
                Part::FixedSign(' ') => text.push_str(blank),
                Part::FixedSign(plus) => text.push(*plus),
                Part::Brackets => text.push_str(if is_negative { ">" } else { blank }),
                Part::Literal(letter) => text.push(*letter),
            }
            at += usize::from(is_digit(part));
        }
        text
    }
}

/// The digits of a number times ten to the `places`, without zeros before them. `None` for NaN and infinity.
fn rounded(number: &str, places: usize) -> Option<String> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let all = whole.bytes().chain(fraction.bytes()).chain(std::iter::repeat(b'0'));
    let mut digits = Vec::from_iter(std::iter::once(b'0').chain(all.take(whole.len() + places + 1)));
    if !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    if digits.pop()? >= b'5' {
        let last = digits.iter().rposition(|digit| *digit != b'9')?;
        digits[last] += 1;
        digits[last + 1..].fill(b'0');
    }
    Some(String::from_utf8(digits).ok()?.trim_start_matches('0').to_owned())
}
