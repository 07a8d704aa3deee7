//! Partitions a task's rows for the next stage, by hash or by range.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::{SortOptions, take_record_batch};
use arrow::row::{OwnedRow, RowConverter};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::physical_expr::{Partitioning, PhysicalExpr, RangePartitioning};
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::repartition::BatchPartitioner;
use shoal_arrow::error::external;

use super::key_words::{has_words, read_first_words};
use super::sort::sort_fields;
use crate::exchange::BucketWriter;

/// Assigns each row to a bucket.
pub enum Partitioner {
    Hash(BatchPartitioner, Vec<Arc<dyn PhysicalExpr>>),
    Ranges(BucketRanges),
}

impl Partitioner {
    /// Returns `None` for a partitioning that stages never use.
    pub fn new(partitioning: &Partitioning, input: &arrow::datatypes::Schema) -> DfResult<Option<Self>> {
        Ok(match partitioning {
            Partitioning::Hash(exprs, count) => Some(Self::Hash(
                BatchPartitioner::new_hash_partitioner(exprs.clone(), *count, Time::new())?,
                exprs.clone(),
            )),
            Partitioning::Range(ranges) => Some(Self::Ranges(BucketRanges::new(ranges, input)?)),
            Partitioning::RoundRobinBatch(_) | Partitioning::UnknownPartitioning(_) => None,
        })
    }

    /// Returns the partitioning keys.
    pub fn keys(&self) -> Vec<Arc<dyn PhysicalExpr>> {
        match self {
            Self::Hash(_, keys) | Self::Ranges(BucketRanges { keys, .. }) => keys.clone(),
        }
    }

    /// Writes each row of a batch to its bucket, counted from `first_bucket`.
    pub fn scatter(&mut self, batch: RecordBatch, first_bucket: usize, writer: &mut BucketWriter) -> DfResult<()> {
        let mut pieces = self.partition(batch)?.into_iter();
        pieces.try_for_each(|(bucket, rows)| writer.push(first_bucket + bucket, rows)).map_err(external)
    }

    /// Splits a batch by bucket, keeping the order of rows. Empty buckets are left out.
    fn partition(&mut self, batch: RecordBatch) -> DfResult<Vec<(usize, RecordBatch)>> {
        match self {
            Self::Hash(hash, _) => hash.partition_iter(batch)?.collect(),
            Self::Ranges(ranges) => ranges.partition(&batch),
        }
    }
}

/// Partitions by range. Bucket `n` gets the rows from the `n`th bound up to the next.
pub struct BucketRanges {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    converter: RowConverter,
    bounds: Vec<OwnedRow>,
    first_order: SortOptions,
    /// The first word of each bound. It decides for most rows, which then need not be encoded.
    words: Vec<u64>,
    rows: Vec<Vec<u32>>,
}

impl BucketRanges {
    fn new(ranges: &RangePartitioning, input: &arrow::datatypes::Schema) -> DfResult<Self> {
        let ordering = ranges.ordering();
        let (converter, first_order) = (RowConverter::new(sort_fields(ordering, input)?)?, ordering.first().options);
        let (mut bounds, mut words) = (Vec::new(), Vec::new());
        for point in ranges.split_points() {
            let columns = point.values().iter().map(ScalarValue::to_array).collect::<DfResult<Vec<ArrayRef>>>()?;
            bounds.push(converter.convert_columns(&columns)?.row(0).owned());
            words.extend(first_words(&columns[0], first_order));
        }
        let keys = ordering.iter().map(|key| Arc::clone(&key.expr)).collect();
        Ok(Self { keys, converter, rows: vec![Vec::new(); bounds.len() + 1], bounds, first_order, words })
    }

    /// Returns the bucket within whose bounds all of these first words lie, as those of sorted rows mostly do.
    fn only_bucket(&self, words: &[u64]) -> Option<usize> {
        let first = words.first()?;
        let bucket = self.words.partition_point(|bound| bound < first);
        let least = bucket.checked_sub(1).map_or(0, |before| self.words[before] + 1);
        let within = least..self.words.get(bucket).copied().unwrap_or(u64::MAX);
        words.iter().all(|word| within.contains(word)).then_some(bucket)
    }

