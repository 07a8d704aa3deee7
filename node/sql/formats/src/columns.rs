//! Converts between Arrow's batches and the blocks that Rust programs read and write.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BinaryArray, BooleanArray, ListArray, MapArray, RecordBatch, StringArray,
    StructArray, make_array,
};
use arrow::buffer::{Buffer, NullBuffer, OffsetBuffer};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Field, Fields, TimeUnit};
use arrow::error::ArrowError;
use shoal_columns::{Column, Kind};

use crate::write::texts;

type Result<T> = std::result::Result<T, ArrowError>;

const NUMBERS: [(Kind, DataType); 10] = [
    (Kind::I8, DataType::Int8),
    (Kind::I16, DataType::Int16),
    (Kind::I32, DataType::Int32),
    (Kind::I64, DataType::Int64),
    (Kind::U8, DataType::UInt8),
    (Kind::U16, DataType::UInt16),
    (Kind::U32, DataType::UInt32),
    (Kind::U64, DataType::UInt64),
    (Kind::F32, DataType::Float32),
    (Kind::F64, DataType::Float64),
];

/// Encodes a batch as one block. Values of a type that Rust lacks become text, as in CSV.
pub fn encode_block(batch: &RecordBatch) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    to_column("", &(Arc::new(StructArray::from(batch.clone())) as ArrayRef))?.encode(&mut bytes).map_err(external)?;
    Ok(bytes)
}

/// Decodes the first block, and returns its size; `None` if `bytes` hold only a part of it.
pub fn decode_block(bytes: &[u8]) -> Result<Option<(RecordBatch, usize)>> {
    let decode = |(block, length)| Ok((to_batch(block)?, length));
    Column::decode(bytes).map_err(external)?.map(decode).transpose()
}

pub fn to_batch(block: Column) -> Result<RecordBatch> {
    let rows = to_array(block)?;
    Ok(rows.as_struct_opt().filter(|rows| rows.null_count() == 0).ok_or_else(damaged)?.into())
}

fn to_column(name: &str, array: &ArrayRef) -> Result<Column> {
    let converted = |to: &DataType| to_column(name, &cast(array, to)?);
    let mut column = Column::new(name, Kind::Text, Vec::new());
    let mut nest = |kind, offsets: &[i32], children: &[(&str, &ArrayRef)]| {
        let (first, last) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        offsets[1..].iter().for_each(|end| column.push_end(*end as usize - first));
        let child = |(name, values): &(&str, &ArrayRef)| to_column(name, &values.slice(first, last - first));
        (column.kind, column.children) = (kind, children.iter().map(child).collect::<Result<_>>()?);
        Ok::<_, ArrowError>(())
    };
    match array.data_type() {
        DataType::Dictionary(_, values) => return converted(values),
        DataType::RunEndEncoded(_, values) => return converted(values.data_type()),
        DataType::Float16 => return converted(&DataType::Float32),
        DataType::Null | DataType::LargeUtf8 | DataType::Utf8View => return converted(&DataType::Utf8),
        DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            return converted(&DataType::Binary);
        }
        DataType::LargeList(item)
        | DataType::ListView(item)
        | DataType::LargeListView(item)
        | DataType::FixedSizeList(item, _) => return converted(&DataType::List(item.clone())),
        DataType::List(_) => {
            nest(Kind::List, array.as_list::<i32>().offsets(), &[("", array.as_list::<i32>().values())])?
        }
        DataType::Map(..) => {
            let map = array.as_map();
            nest(Kind::Map, map.offsets(), &[("key", map.keys()), ("value", map.values())])?;
        }
        DataType::Binary => {
            let binary = array.as_binary::<i32>();
            let bytes = arrow::array::UInt8Array::new(binary.values().clone().into(), None);
            nest(Kind::Binary, binary.offsets(), &[("", &(Arc::new(bytes) as ArrayRef))])?;
        }
        DataType::Struct(fields) => {
            let children = fields.iter().zip(array.as_struct().columns());
            column.children = children.map(|(field, values)| to_column(field.name(), values)).collect::<Result<_>>()?;
            column.kind = Kind::Struct;
        }
        DataType::Boolean => {
            (column.kind, column.values) = (Kind::Bool, array.as_boolean().values().iter().map(u8::from).collect());
        }
        DataType::Utf8 => {
            let (offsets, text) = (array.as_string::<i32>().value_offsets(), array.as_string::<i32>().value_data());
            column.values = text[offsets[0] as usize..offsets[array.len()] as usize].to_vec();
            offsets[1..].iter().for_each(|end| column.push_end((end - offsets[0]) as usize));
        }
        other => {
            let Some((kind, _)) = NUMBERS.iter().find(|(_, number)| number == other) else {
                return to_column(name, &(Arc::new(texts(array)?) as ArrayRef));
            };
            let (data, width) = (array.to_data(), kind.width().unwrap_or(0));
            column.values = data.buffers()[0][data.offset() * width..][..data.len() * width].to_vec();
            column.kind = *kind;
        }
    }
    column.rows = array.len();
    if let Some(nulls) = array.nulls().filter(|nulls| nulls.null_count() > 0) {
        column.nulls = nulls.iter().map(|is_valid| u8::from(!is_valid)).collect();
    }
    Ok(column)
}

