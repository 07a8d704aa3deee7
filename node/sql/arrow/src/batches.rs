//! Sizes and streams of record batches, the same in every part of the engine.

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use futures::stream::BoxStream;

/// Rows per batch.
pub const BATCH_ROWS: usize = 8192;

/// A reader puts fewer rows into a batch that would take more. This is the same on every peer, and so are the batches.
pub const DECODED_BYTES_TARGET: u64 = 32 << 20;

/// The longest record or line, give or take the piece of bytes in which it began.
///
/// An unfinished record is held in memory a few times, and compressed input may
/// expand without bound. The limit is the size of the largest chunk.
pub const RECORD_BYTES_MAX: usize = 64 << 20;

/// A stream of batches whose schema the reader knows.
pub type BatchStream = BoxStream<'static, DfResult<RecordBatch>>;

/// Whether a type contains a dictionary. Streams from several producers cannot share one.
pub fn has_dictionary(data_type: &DataType) -> bool {
    match data_type {
        DataType::Dictionary(_, _) | DataType::RunEndEncoded(_, _) => true,
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::ListView(item)
        | DataType::LargeListView(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => has_dictionary(item.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_dictionary(field.data_type())),
        DataType::Union(fields, _) => fields.iter().any(|(_, field)| has_dictionary(field.data_type())),
        _ => false,
    }
}
