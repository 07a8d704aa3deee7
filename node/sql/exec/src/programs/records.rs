//! Lines as keys and values: what stands before the first tab, and behind it.

use std::sync::Arc;

use arrow::array::{Array, AsArray, BinaryBuilder, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use bytes::{Bytes, BytesMut};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use shoal_arrow::batches::{BATCH_ROWS, RECORD_BYTES_MAX};
use shoal_arrow::error::external;
use shoal_types::Error;

use super::pieces::{Out, column, send};

/// A batch ends early once its lines have this many bytes.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Columns `key` and `value`. A line without a tab has no value.
pub fn records_schema() -> SchemaRef {
    let columns = [Field::new("key", DataType::Binary, false), Field::new("value", DataType::Binary, true)];
    Arc::new(Schema::new(columns.to_vec()))
}

/// Splits what programs write into records.
pub(super) struct RecordWriter {
    schema: SchemaRef,
    out: Out,
    /// What has come of a line that has not ended.
    tail: BytesMut,
    keys: BinaryBuilder,
    values: BinaryBuilder,
    rows: usize,
    bytes: usize,
}

impl RecordWriter {
    pub(super) fn new(out: Out) -> Self {
        let (keys, values) = (BinaryBuilder::new(), BinaryBuilder::new());
        Self { schema: records_schema(), out, tail: BytesMut::new(), keys, values, rows: 0, bytes: 0 }
    }

    pub(super) async fn push(&mut self, mut bytes: &[u8]) -> DfResult<()> {
        while let Some(end) = memchr::memchr(b'\n', bytes) {
            let (line, rest) = (&bytes[..end], &bytes[end + 1..]);
            if self.tail.is_empty() {
                self.line(line);
            } else {
                self.tail.extend_from_slice(line);
                let line = self.tail.split();
                self.line(&line);
            }
            bytes = rest;
            if self.rows >= BATCH_ROWS || self.bytes >= BATCH_BYTES_MAX {
                self.flush().await?;
            }
        }
        self.tail.extend_from_slice(bytes);
        if self.tail.len() > RECORD_BYTES_MAX {
            return Err(external(Error::invalid(
                format!("a program wrote a line of more than {} MiB", RECORD_BYTES_MAX >> 20),
                "what is to be reduced has a key and a value on each line",
            )));
        }
        Ok(())
    }

    /// Ends a line to which no newline came.
    pub(super) fn end(&mut self) {
        if !self.tail.is_empty() {
            let line = self.tail.split();
            self.line(&line);
        }
    }

    fn line(&mut self, line: &[u8]) {
        let tab = memchr::memchr(b'\t', line);
        self.keys.append_value(&line[..tab.unwrap_or(line.len())]);
        self.values.append_option(tab.map(|tab| &line[tab + 1..]));
        self.rows += 1;
        self.bytes += line.len();
    }

    pub(super) async fn flush(&mut self) -> DfResult<()> {
        if std::mem::take(&mut self.rows) == 0 {
            return Ok(());
        }
        self.bytes = 0;
        let columns = vec![column(self.keys.finish()), column(self.values.finish())];
        send(&self.out, RecordBatch::try_new(Arc::clone(&self.schema), columns)?).await
    }
}

/// Records as the lines that they were.
pub(super) fn lines(batch: &RecordBatch) -> DfResult<Bytes> {
    let (Some(keys), Some(values)) = (batch.column(0).as_binary_opt::<i32>(), batch.column(1).as_binary_opt::<i32>())
    else {
        return Err(internal_datafusion_err!("records of other types than they have"));
    };
    let mut text = BytesMut::with_capacity(keys.values().len() + values.values().len() + 2 * batch.num_rows());
    for at in 0..batch.num_rows() {
        text.extend_from_slice(keys.value(at));
        if values.is_valid(at) {
            text.extend_from_slice(b"\t");
            text.extend_from_slice(values.value(at));
        }
        text.extend_from_slice(b"\n");
    }
    Ok(text.freeze())
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn lines_come_back_as_they_were_however_they_are_cut() {
        let text = b"a\t1\nb\n\t2\n\n\xff\tx\ty\nlast";
        for piece in 1..=text.len() {
            let (out, mut batches) = mpsc::channel(9);
            let mut writer = RecordWriter::new(out);
            for piece in text.chunks(piece) {
                writer.push(piece).await.unwrap();
            }
            writer.end();
            writer.flush().await.unwrap();
            let batch = batches.recv().await.unwrap().unwrap();
            assert_eq!(batch.num_rows(), 6);
            assert_eq!(lines(&batch).unwrap(), [&text[..], b"\n"].concat());
        }
    }
}