    fn partition(&mut self, batch: &RecordBatch) -> DfResult<Vec<(usize, RecordBatch)>> {
        let columns = self.keys.iter().map(|key| key.evaluate(batch)?.into_array(batch.num_rows()));
        let (columns, mut encoded) = (columns.collect::<DfResult<Vec<_>>>()?, None);
        let words = first_words(&columns[0], self.first_order);
        if let Some(bucket) = self.only_bucket(&words) {
            return Ok(vec![(bucket, batch.clone())]);
        }
        for (word, row) in words.into_iter().zip(0u32..) {
            let mut bucket = self.words.partition_point(|bound| *bound < word);
            if self.words.get(bucket) == Some(&word) {
                let keys = match &encoded {
                    Some(keys) => keys,
                    None => encoded.insert(self.converter.convert_columns(&columns)?),
                };
                bucket += self.bounds[bucket..].partition_point(|bound| bound.row() <= keys.row(row as usize));
            }
            self.rows[bucket].push(row);
        }
        let filled = self.rows.iter_mut().enumerate().filter(|(_, rows)| !rows.is_empty());
        filled
            .map(|(bucket, rows)| Ok((bucket, take_record_batch(batch, &UInt32Array::from(std::mem::take(rows)))?)))
            .collect()
    }
}

/// Values of a type without words all tie.
fn first_words(values: &ArrayRef, order: SortOptions) -> Vec<u64> {
    let mut words = vec![0; values.len()];
    if has_words(values.data_type()) {
        read_first_words(values, order, &mut words);
    }
    words
}

#[cfg(test)]
mod tests {
    use arrow::array::{AsArray, Int64Array, StringViewArray};
    use arrow::compute::cast;
    use arrow::datatypes::{DataType, TimeUnit, UInt32Type};
    use datafusion::physical_expr::expressions::Column;

    use super::*;

    const ROWS: u32 = 16;

    /// Returns the bucket of each row among 13, as a hex digit.
    fn buckets(keys: &[ArrayRef]) -> String {
        let rows: ArrayRef = Arc::new(UInt32Array::from_iter_values(0..ROWS));
        let batch = RecordBatch::try_from_iter(keys.iter().chain([&rows]).map(|column| ("c", column.clone()))).unwrap();
        let columns = (0..keys.len()).map(|at| Arc::new(Column::new("c", at)) as Arc<dyn PhysicalExpr>).collect();
        let mut partitioner = Partitioner::new(&Partitioning::Hash(columns, 13), &batch.schema()).unwrap().unwrap();
        let mut digits = vec![String::new(); ROWS as usize];
        for (bucket, piece) in partitioner.partition(batch).unwrap() {
            for row in piece.column(keys.len()).as_primitive::<UInt32Type>().values() {
                digits[*row as usize] = format!("{bucket:x}");
            }
        }
        digits.concat()
    }

    #[test]
    fn a_batch_goes_to_one_range_whole_unless_a_row_reaches_a_bound() {
        let ranges = BucketRanges {
            keys: vec![],
            converter: RowConverter::new(vec![]).unwrap(),
            bounds: vec![],
            first_order: SortOptions::default(),
            words: vec![10, 20],
            rows: vec![],
        };
        for (words, bucket) in [
            ([0, 9], Some(0)),
            ([19, 11], Some(1)),
            ([21, 99], Some(2)),
            ([11, 10], None),
            ([10, 10], None),
            ([11, 20], None),
            ([9, 11], None),
        ] {
            assert_eq!(ranges.only_bucket(&words), bucket, "{words:?}");
        }
    }

    /// Peers that hashed a key differently would split its group, and miss its matches in a join.
    #[test]
    fn a_key_has_the_same_bucket_on_every_machine() {
        let numbers: Int64Array = (0..i64::from(ROWS)).map(|n| (n != 5).then_some(n * 1_000_003)).collect();
        for (data_type, expected) in [
            (DataType::Int32, "190200926a57a89b"),
            (DataType::Int64, "190200926a57a89b"),
            (DataType::Float64, "16a650811018b215"),
            (DataType::Decimal128(20, 2), "1c3520026c8b7572"),
            (DataType::Timestamp(TimeUnit::Microsecond, None), "190200926a57a89b"),
            (DataType::Utf8, "c4b4b00a04b51545"),
            (DataType::Utf8View, "19ac202c72226971"),
        ] {
            assert_eq!(buckets(&[cast(&numbers, &data_type).unwrap()]), expected, "{data_type}");
        }
        let texts = StringViewArray::from_iter_values((0..ROWS as usize).map(|n| "shoal ".repeat(n * n)));
        assert_eq!(buckets(&[Arc::new(texts.clone())]), "100a05753a14034c");
        assert_eq!(buckets(&[Arc::new(numbers), Arc::new(texts)]), "641955a9b5665272");
    }
}
