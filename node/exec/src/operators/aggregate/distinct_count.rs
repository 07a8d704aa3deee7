//! Computes `count(DISTINCT x)` from one table of the pairs of a group and a value.
//!
//! The partial state is DataFusion's: a list of values for each group. It may have duplicates.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, UInt32Array, new_empty_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{concat, filter, is_not_null, take};
use arrow::datatypes::{DataType, FieldRef, UInt32Type};
use datafusion::common::{DataFusionError, Result as DfResult, exec_datafusion_err, internal_err};
use datafusion::functions_aggregate::count::Count;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use shoal_arrow::batches::BATCH_ROWS;

use super::group_keys::{GroupKeys, Lookup};
use super::key_column::stored_type;

/// The hash index has room for no more pairs.
const PAIRS_MAX: usize = 1 << 31;

pub(super) struct DistinctCount {
    item: FieldRef,
    pairs: GroupKeys,
    counts: Vec<i64>,
}

impl DistinctCount {
    /// Returns an accumulator if the call counts the distinct values of a type that can be a key.
    pub(super) fn of(call: &AggregateFunctionExpr) -> DfResult<Option<Self>> {
        if !call.is_distinct() || call.fun().inner().downcast_ref::<Count>().is_none() || call.expressions().len() != 1
        {
            return Ok(None);
        }
        match call.state_fields()?.first().map(|state| state.data_type()) {
            Some(DataType::List(item)) if stored_type(item.data_type()).is_some() => {
                let pairs = GroupKeys::new(vec![DataType::UInt32, item.data_type().clone()], Lookup::NewKeys)?;
                Ok(Some(Self { item: Arc::clone(item), pairs, counts: Vec::new() }))
            }
            _ => Ok(None),
        }
    }

    fn add(&mut self, groups: UInt32Array, values: &ArrayRef) -> DfResult<()> {
        let [groups, values] = without_nulls(groups, values)?;
        for start in (0..values.len()).step_by(BATCH_ROWS) {
            let rows = BATCH_ROWS.min(values.len() - start);
            if self.pairs.len() + rows > PAIRS_MAX {
                return Err(too_many());
            }
            let new_rows = self.pairs.assign(&[groups.slice(start, rows), values.slice(start, rows)])?;
            let groups = &groups.as_primitive::<UInt32Type>().values()[start..];
            new_rows.values().iter().for_each(|row| self.counts[groups[*row as usize] as usize] += 1);
        }
        Ok(())
    }

    fn lists(&self, lengths: impl Iterator<Item = usize>, values: ArrayRef) -> DfResult<Vec<ArrayRef>> {
        let offsets = OffsetBuffer::try_from_lengths(lengths).map_err(|_| too_many())?;
        Ok(vec![Arc::new(ListArray::try_new(Arc::clone(&self.item), offsets, values, None)?)])
    }

    fn take_counts(&mut self, emit_to: EmitTo) -> DfResult<Vec<i64>> {
        match emit_to {
            EmitTo::All => Ok(std::mem::take(&mut self.counts)),
            EmitTo::First(_) => internal_err!("a hash aggregate emits all groups at once"),
        }
    }
}

impl GroupsAccumulator for DistinctCount {
    /// The hash aggregate has removed the rows that fail a filter.
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        _: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.counts.resize(total, 0);
        self.add(narrow(groups), &values[0])
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.counts.resize(total, 0);
        // A NULL list may still span values.
        let [groups, lists] = without_nulls(narrow(groups), &states[0])?;
        let (groups, lists) = (groups.as_primitive::<UInt32Type>().values(), lists.as_list::<i32>());
        let mut of_values = Vec::new();
        for (length, group) in lists.offsets().lengths().zip(groups.iter()) {
            of_values.resize(of_values.len() + length, *group);
        }
        let values = lists.values().slice(lists.offsets()[0] as usize, of_values.len());
        self.add(of_values.into(), &values)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        drop(self.pairs.take()?);
        Ok(Arc::new(Int64Array::from(self.take_counts(emit_to)?)))
    }

    /// Sorts the values by group, with a counting sort.
    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        let counts = self.take_counts(emit_to)?;
        let start_of_next = |start: &mut usize, count: &i64| Some(std::mem::replace(start, *start + *count as usize));
        let mut places: Vec<usize> = counts.iter().scan(0, start_of_next).collect();
        let (mut order, mut chunks) = (vec![0_u32; self.pairs.len()], vec![new_empty_array(self.item.data_type())]);
        let mut numbers = 0_u32..;
        for pairs in self.pairs.take()? {
            let mut pairs = pairs?;
            for (group, pair) in pairs[0].as_primitive::<UInt32Type>().values().iter().zip(&mut numbers) {
                order[places[*group as usize]] = pair;
                places[*group as usize] += 1;
            }
            chunks.extend(pairs.pop());
        }
        let values = concat(&chunks.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
        drop(chunks);
        self.lists(counts.iter().map(|count| *count as usize), take(&values, &UInt32Array::from(order), None)?)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        let mut counted = is_not_null(&values[0])?;
        if let Some(only) = only {
            counted = BooleanArray::new(counted.values() & only.values(), None);
        }
        self.lists(counted.values().iter().map(usize::from), filter(&values[0], &counted)?)
    }

    fn size(&self) -> usize {
        self.pairs.bytes() + self.counts.capacity() * size_of::<i64>()
    }
}

fn narrow(groups: &[usize]) -> UInt32Array {
    UInt32Array::from_iter_values(groups.iter().map(|group| *group as u32))
}

fn too_many() -> DataFusionError {
    exec_datafusion_err!("a task has too many distinct values")
}

fn without_nulls(groups: UInt32Array, values: &ArrayRef) -> DfResult<[ArrayRef; 2]> {
    if values.logical_null_count() == 0 {
        return Ok([Arc::new(groups), Arc::clone(values)]);
    }
    let is_valid = is_not_null(values)?;
    Ok([filter(&groups, &is_valid)?, filter(values, &is_valid)?])
}
