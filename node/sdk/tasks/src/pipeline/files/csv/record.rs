//! Splits one CSV record into fields.
//!
//! The grammar is that of `csv-core`, which SQL uses. That crate copies each byte, and reports neither whether a field
//! was quoted, which tells an empty string from NULL, nor a quote that is never closed.

use std::ops::Range;

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Syntax {
    /// An ASCII character.
    pub(crate) delimiter: u8,
    pub(crate) has_quotes: bool,
}

/// What a text begins with, and its length.
pub(super) enum Parsed {
    Record(usize),
    BlankLine(usize),
    Incomplete,
}

/// The fields of the last parsed record.
#[derive(Default)]
pub(super) struct Record {
    fields: Vec<(Range<usize>, Quoting)>,
    unescaped: String,
    /// The offset of a quote that spans lines and is closed in the middle of a field. That is not valid CSV, and is
    /// what a stray quote looks like when the opening quote of a later row closes it.
    pub(super) stray_quote: Option<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quoting {
    None,
    Simple,
    /// The value is not one range of the text, so it is a range of [`Record::unescaped`].
    Escaped,
}

impl Record {
    /// Parses the start of `text`. With `is_complete`, its end also ends a record.
    pub(super) fn parse(&mut self, text: &str, syntax: Syntax, is_complete: bool) -> Parsed {
        let bytes = text.as_bytes();
        match bytes.first() {
            None => return Parsed::Incomplete,
            Some(b'\n' | b'\r') => return Parsed::BlankLine(1),
            Some(_) => {}
        }
        self.fields.clear();
        self.unescaped.clear();
        self.stray_quote = None;
        let mut start = 0;
        loop {
            let end = if syntax.has_quotes && bytes.get(start) == Some(&b'"') {
                let Some(end) = self.push_quoted(text, start + 1, syntax) else { return Parsed::Incomplete };
                end
            } else {
                let end = field_end(bytes, start, syntax);
                self.fields.push((start..end, Quoting::None));
                end
            };
            match bytes.get(end) {
                Some(byte) if *byte == syntax.delimiter => start = end + 1,
                Some(_) => return Parsed::Record(end + 1),
                None if is_complete => return Parsed::Record(end),
                None => return Parsed::Incomplete,
            }
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns a field of the parsed `text`, and whether it was quoted. A missing field is empty.
    #[inline]
    pub(super) fn field<'a>(&'a self, text: &'a str, at: usize) -> (&'a str, bool) {
        match self.fields.get(at).cloned() {
            Some((range, Quoting::Escaped)) => (&self.unescaped[range], true),
            Some((range, quoting)) => (&text[range], quoting == Quoting::Simple),
            None => ("", false),
        }
    }

    pub(super) fn to_strings(&self, text: &str) -> Vec<String> {
        (0..self.len()).map(|at| self.field(text, at).0.to_owned()).collect()
    }

    /// Adds the field whose opening quote precedes `start`. Returns its end, or `None` if the quote stays open.
    fn push_quoted(&mut self, text: &str, mut start: usize, syntax: Syntax) -> Option<usize> {
        let bytes = text.as_bytes();
        let opening = start - 1;
        let copy_start = self.unescaped.len();
        let mut quote = start + memchr::memchr(b'"', &bytes[start..])?;
        while bytes.get(quote + 1) == Some(&b'"') {
            self.unescaped.push_str(&text[start..=quote]);
            start = quote + 2;
            quote = start + memchr::memchr(b'"', &bytes[start..])?;
        }
        let end = field_end(bytes, quote + 1, syntax);
        if end == quote + 1 && self.unescaped.len() == copy_start {
            self.fields.push((start..quote, Quoting::Simple));
        } else {
            if !bytes[quote + 1..end].trim_ascii().is_empty() && text[opening..quote].contains(['\n', '\r']) {
                self.stray_quote.get_or_insert(opening);
            }
            self.unescaped.extend([&text[start..quote], &text[quote + 1..end]]);
            self.fields.push((copy_start..self.unescaped.len(), Quoting::Escaped));
        }
        Some(end)
    }
}

#[inline]
fn field_end(bytes: &[u8], mut at: usize, syntax: Syntax) -> usize {
    while at < bytes.len() && bytes[at] != syntax.delimiter && !matches!(bytes[at], b'\n' | b'\r') {
        at += 1;
    }
    at
}

#[cfg(test)]
mod tests {
    use csv_core::ReadFieldResult;
    use shoal_chunker::quotes::Quotes;

    use super::*;

    fn parse_all(mut text: &str) -> Option<Vec<Vec<String>>> {
        let mut record = Record::default();
        let mut records = Vec::new();
        loop {
            match record.parse(text, Syntax { delimiter: b',', has_quotes: true }, true) {
                Parsed::Record(bytes) => {
                    records.push(record.to_strings(text));
                    text = &text[bytes..];
                }
                Parsed::BlankLine(bytes) => text = &text[bytes..],
                Parsed::Incomplete => return text.is_empty().then_some(records),
            }
        }
    }

    fn parse_with_csv_core(reader: &mut csv_core::Reader, mut text: &[u8]) -> Vec<Vec<String>> {
        reader.reset();
        let mut records = Vec::new();
        let mut fields = Vec::new();
        let mut field = String::new();
        loop {
            let mut output = [0; 16];
            let (result, read, written) = reader.read_field(text, &mut output);
            text = &text[read..];
            field.push_str(std::str::from_utf8(&output[..written]).unwrap());
            match result {
                ReadFieldResult::Field { record_end } => {
                    fields.push(std::mem::take(&mut field));
                    records.extend(record_end.then(|| std::mem::take(&mut fields)));
                }
                ReadFieldResult::End => return records,
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
            }
        }
    }

    #[test]
    fn every_short_text_has_the_fields_that_the_parser_of_sql_finds() {
        let mut reader = csv_core::Reader::new();
        for number in 0..5usize.pow(6) {
            let text: String = (0..6).map(|at| ['é', ',', '"', '\r', '\n'][number / 5usize.pow(at) % 5]).collect();
            let mut quotes = Quotes::new(b',');
            quotes.advance(text.as_bytes());
            let wanted = (!quotes.is_open()).then(|| parse_with_csv_core(&mut reader, text.as_bytes()));
            assert_eq!(parse_all(&text), wanted, "{text:?}");
        }
    }
}
