//! Inserts, removes and reorders the elements of arrays by their positions.

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::{Float64Type, Int32Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::extract::index_of_zero;
use super::layout::pool;
use super::lists::{ListColumn, column, null_test};
use super::search::array_and_element;
use super::typing::{call_kernel, elements, exprs};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["array_append"], |call| add_at_end(call, -1)),
        SparkFunction::scalar(&["array_prepend"], |call| add_at_end(call, 1)),
        SparkFunction::scalar(&["array_insert"], insert),
        SparkFunction::scalar(&["array_compact"], compact),
        SparkFunction::scalar(&["slice"], slice),
        SparkFunction::scalar(&["shuffle"], shuffle),
    ],
    kernels: &[INSERT, COMPACT, SLICE, REVERSE, SHUFFLE],
};

const INSERT: Kernel = Kernel { name: "spark_array_insert", run: insert_elements };

const COMPACT: Kernel = Kernel {
    name: "spark_array_compact",
    run: |arguments| {
        let lists = ListColumn::argument(arguments, 0)?;
        let is_null = null_test(&lists.values);
        let kept =
            lists.pick(arguments.rows, &lists.values, |_, range, picks| picks.all(range.filter(|at| !is_null(*at))));
        kept?.finish(arguments.returns)
    },
};

const SLICE: Kernel = Kernel { name: "spark_array_slice", run: slice_elements };

const REVERSE: Kernel = Kernel {
    name: "spark_array_reverse",
    run: |arguments| {
        let lists = ListColumn::argument(arguments, 0)?;
        lists.pick(arguments.rows, &lists.values, |_, range, picks| picks.all(range.rev()))?.finish(arguments.returns)
    },
};

/// Takes a random number for each row, so that a task that is run again gives the same order.
const SHUFFLE: Kernel = Kernel { name: "spark_array_shuffle", run: shuffle_elements };

/// `reverse`, if its argument is an array.
pub(crate) fn reverse_array(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(REVERSE.call_strict(exprs(call), &elements(call, 0)?.array()))
}

fn add_at_end(call: &mut FunctionCall<'_>, position: i32) -> Result<Expr> {
    call.expect(2..=2)?;
    add(call, 1, lit(position), call.arguments[0].is_nullable)
}

fn insert(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    add(call, 2, call.argument(1, &SparkType::Integer)?, call.arguments[..2].iter().any(|given| given.is_nullable))
}

fn add(call: &FunctionCall<'_>, value: usize, position: Expr, is_nullable: bool) -> Result<Expr> {
    let (mut arguments, element) = array_and_element(call, value)?;
    arguments.push(position);
    Ok(call_kernel(&INSERT, arguments, &element.or_null(true).array(), is_nullable))
}

fn insert_elements(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (lists, positions) = (ListColumn::argument(arguments, 0)?, arguments.primitive::<Int32Type>(2)?);
    let (pool, starts) = pool(&[&lists.values, &column(arguments, 1)?])?;
    let inserted = lists.pick(arguments.rows, &pool, |row, range, picks| {
        if positions.is_null(row) {
            return Ok(false);
        }
        let (position, new) = (positions.value(row), Some(starts[1] + row));
        let skipped = (position.unsigned_abs() as usize).checked_sub(1).ok_or_else(index_of_zero)?;
        let (inside, gap) = (skipped.min(range.len()), skipped.saturating_sub(range.len()));
        let (split, gap_before) = if position > 0 { (range.start + inside, gap) } else { (range.end - inside, 0) };
        picks.all(range.start..split)?;
        picks.repeat(None, gap_before)?;
        picks.push(new);
        picks.repeat(None, gap - gap_before)?;
        picks.all(split..range.end)
    });
    inserted?.finish(arguments.returns)
}

fn compact(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    Ok(COMPACT.call_strict(exprs(call), &elements(call, 0)?.not_null().array()))
}

fn slice(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(3..=3)?;
    let (start, length) = (call.argument(1, &SparkType::Integer)?, call.argument(2, &SparkType::Integer)?);
    Ok(SLICE.call_strict(vec![call.arguments[0].expr.clone(), start, length], &elements(call, 0)?.array()))
}

fn slice_elements(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let lists = ListColumn::argument(arguments, 0)?;
    let (starts, lengths) = (arguments.primitive::<Int32Type>(1)?, arguments.primitive::<Int32Type>(2)?);
    let slices = lists.pick(arguments.rows, &lists.values, |row, range, picks| {
        if starts.is_null(row) || lengths.is_null(row) {
            return Ok(false);
        }
        let skipped = match starts.value(row) {
            0 => return Err(error("INVALID_PARAMETER_VALUE.START", "The start of `slice` is 0. Arrays begin at 1.")),
            start @ 1.. => start as usize - 1,
            start => range.len().checked_sub(start.unsigned_abs() as usize).unwrap_or(range.len()),
        };
        let length = usize::try_from(lengths.value(row))
            .map_err(|_| error("INVALID_PARAMETER_VALUE.LENGTH", "The length of `slice` must not be negative."))?;
        picks.all(range.skip(skipped).take(length))
    });
    slices?.finish(arguments.returns)
}

fn shuffle(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let (returns, array) = (elements(call, 0)?.array(), &call.arguments[0]);
    call.shown = Some(format!("shuffle({})", array.name));
    let draw = call.context.call("rand", call.arguments[1..].to_vec())?;
    Ok(call_kernel(&SHUFFLE, vec![array.expr.clone(), draw.expr], &returns, array.is_nullable))
}

fn shuffle_elements(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (lists, draws) = (ListColumn::argument(arguments, 0)?, arguments.primitive::<Float64Type>(1)?);
    let shuffled = lists.pick(arguments.rows, &lists.values, |row, range, picks| {
        let (seed, mut order) = (draws.value(row).to_bits(), range.clone().collect::<Vec<_>>());
        order.sort_by_cached_key(|at| twox_hash::XxHash64::oneshot(seed, &((at - range.start) as u64).to_le_bytes()));
        picks.all(order)
    });
    shuffled?.finish(arguments.returns)
}
