//! Deserializes one CSV field as the type that serde asks for. Lists, maps and structs are JSON, as SQL writes them.

use std::fmt::{self, Display};
use std::str::FromStr;

use serde::de::{self, Deserializer, IntoDeserializer, Visitor};

/// An error shows at most this many characters of a value.
const SHOWN_CHARS_MAX: usize = 60;

const VALUE_HINT: &str = "fix the value, or change the field's type: a String takes any value, and an Option takes \
                          empty ones and those of CsvOptions::null";

/// How the values of one file are written.
pub(super) struct Spelling {
    pub(super) nulls: Vec<String>,
    pub(super) decimal_mark: Option<char>,
    pub(super) is_spaced: bool,
    /// Writers then put `""` for NULL, since the line would be blank.
    pub(super) is_single_column: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Field<'a> {
    pub(super) text: &'a str,
    pub(super) is_quoted: bool,
    pub(super) spelling: &'a Spelling,
}

/// Why a row does not fit its type. It is boxed to keep results small.
#[derive(Debug)]
pub(super) struct RowError(Box<Mismatch>);

#[derive(Debug)]
struct Mismatch {
    what: String,
    hint: &'static str,
    column: Option<usize>,
}

impl RowError {
    pub(super) fn new(what: String, hint: &'static str) -> Self {
        Self(Box::new(Mismatch { what, hint, column: None }))
    }

    pub(super) fn in_column(mut self, at: usize) -> Self {
        self.0.column = Some(at);
        self
    }

    pub(super) fn column(&self) -> Option<usize> {
        self.0.column
    }

    pub(super) fn hint(&self) -> &'static str {
        self.0.hint
    }
}

impl Display for RowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.what)
    }
}

impl std::error::Error for RowError {}

impl de::Error for RowError {
    fn custom<T: Display>(message: T) -> Self {
        Self::new(message.to_string(), VALUE_HINT)
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new(
            format!("there is no column '{field}'"),
            "rename the field with #[serde(rename)], or make it an Option",
        )
    }
}

impl<'a> Field<'a> {
    pub(super) fn is_list(self) -> bool {
        self.text.starts_with('[') && serde_json::from_str::<de::IgnoredAny>(self.text).is_ok()
    }

    #[inline]
    fn is_null(self) -> bool {
        match self.text {
            "" if !self.is_quoted || self.spelling.is_single_column => true,
            text => self.spelling.nulls.iter().any(|null| null == text),
        }
    }

    /// Returns the text, unless it is a word for NULL.
    #[inline]
    fn value(self, wanted: &str) -> Result<&'a str, RowError> {
        if !self.text.is_empty() && self.is_null() { Err(self.mismatch(wanted)) } else { Ok(self.text) }
    }

    #[inline]
    fn integer<N: FromStr>(self, wanted: &str) -> Result<N, RowError> {
        let text = self.value(wanted)?.trim_ascii();
        // pandas writes the integers of a column with gaps as `7.0`.
        text.parse().or_else(|_| text.strip_suffix(".0").unwrap_or(text).parse()).map_err(|_| self.mismatch(wanted))
    }

    #[inline]
    fn float<N: FromStr>(self, wanted: &str) -> Result<N, RowError> {
        let text = self.value(wanted)?.trim_ascii();
        let known_mark = self.spelling.decimal_mark;
        if known_mark == Some('.')
            && let Ok(number) = text.parse()
        {
            return Ok(number);
        }
        let mark = if text.contains(',') { ',' } else { '.' };
        if known_mark != Some(mark) && may_be_thousands(text, mark) {
            let hint = "name the decimal mark with CsvOptions::decimal_comma; read grouped digits as a String";
            return Err(RowError::new(format!("'{text}' could have a decimal mark or a thousands separator"), hint));
        }
        let number = if mark == ',' { text.replace(',', ".").parse() } else { text.parse() };
        number.map_err(|_| self.mismatch(wanted))
    }

    fn boolean(self) -> Option<bool> {
        let text = self.text.trim_ascii();
        text.eq_ignore_ascii_case("true").then_some(true).or(text.eq_ignore_ascii_case("false").then_some(false))
    }

    fn json<T>(
        self,
        read: impl FnOnce(&mut serde_json::Deserializer<serde_json::de::StrRead<'a>>) -> serde_json::Result<T>,
    ) -> Result<T, RowError> {
        let mut json = serde_json::Deserializer::from_str(self.value("nested value")?);
        let value = read(&mut json).and_then(|value| json.end().map(|()| value));
        value.map_err(|error| self.mismatch(&format!("nested value in JSON: {error}")))
    }

    #[cold]
    fn mismatch(self, wanted: &str) -> RowError {
        let found = match self.text {
            "" => "an empty field".to_owned(),
            _ if self.is_null() => "NULL".to_owned(),
            text => format!("'{}'", shorten(text)),
        };
        RowError::new(format!("{found} is not a valid {wanted}"), VALUE_HINT)
    }
}

