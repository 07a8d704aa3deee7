//! Reads the text forms of values. The engine checks dates and times.

use std::borrow::Cow;
use std::iter::Peekable;
use std::str::{Chars, FromStr};

use shoal_sql::postgres::PgType;

use super::{DIMENSIONS_MAX, ITEMS_MAX, Value};
use crate::lexer::unescape;

/// The most digits on each side of a number's point. No decimal of the engine has more.
const PLACES_MAX: i64 = 80;

/// The longest text of an interval.
const INTERVAL_BYTES_MAX: usize = 256;

pub(super) fn scalar(text: &str, base: PgType) -> Option<Value<'_>> {
    let trimmed = text.trim();
    Some(Value::Text(match base {
        PgType::BOOL => if boolean(trimmed)? { "true" } else { "false" }.into(),
        PgType::INT2 => checked::<i16>(trimmed)?,
        PgType::INT4 => checked::<i32>(trimmed)?,
        PgType::INT8 => checked::<i64>(trimmed)?,
        PgType::OID => checked::<u32>(trimmed)?,
        PgType::FLOAT4 | PgType::FLOAT8 => checked::<f64>(trimmed)?,
        PgType::NUMERIC => numeric(trimmed)?.into(),
        PgType::DATE | PgType::TIME | PgType::TIMESTAMP => without_offset(trimmed).into(),
        PgType::INTERVAL if trimmed.len() > INTERVAL_BYTES_MAX => return None,
        PgType::INTERVAL => interval(trimmed).into(),
        PgType::BYTEA => {
            return Some(Value::Bytes(match text.strip_prefix("\\x") {
                Some(hex) => data_encoding::HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).ok()?,
                None => unescape(text.as_bytes()),
            }));
        }
        _ => text.into(),
    }))
}

fn checked<T: FromStr>(text: &str) -> Option<Cow<'_, str>> {
    text.parse::<T>().ok().map(|_| text.into())
}

pub(crate) fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "t" | "true" | "y" | "yes" | "on" | "1" => Some(true),
        "f" | "false" | "n" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Writes a number without an exponent.
fn numeric(text: &str) -> Option<String> {
    if !text.parse::<f64>().ok()?.is_finite() {
        return text.ends_with(char::is_alphabetic).then(|| text.to_owned());
    }
    let unsigned = text.trim_start_matches(['+', '-']);
    let (number, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let (sign, exponent) = (if text.starts_with('-') { "-" } else { "" }, i64::from(exponent.parse::<i32>().ok()?));
    move_point(sign, &[whole, fraction].concat(), whole.len() as i64 + exponent, fraction.len() as i64 - exponent)
}

/// Writes digits with `point` of them before the point, and `scale` behind it. Zeros fill the gaps.
pub(super) fn move_point(sign: &str, digits: &str, point: i64, scale: i64) -> Option<String> {
    if point.max(scale) > PLACES_MAX {
        return None;
    }
    let digit = |at: i64| usize::try_from(at).ok().and_then(|at| digits.get(at..=at)).unwrap_or("0");
    let whole = (0..point - 1).map(digit).skip_while(|digit| *digit == "0").chain([digit(point - 1)]);
    let fraction = (scale > 0).then_some(".").into_iter().chain((point..point + scale).map(digit));
    Some([sign].into_iter().chain(whole).chain(fraction).collect())
}

/// A type without a zone ignores the offset, which JDBC sends with every date and time.
fn without_offset(text: &str) -> &str {
    let is_offset = |rest: &str| rest.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
    match text.rsplit_once(['+', '-', 'Z']) {
        Some((before, rest)) if before.contains([' ', ':']) && is_offset(rest) => before.trim_end(),
        _ => text,
    }
}

/// Spells out the clock of `1 day -02:03:04`.
fn interval(text: &str) -> String {
    let spelled = |word: &str| {
        let sign = if word.starts_with('-') { "-" } else { "" };
        let parts = word.trim_start_matches(['+', '-']).splitn(3, ':').zip(["hours", "minutes", "seconds"]);
        match word.contains(':') {
            true => parts.map(|(count, unit)| format!("{sign}{count} {unit}")).collect(),
            false => vec![word.trim_matches(['+', ',']).to_owned()],
        }
    };
    text.split_whitespace().flat_map(spelled).collect::<Vec<String>>().join(" ")
}

/// Reads `{1,"a b",NULL}`.
pub(super) fn array(text: &str, base: PgType) -> Option<Value<'_>> {
    let mut reader = ArrayReader { chars: text.trim().chars().peekable(), base, items_left: ITEMS_MAX };
    reader.value(0).filter(|value| matches!(value, Value::List(_)) && reader.chars.next().is_none())
}

struct ArrayReader<'a> {
    chars: Peekable<Chars<'a>>,
    base: PgType,
    items_left: usize,
}

impl ArrayReader<'_> {
    fn value(&mut self, depth: usize) -> Option<Value<'static>> {
        if !self.eat('{') {
            return self.item();
        }
        let mut items = Vec::new();
        while !self.eat('}') {
            if depth >= DIMENSIONS_MAX || !items.is_empty() && !self.eat(',') {
                return None;
            }
            self.items_left = self.items_left.checked_sub(1)?;
            items.push(self.value(depth + 1)?);
        }
        Some(Value::List(items))
    }

    fn item(&mut self) -> Option<Value<'static>> {
        let (is_quoted, mut text, mut escaped) = (self.eat('"'), String::new(), 0);
        while let Some(next) = self.chars.next_if(|next| *next != '"' && (is_quoted || !"{},".contains(*next))) {
            text.push(if next == '\\' { self.chars.next()? } else { next });
            if next == '\\' || is_quoted {
                escaped = text.len();
            }
        }
        text.truncate(text.trim_ascii_end().len().max(escaped));
        if is_quoted && !self.eat('"') || !is_quoted && text.is_empty() {
            return None;
        }
        if escaped == 0 && text.eq_ignore_ascii_case("NULL") {
            return Some(Value::Null);
        }
        match scalar(&text, self.base)? {
            Value::Text(text) => Some(Value::of(text)),
            Value::Bytes(bytes) => Some(Value::Bytes(bytes)),
            Value::Null | Value::List(_) => None,
        }
    }

    fn eat(&mut self, expected: char) -> bool {
        while self.chars.next_if(char::is_ascii_whitespace).is_some() {}
        self.chars.next_if_eq(&expected).is_some()
    }
}
