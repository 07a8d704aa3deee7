//! Decodes values in Parquet's plain encoding, as dictionary pages and some data pages have them.

use std::sync::Arc;

use arrow::array::{ArrayRef, Date32Array, Float32Array, Float64Array, Int32Array, Int64Array, make_array};
use arrow::buffer::Buffer;
use arrow::datatypes::DataType;
use bytes::{Buf, Bytes};
use parquet::basic::Type;
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::schema::types::ColumnDescriptor;
use shoal_arrow::kernels::{collect_vectorized, text_views, vectorized};

use super::damaged;
use crate::parquet_scan::compact::CompactArray;

/// How a value is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Storage {
    Int32,
    Int64,
    Float32,
    Float64,
    /// A decimal of so many bytes, at most eight, the most significant first.
    BigEndian(usize),
    Text,
}

impl Storage {
    /// Returns `None` unless the stored values are those of `data_type` without any conversion.
    pub(super) fn of(column: &ColumnDescriptor, data_type: &DataType) -> Option<Self> {
        Some(match (column.physical_type(), data_type) {
            (Type::INT32, DataType::Int32 | DataType::Date32 | DataType::Decimal128(..)) => Self::Int32,
            (Type::INT64, DataType::Int64 | DataType::Timestamp(..) | DataType::Decimal128(..)) => Self::Int64,
            (Type::FLOAT, DataType::Float32) => Self::Float32,
            (Type::DOUBLE, DataType::Float64) => Self::Float64,
            (Type::FIXED_LEN_BYTE_ARRAY, DataType::Decimal128(..)) if (1..=8).contains(&column.type_length()) => {
                Self::BigEndian(column.type_length() as usize)
            }
            (Type::BYTE_ARRAY, DataType::Utf8View) => Self::Text,
            _ => return None,
        })
    }

    /// Takes `count` values from the start of `bytes`.
    pub(super) fn read(self, bytes: &mut Bytes, count: usize, data_type: &DataType) -> ParquetResult<CompactArray> {
        let plain = |values: ArrayRef| Ok(CompactArray::Plain(values));
        match self {
            Self::Int32 => {
                let values = numbers(&split_off(bytes, count, 4)?, i32::from_le_bytes);
                match data_type {
                    DataType::Int32 => plain(Arc::new(Int32Array::from(values))),
                    DataType::Date32 => plain(Arc::new(Date32Array::from(values))),
                    _ => Ok(CompactArray::Narrow(Arc::new(Int32Array::from(values)), data_type.clone())),
                }
            }
            Self::Int64 => {
                integers(split_off(bytes, count, 8)?.as_chunks().0.iter().map(|it| i64::from_le_bytes(*it)), data_type)
            }
            Self::Float32 => {
                plain(Arc::new(Float32Array::from(numbers(&split_off(bytes, count, 4)?, f32::from_le_bytes))))
            }
            Self::Float64 => {
                plain(Arc::new(Float64Array::from(numbers(&split_off(bytes, count, 8)?, f64::from_le_bytes))))
            }
            Self::BigEndian(width) => {
                let unused = 64 - 8 * width;
                let value = |bytes: &[u8]| bytes.iter().fold(0, |high, byte| high << 8 | i64::from(*byte));
                let signed = |bytes: &[u8]| value(bytes) << unused >> unused;
                let values: Vec<i64> = split_off(bytes, count, width)?.chunks_exact(width).map(signed).collect();
                integers(values.iter().copied(), data_type)
            }
            Self::Text => {
                // A dictionary outlives its page, which may be a slice of a whole chunk.
                let mut page = TextPage::new(Bytes::copy_from_slice(bytes));
                let texts = page.read(count)?;
                bytes.advance(page.at);
                plain(texts)
            }
        }
    }
}

/// Takes `count` times `width` bytes from the start of `bytes`.
pub(super) fn split_off(bytes: &mut Bytes, count: usize, width: usize) -> ParquetResult<Bytes> {
    let length = count.checked_mul(width).filter(|length| *length <= bytes.len());
    Ok(bytes.split_to(length.ok_or_else(|| damaged("ends early"))?))
}

fn numbers<T, const BYTES: usize>(bytes: &[u8], number: impl Fn([u8; BYTES]) -> T) -> Vec<T> {
    bytes.as_chunks().0.iter().map(|bytes| number(*bytes)).collect()
}

fn integers(values: impl ExactSizeIterator<Item = i64> + Clone, data_type: &DataType) -> ParquetResult<CompactArray> {
    if let DataType::Timestamp(..) = data_type {
        let data = arrow::array::ArrayData::from(Int64Array::from(values.collect::<Vec<_>>()));
        return Ok(CompactArray::Plain(make_array(data.into_builder().data_type(data_type.clone()).build()?)));
    }
    let excess = vectorized(
        #[inline(always)]
        || values.clone().fold(0, |bits, value| bits | (value as u64).wrapping_add(1 << 31)),
    ) >> 32;
    if excess == 0 {
        let narrow = collect_vectorized(values.map(|value| value as i32));
        return Ok(CompactArray::Narrow(Arc::new(Int32Array::from(narrow)), data_type.clone()));
    }
    let values = Arc::new(Int64Array::from(values.collect::<Vec<_>>()));
    Ok(match data_type {
        DataType::Int64 => CompactArray::Plain(values),
        _ => CompactArray::Narrow(values, data_type.clone()),
    })
}

/// Texts that each follow their length. Their views refer to the page.
pub(super) struct TextPage {
    page: Buffer,
    /// Where the next length is.
    at: usize,
}

impl TextPage {
    pub(super) fn new(page: Bytes) -> Self {
        Self { page: page.into(), at: 0 }
    }

    pub(super) fn read(&mut self, count: usize) -> ParquetResult<ArrayRef> {
        // A page's header gives its size in 31 bits.
        let (page, mut at) = (&self.page[..self.page.len().min(i32::MAX as usize)], self.at);
        if count > page.len() / 4 {
            return Err(damaged("ends early"));
        }
        let mut spans = vec![0..0; count];
        for span in &mut spans {
            let Some((length, rest)) = page[at..].split_first_chunk() else { return Err(damaged("ends early")) };
            let (start, length) = (at + 4, u32::from_le_bytes(*length) as usize);
            if length > rest.len() {
                return Err(damaged("ends early"));
            }
            at = start + length;
            *span = start as u32..at as u32;
        }
        self.at = at;
        let invalid = |_| ParquetError::General("encountered non UTF-8 data".into());
        Ok(Arc::new(text_views(&self.page, &spans).map_err(invalid)?))
    }
}
