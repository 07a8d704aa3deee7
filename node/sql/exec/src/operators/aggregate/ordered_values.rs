//! Makes the lists of `array_agg` and `string_agg` with `ORDER BY`: it keeps the rows as they arrive, and sorts them once.
//!
//! The partial state is DataFusion's: a list of the values, and a list of structs with their order keys. Rows with equal
//! keys stay in the order of their arrival.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, ListArray, StructArray, UInt32Array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{filter, is_not_null, take};
use arrow::datatypes::{DataType, FieldRef, Fields};
use arrow::row::RowConverter;
use datafusion::common::{Result as DfResult, exec_datafusion_err, internal_err};
use datafusion::functions_aggregate::string_agg::StringAgg;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

use super::kept_rows::{KeptRows, order_converter, require_all};

pub(super) struct OrderedValues {
    ignores_nulls: bool,
    is_reversed: bool,
    /// The items of the two lists of a state.
    items: [FieldRef; 2],
    key_fields: Fields,
    converter: RowConverter,
    rows: KeptRows,
    group_of_row: Vec<u32>,
    groups: usize,
}

impl OrderedValues {
    /// Takes a call of one of these functions. Returns `None` if it has no order, or has `DISTINCT`.
    pub(super) fn of(call: &AggregateFunctionExpr) -> DfResult<Option<Self>> {
        let states = call.state_fields()?;
        let types: Vec<_> = states.iter().map(|field| field.data_type()).collect();
        let [DataType::List(value), DataType::List(keys)] = types[..] else { return Ok(None) };
        let DataType::Struct(key_fields) = keys.data_type() else { return Ok(None) };
        let types: Vec<_> = [value].into_iter().chain(key_fields).map(|field| field.data_type().clone()).collect();
        Ok(order_converter(call, &types)?.map(|converter| Self {
            ignores_nulls: call.ignore_nulls() || call.fun().inner().is::<StringAgg>(),
            is_reversed: call.is_reversed(),
            items: [Arc::clone(value), Arc::clone(keys)],
            key_fields: key_fields.clone(),
            converter,
            rows: KeptRows::new(types),
            group_of_row: Vec::new(),
            groups: 0,
        }))
    }

    /// Removes all rows. Returns their columns, their numbers in the order of the result, and the range of each group.
    fn sort(&mut self) -> DfResult<(Vec<ArrayRef>, UInt32Array, OffsetBuffer<i32>)> {
        let (columns, groups) = (self.rows.take_all()?, std::mem::take(&mut self.group_of_row));
        let mut lengths = vec![0; self.groups];
        groups.iter().for_each(|group| lengths[*group as usize] += 1);
        let offsets = OffsetBuffer::<i32>::try_from_lengths(lengths);
        let offsets = offsets.map_err(|_| exec_datafusion_err!("a task has too many values for its lists"))?;
        let (mut next, mut order) = (offsets.to_vec(), vec![0; groups.len()]);
        for (group, row) in groups.into_iter().zip(0..) {
            order[next[group as usize] as usize] = row;
            next[group as usize] += 1;
        }
        let keys = self.converter.convert_columns(&columns[1..])?;
        for [start, end] in offsets.array_windows() {
            let rows = &mut order[*start as usize..*end as usize];
            rows.sort_by_key(|row: &u32| keys.row(*row as usize));
            if self.is_reversed {
                rows.reverse();
            }
        }
        Ok((columns, order.into(), offsets))
    }

    /// A group without values has NULL.
    fn value_lists(&self, values: ArrayRef, offsets: OffsetBuffer<i32>) -> DfResult<ArrayRef> {
        let nulls = offsets.lengths().map(|length| length > 0).collect();
        Ok(Arc::new(ListArray::try_new(Arc::clone(&self.items[0]), offsets, values, Some(nulls))?))
    }
}

impl GroupsAccumulator for OrderedValues {
    /// The hash aggregate has removed the rows that fail a filter.
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        _: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.groups = total;
        let columns = self.rows.conform(values)?;
        if !self.ignores_nulls || columns[0].logical_null_count() == 0 {
            self.group_of_row.extend(groups.iter().map(|group| *group as u32));
            return self.rows.push(columns);
        }
        let is_valid = is_not_null(&columns[0])?;
        self.group_of_row.extend(is_valid.values().set_indices().map(|row| groups[row] as u32));
        self.rows.push(columns.iter().map(|column| filter(column, &is_valid)).collect::<Result<_, _>>()?)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.groups = total;
        let [values, keys] = [&states[0], &states[1]].map(|lists| lists.as_list::<i32>());
        let (mut of_values, mut of_keys) = (Vec::new(), Vec::new());
        for (row, group) in groups.iter().enumerate().filter(|(row, _)| values.is_valid(*row)) {
            let items = |lists: &ListArray| lists.offsets()[row] as u32..lists.offsets()[row + 1] as u32;
            of_values.extend(items(values));
            of_keys.extend(items(keys));
            self.group_of_row.extend(items(values).map(|_| *group as u32));
        }
        let mut columns = vec![take(values.values(), &UInt32Array::from(of_values), None)?];
        columns.extend_from_slice(take(keys.values(), &UInt32Array::from(of_keys), None)?.as_struct().columns());
        self.rows.push(self.rows.conform(&columns)?)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        require_all(emit_to)?;
        let (columns, order, offsets) = self.sort()?;
        self.value_lists(take(&columns[0], &order, None)?, offsets)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        require_all(emit_to)?;
        let (columns, order, offsets) = self.sort()?;
        let mut columns = columns.iter().map(|column| take(column, &order, None)).collect::<Result<Vec<_>, _>>()?;
        let values = self.value_lists(columns.remove(0), offsets.clone())?;
        let keys = Arc::new(StructArray::try_new(self.key_fields.clone(), columns, None)?);
        Ok(vec![values, Arc::new(ListArray::try_new(Arc::clone(&self.items[1]), offsets, keys, None)?)])
    }

    fn convert_to_state(&self, _: &[ArrayRef], _: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        internal_err!("the rows of an ordered aggregate do not pass through")
    }

    fn size(&self) -> usize {
        // Sorting copies the rows.
        2 * self.rows.bytes() + (2 * self.rows.len() + self.groups) * size_of::<u32>()
    }
}
