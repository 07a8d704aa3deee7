//! `mode`: the most frequent value. Of several, it is the least, unless the call says otherwise.

use arrow::array::ArrayRef;
use arrow::row::Rows;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};

use super::distinct::Counts;
use super::method::{Definition, Method, Setup};
use super::row_format::RowFormat;
use super::{aggregate, refuse_ignore_nulls, take_flag};
use crate::function::Family;
use crate::{Call, error};

pub(super) const FAMILY: Family = Family { functions: &[aggregate(&["mode"], mode)], kernels: &[] };

pub(super) const DEFINITIONS: &[Definition] = &[MODE];

/// Its second argument says whether the greatest value wins a tie.
const MODE: Definition = Definition::new::<Mode>("spark_mode", |types| types[0].clone());

fn mode(call: &mut Call<'_>) -> Result<Expr> {
    refuse_ignore_nulls(call)?;
    match (&call.modifiers.within_group[..], call.arguments.len()) {
        ([key], 0) => Ok(MODE.call(vec![key.expr.clone(), lit(!key.asc)], call)),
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
    prefers_greatest: bool,
}

impl Method for Mode {
    type State = Counts;
    type Batch = Rows;

    fn new(setup: &Setup) -> Result<Self> {
        Ok(Self { format: RowFormat::new(&setup.types[..1])?, prefers_greatest: setup.flag(1)? })
    }

    fn read(&self, columns: &[ArrayRef]) -> Result<Rows> {
        self.format.keys(&columns[..1])
    }

    fn add(&self, state: &mut Counts, batch: &Rows, row: usize) {
        state.add(batch.row(row).data(), 1);
    }

    fn encode(&self, state: &mut Counts, out: &mut Vec<u8>) {
        state.encode(out);
    }

    fn merge(&self, state: &mut Counts, encoded: &[u8]) {
        state.merge(encoded);
    }

    fn finish(&self, states: &mut [Counts]) -> Result<ArrayRef> {
        let modes = states.iter().map(|state| {
            // The last of equal maxima wins.
            let most = match self.prefers_greatest {
                true => state.of.iter().max_by_key(|(_, count)| **count),
                false => state.of.iter().rev().max_by_key(|(_, count)| **count),
            };
            most.map(|(value, _)| &**value)
        });
        self.format.column(&modes.collect::<Vec<_>>())
    }

    fn heap_bytes(state: &Counts) -> usize {
        state.heap_bytes
    }
}
