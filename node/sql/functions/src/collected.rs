//! Collects the rows of groups faster than DataFusion's accumulators, into the same partial states.
//!
//! DataFusion's accumulator still merges states and computes the results.

mod co_moments;
#[cfg(test)]
mod tests;
mod value_lists;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{AggregateUDF, EmitTo, GroupsAccumulator};

use self::co_moments::GroupedCoMoments;
use self::value_lists::ValueLists;

/// Returns the accumulator of one of DataFusion's aggregates, behind a collector if there is one for it.
pub(crate) fn groups_accumulator(of: &AggregateUDF, args: AccumulatorArgs) -> DfResult<Box<dyn GroupsAccumulator>> {
    let are_floats = args.expr_fields.iter().all(|field| *field.data_type() == DataType::Float64);
    let plain = of.create_groups_accumulator(args)?;
    let collector: Box<dyn Collector> = match of.name() {
        "corr" if are_floats => Box::<GroupedCoMoments>::default(),
        "median" | "percentile_cont" if are_floats => Box::<ValueLists>::default(),
        _ => return Ok(plain),
    };
    Ok(Box::new(Collected { collector, collected_groups: 0, plain, has_merged: false }))
}

trait Collector: Send {
    /// Adds the `counted` rows, or all, to their groups. There is a slice of `columns` for each argument.
    fn add(&mut self, columns: &[&[f64]], groups: &[usize], counted: Option<&NullBuffer>, total: usize);

    /// Empties the collector, and returns the states of all groups in the form that `plain` has.
    fn take_states(&mut self, plain: &dyn GroupsAccumulator) -> DfResult<Vec<ArrayRef>>;

    fn bytes(&self) -> usize;
}

struct Collected {
    collector: Box<dyn Collector>,
    collected_groups: usize,
    plain: Box<dyn GroupsAccumulator>,
    has_merged: bool,
}

impl Collected {
    /// Moves what was collected into DataFusion's accumulator.
    fn flush(&mut self) -> DfResult<()> {
        self.has_merged = true;
        let groups: Vec<usize> = (0..std::mem::take(&mut self.collected_groups)).collect();
        if groups.is_empty() {
            return Ok(());
        }
        let states = self.collector.take_states(self.plain.as_ref())?;
        self.plain.merge_batch(&states, &groups, groups.len())
    }
}

impl GroupsAccumulator for Collected {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        only: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        let passes = only.and_then(|only| NullBuffer::union(only.nulls(), Some(&only.values().clone().into())));
        let counted = values.iter().fold(passes, |counted, column| NullBuffer::union(counted.as_ref(), column.nulls()));
        let columns: Vec<_> = values.iter().map(|column| &column.as_primitive::<Float64Type>().values()[..]).collect();
        self.collector.add(&columns, groups, counted.as_ref(), total);
        self.collected_groups = total;
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.flush()?;
        self.plain.merge_batch(states, groups, total)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        self.flush()?;
        self.plain.evaluate(emit_to)
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        if matches!(emit_to, EmitTo::All) && !self.has_merged {
            self.collected_groups = 0;
            return self.collector.take_states(self.plain.as_ref());
        }
        self.flush()?;
        self.plain.state(emit_to)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        self.plain.convert_to_state(values, only)
    }

    fn size(&self) -> usize {
        self.collector.bytes() + self.plain.size()
    }
}
