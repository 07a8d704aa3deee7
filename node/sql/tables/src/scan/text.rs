//! Decodes text into lines or words.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryViewArray, RecordBatch, RecordBatchOptions, StringViewArray, StringViewBuilder, make_view,
};
use arrow::buffer::{Buffer, ScalarBuffer};
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use shoal_arrow::batches::BATCH_ROWS;

use super::BatchDecoder;

/// A batch ends early once its text has this many bytes.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// A string of up to this many bytes is stored inline in its view.
const INLINE_BYTES_MAX: usize = 12;

/// The entry in [`LOWER`] for a byte that ends a word.
const ENDS_WORD: u8 = 0;
/// The entry in [`LOWER`] for a byte of a multi-byte character.
const OF_MANY: u8 = 0x80;

/// Maps ASCII letters to lower case, and digits to themselves.
const LOWER: [u8; 256] = {
    let mut lower = [ENDS_WORD; 256];
    let mut byte = 0;
    while byte < 256 {
        let known = byte as u8;
        if known.is_ascii_alphanumeric() {
            lower[byte] = known.to_ascii_lowercase();
        } else if !known.is_ascii() {
            lower[byte] = OF_MANY;
        }
        byte += 1;
    }
    lower
};

/// Decodes text into a row per line, or per word.
///
/// A line ends with `\n` or `\r\n`, neither of which belongs to it; the last
/// may lack it. A word is a longest run of letters and digits (of any
/// script), in lower case: `Don't` is `don` and `t`. Bytes that are not UTF-8
/// become U+FFFD.
pub(crate) struct TextDecode {
    schema: SchemaRef,
    /// The name of the file, where the table has it as a column.
    file: Option<String>,
    words: bool,
    /// The bytes of the incomplete line.
    tail: Vec<u8>,
    /// The rows of the next batch, and the text of the longer ones.
    views: Vec<u128>,
    values: Vec<u8>,
    /// The size of all rows, including the inline ones.
    bytes: usize,
    projection: Vec<usize>,
}

impl TextDecode {
    pub(crate) fn new(
        table: &Schema,
        projection: &[usize],
        file: Option<String>,
        words: bool,
    ) -> Result<Self, ArrowError> {
        Ok(Self {
            schema: Arc::new(table.project(projection)?),
            file,
            words,
            tail: Vec::new(),
            views: Vec::new(),
            values: Vec::new(),
            bytes: 0,
            projection: projection.to_vec(),
        })
    }

    /// Decodes complete lines.
    fn lines(&mut self, text: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.words {
            return match std::str::from_utf8(text) {
                Ok(text) => self.split_words(text, out),
                Err(_) => self.split_words(&String::from_utf8_lossy(text), out),
            };
        }
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', text) {
            self.line(&text[start..end], out)?;
            start = end + 1;
        }
        if start < text.len() {
            self.line(&text[start..], out)?;
        }
        Ok(())
    }

    fn line(&mut self, line: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.value(line.strip_suffix(b"\r").unwrap_or(line), out)
    }

    fn split_words(&mut self, text: &str, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let bytes = text.as_bytes();
        let mut at = 0;
        while at < bytes.len() {
            let (start, mut view) = (at, [0; 16]);
            let mut ending = ENDS_WORD;
            while let Some(byte) = bytes.get(at) {
                let lower = LOWER[usize::from(*byte)];
                if lower == ENDS_WORD || lower == OF_MANY {
                    ending = lower;
                    break;
                }
                if let Some(place) = view.get_mut(4 + at - start) {
                    *place = lower;
                }
                at += 1;
            }
            let length = at - start;
            if ending == OF_MANY {
                let rest = &text[start..];
                let end = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
                if end > 0 {
                    self.value(rest[..end].to_lowercase().as_bytes(), out)?;
                }
                at = start + end + rest[end..].chars().next().map_or(0, char::len_utf8);
            } else {
                if length > INLINE_BYTES_MAX {
                    self.value(text[start..at].to_ascii_lowercase().as_bytes(), out)?;
                } else if length > 0 {
                    self.make_room(length, out)?;
                    view[0] = length as u8;
                    self.views.push(u128::from_le_bytes(view));
                }
                at += 1;
            }
        }
        Ok(())
    }

    fn value(&mut self, value: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        self.make_room(value.len(), out)?;
        // Arrow's string offsets are signed 32-bit integers.
        let end = i32::try_from(self.values.len() + value.len());
        end.map_err(|_| ArrowError::CsvError("a line is longer than 2 GiB".into()))?;
        self.views.push(make_view(value, 0, self.values.len() as u32));
        if value.len() > INLINE_BYTES_MAX {
            self.values.extend_from_slice(value);
        }
        Ok(())
    }

    /// Flushes the batch if it has no room for a row of `bytes` bytes.
    fn make_room(&mut self, bytes: usize, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if self.views.len() >= BATCH_ROWS || self.bytes + bytes > BATCH_BYTES_MAX {
            self.flush(out)?;
        }
        self.bytes += bytes;
        Ok(())
    }

    fn flush(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let rows = self.views.len();
        if rows == 0 {
            return Ok(());
        }
        self.bytes = 0;
        let views = std::mem::replace(&mut self.views, Vec::with_capacity(BATCH_ROWS));
        let text = strings(views, std::mem::take(&mut self.values))?;
        let mut columns: Vec<ArrayRef> = Vec::with_capacity(2);
        if let Some(file) = &self.file {
            let mut builder = StringViewBuilder::with_capacity(rows).with_deduplicate_strings();
            (0..rows).for_each(|_| builder.append_value(file));
            columns.push(Arc::new(builder.finish()));
        }
        columns.push(Arc::new(text));
        let mut wanted = Vec::with_capacity(self.projection.len());
        for at in &self.projection {
            let column = columns.get(*at).ok_or_else(|| ArrowError::SchemaError(format!("text has no column {at}")))?;
            wanted.push(Arc::clone(column));
        }
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        out.push(RecordBatch::try_new_with_options(Arc::clone(&self.schema), wanted, &options)?);
        Ok(())
    }
}