macro_rules! deserialize_numbers {
    ($($method:ident $visit:ident $parse:ident $type:ty;)+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
            visitor.$visit(self.$parse::<$type>(stringify!($type))?)
        }
    )+};
}

macro_rules! deserialize_as {
    ($($method:ident($($type:ty),*) => $other:ident;)+) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $(_: $type,)* visitor: V) -> Result<V::Value, RowError> {
            self.$other(visitor)
        }
    )+};
}

impl<'de> Deserializer<'de> for Field<'de> {
    type Error = RowError;

    deserialize_numbers! {
        deserialize_i8 visit_i8 integer i8;
        deserialize_i16 visit_i16 integer i16;
        deserialize_i32 visit_i32 integer i32;
        deserialize_i64 visit_i64 integer i64;
        deserialize_i128 visit_i128 integer i128;
        deserialize_u8 visit_u8 integer u8;
        deserialize_u16 visit_u16 integer u16;
        deserialize_u32 visit_u32 integer u32;
        deserialize_u64 visit_u64 integer u64;
        deserialize_u128 visit_u128 integer u128;
        deserialize_f32 visit_f32 float f32;
        deserialize_f64 visit_f64 float f64;
    }

    deserialize_as! {
        deserialize_char() => deserialize_str;
        deserialize_string() => deserialize_str;
        deserialize_identifier() => deserialize_str;
        deserialize_bytes() => deserialize_byte_buf;
        deserialize_ignored_any() => deserialize_unit;
        deserialize_unit_struct(&'static str) => deserialize_unit;
        deserialize_tuple(usize) => deserialize_seq;
        deserialize_tuple_struct(&'static str, usize) => deserialize_seq;
        deserialize_struct(&'static str, &'static [&'static str]) => deserialize_map;
    }

    /// Infers the type. A value stays a string if a number would lose some of it, as with `01220` or 30 digits.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        let text = self.text;
        let spells = |number: &dyn Display| {
            let rest = text.replace(',', ".").strip_prefix(&number.to_string()).map(str::to_owned);
            rest.is_some_and(|rest| rest.bytes().all(|byte| matches!(byte, b'0' | b'.')))
        };
        if self.is_null() {
            visitor.visit_unit()
        } else if let Some(boolean) = self.boolean() {
            visitor.visit_bool(boolean)
        } else if let Some(number) = text.parse::<u64>().ok().filter(|number| number.to_string() == text) {
            visitor.visit_u64(number)
        } else if let Some(number) = text.parse::<i64>().ok().filter(|number| number.to_string() == text) {
            visitor.visit_i64(number)
        } else if text.contains(['.', ','])
            && let Some(number) = self.float::<f64>("f64").ok().filter(|number| spells(number))
        {
            visitor.visit_f64(number)
        } else {
            visitor.visit_borrowed_str(text)
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        visitor.visit_bool(self.boolean().ok_or_else(|| self.mismatch("bool"))?)
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        visitor.visit_borrowed_str(self.text)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        match self.is_list() {
            true => self.deserialize_seq(visitor),
            false => visitor.visit_borrowed_bytes(self.text.as_bytes()),
        }
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        // As in SQL, `""` is an empty string, and NULL for any other type. Serde tells the type only by its name.
        let takes_empty = || is_optional_string(std::any::type_name::<V::Value>());
        if self.is_null() || self.text.is_empty() && !takes_empty() {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    #[inline]
    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, RowError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        self.json(|json| json.deserialize_seq(visitor))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, RowError> {
        self.json(|json| json.deserialize_map(visitor))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, RowError> {
        match self.text.starts_with('{') {
            true => self.json(|json| json.deserialize_enum(name, variants, visitor)),
            false => visitor.visit_enum(self.value(name)?.trim_ascii().into_deserializer()),
        }
    }
}

fn is_optional_string(type_name: &str) -> bool {
    type_name == std::any::type_name::<Option<String>>() || type_name.ends_with("str>>")
}

/// Whether the mark in a number such as `1,234` could separate thousands.
pub(super) fn may_be_thousands(text: &str, mark: char) -> bool {
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    text.trim_start_matches(['-', '+']).split_once(mark).is_some_and(|(whole, rest)| {
        (1..=3).contains(&whole.len()) && whole != "0" && rest.len() == 3 && is_digits(whole) && is_digits(rest)
    })
}

pub(super) fn shorten(text: &str) -> String {
    text.char_indices().nth(SHOWN_CHARS_MAX).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}
