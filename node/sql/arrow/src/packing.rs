//! Packs a batch into few bytes, for a reader that knows its schema.
//!
//! Sending a byte costs more than packing a value. Integers keep only the bytes in which they differ, and doubles
//! with few digits become integers. Texts have a length in place of a view, or a number if they are few and short. Rare
//! types are Arrow IPC. Values behind NULLs are kept, so that rows have the same [size](crate::value_size) on both sides.
//!
//! ```text
//! batch   rows | column | column | …
//! column  has NULLs | their bitmap | values
//! ```

mod floats;
mod integers;
#[cfg(test)]
mod tests;
mod texts;

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BooleanArray, ListArray, OffsetSizeTrait, RecordBatch, RecordBatchOptions,
    make_array,
};
use arrow::buffer::{BooleanBuffer, Buffer, OffsetBuffer};
use arrow::compute::nullif;
use arrow::datatypes::{DataType, FieldRef, Float64Type, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;

use crate::answer_reader::read_frames;

type Result<T> = std::result::Result<T, ArrowError>;

/// How the values of a type are packed.
enum PackingLayout {
    Bits,
    /// Integers of this many bytes.
    Integers(usize),
    Doubles,
    /// Values of this many bytes, as they are.
    Fixed(usize),
    Texts,
    TextViews,
    /// The length of each list, and then all items as a column.
    Lists(FieldRef),
    Ipc,
}

impl PackingLayout {
    fn of(data_type: &DataType) -> Self {
        match (data_type, data_type.primitive_width()) {
            (DataType::Boolean, _) => Self::Bits,
            (DataType::Utf8, _) => Self::Texts,
            (DataType::Utf8View, _) => Self::TextViews,
            (DataType::List(item), _) if item.is_nullable() && item.data_type().is_primitive() => {
                Self::Lists(Arc::clone(item))
            }
            (DataType::Float64, _) => Self::Doubles,
            (DataType::Float32 | DataType::Interval(_), Some(width)) => Self::Fixed(width),
            (_, Some(width @ (4 | 8 | 16))) => Self::Integers(width),
            (_, Some(width)) => Self::Fixed(width),
            (_, None) => Self::Ipc,
        }
    }
}

/// Whether rows of this schema are packed and unpacked about as fast as they are copied.
pub fn is_quick_to_pack(schema: &SchemaRef) -> bool {
    schema.fields().iter().all(|field| !matches!(PackingLayout::of(field.data_type()), PackingLayout::Ipc))
}

/// Appends a packed batch to `out`.
pub fn pack(batch: &RecordBatch, out: &mut Vec<u8>) -> Result<()> {
    put_count(batch.num_rows(), out);
    batch.columns().iter().try_for_each(|column| pack_column(column, out))
}

/// Unpacks a batch. Any other bytes give an error, or rows that are valid for the schema.
pub fn unpack(bytes: Bytes, schema: &SchemaRef) -> Result<RecordBatch> {
    let mut packed = PackedBytes(bytes);
    let rows = packed.count()?;
    let columns = schema.fields().iter().map(|field| unpack_column(&mut packed, field.data_type(), rows));
    let columns = columns.collect::<Result<_>>()?;
    if !packed.0.is_empty() {
        return Err(invalid("bytes after the last column"));
    }
    RecordBatch::try_new_with_options(
        Arc::clone(schema),
        columns,
        &RecordBatchOptions::new().with_row_count(Some(rows)),
    )
}

fn pack_column(column: &ArrayRef, out: &mut Vec<u8>) -> Result<()> {
    let (layout, rows) = (PackingLayout::of(column.data_type()), column.len());
    let nulls = column.nulls().filter(|nulls| nulls.null_count() > 0 && !matches!(layout, PackingLayout::Ipc));
    out.push(nulls.is_some().into());
    if let Some(nulls) = nulls {
        put_bits(&!nulls.inner(), out);
    }
    match layout {
        PackingLayout::Bits => put_bits(column.as_boolean().values(), out),
        PackingLayout::Integers(4) => integers::pack(&column.to_data().buffer::<i32>(0)[..rows], out),
        PackingLayout::Integers(8) => integers::pack(&column.to_data().buffer::<i64>(0)[..rows], out),
        PackingLayout::Integers(_) => integers::pack(&column.to_data().buffer::<i128>(0)[..rows], out),
        PackingLayout::Doubles => floats::pack(column.as_primitive::<Float64Type>().values(), out),
        PackingLayout::Fixed(width) => {
            let data = column.to_data();
            out.extend_from_slice(&data.buffers()[0][data.offset() * width..][..rows * width]);
        }
        PackingLayout::Texts => texts::pack(column.as_string(), out),
        PackingLayout::TextViews => texts::pack_views(column.as_string_view(), out),
        PackingLayout::Lists(_) => {
            let lists = column.as_list::<i32>();
            let items = put_lengths(lists.offsets(), out);
            pack_column(&lists.values().slice(items.start, items.len()), out)?;
        }
        PackingLayout::Ipc => {
            let batch = RecordBatch::try_from_iter([("", Arc::clone(column))])?;
            let mut writer = StreamWriter::try_new(Vec::new(), batch.schema_ref())?;
            put_sized(&std::mem::take(writer.get_mut()), out);
            writer.write(&batch)?;
            put_sized(writer.get_ref(), out);
        }
    }
    Ok(())
}

fn unpack_column(packed: &mut PackedBytes, data_type: &DataType, rows: usize) -> Result<ArrayRef> {
    let nulls = if packed.byte()? == 0 { None } else { Some(packed.bits(rows)?) };
    let primitive =
        |values: Buffer| ArrayData::builder(data_type.clone()).len(rows).add_buffer(values).build().map(make_array);
    let values: ArrayRef = match PackingLayout::of(data_type) {
        PackingLayout::Bits => Arc::new(packed.bits(rows)?),
        PackingLayout::Integers(4) => primitive(integers::unpack::<i32>(packed, rows)?.into_inner())?,
        PackingLayout::Integers(8) => primitive(integers::unpack::<i64>(packed, rows)?.into_inner())?,
        PackingLayout::Integers(_) => primitive(integers::unpack::<i128>(packed, rows)?.into_inner())?,
        PackingLayout::Doubles => primitive(floats::unpack(packed, rows)?.into_inner())?,
        PackingLayout::Fixed(width) => primitive(packed.aligned(rows, width)?)?,
        PackingLayout::Texts => Arc::new(texts::unpack::<i32>(packed, rows)?),
        PackingLayout::TextViews => texts::unpack_views(packed, rows)?,
        PackingLayout::Lists(item) => {
            let offsets = packed.offsets::<i32>(rows)?;
            let items = unpack_column(packed, item.data_type(), offsets[rows] as usize)?;
            Arc::new(ListArray::try_new(item, offsets, items, None)?)
        }
        PackingLayout::Ipc => {
            let read = read_frames([packed.sized()?, packed.sized()?]).map_err(|error| invalid(&error.to_string()))?;
            let column = read.1.first().and_then(|batch| batch.columns().first());
            return column.cloned().ok_or_else(|| invalid("a column without values"));
        }
    };
    match nulls {
        Some(nulls) => nullif(&values, &nulls),
        None => Ok(values),
    }
}

fn put_count(count: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(&(count as u64).to_le_bytes());
}

fn put_sized(bytes: &[u8], out: &mut Vec<u8>) {
    put_count(bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Returns the range that the offsets span.
fn put_lengths(offsets: &OffsetBuffer<i32>, out: &mut Vec<u8>) -> Range<usize> {
    integers::pack(&offsets.windows(2).map(|ends| ends[1] - ends[0]).collect::<Vec<i32>>(), out);
    offsets[0] as usize..offsets[offsets.len() - 1] as usize
}

fn put_bits(bits: &BooleanBuffer, out: &mut Vec<u8>) {
    out.extend_from_slice(&bits.sliced()[..bits.len().div_ceil(8)]);
}

/// The bytes that are not unpacked yet.
struct PackedBytes(Bytes);

impl PackedBytes {
    /// Takes `count` values of `width` bytes.
    fn take(&mut self, count: usize, width: usize) -> Result<Bytes> {
        let bytes = count.checked_mul(width).filter(|bytes| *bytes <= self.0.len());
        Ok(self.0.split_to(bytes.ok_or_else(|| invalid("too few bytes"))?))
    }

    /// Copies values into a buffer that is aligned for any type.
    fn aligned(&mut self, count: usize, width: usize) -> Result<Buffer> {
        Ok(Buffer::from_slice_ref(&self.take(count, width)?[..]))
    }

    fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1, 1)?[0])
    }

    fn count(&mut self) -> Result<usize> {
        let count = self.take(1, 8)?.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
        count.and_then(|count| usize::try_from(count).ok()).ok_or_else(|| invalid("too large a count"))
    }

    fn sized(&mut self) -> Result<Bytes> {
        let bytes = self.count()?;
        self.take(bytes, 1)
    }

    /// Takes `count` lengths.
    fn offsets<O: OffsetSizeTrait>(&mut self, count: usize) -> Result<OffsetBuffer<O>> {
        let lengths = integers::unpack::<i32>(self, count)?;
        let offsets = OffsetBuffer::try_from_lengths(lengths.iter().map(|length| length.cast_unsigned() as usize));
        offsets.map_err(|_| invalid("values that are too long"))
    }

    fn bits(&mut self, count: usize) -> Result<BooleanArray> {
        Ok(BooleanArray::new(BooleanBuffer::new(self.aligned(count.div_ceil(8), 1)?, 0, count), None))
    }
}

fn invalid(what: &str) -> ArrowError {
    ArrowError::IpcError(what.into())
}