/// Builds a string array, replacing bytes that are not UTF-8.
fn strings(views: Vec<u128>, values: Vec<u8>) -> Result<StringViewArray, ArrowError> {
    let views = ScalarBuffer::from(views);
    let values = if values.is_empty() { Vec::new() } else { vec![Buffer::from_vec(values)] };
    match StringViewArray::try_new(views.clone(), values.clone(), None) {
        Ok(text) => Ok(text),
        Err(_) => {
            let bytes = BinaryViewArray::try_new(views, values, None)?;
            Ok(StringViewArray::from_iter_values(bytes.iter().flatten().map(String::from_utf8_lossy)))
        }
    }
}

impl BatchDecoder for TextDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let Some(last) = memchr::memrchr(b'\n', bytes) else {
            self.tail.extend_from_slice(bytes);
            return Ok(());
        };
        let (complete, rest) = bytes.split_at(last + 1);
        let mut complete = complete;
        if !self.tail.is_empty() {
            let first = memchr::memchr(b'\n', complete).map_or(complete.len(), |at| at + 1);
            let mut line = std::mem::take(&mut self.tail);
            line.extend_from_slice(&complete[..first]);
            self.lines(&line, out)?;
            complete = &complete[first..];
        }
        self.lines(complete, out)?;
        self.tail.extend_from_slice(rest);
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        self.tail.len()
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        let tail = std::mem::take(&mut self.tail);
        self.lines(&tail, out)?;
        self.flush(out)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::{DataType, Field};
    use proptest::prelude::*;

    use super::*;

    fn decode(text: &[u8], piece: usize, words: bool) -> Vec<String> {
        let schema = Schema::new(vec![Field::new("line", DataType::Utf8View, false)]);
        let mut decoder = TextDecode::new(&schema, &[0], None, words).unwrap();
        let mut out = Vec::new();
        text.chunks(piece).for_each(|piece| decoder.push(piece, &mut out).unwrap());
        decoder.finish(&mut out).unwrap();
        let rows = |batch: &RecordBatch| -> Vec<String> {
            batch.column(0).as_string_view().iter().map(|line| line.unwrap().to_owned()).collect()
        };
        out.iter().flat_map(rows).collect()
    }

    #[test]
    fn lines_are_the_same_however_the_bytes_are_cut() {
        let text = b"one\r\n\ntwo words\nlast";
        for piece in 1..=text.len() {
            assert_eq!(decode(text, piece, false), ["one", "", "two words", "last"], "in pieces of {piece}");
        }
        assert_eq!(decode(b"a\n", 1, false), ["a"]);
        assert_eq!(decode(b"", 1, false), Vec::<String>::new());
        assert_eq!(decode(b"bad \xff byte\nfine", 3, false), ["bad \u{fffd} byte", "fine"]);
    }

    #[test]
    fn words_are_runs_of_letters_and_digits_in_lower_case() {
        let text = "Don't PANIC, 42 times!\nÉtude über 東京-tower".as_bytes();
        for piece in [1, 5, text.len()] {
            assert_eq!(
                decode(text, piece, true),
                ["don", "t", "panic", "42", "times", "étude", "über", "東京", "tower"]
            );
        }
    }

    proptest! {
        #[test]
        fn words_of_any_length_and_script_are_those_of_the_standard_library(
            text in "([a-zA-Z0-9]{1,14}|[ÀΣİßǅ京—\u{a0} _'-]){0,12}",
        ) {
            let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
            let wanted: Vec<_> = words.map(str::to_lowercase).collect();
            prop_assert_eq!(decode(text.as_bytes(), text.len().max(1), true), wanted);
        }
    }

    #[test]
    fn more_lines_than_a_batch_holds_make_several() {
        let text = "x\n".repeat(BATCH_ROWS * 2 + 1);
        assert_eq!(decode(text.as_bytes(), 1000, false).len(), BATCH_ROWS * 2 + 1);
        assert_eq!(decode(text.to_uppercase().as_bytes(), 1000, true), vec!["x"; BATCH_ROWS * 2 + 1]);
    }
}
