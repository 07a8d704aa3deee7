//! Parses JSON value by value.

use shoal_types::limits::JSON_DEPTH_MAX;

use super::{JsonReadError, usual};

/// A pull parser for JSON.
///
/// Returns numbers as written, so that no precision is lost. Accepts `NaN`, `Infinity` and `-Infinity`, which Python
/// writes.
pub(crate) struct JsonParser<'t> {
    bytes: &'t [u8],
    /// The start of `bytes`, as far as it is known to be UTF-8.
    valid: &'t str,
    at: usize,
    /// The latest string that contained escapes, unescaped.
    unescaped: String,
    /// The room that the items of arrays have taken in columns, and the most that they may take.
    item_bytes: u64,
    item_bytes_max: u64,
}

/// The type of a value, judging by its first byte.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JsonType {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

type Result<T> = std::result::Result<T, JsonReadError>;

impl<'t> JsonParser<'t> {
    pub(crate) fn new(bytes: &'t [u8]) -> Self {
        Self::with_valid(bytes, "")
    }

    pub(crate) fn of_text(text: &'t str) -> Self {
        Self::with_valid(text.as_bytes(), text)
    }

    /// Makes a parser that does not check again that `valid`, the start of `bytes`, is UTF-8.
    #[inline]
    pub(crate) fn with_valid(bytes: &'t [u8], valid: &'t str) -> Self {
        Self { bytes, valid, at: 0, unescaped: String::new(), item_bytes: 0, item_bytes_max: u64::MAX }
    }

    pub(crate) fn limit_items(&mut self, bytes_max: u64) {
        self.item_bytes_max = bytes_max;
    }

    pub(crate) fn item_bytes(&self) -> u64 {
        self.item_bytes
    }

    /// Counts the room that an item takes in its column, and fails past the limit. `{}` takes that of all its members.
    #[inline]
    pub(super) fn count_item(&mut self, bytes: u64) -> Result<()> {
        self.item_bytes += bytes;
        if self.item_bytes > self.item_bytes_max { self.expected("the end of an array") } else { Ok(()) }
    }

