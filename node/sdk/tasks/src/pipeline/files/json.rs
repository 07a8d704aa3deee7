//! Reads the JSON values of a split.

use std::marker::PhantomData;

use serde::de::{DeserializeOwned, IgnoredAny};
use shoal_types::Result;

use super::input_file::ReadChunk;
use super::shape::Shape;
use super::splits::Split;
use super::text::{InvalidBytes, Text};
use super::{FileRows, TextOptions};

pub(super) struct JsonRows<T> {
    text: Text,
    place: Place,
    rows: PhantomData<fn() -> T>,
}

/// Where the reader is, relative to an array that holds the rows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    NoArray,
    Outside,
    AfterBracket,
    AfterElement,
    AfterComma,
}

/// Whether each complete line at the start of a file is one value, so that the file can be divided at lines.
pub(super) fn has_json_lines(head: &str) -> bool {
    let mut lines = head.split_inclusive('\n').filter(|line| line.ends_with('\n') && !line.trim_ascii().is_empty());
    !is_array_of_objects(head)
        && lines.clone().next().is_some()
        && lines.all(|line| serde_json::from_str::<IgnoredAny>(line).is_ok())
}

fn is_array_of_objects(head: &str) -> bool {
    head.trim_ascii_start().strip_prefix('[').is_some_and(|rest| rest.trim_ascii_start().starts_with(['{', ']']))
}

impl<T: DeserializeOwned> JsonRows<T> {
    pub(super) fn open(split: &Split, read: &ReadChunk, options: &TextOptions) -> Result<Self> {
        let text = Text::open(split, read, options, InvalidBytes::Refuse)?;
        let is_array = split.division.is_none()
            && is_array_of_objects(text.rest())
            && !matches!(Shape::of::<T>(), Shape::Tuple(_) | Shape::Sequence);
        Ok(Self { text, place: if is_array { Place::Outside } else { Place::NoArray }, rows: PhantomData })
    }

    fn read(&mut self) -> Result<Option<T>> {
        while find_value(&mut self.text, &mut self.place)? {
            let end = match parse::<T>(&mut self.text)? {
                Ok((row, end)) if !self.text.reject_flawed(|| 0..end)? => {
                    self.text.consume(end);
                    return Ok(row);
                }
                Ok((_, end)) => end,
                Err(error) => reject(&mut self.text, &mut self.place, &error)?,
            };
            self.text.consume(end);
        }
        Ok(None)
    }
}

impl<T: DeserializeOwned + 'static> FileRows for JsonRows<T> {
    fn last_line(&self) -> Option<(usize, u64)> {
        Some(self.text.last_line())
    }
}

impl<T: DeserializeOwned> Iterator for JsonRows<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// Parses the value with which the rest begins, and returns its length.
#[inline]
fn parse<T: DeserializeOwned>(text: &mut Text) -> Result<serde_json::Result<(Option<T>, usize)>> {
    loop {
        let rest = text.rest();
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<T>();
        match values.next().transpose() {
            // A number at the end of the window may go on.
            Ok(row) if values.byte_offset() < rest.len() || text.is_complete() => {
                return Ok(Ok((row, values.byte_offset())));
            }
            Err(error) if text.is_complete() || !is_truncated(rest, &error) => return Ok(Err(error)),
            Ok(_) | Err(_) => text.fill()?,
        }
    }
}

/// Diverts the record with which the rest begins, and returns its length. It is the value if that is well-formed, and
/// otherwise its first line. A malformed array cannot be read on.
#[cold]
fn reject(text: &mut Text, place: &mut Place, error: &serde_json::Error) -> Result<usize> {
    let (offset, what, hint) = describe(text, error);
    let end = match text.diverts().then(|| parse::<IgnoredAny>(text)).transpose()? {
        Some(Ok((_, end))) if *place != Place::NoArray || text.rest().starts_with(['{', '[']) => end,
        Some(_) if *place == Place::NoArray => loop {
            match text.rest().find('\n') {
                Some(end) => break end,
                None if text.is_complete() => break text.rest().len(),
                None => text.fill()?,
            }
        },
        Some(_) if text.is_truncated() => {
            *place = Place::NoArray;
            text.rest().len()
        }
        _ => return Err(text.error_at(offset, what, hint)),
    };
    text.reject(0..end, offset, &what, hint).map(|()| end)
}

/// Skips whitespace and the punctuation of an array. Returns whether a value follows.
fn find_value(text: &mut Text, place: &mut Place) -> Result<bool> {
    loop {
        text.consume(text.rest().len() - text.rest().trim_ascii_start().len());
        *place = match (*place, text.rest().as_bytes().first()) {
            (Place::NoArray, Some(_)) => return Ok(true),
            (_, None) if !text.is_complete() => {
                text.fill()?;
                continue;
            }
            (Place::NoArray | Place::Outside, None) => return Ok(false),
            (Place::Outside, Some(b'[')) => Place::AfterBracket,
            (Place::AfterBracket | Place::AfterElement, Some(b']')) => Place::Outside,
            (Place::AfterElement, Some(b',')) => Place::AfterComma,
            (Place::AfterBracket | Place::AfterComma, Some(_)) => {
                *place = Place::AfterElement;
                return Ok(true);
            }
            (_, Some(_)) if text.is_truncated() && text.rest().chars().nth(1).is_none() => return Ok(true),
            _ => return Err(text.error_at(0, "the array of rows is malformed or truncated", "fix the file")),
        };
        text.consume(1);
    }
}

/// Whether the end of the window may have caused the error. A truncated number gives other errors than `is_eof`.
fn is_truncated(rest: &str, error: &serde_json::Error) -> bool {
    error.is_eof() || line_start(rest, error) + error.column() >= rest.len()
}

fn line_start(rest: &str, error: &serde_json::Error) -> usize {
    rest.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum()
}

/// Returns an error's offset in the rest, its message and its remedy.
fn describe(text: &Text, error: &serde_json::Error) -> (usize, String, &'static str) {
    if error.is_eof() {
        let hint = "complete the value; if only some values span lines, read the file with from.partitions(1)";
        return (0, "the value that begins here does not end".into(), hint);
    }
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let what = format!("{} (near column {})", message.trim_end_matches(&position), error.column());
    let hint = "fix the line or the Rust type; to go on without bad records, use Sources::divert_errors";
    (line_start(text.rest(), error), what, hint)
}
