//! `DISTINCT` for any method: each group keeps its distinct rows, and the method gets them at the end, sorted.

use std::collections::BTreeMap;

use arrow::array::ArrayRef;
use arrow::buffer::NullBuffer;
use arrow::row::Rows;
use datafusion::common::Result;
use datafusion::logical_expr::EmitTo;

use super::method::{AggregateMethod, AggregateSetup, words};
use super::row_format::{RowFormat, pairs, put_pair};

/// What an entry of a map takes besides its key's bytes.
const ENTRY_BYTES: usize = 56;

/// How often each row occurs.
#[derive(Debug, Clone, Default)]
pub(super) struct RowCounts {
    pub of: BTreeMap<Box<[u8]>, u64>,
    pub heap_bytes: usize,
}

impl RowCounts {
    pub(super) fn add(&mut self, row: &[u8], count: u64) {
        if let Some(known) = self.of.get_mut(row) {
            *known += count;
        } else {
            self.of.insert(row.into(), count);
            self.heap_bytes += row.len() + ENTRY_BYTES;
        }
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.of.iter().for_each(|(row, count)| put_pair(out, row, &count.to_le_bytes()));
    }

    pub(super) fn merge(&mut self, encoded: &[u8]) {
        pairs(encoded).for_each(|(row, count)| self.add(row, words(count).sum()));
    }
}

#[derive(Debug)]
pub(super) struct DistinctMethod {
    format: RowFormat,
    setup: AggregateSetup,
}

impl AggregateMethod for DistinctMethod {
    type State = RowCounts;
    type Batch = Rows;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let mut setup = setup.clone();
        setup.order.clear();
        Ok(Self { format: RowFormat::new(&setup.types)?, setup })
    }

    fn counted(&self, _: &[ArrayRef]) -> Option<NullBuffer> {
        None
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Rows> {
        self.format.keys(&columns[..self.setup.types.len()])
    }

    fn add(&self, state: &mut RowCounts, batch: &Rows, row: usize) {
        state.add(batch.row(row).data(), 1);
    }

    fn encode(&self, state: &mut RowCounts, out: &mut Vec<u8>) {
        state.encode(out);
    }

    fn merge(&self, state: &mut RowCounts, encoded: &[u8]) {
        state.merge(encoded);
    }

    fn finish(&self, states: &mut [RowCounts]) -> Result<ArrayRef> {
        let columns = self.format.columns(states.iter().flat_map(|state| state.of.keys()).map(|row| &**row))?;
        let groups = states.iter().enumerate().flat_map(|(group, state)| std::iter::repeat_n(group, state.of.len()));
        let mut plain = (self.setup.definition.accumulators.groups)(&self.setup)?;
        plain.update_batch(&columns, &groups.collect::<Vec<_>>(), None, states.len())?;
        plain.evaluate(EmitTo::All)
    }

    fn heap_bytes(state: &RowCounts) -> usize {
        state.heap_bytes
    }
}