    /// Returns the bytes that were read since the offset `start`.
    pub(crate) fn since(&self, start: usize) -> &'t [u8] {
        &self.bytes[start..self.at]
    }

    /// Skips the next bytes if they are `known`, and returns whether it did.
    #[inline]
    pub(crate) fn skip_known(&mut self, known: &[u8]) -> bool {
        let is_next = self.bytes.get(self.at..).is_some_and(|rest| usual::starts_with(rest, known));
        self.at += if is_next { known.len() } else { 0 };
        is_next
    }

    /// Reads the next value with one of the [`usual`] readers. Consumes nothing if that does not know it.
    #[inline]
    pub(super) fn usual<T>(&mut self, read: impl FnOnce(&'t [u8]) -> Option<(T, usize)>) -> Option<T> {
        let rest = self.valid.as_bytes().get(self.at..)?;
        let blanks = usize::from(rest.first() == Some(&b' '));
        let (value, length) = read(&rest[blanks..])?;
        self.at += blanks + length;
        Some(value)
    }

    /// Returns the offset of the next unread byte.
    #[inline]
    pub(crate) fn at(&self) -> usize {
        self.at
    }

    /// Returns the type of the next value.
    #[inline]
    pub(crate) fn peek(&mut self) -> Result<JsonType> {
        Ok(match self.byte()? {
            b'n' => JsonType::Null,
            b't' | b'f' => JsonType::Bool,
            b'"' => JsonType::String,
            b'[' => JsonType::Array,
            b'{' => JsonType::Object,
            b'0'..=b'9' | b'-' | b'N' | b'I' => JsonType::Number,
            _ => return self.expected("a value"),
        })
    }

    pub(crate) fn null(&mut self) -> Result<()> {
        self.word("null")
    }

    pub(crate) fn bool(&mut self) -> Result<bool> {
        let is_true = self.bytes.get(self.at) == Some(&b't');
        self.word(if is_true { "true" } else { "false" })?;
        Ok(is_true)
    }

    /// Reads a number as written.
    #[inline]
    pub(crate) fn number(&mut self) -> Result<&'t str> {
        let start = self.at;
        self.at += usize::from(self.is_at(b"-"));
        match self.bytes.get(self.at) {
            Some(b'N') if self.at == start => self.word("NaN")?,
            Some(b'I') => self.word("Infinity")?,
            Some(b'0') => self.at += 1,
            _ => self.digits()?,
        }
        if self.is_at(b".") {
            self.at += 1;
            self.digits()?;
        }
        if self.is_at(b"eE") {
            self.at += 1;
            self.at += usize::from(self.is_at(b"+-"));
            self.digits()?;
        }
        match self.bytes.get(self.at) {
            // The number may be truncated: inside an object, another byte always follows it.
            None => self.expected("more"),
            Some(byte) if byte.is_ascii_alphanumeric() => self.expected("a number"),
            Some(_) => self.written(start),
        }
    }

    #[inline]
    pub(crate) fn string(&mut self) -> Result<&str> {
        let start = self.at;
        let mut is_escaped = false;
        self.at += 1;
        loop {
            let rest = self.bytes.get(self.at..).unwrap_or_default();
            let Some(next) = usual::find_stop(rest) else {
                self.at = self.bytes.len();
                return self.expected("the end of a text in quotes");
            };
            self.at += next;
            match rest[next] {
                b'"' => break,
                b'\\' => (is_escaped, self.at) = (true, self.at + 2),
                _ => return self.expected("the end of a text in quotes before that of the line"),
            }
        }
        self.at += 1;
        if !is_escaped {
            return Ok(&self.written(start)?[1..self.at - start - 1]);
        }
        self.unescape(start)
    }

    /// Returns the text of the string that was just read, from `start`.
    fn unescape(&mut self, start: usize) -> Result<&str> {
        self.unescaped = serde_json::from_slice(&self.bytes[start..self.at])
            .map_err(|error| JsonReadError::Syntax { what: format!("a text in quotes: {error}"), at: start })?;
        Ok(&self.unescaped)
    }

    /// Enters an array. Returns the type of its first item, if any.
    pub(crate) fn array(&mut self) -> Result<Option<JsonType>> {
        self.at += 1;
        if self.byte()? == b']' {
            self.at += 1;
            return Ok(None);
        }
        self.peek().map(Some)
    }

    /// Returns the type of the array's next item, if any.
    pub(crate) fn next_item(&mut self) -> Result<Option<JsonType>> {
        if self.is_over(b']')? { Ok(None) } else { self.peek().map(Some) }
    }

    /// Enters an object. Returns the name of its first member, if any.
    pub(crate) fn object(&mut self) -> Result<Option<&str>> {
        self.at += 1;
        if self.byte()? == b'}' {
            self.at += 1;
            return Ok(None);
        }
        self.name().map(Some)
    }

    /// Returns the name of the object's next member, if any.
    pub(crate) fn next_name(&mut self) -> Result<Option<&str>> {
        if self.is_over(b'}')? { Ok(None) } else { self.name().map(Some) }
    }

    /// Skips the next value.
    #[inline]
    pub(crate) fn skip(&mut self) -> Result<()> {
        if self.usual(usual::any).is_some() {
            return Ok(());
        }
        let peek = self.peek()?;
        self.skip_at(peek, 0)
    }

    /// Reads the next value as written.
    pub(crate) fn raw(&mut self) -> Result<&'t str> {
        self.byte()?;
        let start = self.at;
        self.skip()?;
        self.written(start)
    }

    /// Reads an object. Returns the name and the value of each member, as written.
    pub(crate) fn raw_members(&mut self) -> Result<Vec<(&'t str, &'t str)>> {
        if self.byte()? != b'{' {
            return self.expected("`{`");
        }
        let (mut members, mut before) = (Vec::with_capacity(8), self.at);
        let mut is_more = self.object()?.is_some();
        while is_more {
            let name = self.written(before)?.trim_matches(|sign| sign != '"');
            members.push((name, self.raw()?));
            before = self.at;
            is_more = self.next_name()?.is_some();
        }
        Ok(members)
    }

    /// Reads an array. Returns its items as written.
    pub(crate) fn raw_items(&mut self) -> Result<Vec<&'t str>> {
        if self.byte()? != b'[' {
            return self.expected("`[`");
        }
        let (mut items, mut next) = (Vec::new(), self.array()?);
        while next.is_some() {
            items.push(self.raw()?);
            next = self.next_item()?;
        }
        Ok(items)
    }

    fn skip_at(&mut self, peek: JsonType, depth: usize) -> Result<()> {
        if depth > JSON_DEPTH_MAX {
            return Err(JsonReadError::Syntax {
                what: format!("it nests more than {JSON_DEPTH_MAX} levels deep"),
                at: self.at,
            });
        }
        match peek {
            JsonType::Null => self.null()?,
            JsonType::Bool => drop(self.bool()?),
            JsonType::Number => drop(self.number()?),
            JsonType::String => drop(self.string()?.len()),
            JsonType::Array => {
                let mut next = self.array()?;
                while let Some(peek) = next {
                    self.skip_at(peek, depth + 1)?;
                    next = self.next_item()?;
                }
            }
            JsonType::Object => {
                let mut is_more = self.object()?.is_some();
                while is_more {
                    let peek = self.peek()?;
                    self.skip_at(peek, depth + 1)?;
                    is_more = self.next_name()?.is_some();
                }
            }
        }
        Ok(())
    }

    fn name(&mut self) -> Result<&str> {
        if self.byte()? != b'"' {
            return self.expected("a name in quotes");
        }
        let start = self.at;
        let is_plain = self.string().map(|name| name.len())? + 2 == self.at - start;
        let end = self.at;
        if self.byte()? != b':' {
            return self.expected("`:`");
        }
        self.at += 1;
        if is_plain { Ok(&self.written_at(start, end)?[1..end - start - 1]) } else { Ok(&self.unescaped) }
    }

    /// Consumes a comma or the closing bracket. Returns whether it was the bracket.
    fn is_over(&mut self, end: u8) -> Result<bool> {
        match self.byte()? {
            b',' => {
                self.at += 1;
                Ok(false)
            }
            byte if byte == end => {
                self.at += 1;
                Ok(true)
            }
            _ => self.expected(if end == b']' { "`,` or `]`" } else { "`,` or `}`" }),
        }
    }

    /// Skips whitespace and returns the next byte.
    #[inline]
    fn byte(&mut self) -> Result<u8> {
        while let Some(byte) = self.bytes.get(self.at) {
            if !matches!(byte, b' ' | b'\t' | b'\r' | b'\n') {
                return Ok(*byte);
            }
            self.at += 1;
        }
        self.expected("more")
    }

    /// Whether the next byte is one of at most two.
    #[inline]
    fn is_at(&self, one_of: &[u8]) -> bool {
        self.bytes.get(self.at).is_some_and(|byte| one_of.first() == Some(byte) || one_of.last() == Some(byte))
    }

    #[inline]
    fn digits(&mut self) -> Result<()> {
        let start = self.at;
        self.at += self.bytes.get(start..).unwrap_or_default().iter().take_while(|byte| byte.is_ascii_digit()).count();
        if self.at == start { self.expected("a digit") } else { Ok(()) }
    }

    fn word(&mut self, word: &str) -> Result<()> {
        if !self.bytes[self.at..].starts_with(word.as_bytes()) {
            return self.expected(word);
        }
        self.at += word.len();
        Ok(())
    }

    #[inline]
    fn written(&self, start: usize) -> Result<&'t str> {
        self.written_at(start, self.at)
    }

    #[inline]
    fn written_at(&self, start: usize, end: usize) -> Result<&'t str> {
        self.valid.get(start..end).map_or_else(|| self.validate(start, end), Ok)
    }

    fn validate(&self, start: usize, end: usize) -> Result<&'t str> {
        std::str::from_utf8(&self.bytes[start..end])
            .map_err(|_| JsonReadError::Syntax { what: "it is not UTF-8".into(), at: start })
    }

    #[cold]
    fn expected<T>(&self, what: &str) -> Result<T> {
        let there = match self.bytes.get(self.at..).unwrap_or_default() {
            [] => "its end".into(),
            [byte, ..] if byte.is_ascii_graphic() => format!("`{}`", char::from(*byte)),
            _ => "something else".into(),
        };
        Err(JsonReadError::Syntax { what: format!("it should have {what}, and there is {there}"), at: self.at })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Map, Value};

    use super::*;

    /// Builds the next value from the parser's tokens.
    fn value(text: &mut JsonParser<'_>) -> Result<Value> {
        Ok(match text.peek()? {
            JsonType::Null => text.null().map(|()| Value::Null)?,
            JsonType::Bool => text.bool()?.into(),
            JsonType::Number => serde_json::from_str(text.number()?).unwrap_or_default(),
            JsonType::String => text.string()?.into(),
            JsonType::Array => {
                let (mut items, mut next) = (Vec::new(), text.array()?);
                while next.is_some() {
                    items.push(value(text)?);
                    next = text.next_item()?;
                }
                Value::Array(items)
            }
            JsonType::Object => {
                let (mut members, mut next) = (Map::new(), text.object()?.map(str::to_owned));
                while let Some(name) = next {
                    members.insert(name, value(text)?);
                    next = text.next_name()?.map(str::to_owned);
                }
                Value::Object(members)
            }
        })
    }

    fn any_value() -> impl Strategy<Value = Value> {
        let text = || any::<String>();
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<i32>().prop_map(|eighths| Value::from(f64::from(eighths) / 8.0)),
            text().prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 32, 5, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..5).prop_map(Value::Array),
                prop::collection::btree_map(text(), inner, 0..5)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn whatever_is_written_is_read_and_nothing_that_is_cut_off(written in any_value(), pretty: bool) {
            let written = Value::Object([("v".to_owned(), written)].into_iter().collect());
            let text = if pretty { serde_json::to_string_pretty(&written) } else { serde_json::to_string(&written) }.unwrap();
            prop_assert_eq!(&value(&mut JsonParser::with_valid(text.as_bytes(), &text)).unwrap(), &written);
            prop_assert_eq!(value(&mut JsonParser::new(text.as_bytes())).unwrap(), written);
            prop_assert_eq!(JsonParser::new(text.as_bytes()).raw().unwrap(), &text);
            for end in 0..text.len() {
                prop_assert!(JsonParser::new(&text.as_bytes()[..end]).skip().is_err());
            }
        }

        #[test]
        fn what_another_reader_refuses_is_refused(bytes in "\\{\"a\":[-0-9.eE+ntrul\\[\\]{},: \"\\\\]{0,8}\\}") {
            let mine = value(&mut JsonParser::new(bytes.as_bytes()));
            let other = serde_json::Deserializer::from_str(&bytes).into_iter::<Value>().next().unwrap();
            // A float may be out of its range.
            prop_assert!(mine.is_ok() == other.is_ok() || bytes.contains(['e', 'E']), "{:?} {:?}", mine, other);
        }
    }
}
