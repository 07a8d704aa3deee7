//! Hashes rows of numbers and texts, a block at a time.
//!
//! A row has the bytes of Arrow's row format. Arrow's converter writes a whole batch into new memory, which takes
//! three times as long as a block that stays in the processor's cache.

use arrow::array::{Array, ArrayRef, AsArray, StringArray};
use arrow::datatypes::{ArrowNativeType, DataType};
use xxhash_rust::xxh3::xxh3_128;

const BLOCK_ROWS: usize = 128;

/// Each row of a block has room for the longest one. Wider rows are left to Arrow.
const ROW_BYTES_MAX: usize = 4096;

/// A text begins with pieces of [`SHORT_PIECE`] bytes, and goes on with pieces of [`LONG_PIECE`] after that many.
const SHORT_PIECE: usize = 8;
const LONG_PIECE: usize = 32;

/// Follows each piece but the last, which is followed by its length.
const MORE_PIECES: u8 = 0xff;

/// Writes a column's values from a row on. It takes the block's bytes, and where each of its rows ends so far.
type ColumnWriter<'a> = Box<dyn Fn(usize, &mut [u8], &mut [usize]) + 'a>;

/// Returns the sum of the rows' hashes, or `None` if a column has another type or a row may be too wide.
pub(super) fn sum_hashes(columns: &[ArrayRef], rows: usize) -> Option<u128> {
    let (widths, writers): (Vec<usize>, Vec<ColumnWriter>) = columns.iter().map(writer).collect::<Option<_>>()?;
    let width = Some(widths.iter().sum()).filter(|width: &usize| *width <= ROW_BYTES_MAX)?;
    let (mut bytes, mut ends, mut sum) = (vec![0; width * rows.min(BLOCK_ROWS)], Vec::new(), 0u128);
    for first in (0..rows).step_by(BLOCK_ROWS) {
        ends.clear();
        ends.extend((0..BLOCK_ROWS.min(rows - first)).map(|row| row * width));
        for write in &writers {
            write(first, &mut bytes, &mut ends);
        }
        for (row, end) in ends.iter().enumerate() {
            sum = sum.wrapping_add(xxh3_128(&bytes[row * width..*end]));
        }
    }
    Some(sum)
}

/// Returns the most bytes that a value of the column takes, and its writer.
fn writer(column: &ArrayRef) -> Option<(usize, ColumnWriter<'_>)> {
    Some(match column.data_type() {
        DataType::Int16 => numbers(column, |value: i16| (value ^ i16::MIN).to_be_bytes()),
        DataType::Int32 | DataType::Date32 => numbers(column, |value: i32| (value ^ i32::MIN).to_be_bytes()),
        DataType::Int64 | DataType::Timestamp(..) => numbers(column, |value: i64| (value ^ i64::MIN).to_be_bytes()),
        DataType::Decimal128(..) => numbers(column, |value: i128| (value ^ i128::MIN).to_be_bytes()),
        DataType::UInt64 => numbers(column, u64::to_be_bytes),
        // All bits of a negative float are flipped, and the sign of any other.
        DataType::Float32 => numbers(column, |bits: i32| (bits ^ (bits >> 31 | i32::MIN)).to_be_bytes()),
        DataType::Float64 => numbers(column, |bits: i64| (bits ^ (bits >> 63 | i64::MIN)).to_be_bytes()),
        DataType::Boolean => {
            let values = column.as_boolean().values();
            fixed(column, move |row| [u8::from(values.value(row))])
        }
        DataType::Utf8 => texts(column.as_string()),
        _ => return None,
    })
}

fn numbers<'a, T: ArrowNativeType, const N: usize>(
    column: &'a ArrayRef,
    encode: impl Fn(T) -> [u8; N] + 'a,
) -> (usize, ColumnWriter<'a>) {
    let data = column.to_data();
    let values = arrow::buffer::ScalarBuffer::<T>::new(data.buffers()[0].clone(), data.offset(), data.len());
    fixed(column, move |row| encode(values[row]))
}

/// A value is a one and its bytes. A NULL is as many zeros.
fn fixed<'a, const N: usize>(column: &'a ArrayRef, value: impl Fn(usize) -> [u8; N] + 'a) -> (usize, ColumnWriter<'a>) {
    let write = move |first: usize, bytes: &mut [u8], ends: &mut [usize]| {
        for (row, end) in (first..).zip(ends.iter_mut()) {
            let place = &mut bytes[*end..][..=N];
            place[0] = 1;
            place[1..].copy_from_slice(&value(row));
            *end += 1 + N;
        }
        if let Some(nulls) = column.nulls() {
            for (_, end) in (first..).zip(ends.iter()).filter(|(row, _)| nulls.is_null(*row)) {
                bytes[end - 1 - N..*end].fill(0);
            }
        }
    };
    (1 + N, Box::new(write))
}

