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

/// The rows that are being written.
struct Block {
    /// The number of the first row in its batch.
    first: usize,
    bytes: Vec<u8>,
    /// Where each row ends so far, but for `fixed_bytes`.
    ends: Vec<u32>,
    /// The bytes of the values so far that are equally long in all rows.
    fixed_bytes: usize,
}

/// Appends a column's values to the rows of a block.
type ColumnWriter<'a> = Box<dyn Fn(&mut Block) + 'a>;

/// Returns the sum of the rows' hashes, or `None` if a column has another type or a row may be too wide.
pub(super) fn sum_hashes(columns: &[ArrayRef], rows: usize) -> Option<u128> {
    let (widths, writers): (Vec<usize>, Vec<ColumnWriter>) = columns.iter().map(writer).collect::<Option<_>>()?;
    let width = Some(widths.iter().sum()).filter(|width: &usize| *width <= ROW_BYTES_MAX)?;
    let mut block = Block { first: 0, bytes: vec![0; width * rows.min(BLOCK_ROWS)], ends: Vec::new(), fixed_bytes: 0 };
    let mut sum = 0u128;
    for first in (0..rows).step_by(BLOCK_ROWS) {
        (block.first, block.fixed_bytes) = (first, 0);
        block.ends.clear();
        block.ends.extend((0..BLOCK_ROWS.min(rows - first)).map(|row| (row * width) as u32));
        for write in &writers {
            write(&mut block);
        }
        for (row, end) in block.ends.iter().enumerate() {
            sum = sum.wrapping_add(xxh3_128(&block.bytes[row * width..*end as usize + block.fixed_bytes]));
        }
    }
    Some(sum)
}

impl Block {
    /// Appends `width` bytes to each row, which `write` makes of the row's value.
    #[inline]
    fn append<T>(&mut self, width: usize, values: impl Iterator<Item = T>, write: impl Fn(T, &mut [u8])) {
        let bytes = &mut self.bytes[self.fixed_bytes..];
        for (end, value) in self.ends.iter().zip(values) {
            write(value, &mut bytes[*end as usize..*end as usize + width]);
        }
        self.fixed_bytes += width;
    }

    /// Overwrites the last `width` bytes with zeros in the rows where the column is NULL.
    fn zero_nulls(&mut self, width: usize, column: &ArrayRef) {
        let Some(nulls) = column.nulls().filter(|nulls| nulls.null_count() > 0) else { return };
        for (_, end) in (self.first..).zip(&self.ends).filter(|(row, _)| nulls.is_null(*row)) {
            self.bytes[*end as usize + self.fixed_bytes - width..][..width].fill(0);
        }
    }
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
        DataType::Boolean => booleans(column),
        DataType::Utf8 => texts(column.as_string()),
        _ => return None,
    })
}

/// A value is a one and its bytes. A NULL is as many zeros.
fn numbers<'a, T: ArrowNativeType, const N: usize>(
    column: &'a ArrayRef,
    encode: impl Fn(T) -> [u8; N] + 'a,
) -> (usize, ColumnWriter<'a>) {
    let data = column.to_data();
    let values = arrow::buffer::ScalarBuffer::<T>::new(data.buffers()[0].clone(), data.offset(), data.len());
    let write = move |block: &mut Block| {
        block.append(1 + N, values[block.first..].iter(), |value, place| {
            place[0] = 1;
            place[1..].copy_from_slice(&encode(*value));
        });
        block.zero_nulls(1 + N, column);
    };
    (1 + N, Box::new(write))
}

fn booleans(column: &ArrayRef) -> (usize, ColumnWriter<'_>) {
    let values = column.as_boolean().values();
    let write = move |block: &mut Block| {
        block.append(2, block.first..values.len(), |row, place| place.copy_from_slice(&[1, values.value(row).into()]));
        block.zero_nulls(2, column);
    };
    (2, Box::new(write))
}

fn texts(column: &StringArray) -> (usize, ColumnWriter<'_>) {
    let (offsets, letters, nulls) = (column.value_offsets(), column.value_data(), column.nulls());
    let lengths = offsets.iter().zip(&offsets[1..]).map(|(start, end)| end - start);
    let (shortest, longest) = lengths.fold((i32::MAX, 0), |(min, max), length| (min.min(length), max.max(length)));
    let (shortest, longest) = (shortest.as_usize(), longest.as_usize());
    match (column.null_count(), shortest.div_ceil(SHORT_PIECE), longest.div_ceil(SHORT_PIECE)) {
        (0, 1, 1) => return even_texts::<1>(column),
        (0, 2, 2) => return even_texts::<2>(column),
        (0, 3, 3) => return even_texts::<3>(column),
        (0, 4, 4) => return even_texts::<4>(column),
        _ => {}
    }
    let short_pieces = longest.min(LONG_PIECE).div_ceil(SHORT_PIECE);
    let long_pieces = longest.saturating_sub(LONG_PIECE).div_ceil(LONG_PIECE);
    let write = move |block: &mut Block| {
        let bytes = &mut block.bytes[block.fixed_bytes..];
        for ((row, end), span) in (block.first..).zip(&mut block.ends).zip(offsets[block.first..].windows(2)) {
            if nulls.is_some_and(|nulls| nulls.is_null(row)) {
                bytes[*end as usize] = 0;
                *end += 1;
            } else {
                let (letters, length) = (&letters[span[0].as_usize()..], (span[1] - span[0]).as_usize());
                *end = write_text(letters, length, bytes, *end as usize) as u32;
            }
        }
    };
    (1 + short_pieces * (SHORT_PIECE + 1) + long_pieces * (LONG_PIECE + 1), Box::new(write))
}

/// For texts without NULLs that all have the same number of short pieces, as keys and codes do.
fn even_texts<const PIECES: usize>(column: &StringArray) -> (usize, ColumnWriter<'_>) {
    let (offsets, letters) = (column.value_offsets(), column.value_data());
    let width = || 1 + PIECES * (SHORT_PIECE + 1);
    let write = move |block: &mut Block| {
        block.append(width(), offsets[block.first..].windows(2), |span, place| {
            let (start, length) = (span[0] as u32 as usize, (span[1] - span[0]).as_usize());
            let Some(text) = letters.get(start..start + PIECES * SHORT_PIECE) else {
                write_text(&letters[start..], length, place, 0);
                return;
            };
            place[0] = 2;
            let (pieces, places) = (text.as_chunks().0, place[1..].as_chunks_mut::<{ SHORT_PIECE + 1 }>().0);
            for at in 0..PIECES {
                let is_last = at + 1 == PIECES;
                let taken = if is_last { length - at * SHORT_PIECE } else { SHORT_PIECE };
                places[at][..SHORT_PIECE].copy_from_slice(&first_bytes(pieces[at], taken).to_le_bytes());
                places[at][SHORT_PIECE] = if is_last { taken as u8 } else { MORE_PIECES };
            }
        });
    };
    (width(), Box::new(write))
}

/// Zeroes all but the first `count` bytes, of which there is at least one.
#[inline]
fn first_bytes(piece: [u8; SHORT_PIECE], count: usize) -> u64 {
    u64::from_le_bytes(piece) & u64::MAX >> (8 * (SHORT_PIECE - count))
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
            Some(piece) => first_bytes(*piece, taken),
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
        for before in [0, 8, 16, 24, 32] {
            let text = |row| random(row).to_string().repeat(4)[..before + 1 + (row * 7) % SHORT_PIECE].to_owned();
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
