//! Parses JSON, with the liberties that Spark's options allow.

use std::borrow::Cow;

use shoal_spark_plan::with_stack;

use super::{Json, special_double};

/// A deeper text is malformed, as in Spark.
pub const DEPTH_MAX: usize = 1000;

/// What a text may have beyond the standard.
#[derive(Debug, Clone, Copy, Default)]
pub struct JsonSyntax {
    pub comments: bool,
    pub unquoted_names: bool,
    pub single_quotes: bool,
    pub leading_zeros: bool,
    pub special_doubles: bool,
    pub any_escape: bool,
    pub control_characters: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Malformed;

/// Gives the values of a text one after the other. It ends after one that is malformed.
pub struct JsonParser<'a> {
    rest: &'a str,
    syntax: JsonSyntax,
}

type Parsed<T> = Result<T, Malformed>;

impl<'a> Iterator for JsonParser<'a> {
    type Item = Parsed<Json<'a>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.peek()?;
        Some(self.value(0).inspect_err(|_| self.rest = ""))
    }
}

impl<'a> JsonParser<'a> {
    pub fn new(text: &'a str, syntax: JsonSyntax) -> Self {
        Self { rest: text, syntax }
    }

    fn value(&mut self, depth: usize) -> Parsed<Json<'a>> {
        match self.peek().ok_or(Malformed)? {
            b'[' | b'{' if depth == DEPTH_MAX => Err(Malformed),
            b'[' => self.items(b']', |parser| parser.value(depth + 1)).map(Json::Array),
            b'{' => self.items(b'}', |parser| Ok((parser.name()?, parser.value(depth + 1)?))).map(Json::Object),
            b'"' | b'\'' => self.text().map(Json::Text),
            _ => match self.take_while(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.')) {
                "null" => Ok(Json::Null),
                "true" => Ok(Json::Boolean(true)),
                "false" => Ok(Json::Boolean(false)),
                word if self.syntax.special_doubles && special_double(word).is_some() => Ok(Json::Fraction(word)),
                word => self.number(word).ok_or(Malformed),
            },
        }
    }

    /// Parses from an opening bracket to `end`.
    fn items<T>(&mut self, end: u8, mut item: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        self.rest = &self.rest[1..];
        with_stack(|| {
            let mut items = Vec::new();
            while !self.eat(end) {
                if !items.is_empty() && !self.eat(b',') {
                    return Err(Malformed);
                }
                items.push(item(self)?);
            }
            Ok(items)
        })
    }

    /// Parses a key and its colon.
    fn name(&mut self) -> Parsed<Cow<'a, str>> {
        let is_bare = |c: char| c.is_alphanumeric() || "_$@#*+-".contains(c);
        let name = match self.peek() {
            Some(b'"' | b'\'') => self.text()?,
            _ if self.syntax.unquoted_names && self.rest.starts_with(is_bare) => self.take_while(is_bare).into(),
            _ => return Err(Malformed),
        };
        if self.eat(b':') { Ok(name) } else { Err(Malformed) }
    }

    fn number(&self, word: &'a str) -> Option<Json<'a>> {
        let digits =
            |text: &'a str| Some(text.trim_start_matches(|c: char| c.is_ascii_digit())).filter(|rest| *rest != text);
        let unsigned = word.strip_prefix('-').unwrap_or(word);
        let mut rest = digits(unsigned)?;
        let has_leading_zero = unsigned.starts_with('0') && unsigned.len() - rest.len() > 1;
        if has_leading_zero && !self.syntax.leading_zeros {
            return None;
        }
        if rest.is_empty() {
            let plain = has_leading_zero.then(|| word.parse::<i128>().ok()).flatten();
            return Some(Json::Exact(plain.map_or(word.into(), |number| number.to_string().into())));
        }
        if let Some(fraction) = rest.strip_prefix('.') {
            rest = digits(fraction)?;
        }
        if let Some(exponent) = rest.strip_prefix(['e', 'E']) {
            rest = digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent))?;
        }
        rest.is_empty().then_some(Json::Fraction(word))
    }

    fn text(&mut self) -> Parsed<Cow<'a, str>> {
        let JsonSyntax { single_quotes, control_characters, .. } = self.syntax;
        let quote = self.character().ok().filter(|quote| *quote == '"' || single_quotes).ok_or(Malformed)?;
        let is_plain = |c: char| c != quote && c != '\\' && (c >= ' ' || control_characters);
        let mut text = Cow::Borrowed(self.take_while(is_plain));
        loop {
            match self.character()? {
                '\\' => text.to_mut().push(self.escaped()?),
                end if end == quote => return Ok(text),
                _ => return Err(Malformed),
            }
            text.to_mut().push_str(self.take_while(is_plain));
        }
    }

    fn escaped(&mut self) -> Parsed<char> {
        Ok(match self.character()? {
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                let first = code_unit(self.rest).ok_or(Malformed)?;
                let second = self.rest[4..].strip_prefix("\\u").and_then(code_unit);
                // Java turns half a pair into a question mark.
                let decoded = char::decode_utf16([first].into_iter().chain(second)).next().and_then(Result::ok);
                self.rest = &self.rest[if decoded.is_some_and(|c| c.len_utf16() == 2) { 10 } else { 4 }..];
                decoded.unwrap_or('?')
            }
            same @ ('"' | '\\' | '/') => same,
            '\'' if self.syntax.single_quotes => '\'',
            other if self.syntax.any_escape => other,
            _ => return Err(Malformed),
        })
    }

    /// Skips spaces and comments, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            self.take_while(|c| matches!(c, ' ' | '\t' | '\n' | '\r'));
            self.rest = match self.rest.as_bytes() {
                [b'/', b'/', ..] if self.syntax.comments => {
                    self.rest.split_once(['\n', '\r']).map_or("", |(_, rest)| rest)
                }
                [b'/', b'*', ..]
                    if self.syntax.comments
                        && let Some((_, rest)) = self.rest[2..].split_once("*/") =>
                {
                    rest
                }
                bytes => return bytes.first().copied(),
            };
        }
    }

    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.rest = &self.rest[usize::from(is_next)..];
        is_next
    }

    fn character(&mut self) -> Parsed<char> {
        let mut characters = self.rest.chars();
        let first = characters.next().ok_or(Malformed)?;
        self.rest = characters.as_str();
        Ok(first)
    }

    fn take_while(&mut self, is_taken: impl Fn(char) -> bool) -> &'a str {
        let taken;
        (taken, self.rest) = self.rest.split_at(self.rest.find(|c| !is_taken(c)).unwrap_or(self.rest.len()));
        taken
    }
}

/// Reads the four hexadecimal digits with which a text begins.
fn code_unit(text: &str) -> Option<u16> {
    u16::from_str_radix(text.get(..4).filter(|digits| !digits.starts_with('+'))?, 16).ok()
}
