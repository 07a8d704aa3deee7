//! Cuts the data of `COPY … FROM STDIN` into rows and fields, wherever its messages end.

use std::borrow::Cow;

use super::{BINARY_HEADER, BINARY_TRAILER, CopyFormat, CopyOptions};
use crate::decode::take_field;
use crate::error::{PgError, Result, state};
use crate::lexer::unescape;

/// The longest row.
const ROW_BYTES_MAX: usize = 16 << 20;

/// The fields of a row; `None` is NULL.
pub(crate) type Fields<'a> = Vec<Option<Cow<'a, [u8]>>>;

pub(crate) struct CopyReader<'a> {
    options: &'a CopyOptions,
    columns: usize,
    pending: Vec<u8>,
    /// An incomplete row is read again once there are so many bytes. They double, so a long row takes linear time.
    awaited: usize,
    awaits_header: bool,
    has_ended: bool,
    lines: u64,
    /// Whether the first line ends with a bare carriage return. No other may differ from it in that.
    ends_with_return: Option<bool>,
}

impl<'a> CopyReader<'a> {
    pub(crate) fn new(options: &'a CopyOptions, columns: usize) -> Self {
        let awaits_header = options.has_header || options.is_binary();
        Self {
            options,
            columns,
            pending: Vec::new(),
            awaited: 0,
            awaits_header,
            has_ended: false,
            lines: 0,
            ends_with_return: None,
        }
    }

    /// Passes on the rows that the data completes. `None` ends the data.
    pub(crate) fn push(&mut self, data: Option<&[u8]>, take: impl FnMut(&Fields) -> Result<()>) -> Result<()> {
        self.read(data, take).map_err(|error| error.within(format!("line {} of the COPY", self.lines + 1)))
    }

    fn read(&mut self, data: Option<&[u8]>, mut take: impl FnMut(&Fields) -> Result<()>) -> Result<()> {
        match data {
            Some(data) => self.pending.extend_from_slice(data),
            None if self.options.is_binary() || matches!(self.pending.last(), None | Some(b'\n')) => {}
            None => self.pending.push(b'\n'),
        }
        if data.is_some() && self.pending.len() < self.awaited {
            return Ok(());
        }
        let (mut rest, mut fields) = (&self.pending[..], Vec::new());
        let ends: &[&[u8]] = if self.options.is_binary() { &[BINARY_TRAILER] } else { &[b"\\.\n", b"\\.\r\n"] };
        while !rest.is_empty() {
            if self.has_ended {
                return Err(malformed("data follows the end marker"));
            }
            if self.options.is_binary() && self.awaits_header {
                match rest.split_off(..BINARY_HEADER.len()) {
                    Some(BINARY_HEADER) => self.awaits_header = false,
                    Some(_) => return Err(malformed("the data does not begin as the binary format does")),
                    None => break,
                }
            } else if let Some(behind) = ends.iter().find_map(|end| rest.strip_prefix(*end)) {
                (rest, self.has_ended) = (behind, true);
            } else {
                fields.clear();
                let row = if self.options.is_binary() { Self::tuple } else { Self::line };
                let Some((count, behind)) = row(self, rest, &mut fields) else { break };
                let is_return = !self.options.is_binary() && rest[..rest.len() - behind.len()].ends_with(b"\r");
                if *self.ends_with_return.get_or_insert(is_return) != is_return
                    && (data.is_some() || !behind.is_empty())
                {
                    return Err(malformed("a carriage return or a newline within a value must be escaped or quoted"));
                }
                if !std::mem::take(&mut self.awaits_header) {
                    if count != self.columns {
                        return Err(malformed(&format!("there are {count} fields for {} columns", self.columns)));
                    }
                    take(&fields)?;
                }
                (rest, self.lines) = (behind, self.lines + 1);
            }
        }
        let left = rest.len();
        if left > ROW_BYTES_MAX {
            return Err(PgError::limit(format!("a row has more than {ROW_BYTES_MAX} bytes"), "a quote may be open"));
        }
        if data.is_none() && left > 0 {
            return Err(malformed("the data ends within a row"));
        }
        self.pending.drain(..self.pending.len() - left);
        self.awaited = (2 * left).min(ROW_BYTES_MAX + 1);
        Ok(())
    }

    /// Returns the count of fields and the data behind the row, or `None` if the row is incomplete.
    fn tuple<'d>(&self, data: &'d [u8], fields: &mut Fields<'d>) -> Option<(usize, &'d [u8])> {
        let (count, mut rest) = data.split_first_chunk()?;
        let count = usize::from(u16::from_be_bytes(*count));
        while count == self.columns && fields.len() < count {
            fields.push(take_field(&mut rest)?.map(Cow::Borrowed));
        }
        Some((count, rest))
    }

    /// The same for text and CSV.
    fn line<'d>(&self, data: &'d [u8], fields: &mut Fields<'d>) -> Option<(usize, &'d [u8])> {
        let (mut start, mut at, mut count, mut is_plain) = (0, 0, 0, true);
        let is_csv = self.options.format == CopyFormat::Csv;
        loop {
            let byte = *data.get(at)?;
            if is_csv && byte == self.options.quote {
                (at, is_plain) = (at + self.quoted(&data[at..], |_| {})?, false);
            } else if !is_csv && byte == b'\\' {
                (at, is_plain) = (at + 2, false);
            } else if byte == self.options.delimiter || byte == b'\n' || byte == b'\r' {
                if count < self.columns {
                    fields.push(match &data[start..at] {
                        raw if raw == self.options.null.as_bytes() => None,
                        raw if is_plain => Some(raw.into()),
                        raw => {
                            Some(if is_csv { self.unquote(&data[start..], raw.len())? } else { unescape(raw) }.into())
                        }
                    });
                }
                (start, at, count, is_plain) = (at + 1, at + 1, count + 1, true);
                if byte != self.options.delimiter {
                    return Some((count, &data[at + usize::from(byte == b'\r' && *data.get(at)? == b'\n')..]));
                }
            } else {
                at += 1;
            }
        }
    }

    fn unquote(&self, data: &[u8], length: usize) -> Option<Vec<u8>> {
        let (mut text, mut at) = (Vec::with_capacity(length), 0);
        while at < length {
            if data[at] == self.options.quote {
                at += self.quoted(&data[at..], |byte| text.push(byte))?;
            } else {
                text.push(data[at]);
                at += 1;
            }
        }
        Some(text)
    }

    /// Passes on the bytes between two quotes, and returns the length with the quotes.
    fn quoted(&self, data: &[u8], mut take: impl FnMut(u8)) -> Option<usize> {
        let (&CopyOptions { quote, escape, .. }, mut at) = (self.options, 1);
        loop {
            let [byte, next] = *data.get(at..)?.first_chunk()?;
            let is_escape = byte == escape && (next == quote || next == escape);
            if byte == quote && !is_escape {
                return Some(at + 1);
            }
            take(if is_escape { next } else { byte });
            at += 1 + usize::from(is_escape);
        }
    }
}

fn malformed(what: &str) -> PgError {
    PgError::new(state::BAD_COPY_FORMAT, what)
}
