//! A stable sort of rows in memory.
//!
//! Keys of numbers and short texts are packed into integers. Other keys are encoded as comparable bytes.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use arrow::compute::interleave;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result as DfResult;
use datafusion::execution::memory_pool::MemoryReservation;
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_expr::expressions::Column;
use futures::stream::{self, StreamExt};
use shoal_arrow::batches::BatchStream;
use shoal_arrow::kernels::ColumnGatherer;

use super::packed::PackedKeys;
use crate::exchange::{compact, row_bytes, value_bytes};
use crate::operators::key_prefix::{KeyPrefix, PREFIX_BYTES};
use crate::operators::key_words::value_words;

/// The memory that sorting needs for each row, besides its values.
pub const SORTED_ROW_BYTES: usize = size_of::<SortEntry>();

/// A row's key prefix and position. Entries with equal prefixes compare in input order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SortEntry {
    prefix: KeyPrefix,
    batch: u32,
    row: u32,
}

/// Collects rows, and returns them in key order.
pub(super) struct SortBuffer {
    schema: SchemaRef,
    ordering: LexOrdering,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    /// The keys of each batch.
    keys: Vec<Vec<ArrayRef>>,
    /// The number of words in each key, while all keys can be packed.
    words: Option<Vec<usize>>,
    /// An entry for each row, once keys cannot be packed.
    entries: Vec<SortEntry>,
    rows: usize,
    row_bytes: usize,
    encoded_key_bytes: usize,
    has_long_keys: bool,
}

impl SortBuffer {
    pub(super) fn new(schema: &SchemaRef, ordering: &LexOrdering) -> DfResult<Self> {
        Ok(Self {
            schema: Arc::clone(schema),
            ordering: ordering.clone(),
            converter: RowConverter::new(sort_fields(ordering, schema)?)?,
            batches: Vec::new(),
            keys: Vec::new(),
            words: Some(vec![0; ordering.len()]),
            entries: Vec::new(),
            rows: 0,
            row_bytes: 0,
            encoded_key_bytes: 0,
            has_long_keys: false,
        })
    }

    /// Returns the memory held, measured by values alone. Sorting takes up to as much again.
    pub(super) fn bytes(&self) -> usize {
        (self.row_bytes + self.rows * SORTED_ROW_BYTES).max(self.encoded_key_bytes)
    }

