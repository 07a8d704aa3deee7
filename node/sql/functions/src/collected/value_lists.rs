//! Collects the values of groups as they arrive, and sorts them by group once, with a counting sort.

use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, ListArray, new_null_array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field};
use datafusion::common::{Result as DfResult, exec_datafusion_err};
use datafusion::logical_expr::GroupsAccumulator;

use super::Collector;

#[derive(Default)]
pub(super) struct ValueLists {
    /// The groups and the values of each batch.
    batches: Vec<(Vec<u32>, Vec<f64>)>,
    values: usize,
    lengths: Vec<usize>,
}

impl Collector for ValueLists {
    fn add(&mut self, columns: &[&[f64]], groups: &[usize], counted: Option<&NullBuffer>, total: usize) {
        let (mut groups, mut values): (Vec<_>, Vec<_>) = match counted {
            None => (groups.iter().map(|group| *group as u32).collect(), columns[0].to_vec()),
            Some(counted) => counted.valid_indices().map(|row| (groups[row] as u32, columns[0][row])).unzip(),
        };
        groups.shrink_to_fit();
        values.shrink_to_fit();
        self.lengths.resize(total, 0);
        let lengths = &mut self.lengths[..];
        groups.iter().for_each(|group| lengths[*group as usize] += 1);
        self.values += values.len();
        self.batches.push((groups, values));
    }

    fn take_states(&mut self, plain: &dyn GroupsAccumulator) -> DfResult<Vec<ArrayRef>> {
        let Self { batches, values, lengths } = std::mem::take(self);
        let offsets = OffsetBuffer::<i32>::try_from_lengths(lengths);
        let offsets = offsets.map_err(|_| exec_datafusion_err!("a task has too many values for a percentile"))?;
        let (mut next, mut sorted, mut places) = (offsets.to_vec(), vec![0.0; values], Vec::new());
        for (groups, values) in batches {
            // With the places known first, the processor waits for many stores at once.
            places.clear();
            places.extend(groups.iter().map(|group| {
                let next = &mut next[*group as usize];
                std::mem::replace(next, *next + 1)
            }));
            places.iter().zip(values).for_each(|(place, value)| sorted[*place as usize] = value);
        }
        // The lists are the first column of the states. The others do not depend on the values.
        let mut states = plain.convert_to_state(&[new_null_array(&DataType::Float64, offsets.len() - 1)], None)?;
        let item = Arc::new(Field::new_list_field(DataType::Float64, true));
        states[0] = Arc::new(ListArray::try_new(item, offsets, Arc::new(Float64Array::from(sorted)), None)?);
        Ok(states)
    }

    fn bytes(&self) -> usize {
        let values = self.values * (size_of::<u32>() + size_of::<f64>());
        values + size_of_val(&self.batches[..]) + self.lengths.capacity() * size_of::<usize>()
    }
}
