//! Frequent values: `mode`, and those of `freqItems`. Of several modes the least wins, unless the call says otherwise.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ListArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field};
use arrow::row::Rows;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};

use super::calls::{aggregate, constant_integer, expect_plain, name_with_key, refuse_ignore_nulls, take_flag};
use super::distinct::RowCounts;
use super::method::{AggregateDefinition, AggregateMethod, AggregateSetup};
use super::row_format::RowFormat;
use crate::function::FunctionFamily;
use crate::{FunctionCall, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        aggregate(&["mode"], mode),
        aggregate(&["pandas_mode"], all_modes),
        aggregate(&["collect_frequent_items"], frequent_items),
    ],
    kernels: &[],
};

pub(super) const DEFINITIONS: &[AggregateDefinition] = &[MODE, ALL_MODES, FREQUENT];

/// Its second argument says whether the greatest value wins a tie.
const MODE: AggregateDefinition = AggregateDefinition::new::<Mode>("spark_mode", |types| types[0].clone());

/// Its second argument says whether it skips NULL.
const ALL_MODES: AggregateDefinition =
    AggregateDefinition::new::<Mode>("spark_all_modes", |types| DataType::new_list(types[0].clone(), true))
        .never_null();

/// Its second argument is the number of values that it keeps.
const FREQUENT: AggregateDefinition = AggregateDefinition::new::<FrequentItems>("spark_frequent_items", |types| {
    DataType::new_list(types[0].clone(), true)
})
.never_null();

fn frequent_items(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=2)?;
    Ok(FREQUENT.call(vec![call.arguments[0].expr.clone(), lit(constant_integer(call, 1)?.max(1) as u64)], call))
}

fn all_modes(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect_plain(call, 2..=2)?;
    let skips_nulls = take_flag(call, 1)?;
    Ok(ALL_MODES.call(vec![call.arguments[0].expr.clone(), lit(skips_nulls)], call))
}

fn mode(call: &mut FunctionCall<'_>) -> Result<Expr> {
    refuse_ignore_nulls(call)?;
    match (&call.modifiers.within_group[..], call.arguments.len()) {
        ([key], 0) => {
            let (mode, is_ascending) = (MODE.call(vec![key.expr.clone(), lit(!key.asc)], call), key.asc);
            // Spark names the opposite direction.
            name_with_key(call, is_ascending);
            Ok(mode)
        }
        ([], _) => {
            call.expect(1..=2)?;
            if take_flag(call, 1)? {
                call.shown = Some(format!("mode() WITHIN GROUP (ORDER BY {} DESC)", call.arguments[0].name));
            }
            Ok(MODE.call(vec![call.arguments[0].expr.clone(), lit(false)], call))
        }
        _ => Err(error(
            "INVALID_WITHIN_GROUP_EXPRESSION.WRONG_NUM_ORDERINGS",
            "With WITHIN GROUP, `mode` takes no argument and one ordering.",
        )),
    }
}

#[derive(Debug)]
struct Mode {
    format: RowFormat,
    choice: ModeChoice,
}

#[derive(Debug, PartialEq, Eq)]
enum ModeChoice {
    Least,
    Greatest,
    All,
    AllWithNull,
}

impl AggregateMethod for Mode {
    type State = RowCounts;
    type Batch = Rows;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let choice = match (setup.definition.name == ALL_MODES.name, setup.flag(1)?) {
            (false, false) => ModeChoice::Least,
            (false, true) => ModeChoice::Greatest,
            (true, true) => ModeChoice::All,
            (true, false) => ModeChoice::AllWithNull,
        };
        Ok(Self { format: RowFormat::new(&setup.types[..1])?, choice })
    }

    fn counted(&self, columns: &[ArrayRef]) -> Option<NullBuffer> {
        columns[0].logical_nulls().filter(|_| self.choice != ModeChoice::AllWithNull)
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Rows> {
        self.format.keys(&columns[..1])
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
        if matches!(self.choice, ModeChoice::All | ModeChoice::AllWithNull) {
            let modes = states.iter().map(|state| {
                let most = state.of.values().max();
                state.of.iter().filter(|(_, count)| Some(*count) == most).map(|(value, _)| &**value).collect()
            });
            return lists(&self.format, modes.collect());
        }
        let modes = states.iter().map(|state| {
            // The last of equal maxima wins.
            let most = match self.choice == ModeChoice::Greatest {
                true => state.of.iter().max_by_key(|(_, count)| **count),
                false => state.of.iter().rev().max_by_key(|(_, count)| **count),
            };
            most.map(|(value, _)| &**value)
        });
        self.format.column(&modes.collect::<Vec<_>>())
    }

    fn heap_bytes(state: &RowCounts) -> usize {
        state.heap_bytes
    }
}

/// Keeps every value that more than one in `kept` rows have, and perhaps others: Misra and Gries, "Finding repeated
/// elements" (1982).
#[derive(Debug)]
struct FrequentItems {
    format: RowFormat,
    kept: usize,
}

impl FrequentItems {
    fn trim(&self, state: &mut RowCounts) {
        if state.of.len() > self.kept {
            let mut counts: Vec<u64> = state.of.values().copied().collect();
            let (_, surplus, _) = counts.select_nth_unstable_by(self.kept, |one, other| other.cmp(one));
            for (row, count) in std::mem::take(state).of.into_iter().filter(|(_, count)| count > surplus) {
                state.add(&row, count - *surplus);
            }
        }
    }
}

impl AggregateMethod for FrequentItems {
    type State = RowCounts;
    type Batch = Rows;

    fn new(setup: &AggregateSetup) -> Result<Self> {
        let kept: u64 = setup.constant(1)?.clone().try_into()?;
        Ok(Self { format: RowFormat::new(&setup.types[..1])?, kept: kept as usize })
    }

    fn counted(&self, _: &[ArrayRef]) -> Option<NullBuffer> {
        None
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Rows> {
        self.format.keys(&columns[..1])
    }

    fn add(&self, state: &mut RowCounts, batch: &Rows, row: usize) {
        state.add(batch.row(row).data(), 1);
        self.trim(state);
    }

    fn encode(&self, state: &mut RowCounts, out: &mut Vec<u8>) {
        state.encode(out);
    }

    fn merge(&self, state: &mut RowCounts, encoded: &[u8]) {
        state.merge(encoded);
        self.trim(state);
    }

    fn finish(&self, states: &mut [RowCounts]) -> Result<ArrayRef> {
        lists(&self.format, states.iter().map(|state| state.of.keys().map(|row| &**row).collect()).collect())
    }

    fn heap_bytes(state: &RowCounts) -> usize {
        state.heap_bytes
    }
}

/// Returns an array of values for each group.
fn lists(format: &RowFormat, groups: Vec<Vec<&[u8]>>) -> Result<ArrayRef> {
    let offsets = OffsetBuffer::from_lengths(groups.iter().map(Vec::len));
    let values = format.columns(groups.into_iter().flatten())?.swap_remove(0);
    let item = Arc::new(Field::new_list_field(values.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(item, offsets, values, None)?))
}