    pub(super) fn push(&mut self, batch: RecordBatch) -> DfResult<()> {
        let bytes = row_bytes(&batch);
        let batch = if batch.get_array_memory_size() > 2 * bytes { compact(&batch)? } else { batch };
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.schema), batch.columns().to_vec(), &options)?;
        self.row_bytes += bytes;
        let mut keys = Vec::with_capacity(self.ordering.len());
        for key in &self.ordering {
            let values = key.expr.evaluate(&batch)?.into_array(batch.num_rows())?;
            if key.expr.downcast_ref::<Column>().is_none() {
                self.row_bytes += value_bytes(&values);
            }
            keys.push(values);
        }
        let unencoded = if self.words.is_some() { 0 } else { self.keys.len() };
        self.words = self.words.take().and_then(|words| {
            words.into_iter().zip(&keys).map(|(words, values)| Some(words.max(value_words(values)?))).collect()
        });
        self.rows += batch.num_rows();
        self.batches.push(batch);
        self.keys.push(keys);
        if self.words.is_none() {
            (unencoded..self.keys.len()).try_for_each(|batch| self.add_entries(batch))?;
        }
        Ok(())
    }

    fn add_entries(&mut self, batch: usize) -> DfResult<()> {
        for (key, row) in self.converter.convert_columns(&self.keys[batch])?.iter().zip(0..) {
            self.encoded_key_bytes += key.data().len();
            self.has_long_keys |= key.data().len() > PREFIX_BYTES;
            // Each batch takes memory, so there are far fewer than u32::MAX.
            self.entries.push(SortEntry { prefix: KeyPrefix::of(key), batch: batch as u32, row });
        }
        Ok(())
    }

    /// Sorts the rows, and returns them in batches of `batch_rows`.
    pub(super) fn sort_rows(mut self, batch_rows: usize, memory: &MemoryReservation) -> DfResult<BatchStream> {
        let positions = match self.words.take() {
            Some(words) => {
                PackedKeys::new(&self.keys, self.ordering.iter().map(|key| key.options).zip(words)).sort_rows()
            }
            None => self.sort_entries(memory)?,
        };
        let Self { schema, batches, .. } = self;
        let gatherers: Vec<_> =
            (0..schema.fields().len()).map(|at| ColumnGatherer::new(&arrays_of(&batches, at))).collect();
        let sorted = (0..positions.len()).step_by(batch_rows).map(move |first| {
            let (positions, mut pairs) = (&positions[first..positions.len().min(first + batch_rows)], None);
            let as_pairs = || positions.iter().map(|it| ((it >> 32) as usize, *it as u32 as usize)).collect::<Vec<_>>();
            let columns = gatherers.iter().enumerate().map(|(at, gatherer)| match gatherer {
                Some(gatherer) => gatherer.gather(positions),
                None => interleave(&arrays_of(&batches, at), pairs.get_or_insert_with(as_pairs)),
            });
            let options = RecordBatchOptions::new().with_row_count(Some(positions.len()));
            Ok(RecordBatch::try_new_with_options(Arc::clone(&schema), columns.collect::<Result<_, _>>()?, &options)?)
        });
        Ok(stream::iter(sorted).boxed())
    }

    /// Returns the rows in key order, in the form of [`PackedKeys::sort_rows`].
    fn sort_entries(&mut self, memory: &MemoryReservation) -> DfResult<Vec<u64>> {
        self.entries.sort_unstable();
        if self.has_long_keys && self.entries.windows(2).any(|pair| pair[0].prefix == pair[1].prefix) {
            memory.grow(self.encoded_key_bytes);
            self.break_ties()?;
            memory.shrink(self.encoded_key_bytes);
        }
        Ok(self.entries.iter().map(|entry| u64::from(entry.batch) << 32 | u64::from(entry.row)).collect())
    }

    /// Sorts rows with equal prefixes by their full keys.
    fn break_ties(&mut self) -> DfResult<()> {
        let keys = self.keys.iter().map(|keys| self.converter.convert_columns(keys));
        let keys = keys.collect::<Result<Vec<Rows>, _>>()?;
        for tied in self.entries.chunk_by_mut(|one, other| one.prefix == other.prefix) {
            tied.sort_by_key(|entry| keys[entry.batch as usize].row(entry.row as usize));
        }
        Ok(())
    }
}

fn arrays_of(batches: &[RecordBatch], column: usize) -> Vec<&dyn Array> {
    batches.iter().map(|batch| batch.column(column).as_ref()).collect()
}