fn to_array(column: Column) -> Result<ArrayRef> {
    let is_valid = |row| !column.is_null(row);
    let nulls = (!column.nulls.is_empty()).then(|| NullBuffer::from_iter((0..column.rows).map(is_valid)));
    let Column { name, kind, rows, ends, values, children, .. } = column;
    let offsets = || {
        let offsets: Vec<i32> =
            [0].into_iter().chain(ends.as_chunks().0.iter().map(|it| i32::from_le_bytes(*it))).collect();
        offsets.is_sorted().then(|| OffsetBuffer::new(offsets.into())).ok_or_else(damaged)
    };
    let names: Vec<String> = children.iter().map(|child| child.name.clone()).collect();
    let children: Vec<ArrayRef> = children.into_iter().map(to_array).collect::<Result<_>>()?;
    let field = |name: &str, values: &ArrayRef, is_nullable| Field::new(name, values.data_type().clone(), is_nullable);
    let parsed_as = match (kind, &children[..]) {
        (Kind::Bool, _) => return Ok(Arc::new(BooleanArray::new(values.iter().map(|it| *it == 1).collect(), nulls))),
        (Kind::Binary, [bytes]) => {
            let bytes = bytes.to_data().buffers().first().cloned().ok_or_else(damaged)?;
            return Ok(Arc::new(BinaryArray::try_new(offsets()?, bytes, nulls)?));
        }
        (Kind::List, [items]) => {
            return Ok(Arc::new(ListArray::try_new(
                field("item", items, true).into(),
                offsets()?,
                items.clone(),
                nulls,
            )?));
        }
        (Kind::Map, [keys, values]) => {
            let fields = Fields::from(vec![field("key", keys, false), field("value", values, true)]);
            let entries = StructArray::try_new(fields.clone(), children.clone(), None)?;
            let entry = Field::new_struct("entries", fields, false).into();
            return Ok(Arc::new(MapArray::try_new(entry, offsets()?, entries, nulls, false)?));
        }
        (Kind::Struct, _) => {
            let fields = names.iter().zip(&children).map(|(name, values)| field(name, values, true)).collect();
            return Ok(Arc::new(StructArray::try_new_with_length(fields, children, nulls, rows)?));
        }
        (Kind::Text, _) => DataType::Utf8,
        (Kind::Decimal { scale }, _) => DataType::Decimal128(38, scale.cast_signed()),
        (Kind::Date, _) => DataType::Date32,
        (Kind::Timestamp, _) => DataType::Timestamp(TimeUnit::Microsecond, None),
        (Kind::TimestampUtc, _) => DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into())),
        _ => {
            let (_, number) = NUMBERS.iter().find(|(number, _)| *number == kind).ok_or_else(damaged)?;
            let data = ArrayData::builder(number.clone()).len(rows).nulls(nulls).add_buffer(Buffer::from_vec(values));
            return Ok(make_array(data.align_buffers(true).build()?));
        }
    };
    let text = StringArray::try_new(offsets()?, Buffer::from_vec(values), nulls)?;
    cast_with_options(&text, &parsed_as, &CastOptions { safe: false, ..Default::default() })
        .map_err(|error| external(shoal_types::Error::invalid(format!("column '{name}': {error}"), "")))
}

fn damaged() -> ArrowError {
    ArrowError::ParseError("a block of rows is damaged".into())
}

fn external(error: shoal_types::Error) -> ArrowError {
    ArrowError::ExternalError(Box::new(error))
}
