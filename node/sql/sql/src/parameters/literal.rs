//! The value of one parameter: from JSON to the tokens of a literal.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::tokenizer::Token;
use serde_json::value::RawValue;
use shoal_types::limits::TYPE_DEPTH_MAX;
use shoal_types::{Error, Result};

use super::PlaceholderSite;

const TYPES: &str = "a value is null, true, false, a number, a text, an array, or an object such as \
                     {\"date\": \"2026-01-31\"} with one of the keys integer, double, decimal, bytes, date, time, \
                     timestamp, timestamptz, interval, row";

/// A parameter's value.
#[derive(Debug)]
pub(super) enum ParameterValue {
    Text(String),
    /// Any other single value, as its tokens.
    Scalar(Vec<Token>),
    List(Vec<ParameterValue>),
    /// A tuple: `(1, 'a')`.
    Row(Vec<ParameterValue>),
    /// No value; its type is asked for.
    Untyped,
}

impl ParameterValue {
    /// Decodes the value of the parameter `name`. Numbers keep all of their digits.
    pub(super) fn decode(json: &RawValue, name: &str) -> Result<Self> {
        Self::decode_nested(json.get(), 0).ok_or_else(|| {
            let shown: String = json.get().chars().take(60).collect();
            Error::invalid(format!("the value of ${name} is not understood: {shown}"), TYPES)
        })
    }

    fn decode_nested(json: &str, depth: usize) -> Option<Self> {
        let items = |json: &str| {
            let items: Vec<&RawValue> = serde_json::from_str(json).ok().filter(|_| depth < TYPE_DEPTH_MAX)?;
            items.iter().map(|item| Self::decode_nested(item.get(), depth + 1)).collect::<Option<Vec<Self>>>()
        };
        Some(match json.bytes().next()? {
            b'n' | b't' | b'f' => Self::Scalar(vec![word(&json.to_ascii_uppercase())]),
            b'"' => Self::Text(serde_json::from_str(json).ok()?),
            b'[' => Self::List(items(json)?),
            b'{' => {
                let mut typed: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
                let (kind, value) = typed.pop_first().filter(|_| typed.is_empty())?;
                match kind.as_str() {
                    "null" if value.get() == "\"unknown\"" => Self::Untyped,
                    "row" => Self::Row(items(value.get())?),
                    _ => Self::Scalar(typed_literal(&kind, serde_json::from_str(value.get()).ok()?)?),
                }
            }
            _ => Self::Scalar(integer(json).or_else(|| typed_literal("double", json.to_owned()))?),
        })
    }

    /// Appends the tokens of the literal that fits `place`.
    pub(super) fn write(&self, place: PlaceholderSite, out: &mut Vec<Token>) {
        match (self, place) {
            (Self::List(items) | Self::Row(items), PlaceholderSite::WithinIn) => write_values(items, out),
            (Self::List(_) | Self::Row(_), PlaceholderSite::AfterIn) | (Self::Row(_), PlaceholderSite::Other) => {
                self.write_as_row(out)
            }
            _ => self.write_as_list(out),
        }
    }

    /// Writes lists in parentheses, at any depth.
    fn write_as_row(&self, out: &mut Vec<Token>) {
        let (Self::List(items) | Self::Row(items)) = self else { return self.write_as_list(out) };
        out.push(Token::LParen);
        write_values(items, out);
        out.push(Token::RParen);
    }

    /// Writes lists in brackets, at any depth.
    fn write_as_list(&self, out: &mut Vec<Token>) {
        match self {
            Self::Text(text) => out.push(Token::SingleQuotedString(text.clone())),
            Self::Untyped => out.push(word("NULL")),
            Self::Scalar(tokens) => out.extend_from_slice(tokens),
            Self::List(items) | Self::Row(items) => {
                out.push(Token::LBracket);
                write_separated(items, Self::write_as_list, out);
                out.push(Token::RBracket);
            }
        }
    }
}

