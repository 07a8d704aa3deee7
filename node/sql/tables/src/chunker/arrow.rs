//! Finds the boundaries of Arrow IPC record batches.

use arrow::ipc::{MessageHeader, root_as_message};
use shoal_chunker::units::{HEAD_BYTES_MAX, UnitStep, UnitWalker, number};

/// Walks the record batches of an Arrow IPC stream or file (Arrow columnar format 1.5, "Encapsulated message format").
///
/// A file is a stream between a magic and a footer. A batch stays with the dictionaries before it. The schema is in the
/// first chunk, and the footer in the last.
#[derive(Debug, Default)]
pub(crate) struct Arrow {
    /// Whether the walk has passed the start of the file.
    has_begun: bool,
    /// Whether a message was seen. Zeros before the first one are padding.
    has_message: bool,
}

const MAGIC: &[u8] = b"ARROW1\0\0";
const CONTINUATION: u32 = u32::MAX;
/// The continuation mark and the length of the metadata.
const PREFIX_BYTES: usize = 8;

impl UnitWalker for Arrow {
    fn step(&mut self, bytes: &[u8]) -> UnitStep {
        let (Some(mark), Some(length)) = (number::<4>(bytes, 0), number::<4>(bytes, 4)) else {
            return UnitStep::Need(PREFIX_BYTES);
        };
        if !self.has_begun {
            self.has_begun = true;
            if bytes.starts_with(MAGIC) {
                return UnitStep::Within(MAGIC.len() as u64);
            }
        }
        if mark == 0 && length == 0 && !self.has_message {
            // Writers that align to more than eight bytes pad the magic to that.
            return UnitStep::Within(PREFIX_BYTES as u64);
        }
        if mark != CONTINUATION {
            return UnitStep::Lost;
        }
        self.has_message = true;
        if length == 0 {
            // The end of the stream; in a file the footer follows.
            return UnitStep::End(PREFIX_BYTES as u64);
        }
        if length as usize > HEAD_BYTES_MAX {
            return UnitStep::Lost;
        }
        let end = PREFIX_BYTES + length as usize;
        let Some(metadata) = bytes.get(PREFIX_BYTES..end) else { return UnitStep::Need(end) };
        let Ok(message) = root_as_message(metadata) else { return UnitStep::Lost };
        let body = u64::try_from(message.bodyLength()).ok().and_then(|body| body.checked_add(end as u64));
        match (body, message.header_type()) {
            (None, _) => UnitStep::Lost,
            (Some(bytes), MessageHeader::RecordBatch) => UnitStep::End(bytes),
            (Some(bytes), _) => UnitStep::Within(bytes),
        }
    }

    fn rewind(&mut self) {}
}
