//! Writes the rows of `COPY … TO STDOUT`, each as one message.

use super::{BINARY_HEADER, BINARY_TRAILER, CopyFormat, CopyOptions};
use crate::encode::{ColumnEncoder, write_tuple};
use crate::lexer::CONTROL_LETTERS;
use crate::replies::{CopyDirection, Replies, Reply};
use crate::rows::Column;

pub(crate) struct CopyWriter<'a> {
    options: &'a CopyOptions,
    /// Clients expect the binary header in the message of the first row.
    unsent_header: &'static [u8],
}

impl<'a> CopyWriter<'a> {
    pub(crate) fn begin(options: &'a CopyOptions, columns: &[Column], replies: &mut Replies) -> Self {
        replies.begin_copy(CopyDirection::Out, columns.len(), options.is_binary());
        let writer = Self { options, unsent_header: BINARY_HEADER };
        if options.has_header {
            let name =
                |column: &Column, out: &mut Vec<u8>| writer.field(false, out, |out| out.extend(column.name.bytes()));
            replies.copy_data(|out| writer.line(columns, name, out));
        }
        writer
    }

    pub(crate) fn write_row(&mut self, columns: &[ColumnEncoder], row: usize, out: &mut Vec<u8>) {
        if self.options.is_binary() {
            out.extend_from_slice(std::mem::take(&mut self.unsent_header));
            return write_tuple(columns, row, out);
        }
        let value = |column: &ColumnEncoder, out: &mut Vec<u8>| match column.is_null(row) {
            true => out.extend_from_slice(self.options.null.as_bytes()),
            false => self.field(self.options.quotes_all, out, |out| column.write(row, out)),
        };
        self.line(columns, value, out);
    }

    pub(crate) fn end(self, replies: &mut Replies) {
        if self.options.is_binary() {
            replies.copy_data(|out| out.extend([self.unsent_header, BINARY_TRAILER].concat()));
        }
        replies.push(Reply::CopyDone);
    }

    fn line<T>(&self, columns: &[T], write: impl Fn(&T, &mut Vec<u8>), out: &mut Vec<u8>) {
        for (at, column) in columns.iter().enumerate() {
            out.extend((at > 0).then_some(self.options.delimiter));
            write(column, out);
        }
        out.push(b'\n');
    }

    fn field(&self, is_quoted: bool, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let (&CopyOptions { format, delimiter, quote, escape, ref null, .. }, start) = (self.options, out.len());
        write(out);
        let text = &out[start..];
        if format == CopyFormat::Csv {
            let is_special = |byte: &u8| [delimiter, quote, b'\n', b'\r'].contains(byte);
            if is_quoted || text == null.as_bytes() || text == b"\\." || text.iter().any(is_special) {
                quote_from(start, quote, escape, out);
            }
        } else if text.iter().any(|byte| matches!(byte, 8..=13 | b'\\') || *byte == delimiter) {
            for byte in out.split_off(start) {
                match byte {
                    8..=13 => out.extend([b'\\', CONTROL_LETTERS[usize::from(byte - 8)]]),
                    _ if byte == b'\\' || byte == delimiter => out.extend([b'\\', byte]),
                    _ => out.push(byte),
                }
            }
        }
    }
}

/// Puts the bytes from `start` on in quotes.
pub(crate) fn quote_from(start: usize, quote: u8, escape: u8, out: &mut Vec<u8>) {
    let text = out.split_off(start);
    out.push(quote);
    for byte in text {
        out.extend((byte == quote || byte == escape).then_some(escape));
        out.push(byte);
    }
    out.push(quote);
}