/// Writes what stands between the parentheses of `IN`. SQL has no empty list there.
fn write_values(items: &[ParameterValue], out: &mut Vec<Token>) {
    match items {
        [] => out.extend(["SELECT", "NULL", "WHERE", "FALSE"].map(word)),
        _ => write_separated(items, ParameterValue::write_as_row, out),
    }
}

fn write_separated(items: &[ParameterValue], write: fn(&ParameterValue, &mut Vec<Token>), out: &mut Vec<Token>) {
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            out.push(Token::Comma);
        }
        write(item, out);
    }
}

/// Returns the tokens of `{"kind": "text"}`. The cast reports a text that is no value of its type.
fn typed_literal(kind: &str, text: String) -> Option<Vec<Token>> {
    match kind {
        "integer" => integer(&text),
        "double" | "real" => Some(cast(text, &kind.to_ascii_uppercase(), &[])),
        "null" => typed_null(&text),
        "decimal" => {
            let unsigned = text.strip_prefix('-').unwrap_or(&text);
            let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
            let size = [whole.len() + fraction.len(), fraction.len()];
            (is_digits(whole) && (fraction.is_empty() || is_digits(fraction))).then(|| cast(text, "DECIMAL", &size))
        }
        "bytes" => {
            let is_hex = text.len().is_multiple_of(2) && text.bytes().all(|byte| byte.is_ascii_hexdigit());
            is_hex.then(|| vec![Token::HexStringLiteral(text)])
        }
        "date" | "time" | "interval" => Some(vec![word(&kind.to_ascii_uppercase()), Token::SingleQuotedString(text)]),
        "timestamp" | "timestamptz" => {
            let precision = timestamp_precision(&text);
            Some(cast(text, &kind.to_ascii_uppercase(), precision.as_slice()))
        }
        _ => None,
    }
}

/// Returns a NULL of a kind such as `date` or `integer[]`.
fn typed_null(kind: &str) -> Option<Vec<Token>> {
    let item = kind.strip_suffix("[]");
    let name = match item.unwrap_or(kind) {
        "integer" => "bigint",
        "bytes" => "bytea",
        same @ ("boolean" | "text" | "real" | "double" | "decimal") => same,
        same @ ("date" | "time" | "timestamp" | "timestamptz" | "interval") => same,
        _ => return None,
    };
    let start = [word("CAST"), Token::LParen, word("NULL"), word("AS"), word(&name.to_ascii_uppercase())];
    let brackets = item.into_iter().flat_map(|_| [Token::LBracket, Token::RBracket]);
    Some(start.into_iter().chain(brackets).chain([Token::RParen]).collect())
}

/// Returns the precision that a timestamp needs, unless any will do. Nanoseconds reach from 1677 to 2262.
fn timestamp_precision(text: &str) -> Option<usize> {
    let places = text.split_once('.').map_or(0, |(_, rest)| rest.bytes().take_while(u8::is_ascii_digit).count());
    let year = text.split('-').next().and_then(|year| year.parse::<u32>().ok());
    match (places, year) {
        (7.., _) => Some(9),
        (_, Some(1678..2262)) => None,
        _ => Some(6),
    }
}

/// The parentheses keep the sign with its number, as in `$1::TEXT`.
fn integer(text: &str) -> Option<Vec<Token>> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let sign = (digits.len() < text.len()).then_some(Token::Minus);
    let number = [Token::Number(digits.to_owned(), false), Token::RParen];
    is_digits(digits).then(|| [Token::LParen].into_iter().chain(sign).chain(number).collect())
}

/// `CAST('text' AS name(size, …))`.
fn cast(text: String, name: &str, size: &[usize]) -> Vec<Token> {
    let mut tokens = vec![word("CAST"), Token::LParen, Token::SingleQuotedString(text), word("AS"), word(name)];
    for (at, number) in size.iter().enumerate() {
        tokens.extend([if at == 0 { Token::LParen } else { Token::Comma }, Token::Number(number.to_string(), false)]);
    }
    tokens.extend((!size.is_empty()).then_some(Token::RParen));
    tokens.push(Token::RParen);
    tokens
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn word(keyword: &str) -> Token {
    Token::make_keyword(keyword)
}