fn texts(column: &StringArray) -> (usize, ColumnWriter<'_>) {
    let (offsets, letters, nulls) = (column.value_offsets(), column.value_data(), column.nulls());
    let longest = offsets.iter().zip(&offsets[1..]).map(|(start, end)| end - start).max().unwrap_or(0).as_usize();
    let short_pieces = longest.min(LONG_PIECE).div_ceil(SHORT_PIECE);
    let long_pieces = longest.saturating_sub(LONG_PIECE).div_ceil(LONG_PIECE);
    let write = move |first: usize, bytes: &mut [u8], ends: &mut [usize]| {
        for ((row, end), span) in (first..).zip(ends.iter_mut()).zip(offsets[first..].windows(2)) {
            if nulls.is_some_and(|nulls| nulls.is_null(row)) {
                bytes[*end] = 0;
                *end += 1;
            } else {
                *end = write_text(&letters[span[0].as_usize()..], (span[1] - span[0]).as_usize(), bytes, *end);
            }
        }
    };
    (1 + short_pieces * (SHORT_PIECE + 1) + long_pieces * (LONG_PIECE + 1), Box::new(write))
}

/// Writes the first `length` of `letters` at `at`, in pieces that are filled up with zeros. Returns their end.
#[inline]
fn write_text(letters: &[u8], length: usize, bytes: &mut [u8], mut at: usize) -> usize {
    bytes[at] = 1 + u8::from(length > 0);
    at += 1;
    let mut done = 0;
    while done < length.min(LONG_PIECE) {
        let (place, taken) = (&mut bytes[at..][..=SHORT_PIECE], SHORT_PIECE.min(length - done));
        // Reading on into the next text and masking it is faster than a copy of variable length.
        let piece = match letters[done..].first_chunk() {
            Some(piece) => u64::from_le_bytes(*piece) & u64::MAX >> (8 * (SHORT_PIECE - taken)),
            None => letters[done..length].iter().rfold(0, |piece, letter| piece << 8 | u64::from(*letter)),
        };
        (done, at) = (done + taken, at + SHORT_PIECE + 1);
        place[..SHORT_PIECE].copy_from_slice(&piece.to_le_bytes());
        place[SHORT_PIECE] = if done < length { MORE_PIECES } else { taken as u8 };
    }
    while done < length {
        let (place, taken) = (&mut bytes[at..][..=LONG_PIECE], LONG_PIECE.min(length - done));
        place.fill(0);
        place[..taken].copy_from_slice(&letters[done..done + taken]);
        (done, at) = (done + taken, at + LONG_PIECE + 1);
        place[LONG_PIECE] = if done < length { MORE_PIECES } else { taken as u8 };
    }
    at
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{BooleanArray, make_array};
    use arrow::buffer::Buffer;
    use arrow::compute::nullif;
    use arrow::datatypes::TimeUnit;
    use arrow::row::{RowConverter, SortField};

    use super::*;

    const ROWS: usize = 300;

    fn random(seed: usize) -> u128 {
        xxh3_128(&seed.to_le_bytes())
    }

    /// A column of each type with arbitrary bits, and each once more with NULLs over some of them.
    fn columns() -> Vec<ArrayRef> {
        let bits: Vec<u128> = [0, u128::MAX, 1 << 127, 1 << 63].into_iter().chain((4..ROWS).map(random)).collect();
        let types = [
            DataType::Int16,
            DataType::Int32,
            DataType::Date32,
            DataType::Int64,
            DataType::Timestamp(TimeUnit::Microsecond, None),
            DataType::Decimal128(38, 2),
            DataType::UInt64,
            DataType::Float32,
            DataType::Float64,
            DataType::Boolean,
        ];
        let data = |data_type| arrow::array::ArrayData::builder(data_type).len(ROWS);
        let column = |data_type| data(data_type).add_buffer(Buffer::from_slice_ref(&bits)).build().unwrap();
        let mut columns: Vec<ArrayRef> = types.map(column).map(make_array).into();
        for longest in [0, 3, 8, 32, 33, 100] {
            let text = |row| random(row).to_string().repeat(4)[..(row * 7) % (longest + 1)].to_owned();
            columns.push(Arc::new(StringArray::from_iter_values((0..ROWS).map(text))));
        }
        let is_null: BooleanArray = (0..ROWS).map(|row| Some(random(row).is_multiple_of(3))).collect();
        let with_nulls: Vec<_> = columns.iter().map(|column| nullif(column, &is_null).unwrap()).collect();
        [columns, with_nulls].concat()
    }

    fn sum_by_arrow(columns: &[ArrayRef]) -> u128 {
        let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
        let rows = RowConverter::new(fields).unwrap().convert_columns(columns).unwrap();
        rows.iter().fold(0, |sum, row| sum.wrapping_add(xxh3_128(row.as_ref())))
    }

    #[test]
    fn rows_have_the_bytes_of_arrows_row_format() {
        for (first, rows) in [(0, ROWS), (5, 256), (ROWS - 1, 1), (7, 0)] {
            let all: Vec<_> = columns().iter().map(|column| column.slice(first, rows)).collect();
            for columns in all.chunks(1).chain([&all[..]]) {
                assert_eq!(sum_hashes(columns, rows), Some(sum_by_arrow(columns)), "{columns:?}");
            }
        }
    }

    #[test]
    fn one_long_text_does_not_widen_a_whole_block() {
        let texts: ArrayRef = Arc::new(StringArray::from(vec!["a".repeat(ROW_BYTES_MAX), "b".into()]));
        assert_eq!(sum_hashes(&[texts], 2), None);
    }
}
