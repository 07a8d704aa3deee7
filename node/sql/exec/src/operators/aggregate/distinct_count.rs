//! Computes `count(DISTINCT x)` from one table of the pairs of a group and a value.
//!
//! The partial state is DataFusion's: a list of values for each group. It may have duplicates.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array, ListArray, UInt32Array, new_empty_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{concat, filter, is_not_null, take};
use arrow::datatypes::{DataType, FieldRef, UInt32Type};
use datafusion::common::{DataFusionError, Result as DfResult, exec_datafusion_err};
use datafusion::functions_aggregate::count::Count;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use shoal_arrow::batches::BATCH_ROWS;

use super::group_keys::{GroupKeys, KeyLookup};
use super::key_column::stored_type;

/// The hash index has room for no more pairs.
const PAIRS_MAX: usize = 1 << 31;

/// With more pairs of integers outside a bitmap, DataFusion's accumulator is faster: its set holds the pairs
/// themselves.
const HASHED_INTEGERS_MAX: usize = 1 << 17;

pub(super) struct DistinctCount {
    item: FieldRef,
    pairs: GroupKeys,
    counts: Vec<i64>,
    /// DataFusion's accumulator, if it has one for groups of this type.
    plain: Option<Box<dyn GroupsAccumulator>>,
    is_handed_over: bool,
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
                let plain =
                    call.groups_accumulator_supported().then(|| call.create_groups_accumulator()).transpose()?;
                Ok(Some(Self { plain, ..Self::new(item)? }))
            }
            _ => Ok(None),
        }
    }

    pub(super) fn new(item: &FieldRef) -> DfResult<Self> {
        let pairs = GroupKeys::new(vec![DataType::UInt32, item.data_type().clone()], KeyLookup::NewKeys)?;
        Ok(Self { item: Arc::clone(item), pairs, counts: Vec::new(), plain: None, is_handed_over: false })
    }

    pub(super) fn item(&self) -> &FieldRef {
        &self.item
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
        if self.plain.is_some() && self.pairs.len() > HASHED_INTEGERS_MAX && !self.pairs.has_bitmap() {
            self.hand_over()?;
        }
        Ok(())
    }

    fn hand_over(&mut self) -> DfResult<()> {
        let groups: Vec<usize> = (0..self.counts.len()).collect();
        let states = self.state(EmitTo::All)?;
        self.is_handed_over = true;
        self.successor().map_or(Ok(()), |plain| plain.merge_batch(&states, &groups, groups.len()))
    }

    /// Returns DataFusion's accumulator once it has all pairs.
    fn successor(&mut self) -> Option<&mut Box<dyn GroupsAccumulator>> {
        self.plain.as_mut().filter(|_| self.is_handed_over)
    }

    fn lists(&self, lengths: impl Iterator<Item = usize>, values: ArrayRef) -> DfResult<Vec<ArrayRef>> {
        let offsets = OffsetBuffer::try_from_lengths(lengths).map_err(|_| too_many())?;
        Ok(vec![Arc::new(ListArray::try_new(Arc::clone(&self.item), offsets, values, None)?)])
    }

    /// Removes the first groups, and returns their states. A merge of sorted groups leaves few others.
    fn take_first(&mut self, groups: usize) -> DfResult<ArrayRef> {
        let all = self.state(EmitTo::All)?.swap_remove(0);
        let others: Vec<usize> = (0..all.len() - groups).collect();
        self.merge_batch(&[all.slice(groups, others.len())], &others, others.len())?;
        Ok(all.slice(0, groups))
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
        if let Some(plain) = self.successor() {
            return plain.update_batch(values, groups, None, total);
        }
        self.counts.resize(total, 0);
        self.add(narrow(groups), &values[0])
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        if let Some(plain) = self.successor() {
            return plain.merge_batch(states, groups, total);
        }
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
        if let Some(plain) = self.successor() {
            return plain.evaluate(emit_to);
        }
        if let EmitTo::First(groups) = emit_to {
            let counts = Int64Array::from(self.counts[..groups].to_vec());
            return self.take_first(groups).map(|_| Arc::new(counts) as ArrayRef);
        }
        drop(self.pairs.take()?);
        Ok(Arc::new(Int64Array::from(std::mem::take(&mut self.counts))))
    }

    /// Sorts the values by group, with a counting sort.
    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        if let Some(plain) = self.successor() {
            return plain.state(emit_to);
        }
        if let EmitTo::First(groups) = emit_to {
            return Ok(vec![self.take_first(groups)?]);
        }
        let counts = std::mem::take(&mut self.counts);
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
        let plain = self.plain.as_ref().map_or(0, |plain| plain.size());
        plain + self.pairs.bytes() + self.counts.capacity() * size_of::<i64>()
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
