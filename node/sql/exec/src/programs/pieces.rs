//! Objects as rows: a name, and a piece of the bytes. Pieces of one object stand
//! one behind the other. It ends at an empty piece, or where another object begins.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, RecordBatch};
use arrow::buffer::Buffer;
use arrow::datatypes::SchemaRef;
use bytes::{Bytes, BytesMut};
use datafusion::common::{DataFusionError, Result as DfResult, internal_datafusion_err};
use datafusion::execution::SendableRecordBatchStream;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_arrow::object_pieces::{piece, pieces_schema};
use shoal_ports::ByteStream;
use shoal_types::Result;
use tokio::sync::mpsc;

/// Pieces of output are put together up to this many bytes.
const PIECE_BYTES_TARGET: usize = 1 << 20;

/// Pieces that wait to be read.
const PIECES_AHEAD: usize = 2;

/// Reads pieces, object by object.
pub(super) struct PieceReader {
    batches: SendableRecordBatchStream,
    rows: VecDeque<(String, Bytes)>,
}

impl PieceReader {
    pub(super) fn new(batches: SendableRecordBatchStream) -> Self {
        Self { batches, rows: VecDeque::new() }
    }

    /// The object of the next piece; `None` at the end.
    pub(super) async fn object(&mut self) -> DfResult<Option<String>> {
        while self.rows.is_empty() {
            let Some(batch) = self.batches.try_next().await? else { return Ok(None) };
            let (Some(names), Some(data)) =
                (batch.column(0).as_string_opt::<i32>(), batch.column(1).as_binary_opt::<i32>())
            else {
                return Err(internal_datafusion_err!("pieces of other types than they have"));
            };
            let rows = (0..batch.num_rows()).map(|at| (names.value(at).to_owned(), shared(data, at)));
            self.rows.extend(rows);
        }
        Ok(self.rows.front().map(|(object, _)| object.clone()))
    }

    /// The next piece of this object; `None` at its end.
    pub(super) async fn next_of(&mut self, object: &str) -> DfResult<Option<Bytes>> {
        let is_same = self.object().await?.is_some_and(|next| next == object);
        Ok(self.rows.pop_front_if(|_| is_same).map(|(_, data)| data).filter(|data| !data.is_empty()))
    }
}

/// A value without a copy of it.
pub(super) fn shared(array: &BinaryArray, at: usize) -> Bytes {
    let offsets = array.value_offsets();
    let (start, end) = (offsets[at] as usize, offsets[at + 1] as usize);
    if start == end {
        return Bytes::new();
    }
    Bytes::from_owner(SharedBuffer(array.values().slice_with_length(start, end - start)))
}

struct SharedBuffer(Buffer);

impl AsRef<[u8]> for SharedBuffer {
    fn as_ref(&self) -> &[u8] {
        self.0.as_slice()
    }
}

/// A stream, and where its pieces come from.
pub(super) fn channel() -> (mpsc::Sender<Result<Bytes>>, ByteStream) {
    let (sender, mut arrived) = mpsc::channel(PIECES_AHEAD);
    (sender, stream::poll_fn(move |cx| arrived.poll_recv(cx)).boxed())
}

/// Where the rows of an operator go.
pub(super) type Out = mpsc::Sender<DfResult<RecordBatch>>;

pub(super) async fn send(out: &Out, batch: RecordBatch) -> DfResult<()> {
    let gone = |_| DataFusionError::External(Box::new(shoal_types::Error::Cancelled));
    out.send(Ok(batch)).await.map_err(gone)
}

/// Puts the output of programs together as pieces of objects.
pub(super) struct PieceWriter {
    schema: SchemaRef,
    out: Out,
    object: String,
    buffer: BytesMut,
    is_begun: bool,
}

impl PieceWriter {
    pub(super) fn new(out: Out) -> Self {
        Self { schema: pieces_schema(), out, object: String::new(), buffer: BytesMut::new(), is_begun: false }
    }

    /// The next bytes belong to this object, as the last ones may.
    pub(super) async fn begin(&mut self, object: &str) -> DfResult<()> {
        if self.object != object {
            self.flush().await?;
            (self.object, self.is_begun) = (object.to_owned(), false);
        }
        Ok(())
    }

    pub(super) async fn push(&mut self, bytes: &[u8]) -> DfResult<()> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PIECE_BYTES_TARGET { self.flush().await } else { Ok(()) }
    }

    /// Ends the object, so that its reader need not wait for the next one.
    pub(super) async fn end_object(&mut self) -> DfResult<()> {
        if !self.buffer.is_empty() {
            self.flush().await?;
        }
        send(&self.out, piece(&self.schema, &std::mem::take(&mut self.object), Vec::new())?).await
    }

    /// Passes on what is left. An object without bytes has an empty piece.
    pub(super) async fn flush(&mut self) -> DfResult<()> {
        if self.object.is_empty() || self.buffer.is_empty() && self.is_begun {
            return Ok(());
        }
        self.is_begun = true;
        let data = std::mem::take(&mut self.buffer).into();
        send(&self.out, piece(&self.schema, &self.object, data)?).await
    }
}

/// A column of one type.
pub(super) fn column(array: impl Array + 'static) -> ArrayRef {
    Arc::new(array)
}
