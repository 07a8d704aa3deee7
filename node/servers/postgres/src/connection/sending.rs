//! Sends rows as fast as the client reads them. One batch and one buffer are in memory.

use super::Connection;
use super::jobs::interruption;
use super::portal::Values;
use crate::copy::{CopyOut, CopyWriter};
use crate::encode::{ColumnEncoder, Formats, write_tuple};
use crate::error::Result;
use crate::replies::Replies;
use crate::rows::Rows;
use crate::wire::BUFFER_BYTES;

/// Rows that are converted at a time.
const ENCODED_ROWS_MAX: usize = 8_192;

impl Connection {
    /// Returns how many rows were sent.
    pub(super) async fn send_rows(&mut self, rows: &mut Rows, formats: &Formats, rows_max: usize) -> Result<usize> {
        formats.check(rows.columns.len())?;
        self.send(rows, formats, rows_max, |columns, row, replies| {
            replies.data_row(|out| write_tuple(columns, row, out))
        })
        .await
    }

    pub(super) async fn skip_rows(&mut self, rows: &mut Rows, rows_max: usize) -> Result<usize> {
        self.send(rows, &Formats::all(true), rows_max, |_, _, _| {}).await
    }

    pub(super) async fn copy_out(&mut self, copy: &CopyOut, values: &Values) -> Result<usize> {
        let mut rows = self.query(&copy.query, values).await?;
        let mut writer = CopyWriter::begin(&copy.options, &rows.columns, &mut self.wire.replies);
        let write =
            |columns: &[_], row, replies: &mut Replies| replies.copy_data(|out| writer.write_row(columns, row, out));
        let count = self.send(&mut rows, &Formats::all(copy.options.is_binary()), usize::MAX, write).await?;
        writer.end(&mut self.wire.replies);
        Ok(count)
    }

    async fn send(
        &mut self,
        rows: &mut Rows,
        formats: &Formats,
        rows_max: usize,
        mut write: impl FnMut(&[ColumnEncoder], usize, &mut Replies),
    ) -> Result<usize> {
        let (zone, mut count) = (self.session.settings.time_zone.as_deref().unwrap_or("+00:00").parse()?, 0);
        while count < rows_max
            && let Some(batch) = self.unless_interrupted(rows.next(ENCODED_ROWS_MAX.min(rows_max - count))).await??
        {
            let columns = ColumnEncoder::all_of(&batch, &rows.columns, formats, zone)?;
            for row in 0..batch.num_rows() {
                write(&columns, row, &mut self.wire.replies);
                if self.wire.replies.bytes.len() >= BUFFER_BYTES {
                    self.flush_rows().await?;
                }
            }
            count += batch.num_rows();
        }
        Ok(count)
    }

    async fn flush_rows(&mut self) -> Result<()> {
        self.peer.check_key_is_valid().await?;
        tokio::select! {
            biased;
            error = interruption(&self.backend, self.deadline) => Err(error),
            flushed = self.wire.flush() => flushed,
        }
    }
}
