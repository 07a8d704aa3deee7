//! DataFusion's three kinds of accumulator, for any [`AggregateMethod`].

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, LargeBinaryBuilder};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::method::{AggregateMethod, FrameEnd};

#[derive(Debug)]
pub(super) struct ManyGroups<M: AggregateMethod> {
    method: M,
    states: Vec<M::State>,
    heap_bytes: usize,
}

/// All rows, or a frame that only grows.
#[derive(Debug)]
pub(super) struct OneGroup<M: AggregateMethod>(ManyGroups<M>);

/// A frame that rows leave. Its value is computed anew for each row, as in Spark.
#[derive(Debug)]
pub(super) struct SlidingFrame<M: AggregateMethod> {
    method: M,
    /// The rows that count: the position in the partition, the batch, and the position in that.
    rows: VecDeque<(usize, Arc<M::Batch>, usize)>,
    start: usize,
    end: usize,
}

impl<M: AggregateMethod> ManyGroups<M> {
    pub(super) fn new(method: M) -> Self {
        Self { method, states: Vec::new(), heap_bytes: 0 }
    }

    fn change(&mut self, group: usize, change: impl FnOnce(&M, &mut M::State)) {
        let state = &mut self.states[group];
        self.heap_bytes = self.heap_bytes.saturating_sub(M::heap_bytes(state));
        change(&self.method, state);
        self.heap_bytes += M::heap_bytes(state);
    }

    fn add(&mut self, columns: &[ArrayRef], only: Option<&BooleanArray>, group: impl Fn(usize) -> usize) -> Result<()> {
        let batch = self.method.read(columns)?;
        for row in counted_rows(&self.method, columns, only) {
            self.change(group(row), |method, state| method.add(state, &batch, row));
        }
        Ok(())
    }

    fn merge(&mut self, encoded: &[ArrayRef], group: impl Fn(usize) -> usize) {
        for (row, encoded) in encoded[0].as_binary::<i64>().iter().enumerate() {
            if let Some(encoded) = encoded {
                self.change(group(row), |method, state| method.merge(state, encoded));
            }
        }
    }

    fn take(&mut self, emit_to: EmitTo) -> Vec<M::State> {
        let states = emit_to.take_needed(&mut self.states);
        self.heap_bytes = self.heap_bytes.saturating_sub(states.iter().map(M::heap_bytes).sum());
        states
    }
}

fn counted_rows<'a, M: AggregateMethod>(
    method: &M,
    columns: &[ArrayRef],
    only: Option<&'a BooleanArray>,
) -> impl Iterator<Item = usize> + use<'a, M> {
    let counted = method.counted(columns);
    (0..columns[0].len()).filter(move |row| {
        counted.as_ref().is_none_or(|counted| counted.is_valid(*row))
            && only.is_none_or(|only| only.is_valid(*row) && only.value(*row))
    })
}

fn encode<M: AggregateMethod>(method: &M, states: &mut [M::State]) -> ArrayRef {
    let (mut all, mut one) = (LargeBinaryBuilder::with_capacity(states.len(), 0), Vec::new());
    for state in states {
        one.clear();
        method.encode(state, &mut one);
        all.append_value(&one);
    }
    Arc::new(all.finish())
}

impl<M: AggregateMethod> GroupsAccumulator for ManyGroups<M> {
    fn update_batch(
        &mut self,
        columns: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> Result<()> {
        self.states.resize_with(total, Default::default);
        self.add(columns, only, |row| groups[row])
    }

    fn merge_batch(&mut self, encoded: &[ArrayRef], groups: &[usize], total: usize) -> Result<()> {
        self.states.resize_with(total, Default::default);
        self.merge(encoded, |row| groups[row]);
        Ok(())
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let mut states = self.take(emit_to);
        self.method.finish(&mut states)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let mut states = self.take(emit_to);
        Ok(vec![encode(&self.method, &mut states)])
    }

    fn convert_to_state(&self, columns: &[ArrayRef], only: Option<&BooleanArray>) -> Result<Vec<ArrayRef>> {
        let (batch, mut states) = (self.method.read(columns)?, vec![M::State::default(); columns[0].len()]);
        for row in counted_rows(&self.method, columns, only) {
            self.method.add(&mut states[row], &batch, row);
        }
        Ok(vec![encode(&self.method, &mut states)])
    }

    fn size(&self) -> usize {
        self.states.capacity() * size_of::<M::State>() + self.heap_bytes
    }
}

impl<M: AggregateMethod> OneGroup<M> {
    pub(super) fn new(method: M) -> Self {
        Self(ManyGroups { method, states: vec![M::State::default()], heap_bytes: 0 })
    }
}

impl<M: AggregateMethod> Accumulator for OneGroup<M> {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.0.add(columns, None, |_| 0)
    }

    fn merge_batch(&mut self, encoded: &[ArrayRef]) -> Result<()> {
        self.0.merge(encoded, |_| 0);
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.0.method.finish(&mut self.0.states)?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![ScalarValue::try_from_array(&encode(&self.0.method, &mut self.0.states), 0)?])
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.0.size()
    }
}

impl<M: AggregateMethod> SlidingFrame<M> {
    pub(super) fn new(method: M) -> Self {
        Self { method, rows: VecDeque::new(), start: 0, end: 0 }
    }
}

impl<M: AggregateMethod> Accumulator for SlidingFrame<M> {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let (batch, end) = (Arc::new(self.method.read(columns)?), self.end);
        self.rows.extend(counted_rows(&self.method, columns, None).map(|row| (end + row, Arc::clone(&batch), row)));
        self.end += columns[0].len();
        Ok(())
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.start += columns[0].len();
        while self.rows.front().is_some_and(|(position, ..)| *position < self.start) {
            self.rows.pop_front();
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let count = self.rows.len();
        let deciding = match self.method.deciding_end() {
            None => 0..count,
            Some(FrameEnd::First) => 0..count.min(1),
            Some(FrameEnd::Last) => count.saturating_sub(1)..count,
        };
        let mut state = M::State::default();
        for (_, batch, row) in self.rows.range(deciding) {
            self.method.add(&mut state, batch, *row);
        }
        ScalarValue::try_from_array(&self.method.finish(&mut [state])?, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a sliding frame has no partial state")
    }

    fn merge_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a sliding frame has no partial state")
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.rows.capacity() * size_of::<(usize, Arc<M::Batch>, usize)>()
    }
}
