//! Parses and applies format specifiers such as `{:>8.2f}` and `%8.2f`.

use std::iter::Peekable;
use std::str::Chars;

/// The largest field width; a larger one is taken for a typo.
const WIDTH_MAX: usize = 10_000;

/// The most digits that a float can have after the point.
const PRECISION_MAX: usize = 1_100;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum TemplatePiece {
    Text(String),
    /// A placeholder: the argument's index, from 0, and its specifier.
    Value(usize, FormatSpec),
}

pub(super) enum FormatValue<'a> {
    Text(&'a str),
    Whole(i128),
    /// A float and its default text.
    Real(f64, &'a str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alignment {
    Left,
    Middle,
    Right,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct FormatSpec {
    fill: Option<char>,
    side: Option<Alignment>,
    /// The sign of a non-negative number.
    plus: Option<char>,
    /// Whether to write a base prefix such as `0x`.
    prefixed: bool,
    /// Whether to pad a number with zeros.
    zeros: bool,
    width: usize,
    /// The thousands separator.
    thousands: Option<char>,
    precision: Option<usize>,
    kind: Option<char>,
}

type Signs<'a> = Peekable<Chars<'a>>;

/// Parses a format such as `'{} has {1:.2f}'`; `{{` is a literal brace.
pub(super) fn with_braces(format: &str) -> Result<Vec<TemplatePiece>, String> {
    let (mut pieces, mut text, mut next) = (Vec::new(), String::new(), 0);
    let mut signs = format.chars().peekable();
    while let Some(sign) = signs.next() {
        match sign {
            '{' | '}' if signs.peek() == Some(&sign) => {
                signs.next();
                text.push(sign);
            }
            '{' => {
                let at = number(&mut signs).unwrap_or(next);
                next = at + 1;
                let mut spec = FormatSpec::default();
                if signs.next_if_eq(&':').is_some() {
                    spec.parse_alignment(&mut signs);
                    spec.rest(&mut signs)?;
                    spec.kind = signs.next_if(|sign| sign.is_ascii_alphabetic());
                }
                if signs.next() != Some('}') {
                    return Err("a place is written {}, {1} or {:>8.2f}".into());
                }
                pieces.push(TemplatePiece::Text(std::mem::take(&mut text)));
                pieces.push(TemplatePiece::Value(at, spec));
            }
            '}' => return Err("a brace alone is written }}".into()),
            other => text.push(other),
        }
    }
    pieces.push(TemplatePiece::Text(text));
    Ok(pieces)
}

/// Parses a format such as `'%s has %.2f'`; `%%` is a literal percent sign.
pub(super) fn with_percent(format: &str) -> Result<Vec<TemplatePiece>, String> {
    let (mut pieces, mut text, mut at) = (Vec::new(), String::new(), 0);
    let mut signs = format.chars().peekable();
    while let Some(sign) = signs.next() {
        if sign != '%' {
            text.push(sign);
            continue;
        }
        if signs.next_if_eq(&'%').is_some() {
            text.push('%');
            continue;
        }
        let mut spec = FormatSpec { side: Some(Alignment::Right), ..FormatSpec::default() };
        while signs.next_if_eq(&'-').is_some() {
            spec.side = Some(Alignment::Left);
        }
        spec.rest(&mut signs)?;
        // Skip C's length modifiers.
        while signs.next_if(|sign| matches!(sign, 'l' | 'h' | 'z')).is_some() {}
        spec.kind = signs.next().filter(char::is_ascii_alphabetic);
        if spec.kind.is_none() {
            return Err("a place is written %s, %d or %8.2f, and a percent sign %%".into());
        }
        pieces.push(TemplatePiece::Text(std::mem::take(&mut text)));
        pieces.push(TemplatePiece::Value(at, spec));
        at += 1;
    }
    pieces.push(TemplatePiece::Text(text));
    Ok(pieces)
}

fn number(signs: &mut Signs<'_>) -> Option<usize> {
    let mut found = None;
    while let Some(digit) = signs.peek().and_then(|sign| sign.to_digit(10)) {
        signs.next();
        found = Some(found.unwrap_or(0_usize).saturating_mul(10).saturating_add(digit as usize));
    }
    found
}

impl FormatSpec {
    /// Parses fill and alignment: `*>` or `>`.
    fn parse_alignment(&mut self, signs: &mut Signs<'_>) {
        let side = |sign: Option<char>| match sign {
            Some('<') => Some(Alignment::Left),
            Some('^') => Some(Alignment::Middle),
            Some('>') => Some(Alignment::Right),
            _ => None,
        };
        let mut ahead = signs.clone();
        let (first, second) = (ahead.next(), ahead.next());
        if let Some(found) = side(second).filter(|_| first != Some('}')) {
            (self.fill, self.side) = (first, Some(found));
            signs.nth(1);
        } else if let Some(found) = side(first) {
            self.side = Some(found);
            signs.next();
        }
    }

    /// Parses flags, width, thousands separator and precision.
    fn rest(&mut self, signs: &mut Signs<'_>) -> Result<(), String> {
        while let Some(flag) = signs.next_if(|sign| "+ #0-,_'".contains(*sign)) {
            match flag {
                '+' => self.plus = Some('+'),
                ' ' => self.plus = self.plus.or(Some(' ')),
                '#' => self.prefixed = true,
                '0' => self.zeros = true,
                '-' => self.side = Some(Alignment::Left),
                other => self.thousands = Some(other),
            }
        }
        self.width = number(signs).unwrap_or(0);
        self.thousands = signs.next_if(|sign| ",_'".contains(*sign)).or(self.thousands);
        if signs.next_if_eq(&'.').is_some() {
            self.precision = Some(number(signs).unwrap_or(0));
        }
        match self.width > WIDTH_MAX || self.precision.is_some_and(|digits| digits > PRECISION_MAX) {
            true => Err(format!("a place has at most {WIDTH_MAX} characters, and {PRECISION_MAX} digits")),
            false => Ok(()),
        }
    }

    /// Formats a value and appends it to `to`.
    pub(super) fn write(&self, value: &FormatValue<'_>, to: &mut String) -> Result<(), String> {
        let kind = self.kind;
        let (is_negative, prefix, digits) = match (value, kind) {
            (FormatValue::Text(text), None | Some('s')) => {
                let cut: String = text.chars().take(self.precision.unwrap_or(usize::MAX)).collect();
                self.place("", &cut, Alignment::Left, to);
                return Ok(());
            }
            (FormatValue::Text(_), Some(kind)) => return Err(format!("'{kind}' is for numbers, and a text is there")),
            (FormatValue::Whole(number), Some('c')) => {
                let sign = u32::try_from(*number).ok().and_then(char::from_u32);
                let sign = sign.ok_or_else(|| format!("{number} is no character"))?;
                self.place("", &sign.to_string(), Alignment::Left, to);
                return Ok(());
            }
            (FormatValue::Whole(number), None | Some('d' | 'i' | 'u' | 's')) => {
                (*number < 0, "", self.group_thousands(&number.unsigned_abs().to_string()))
            }
            (FormatValue::Whole(number), Some(base @ ('x' | 'X' | 'o' | 'b' | 'B'))) => {
                let size = number.unsigned_abs();
                let (prefix, digits) = match base {
                    'x' => ("0x", format!("{size:x}")),
                    'X' => ("0X", format!("{size:X}")),
                    'o' => ("0", format!("{size:o}")),
                    _ => ("0b", format!("{size:b}")),
                };
                (*number < 0, if self.prefixed { prefix } else { "" }, digits)
            }
            (FormatValue::Real(_, text), None | Some('s')) if self.precision.is_none() => {
                (text.starts_with('-'), "", self.group_thousands(text.trim_start_matches('-')))
            }
            (FormatValue::Whole(_) | FormatValue::Real(..), kind) => {
                let number = match value {
                    FormatValue::Whole(number) => *number as f64,
                    FormatValue::Real(number, _) => *number,
                    FormatValue::Text(_) => f64::NAN,
                };
                (number.is_sign_negative() && !number.is_nan(), "", self.real(number.abs(), kind)?)
            }
        };
        let sign = if is_negative { "-".to_owned() } else { self.plus.map(String::from).unwrap_or_default() };
        self.place(&(sign + prefix), &digits, Alignment::Right, to);
        Ok(())
    }

    /// Formats a non-negative float.
    fn real(&self, number: f64, kind: Option<char>) -> Result<String, String> {
        if !number.is_finite() {
            return Ok(if number.is_nan() { "nan" } else { "inf" }.into());
        }
        let digits = self.precision.unwrap_or(6);
        Ok(match kind {
            Some('f' | 'F') => self.group_thousands(&format!("{number:.digits$}")),
            Some('e') => scientific(number, digits),
            Some('E') => scientific(number, digits).to_uppercase(),
            None | Some('g' | 'G') => {
                let digits = digits.max(1);
                let written = scientific(number, digits - 1);
                let (mantissa, power) = written.split_once('e').unwrap_or((&written, "0"));
                let power: i64 = power.parse().unwrap_or(0);
                let trimmed = |text: &str| match text.contains('.') {
                    true => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
                    false => text.to_owned(),
                };
                let text = match usize::try_from(digits as i64 - 1 - power) {
                    Ok(behind) if power >= -4 => self.group_thousands(&trimmed(&format!("{number:.behind$}"))),
                    _ => format!("{}{}", trimmed(mantissa), &written[mantissa.len()..]),
                };
                if kind == Some('G') { text.to_uppercase() } else { text }
            }
            Some('d' | 'i' | 'u' | 'x' | 'X' | 'o' | 'b' | 'c') => {
                return Err("a number with a fraction is there: write it as f, or cast(… AS BIGINT)".into());
            }
            Some(other) => return Err(format!("there is no '{other}': s, d, f, e, g, x, o and b are")),
        })
    }

    /// Inserts thousands separators, if the specifier has one.
    fn group_thousands(&self, digits: &str) -> String {
        let Some(between) = self.thousands else { return digits.to_owned() };
        let (whole, behind) =
            digits.find(|sign: char| !sign.is_ascii_digit()).map_or((digits, ""), |at| digits.split_at(at));
        let mut grouped = String::with_capacity(digits.len() * 4 / 3 + 1);
        for (at, digit) in whole.chars().enumerate() {
            if at > 0 && (whole.len() - at) % 3 == 0 {
                grouped.push(between);
            }
            grouped.push(digit);
        }
        grouped + behind
    }

    /// Pads a text to the field width. The sign precedes zero padding.
    fn place(&self, sign: &str, text: &str, usual: Alignment, to: &mut String) {
        let missing = self.width.saturating_sub(sign.chars().count() + text.chars().count());
        if self.zeros && usual == Alignment::Right && self.side != Some(Alignment::Left) {
            to.push_str(sign);
            to.extend(std::iter::repeat_n('0', missing));
            to.push_str(text);
            return;
        }
        let before = match self.side.unwrap_or(usual) {
            Alignment::Left => 0,
            Alignment::Middle => missing / 2,
            Alignment::Right => missing,
        };
        let fill = self.fill.unwrap_or(' ');
        to.extend(std::iter::repeat_n(fill, before));
        to.push_str(sign);
        to.push_str(text);
        to.extend(std::iter::repeat_n(fill, missing - before));
    }
}

/// Formats a float as `1.50e+01`, with at least two exponent digits.
fn scientific(number: f64, digits: usize) -> String {
    let text = format!("{number:.digits$e}");
    let (mantissa, power) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, power) = power.strip_prefix('-').map_or(('+', power), |power| ('-', power));
    format!("{mantissa}e{sign}{power:0>2}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(pieces: Result<Vec<TemplatePiece>, String>, values: &[FormatValue<'_>]) -> Result<String, String> {
        let mut text = String::new();
        for piece in pieces? {
            match piece {
                TemplatePiece::Text(plain) => text.push_str(&plain),
                TemplatePiece::Value(at, spec) => spec.write(values.get(at).ok_or("none")?, &mut text)?,
            }
        }
        Ok(text)
    }

    // The expected strings are DuckDB's.
    #[test]
    fn values_are_written_as_their_places_say() {
        let (price, name) = (FormatValue::Real(2.34567, "2.34567"), FormatValue::Text("ab"));
        let values = [price, name, FormatValue::Whole(42), FormatValue::Whole(1_234_567), FormatValue::Whole(-7)];
        for (format, expected) in [
            ("{} has {}", "2.34567 has ab"),
            ("{1} {0:.2f} {{}}", "ab 2.35 {}"),
            ("{1:<4}|{1:^4}|{1:*>4}|{1:>4}", "ab  | ab |**ab|  ab"),
            ("{3:,} {3:_d} {3:'}", "1,234,567 1_234_567 1'234'567"),
            ("{2:x} {2:#X} {2:o} {2:b} {2:05d} {2:+d}", "2a 0X2A 52 101010 00042 +42"),
            ("{4:05d} {4:>5} {0:05.1f} {0:.3}", "-0007    -7 002.3 2.35"),
            ("{2:.2f} {0:e}", "42.00 2.345670e+00"),
        ] {
            assert_eq!(filled(with_braces(format), &values).as_deref(), Ok(expected), "{format}");
        }
        for (format, expected) in [
            ("%.2f|%4s|%-5d|%,d|%d%%", "2.35|  ab|42   |1,234,567|-7%"),
            ("%5.1f|%-5s|%05d|%x|%ld", "  2.3|ab   |00042|12d687|-7"),
            ("%g|%.1s|% d", "2.34567|a| 42"),
        ] {
            assert_eq!(filled(with_percent(format), &values).as_deref(), Ok(expected), "{format}");
        }
        let real = |number: f64| filled(with_percent("%g"), &[FormatValue::Real(number, "")]).unwrap();
        assert_eq!([0.0001, 0.00001, 1e6, 123_456.7].map(real), ["0.0001", "1e-05", "1e+06", "123457"]);
    }

    #[test]
    fn a_place_that_does_not_fit_its_value_is_refused() {
        for format in ["{:d}", "{", "}", "{:q}", "{1}", "{:99999999}"] {
            assert!(filled(with_braces(format), &[FormatValue::Real(0.5, "0.5")]).is_err(), "{format}");
        }
        for format in ["%d", "%", "%s %s", "%y"] {
            assert!(filled(with_percent(format), &[FormatValue::Real(0.5, "0.5")]).is_err(), "{format}");
        }
        assert!(filled(with_braces("{:.1f}"), &[FormatValue::Text("x")]).is_err());
    }
}
