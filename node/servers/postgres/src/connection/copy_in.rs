//! `COPY … FROM STDIN`: stores the rows as one hidden object while they come, and then inserts that.

use bytes::Bytes;
use futures::channel::mpsc::{Sender, channel};
use futures::{SinkExt, StreamExt};
use shoal_arrow::wall_clock;
use shoal_budget::Purpose;
use shoal_runtime::PutCondition;
use shoal_sql::quoted_text;
use shoal_sql::scratch::{scratch_id, temporary_root};
use shoal_types::{Format, ObjectName};

use super::Connection;
use super::jobs::interruption;
use crate::copy::{CopyIn, CopyReader, StagedRows};
use crate::error::{PgError, Result, state};
use crate::replies::CopyDirection;
use crate::rows::Column;
use crate::statement::Sql;
use crate::wire::Message;

/// The memory of a COPY: a batch that is built, and one that is stored.
const COPY_BYTES: usize = 2 << 20;

impl Connection {
    /// Returns the number of rows.
    pub(super) async fn copy_in(&mut self, copy: &CopyIn) -> Result<u64> {
        let (columns, peer) = (self.columns_of(&copy.query, &Vec::new()).await?, self.peer.clone());
        let _charge = peer.account(Purpose::Requests).charge(COPY_BYTES)?;
        let id = scratch_id(wall_clock::now_ms().unsigned_abs(), rand::random());
        let name = ObjectName::new(format!("{}/{id}/copy.arrows", temporary_root(peer.caller())))?;
        let (mut sender, pieces) = channel(1);
        let stored =
            async { Ok(peer.put(name.clone(), Format::Arrow, PutCondition::Always, pieces.map(Ok).boxed()).await?) };
        let (_, count) = futures::try_join!(stored, self.receive_rows(copy, columns, &mut sender))?;
        let insert = Sql::own(format!("INSERT INTO {} SELECT * FROM {}", copy.target, quoted_text(name.as_str())));
        let inserted = self.command(&insert, &Vec::new()).await;
        if let Err(error) = peer.purge(name).await {
            tracing::debug!(%error, "the staged rows of a COPY stay until they expire");
        }
        inserted.map(|_| count)
    }

    /// Closes the channel only if all rows are whole.
    async fn receive_rows(&mut self, copy: &CopyIn, columns: Vec<Column>, sender: &mut Sender<Bytes>) -> Result<u64> {
        self.wire.replies.begin_copy(CopyDirection::In, columns.len(), copy.options.is_binary());
        self.wire.flush().await?;
        let mut reader = CopyReader::new(&copy.options, columns.len());
        let mut rows = StagedRows::new(columns, copy.options.is_binary())?;
        loop {
            let data = self.copy_data().await?;
            reader.push(data.as_deref(), |fields| rows.push(fields))?;
            if data.is_none() {
                rows.finish()?;
            }
            let piece = rows.take_bytes();
            if !piece.is_empty() {
                self.peer.check_key_is_valid().await?;
                // If the put has failed, its error ends the COPY.
                let _ = sender.send(piece).await;
            }
            if data.is_none() {
                sender.close_channel();
                return Ok(rows.count);
            }
        }
    }

    async fn copy_data(&mut self) -> Result<Option<Bytes>> {
        loop {
            let message = tokio::select! {
                biased;
                error = interruption(&self.backend, self.deadline) => Err(error),
                message = self.wire.next() => message,
            };
            return match message? {
                Message::CopyData(message) => Ok(Some(message.data)),
                Message::CopyDone(_) => Ok(None),
                Message::CopyFail(it) => {
                    Err(PgError::new(state::QUERY_CANCELED, format!("COPY from stdin failed: {}", it.message)))
                }
                Message::Flush(_) | Message::Sync(_) => continue,
                _ => Err(PgError::protocol("a COPY is under way, and this message is not its data").fatal()),
            };
        }
    }
}
