//! Partitions by one integer key, so that dense keys stay dense in each bucket.
//!
//! With `m · 2^s` buckets, a *block* is `2^s` consecutive keys. A hash of the block picks `2^s` of the buckets, and its
//! keys go one to each. So the keys of one bucket differ in `key >> s`. A join looks that up in an array, which is `2^s`
//! times smaller than one for the keys.

use std::sync::Arc;

use arrow::array::{Array, AsArray, RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::{DataType, Int32Type, Int64Type};
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{Result as DfResult, ScalarValue, internal_err};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, lit};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::exchange::ExchangeReadExec;

type Key = Arc<dyn PhysicalExpr>;

/// Partitions by the hash of an integer.
pub struct Integers {
    pub(super) key: Key,
    pub(super) buckets: u32,
}

impl Integers {
    pub(super) fn supports(key: &DataType) -> bool {
        matches!(key, DataType::Int32 | DataType::Int64)
    }

    pub(super) fn partition(&self, batch: &RecordBatch) -> DfResult<Vec<(usize, RecordBatch)>> {
        let keys = self.key.evaluate(batch)?.into_array(batch.num_rows())?;
        let bucket = |key: i64| bucket_of(key, self.buckets);
        let mut buckets: Vec<u32> = match (keys.as_primitive_opt::<Int64Type>(), keys.as_primitive_opt::<Int32Type>()) {
            (Some(keys), _) => keys.values().iter().map(|key| bucket(*key)).collect(),
            (_, Some(keys)) => keys.values().iter().map(|key| bucket(i64::from(*key))).collect(),
            _ => return internal_err!("an integer key has the type {}", keys.data_type()),
        };
        if let Some(nulls) = keys.nulls() {
            (!nulls.inner()).set_indices().for_each(|row| buckets[row] = 0);
        }
        // A counting sort: each bucket's place moves from its start to its end.
        let mut places = vec![0; self.buckets as usize];
        buckets.iter().for_each(|bucket| places[*bucket as usize] += 1);
        places.iter_mut().fold(0, |start, place: &mut usize| start + std::mem::replace(place, start));
        let mut rows = vec![0; buckets.len()];
        for (bucket, row) in buckets.into_iter().zip(0u32..) {
            let place = &mut places[bucket as usize];
            rows[*place] = row;
            *place += 1;
        }
        let (sorted, mut start) = (take_record_batch(batch, &UInt32Array::from(rows))?, 0);
        let pieces = places.into_iter().enumerate().filter_map(|(bucket, end)| {
            let start = std::mem::replace(&mut start, end);
            (end > start).then(|| (bucket, sorted.slice(start, end - start)))
        });
        Ok(pieces.collect())
    }
}

/// Returns the blocks of a join's keys, if they match exactly where the keys do: both sides are one bucket of them.
pub(in crate::operators) fn key_blocks(join: &HashJoinExec) -> Option<(Key, Key)> {
    let (PartitionMode::Partitioned, [(left, right)]) = (join.partition_mode(), join.on()) else { return None };
    blocks_of(left, join.left()).zip(blocks_of(right, join.right()))
}

fn blocks_of(key: &Key, side: &Arc<dyn ExecutionPlan>) -> Option<Key> {
    let Partitioning::Hash(keys, buckets) = side.output_partitioning() else { return None };
    let key_type = key.data_type(&side.schema()).ok().filter(Integers::supports)?;
    let mixes_buckets = |node: &Arc<dyn ExecutionPlan>| match node.downcast_ref::<ExchangeReadExec>() {
        Some(reader) => Ok(reader.reads_several_buckets()),
        None => Ok(node.children().is_empty() || node.is::<RepartitionExec>()),
    };
    if !matches!(&keys[..], [only] if only == key) || side.exists(mixes_buckets).ok()? {
        return None;
    }
    let shift = ScalarValue::from(buckets.trailing_zeros()).cast_to(&key_type).ok()?;
    Some(Arc::new(BinaryExpr::new(Arc::clone(key), Operator::BitwiseShiftRight, lit(shift))))
}

#[inline]
fn bucket_of(key: i64, buckets: u32) -> u32 {
    let shift = buckets.trailing_zeros();
    let hash = (key >> shift).cast_unsigned().wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0x94D0_49BB_1331_11EB);
    // The hash picks the bucket of the block's first key.
    let picked = (((hash >> 32) * u64::from(buckets)) >> 32) as u32;
    picked ^ (key as u32 & ((1 << shift) - 1))
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use arrow::array::{ArrayRef, BooleanArray, Int64Array};
    use arrow::compute::{cast, nullif};
    use datafusion::physical_expr::expressions::Column;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keys_with_any_stride_fill_the_buckets_evenly() {
        for (buckets, stride) in
            [4, 12, 64].into_iter().flat_map(|it| [1, 4, 12, 1000, 1 << 32, -64].map(|by| (it, by)))
        {
            let mut counts = vec![0; buckets as usize];
            (0..i64::from(buckets) * 500).for_each(|at| counts[bucket_of(at * stride, buckets) as usize] += 1);
            assert!(counts.iter().all(|count| (380..620).contains(count)), "{stride}: {counts:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn equal_keys_meet_in_order_and_no_two_of_a_block_do(
            rows in prop::collection::vec((prop_oneof![-40..40i64, any::<i64>()], any::<bool>()), 0..200),
            buckets in prop::sample::select(vec![1u32, 3, 4, 12, 4096]),
            key_type in prop::sample::select(vec![DataType::Int32, DataType::Int64]),
        ) {
            let (keys, is_null): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
            let places: ArrayRef = Arc::new(Int64Array::from_iter_values(0..keys.len() as i64));
            let keys = nullif(&cast(&Int64Array::from(keys), &key_type).unwrap(), &BooleanArray::from(is_null)).unwrap();
            let batch = RecordBatch::try_from_iter([("key", keys), ("place", places)]).unwrap();
            let (mut bucket_by_key, mut seen) = (HashMap::new(), Vec::new());
            for (bucket, piece) in (Integers { key: Arc::new(Column::new("key", 0)), buckets }).partition(&batch).unwrap() {
                let (keys, mut key_by_block) = (cast(piece.column(0), &DataType::Int64).unwrap(), HashMap::new());
                for key in keys.as_primitive::<Int64Type>() {
                    prop_assert_eq!(*bucket_by_key.entry(key).or_insert(bucket), bucket);
                    let block = key.map(|key| key >> buckets.trailing_zeros());
                    prop_assert_eq!(*key_by_block.entry(block).or_insert(key), key);
                }
                let places = piece.column(1).as_primitive::<Int64Type>().values();
                prop_assert!(places.is_sorted());
                seen.extend_from_slice(places);
            }
            seen.sort_unstable();
            prop_assert_eq!(seen, (0..batch.num_rows() as i64).collect::<Vec<_>>());
        }
    }
}