/// Returns the fields that encode an ordering's keys as comparable bytes.
pub(in crate::operators) fn sort_fields(ordering: &LexOrdering, schema: &Schema) -> DfResult<Vec<SortField>> {
    ordering.iter().map(|key| Ok(SortField::new_with_options(key.expr.data_type(schema)?, key.options))).collect()
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, Int64Array, StringViewArray, UInt32Array};
    use arrow::compute::{SortOptions, cast};
    use arrow::datatypes::{DataType, Float32Type, Float64Type, UInt32Type};
    use datafusion::execution::memory_pool::{MemoryConsumer, MemoryPool, UnboundedMemoryPool};
    use datafusion::physical_expr::PhysicalSortExpr;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    type Key = (Option<String>, Option<i64>);

    /// Returns the input positions of the keys in sorted order: ascending with NULL first, or the reverse.
    fn sort_rows(keys: &[Key], descending: bool, batch_rows: usize) -> Vec<u32> {
        let columns: [(&str, ArrayRef, bool); 3] = [
            ("text", Arc::new(keys.iter().map(|key| key.0.clone()).collect::<StringViewArray>()), true),
            ("number", Arc::new(keys.iter().map(|key| key.1).collect::<Int64Array>()), true),
            ("place", Arc::new(UInt32Array::from_iter_values(0..keys.len() as u32)), false),
        ];
        let all = RecordBatch::try_from_iter_with_nullable(columns).unwrap();
        let options = SortOptions { descending, nulls_first: !descending };
        let key = |name, at| PhysicalSortExpr::new(Arc::new(Column::new(name, at)), options);
        let ordering = LexOrdering::new([key("text", 0), key("number", 1)]).unwrap();
        let mut buffer = SortBuffer::new(&all.schema(), &ordering).unwrap();
        for first in (0..keys.len()).step_by(batch_rows) {
            buffer.push(all.slice(first, batch_rows.min(keys.len() - first))).unwrap();
        }
        sorted_places(buffer, batch_rows)
    }

    /// Sorts, and returns the last column.
    fn sorted_places(buffer: SortBuffer, batch_rows: usize) -> Vec<u32> {
        let pool: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        let batches = buffer.sort_rows(batch_rows, &MemoryConsumer::new("sort").register(&pool)).unwrap();
        let places =
            |batch: RecordBatch| batch.columns().last().unwrap().as_primitive::<UInt32Type>().values().to_vec();
        futures::executor::block_on_stream(batches).flat_map(|batch| places(batch.unwrap())).collect()
    }

    /// Makes a column of a type from numbers. A float has the bits of its number.
    fn column_of(numbers: &Int64Array, of: &DataType) -> ArrayRef {
        let text = |number: i64| format!("{}{}", "\0".repeat(number.rem_euclid(14) as usize), number / 14);
        let values: ArrayRef = match of {
            DataType::Float32 => Arc::new(numbers.unary::<_, Float32Type>(|bits| f32::from_bits(bits as u32))),
            DataType::Float64 => Arc::new(numbers.unary::<_, Float64Type>(|bits| f64::from_bits(bits as u64))),
            DataType::Utf8 | DataType::Utf8View | DataType::BinaryView => {
                Arc::new(numbers.iter().map(|number| number.map(text)).collect::<StringViewArray>())
            }
            _ => Arc::new(numbers.clone()),
        };
        cast(&values, of).unwrap()
    }

    fn numbers() -> impl Strategy<Value = Vec<Option<i64>>> {
        let extreme = prop::sample::select(vec![i64::MIN, -1, 0, 1 << 40, i64::MAX]);
        let shapes = [(-2..2_i64).boxed(), (-300..300_i64).boxed(), any::<i64>().boxed(), extreme.boxed()];
        (0..shapes.len(), any::<bool>()).prop_flat_map(move |(shape, has_nulls)| match has_nulls {
            true => prop::collection::vec(prop::option::of(shapes[shape].clone()), 60).boxed(),
            false => prop::collection::vec(shapes[shape].clone().prop_map(Some), 60).boxed(),
        })
    }

    fn key_types() -> impl Strategy<Value = DataType> {
        use DataType::*;
        let integers = [Boolean, Int8, Int16, Int32, Int64, UInt8, UInt16, UInt32, UInt64];
        let others = [Float32, Float64, Decimal128(30, 1), Date64, Utf8, Utf8View, BinaryView];
        prop::sample::select([&integers[..], &others].concat())
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn packed_keys_are_sorted_stably_in_the_order_of_arrow(
            keys in prop::collection::vec((numbers(), key_types(), any::<bool>(), any::<bool>()), 1..5),
            batch_rows in 1..70_usize,
        ) {
            let (mut columns, mut ordering) = (Vec::new(), Vec::new());
            for (at, (numbers, of, descending, nulls_first)) in keys.into_iter().enumerate() {
                columns.push(column_of(&numbers.into(), &of));
                ordering.push(PhysicalSortExpr::new(Arc::new(Column::new("", at)), SortOptions { descending, nulls_first }));
            }
            let places: ArrayRef = Arc::new(UInt32Array::from_iter_values(0..60));
            let all = columns.iter().chain([&places]).map(|column| ("", Arc::clone(column), true));
            let all = RecordBatch::try_from_iter_with_nullable(all).unwrap();
            let mut buffer = SortBuffer::new(&all.schema(), &LexOrdering::new(ordering).unwrap()).unwrap();
            let encoded = buffer.converter.convert_columns(&columns).unwrap();
            let mut expected: Vec<u32> = (0..60).collect();
            expected.sort_by_key(|row| encoded.row(*row as usize));
            for first in (0..60).step_by(batch_rows) {
                buffer.push(all.slice(first, batch_rows.min(60 - first))).unwrap();
            }
            prop_assert_eq!(sorted_places(buffer, batch_rows), expected);
        }

        #[test]
        fn keys_around_the_length_of_a_prefix_are_sorted_stably(
            keys in prop::collection::vec(
                (prop::option::of("(a{6}){0,6}[\\x00aé]{0,3}"), prop::option::of(-2..2_i64)),
                0..80,
            ),
            descending: bool,
            batch_rows in 1..40_usize,
        ) {
            let mut expected: Vec<u32> = (0..keys.len() as u32).collect();
            expected.sort_by(|one, other| {
                let order = keys[*one as usize].cmp(&keys[*other as usize]);
                if descending { order.reverse() } else { order }
            });
            prop_assert_eq!(sort_rows(&keys, descending, batch_rows), expected);
        }
    }
}
