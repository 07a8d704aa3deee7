//! Computes `first_value`, `last_value` and `any_value`, and so `arg_max` and `DISTINCT ON`.
//!
//! The partial state is DataFusion's: the value, each order key, and whether the group has a row. Of rows with equal
//! keys the first wins.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, UInt32Array, new_null_array};
use arrow::compute::take;
use arrow::row::{RowConverter, Rows};
use datafusion::common::Result as DfResult;
use datafusion::functions_aggregate::any_value::any_value_udaf;
use datafusion::functions_aggregate::first_last::{first_value_udaf, last_value_udaf};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

use super::kept_rows::{KeptRows, order_converter, require_all};

/// The candidate of a group without rows.
const NONE: u32 = 0;

pub(super) struct BestRow {
    is_last: bool,
    ignores_nulls: bool,
    converter: RowConverter,
    /// The rows that were the best of their group at the end of a batch, after a row of NULLs.
    candidates: KeptRows,
    /// The order keys of the candidates.
    keys: Rows,
    /// The [`head`] of each group's best key. It decides most comparisons.
    heads: Vec<u128>,
    /// The candidate of each group. Within a batch, the numbers after all candidates stand for its rows.
    best: Vec<u32>,
}

impl BestRow {
    /// Returns an accumulator unless the call is another, or relies on sorted input.
    pub(super) fn of(call: &AggregateFunctionExpr) -> DfResult<Option<Self>> {
        let [is_first, is_last, is_any] =
            [first_value_udaf(), last_value_udaf(), any_value_udaf()].map(|it| *it == *call.fun());
        if !(is_first && !call.order_bys().is_empty() || is_last || is_any) {
            return Ok(None);
        }
        let states = call.state_fields()?;
        let types: Vec<_> = states[..states.len() - 1].iter().map(|field| field.data_type().clone()).collect();
        let Some(converter) = order_converter(call, &types)? else { return Ok(None) };
        let nulls: Vec<_> = types.iter().map(|of| new_null_array(of, 1)).collect();
        let keys = converter.convert_columns(&nulls[1..])?;
        let mut candidates = KeptRows::new(types);
        candidates.push(nulls)?;
        Ok(Some(Self {
            is_last,
            ignores_nulls: call.ignore_nulls() || is_any,
            converter,
            candidates,
            keys,
            heads: vec![],
            best: vec![],
        }))
    }

    fn add(&mut self, columns: &[ArrayRef], groups: &[usize], is_set: Option<&BooleanArray>) -> DfResult<()> {
        let columns = self.candidates.conform(columns)?;
        let (known, is_ordered) = (self.candidates.len(), columns.len() > 1);
        let keys = self.converter.convert_columns(&columns[1..])?;
        let nulls = columns[0].logical_nulls().filter(|_| self.ignores_nulls);
        let heads: Vec<u128> = keys.iter().map(|key| head(key.data())).collect();
        self.heads.resize(if is_ordered { self.best.len() } else { 0 }, 0);
        let wanted = if self.is_last { Ordering::Greater } else { Ordering::Less };
        let mut improved = Vec::new();
        for (row, group) in groups.iter().enumerate() {
            if is_set.is_some_and(|is_set| !is_set.value(row)) || nulls.as_ref().is_some_and(|it| it.is_null(row)) {
                continue;
            }
            let best = self.best[*group] as usize;
            let is_better = best == NONE as usize
                || if is_ordered {
                    let key = || best.checked_sub(known).map_or_else(|| self.keys.row(best), |row| keys.row(row));
                    heads[row].cmp(&self.heads[*group]).then_with(|| keys.row(row).cmp(&key())) == wanted
                } else {
                    self.is_last
                };
            if is_better {
                improved.extend((best < known).then_some(*group));
                self.best[*group] = (known + row) as u32;
                if is_ordered {
                    self.heads[*group] = heads[row];
                }
            }
        }
        let renumber =
            |(number, group): (usize, &usize)| std::mem::replace(&mut self.best[*group], number as u32) - known as u32;
        let rows = UInt32Array::from_iter_values((known..).zip(&improved).map(renumber));
        if is_ordered {
            rows.values().iter().for_each(|row| self.keys.push(keys.row(*row as usize)));
        }
        self.candidates.push(columns.iter().map(|column| take(column, &rows, None)).collect::<Result<_, _>>()?)?;
        if self.candidates.len() > 2 * (self.best.len() + 1) { self.drop_beaten_candidates() } else { Ok(()) }
    }

    fn drop_beaten_candidates(&mut self) -> DfResult<()> {
        let mut kept = vec![NONE];
        for best in self.best.iter_mut().filter(|best| **best != NONE) {
            kept.push(std::mem::replace(best, kept.len() as u32));
        }
        let columns = self.candidates.take(&kept, usize::MAX)?;
        self.keys = self.converter.convert_columns(&columns[1..])?;
        self.candidates.push(columns)
    }
}

/// The first bytes of a key, as a number of the same order.
#[inline]
fn head(key: &[u8]) -> u128 {
    match (key.first_chunk(), key.first_chunk(), key.last_chunk()) {
        (Some(first), ..) => u128::from_be_bytes(*first),
        // The two words overlap. A number with its NULL flag has nine bytes.
        (None, Some(first), Some(last)) => {
            u128::from(u64::from_be_bytes(*first)) << 64
                | u128::from(u64::from_be_bytes(*last)) << (128 - 8 * key.len())
        }
        _ => key.iter().zip((0..16).rev()).fold(0, |head, (byte, place)| head | u128::from(*byte) << (8 * place)),
    }
}

impl GroupsAccumulator for BestRow {
    /// The hash aggregate has removed the rows that fail a filter.
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        _: Option<&BooleanArray>,
        total: usize,
    ) -> DfResult<()> {
        self.best.resize(total, NONE);
        self.add(values, groups, None)
    }

    fn merge_batch(&mut self, states: &[ArrayRef], groups: &[usize], total: usize) -> DfResult<()> {
        self.best.resize(total, NONE);
        let (columns, is_set) = states.split_at(states.len() - 1);
        self.add(columns, groups, Some(is_set[0].as_boolean()))
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> DfResult<ArrayRef> {
        require_all(emit_to)?;
        Ok(self.candidates.take(&self.best, 1)?.swap_remove(0))
    }

    fn state(&mut self, emit_to: EmitTo) -> DfResult<Vec<ArrayRef>> {
        require_all(emit_to)?;
        let mut states = self.candidates.take(&self.best, usize::MAX)?;
        states.push(Arc::new(BooleanArray::new(self.best.iter().map(|best| *best != NONE).collect(), None)));
        Ok(states)
    }

    fn convert_to_state(&self, values: &[ArrayRef], only: Option<&BooleanArray>) -> DfResult<Vec<ArrayRef>> {
        let mut states = self.candidates.conform(values)?;
        states.push(Arc::new(only.cloned().unwrap_or_else(|| vec![true; values[0].len()].into())));
        Ok(states)
    }

    fn size(&self) -> usize {
        // The keys are held twice.
        2 * self.candidates.bytes()
            + (self.candidates.len() + self.best.len()) * size_of::<usize>()
            + size_of_val(&self.heads[..])
    }
}
