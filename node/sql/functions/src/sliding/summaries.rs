//! Aggregates floats whose state is a few numbers, for one group or for many.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::{FloatSummary, SlidingAccumulator};

/// One number of a summary, and its place in a partial state.
pub(super) type StatePart<S> = fn(&mut S) -> &mut f64;

/// An aggregate that is computed from a summary.
#[derive(Debug, Clone, Copy)]
pub(super) struct Statistic<S: 'static> {
    /// The first is the count, which a state has as an unsigned integer.
    pub state: &'static [StatePart<S>],
    pub finish: fn(S) -> Option<f64>,
}

#[derive(Debug)]
struct Summaries<S: 'static> {
    statistic: Statistic<S>,
    groups: Vec<S>,
}

impl<S: FloatSummary> Statistic<S> {
    pub(super) fn accumulator(self) -> Box<dyn Accumulator> {
        Box::new(Summaries { statistic: self, groups: vec![S::default()] })
    }

    pub(super) fn groups_accumulator(self) -> Box<dyn GroupsAccumulator> {
        Box::new(Summaries { statistic: self, groups: Vec::new() })
    }

    pub(super) fn sliding_accumulator(self) -> Box<dyn Accumulator> {
        SlidingAccumulator::boxed(self.finish)
    }

    fn states(self, groups: &[S]) -> DfResult<Vec<ArrayRef>> {
        let column =
            |part: &StatePart<S>| groups.iter().copied().map(|mut group| *part(&mut group)).collect::<Vec<_>>();
        let mut states: Vec<ArrayRef> =
            self.state.iter().map(|part| Arc::new(Float64Array::from(column(part))) as _).collect();
        states[0] = cast(&states[0], &DataType::UInt64)?;
        Ok(states)
    }
}

impl<S: FloatSummary> Summaries<S> {
    fn add(&mut self, values: &[ArrayRef], only: Option<&BooleanArray>, group_of: impl Fn(usize) -> usize) {
        let passes = only.and_then(|only| NullBuffer::union(only.nulls(), Some(&only.values().clone().into())));
        let counted = values.iter().fold(passes, |counted, column| NullBuffer::union(counted.as_ref(), column.nulls()));
        let [first, last] = [0, values.len() - 1].map(|at| values[at].as_primitive::<Float64Type>().values());
        let add = |row: usize| self.groups[group_of(row)].add_row(first[row], last[row]);
        match counted {
            Some(counted) => counted.valid_indices().for_each(add),
            None => (0..first.len()).for_each(add),
        }
    }

    fn merge(&mut self, states: &[ArrayRef], group_of: impl Fn(usize) -> usize) -> DfResult<()> {
        let mut summaries = vec![S::default(); states[0].len()];
        for (state, part) in states.iter().zip(self.statistic.state) {
            let numbers = cast(state, &DataType::Float64)?;
            for (summary, number) in summaries.iter_mut().zip(numbers.as_primitive::<Float64Type>()) {
                *part(summary) = number.unwrap_or(0.0);
            }
        }
        for (row, later) in summaries.into_iter().enumerate() {
            let group = &mut self.groups[group_of(row)];
            *group = group.merge(later);
        }
        Ok(())
    }
}

impl<S: FloatSummary> Accumulator for Summaries<S> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> DfResult<()> {
        self.add(values, None, |_| 0);
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> DfResult<()> {
        self.merge(states, |_| 0)
    }

    fn state(&mut self) -> DfResult<Vec<ScalarValue>> {
        self.statistic.states(&self.groups)?.iter().map(|state| ScalarValue::try_from_array(state, 0)).collect()
    }

    fn evaluate(&mut self) -> DfResult<ScalarValue> {
        Ok(ScalarValue::Float64((self.statistic.finish)(self.groups[0])))
    }

    fn size(&self) -> usize {
        size_of_val(self) + size_of::<S>()
    }
}

impl<S: FloatSummary> GroupsAccumulator for Summaries<S> {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.groups.resize(total, S::default());
        self.add(values, only, |row| groups[row]);
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.groups.resize(total, S::default());
        self.merge(states, |row| groups[row])
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        self.statistic.states(&emit_to.take_needed(&mut self.groups))
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        Ok(Arc::new(
            emit_to.take_needed(&mut self.groups).into_iter().map(self.statistic.finish).collect::<Float64Array>(),
        ))
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        let mut rows = Self { statistic: self.statistic, groups: vec![S::default(); values[0].len()] };
        rows.add(values, only, |row| row);
        self.statistic.states(&rows.groups)
    }

    fn size(&self) -> usize {
        self.groups.capacity() * size_of::<S>()
    }
}

#[cfg(test)]
mod tests;
