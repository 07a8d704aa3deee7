//! Writes an Arrow IPC stream that no reader takes for whole unless it was finished.
//!
//! The end mark is optional in that format, so a stream that just ends reads as a shorter table.

use std::io::Write;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;

use super::output::Output;

/// The start of a message of eight bytes, which never come.
const CUT_MESSAGE: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 8, 0, 0, 0];

/// Ends with [`CUT_MESSAGE`] if it is dropped before [`ArrowStream::finish`].
pub(super) struct ArrowStream(Option<StreamWriter<Output>>);

impl ArrowStream {
    pub(super) fn begin(out: Output, schema: &Schema) -> Result<Self, ArrowError> {
        Ok(Self(Some(StreamWriter::try_new(out, schema)?)))
    }

    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        self.0.as_mut().ok_or_else(ended)?.write(batch)
    }

    pub(super) fn finish(mut self) -> Result<Output, ArrowError> {
        self.0.take().ok_or_else(ended)?.into_inner()
    }
}

impl Drop for ArrowStream {
    fn drop(&mut self) {
        if let Some(out) = self.0.as_mut().map(StreamWriter::get_mut) {
            // The reader may have left.
            let _ = out.write_all(&CUT_MESSAGE).and_then(|()| out.flush());
        }
    }
}

fn ended() -> ArrowError {
    ArrowError::IpcError("the stream has ended".into())
}
