//! Finds the end of an Arrow IPC stream in bytes that come piece by piece.

use shoal_arrow::answer_reader::{CONTINUATION, METADATA_BYTES_MAX, PREFIX_BYTES, lengths};
use shoal_types::{Error, Result};

/// Characters of what is no Arrow stream that its error repeats.
const SHOWN_CHARS: usize = 80;

/// How far into a stream the bytes have led.
#[derive(Debug, Default)]
pub(super) struct ArrowEnd {
    /// What has come of a message before its body.
    head: Vec<u8>,
    /// Bytes of its body that are still to come.
    body_bytes: usize,
    is_over: bool,
}

impl ArrowEnd {
    /// Takes the next bytes; gives whether the stream ends with them.
    pub(super) fn push(&mut self, mut bytes: &[u8]) -> Result<bool> {
        while !bytes.is_empty() {
            if self.is_over {
                return Err(strange("it writes on behind the end of its answer", bytes));
            }
            if self.body_bytes > 0 {
                let step = self.body_bytes.min(bytes.len());
                (self.body_bytes, bytes) = (self.body_bytes - step, &bytes[step..]);
                continue;
            }
            let wanted = self.head_bytes()?;
            let step = (wanted - self.head.len()).min(bytes.len());
            self.head.extend_from_slice(&bytes[..step]);
            bytes = &bytes[step..];
            let wanted = self.head_bytes()?;
            if self.head.len() < PREFIX_BYTES || self.head.len() < wanted {
                continue;
            }
            if self.head.len() == PREFIX_BYTES {
                self.is_over = true;
            } else {
                let broken = || strange("a message of its answer does not decode", &self.head);
                self.body_bytes = lengths(&self.head).ok_or_else(broken)?.1;
            }
            self.head.clear();
        }
        Ok(self.is_over)
    }

    /// The bytes of a message before its body, as far as they can be told.
    fn head_bytes(&self) -> Result<usize> {
        let marked = self.head.len().min(CONTINUATION.len());
        let length = match self.head.get(CONTINUATION.len()..PREFIX_BYTES) {
            Some(length) => length.try_into().map_or(usize::MAX, |length| u32::from_le_bytes(length) as usize),
            None => 0,
        };
        if self.head[..marked] != CONTINUATION[..marked] || length > METADATA_BYTES_MAX {
            return Err(strange("it answers with something else than an Arrow stream", &self.head));
        }
        Ok(PREFIX_BYTES + length)
    }
}

fn strange(what: &str, bytes: &[u8]) -> Error {
    let shown: String = String::from_utf8_lossy(bytes).chars().filter(|c| !c.is_control()).take(SHOWN_CHARS).collect();
    Error::invalid(
        format!("a program was asked for an Arrow stream, and {what}: '{shown}'"),
        "what it prints for people belongs on stderr",
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{Int64Array, RecordBatch};
    use arrow::ipc::writer::StreamWriter;

    use super::*;

    #[test]
    fn a_stream_ends_with_its_mark_however_it_is_cut() {
        let batch = RecordBatch::try_from_iter([("n", Arc::new(Int64Array::from(vec![1, 2, 3])) as _)]).unwrap();
        let mut writer = StreamWriter::try_new(Vec::new(), &batch.schema()).unwrap();
        writer.write(&batch).unwrap();
        let bytes = writer.into_inner().unwrap();
        for piece in 1..=bytes.len() {
            let mut end = ArrowEnd::default();
            let found: Vec<bool> = bytes.chunks(piece).map(|piece| end.push(piece).unwrap()).collect();
            assert_eq!(found.iter().position(|is_over| *is_over), Some(found.len() - 1), "in pieces of {piece}");
        }
        let mut end = ArrowEnd::default();
        end.push(&bytes).unwrap();
        assert!(end.push(b"more").is_err());
    }

    #[test]
    fn what_is_printed_is_told() {
        let error = ArrowEnd::default().push(b"hello, world\n").unwrap_err();
        assert!(error.to_string().contains("hello"), "{error}");
    }
}
