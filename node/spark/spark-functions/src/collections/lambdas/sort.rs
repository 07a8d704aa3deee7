//! `array_sort`. With a comparator it is a merge sort in which all merges of a pass advance together.

use std::ops::Range;

use arrow::array::{ArrayRef, AsArray};
use arrow::datatypes::Int32Type;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::binding::{BoundLambda, PARAMETER, arities, build, expect, name_call};
use super::function::{HigherOrderKernel, Lambda};
use crate::collections::lists::{ListColumn, select};
use crate::collections::search::{self, ordered_elements};
use crate::collections::typing::{ElementType, elements, exprs, type_error};
use crate::{FunctionCall, KernelArguments, error};

pub(super) const SORT: HigherOrderKernel =
    HigherOrderKernel { name: "spark_array_sort", run: |arguments, lambdas| sort(arguments, &lambdas[0]) };

/// What is left of two sorted runs, and where their next element goes.
struct Merge {
    row: u32,
    left: Range<usize>,
    right: Range<usize>,
    next: usize,
}

pub(super) fn array_sort(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if arities(call).is_empty() {
        let (returns, x) = (ordered_elements(call)?.array(), PARAMETER);
        let order = format!("(IF(({x} < {x}), -1, (IF(({x} > {x}), 1, 0))))");
        let nulls = format!("(IF(({x} IS NULL), 1, (IF(({x} IS NULL), -1, {order}))))");
        name_call(call, [(format!("(IF((({x} IS NULL) AND ({x} IS NULL)), 0, {nulls}))").as_str(), 2)]);
        return Ok(search::SORT.call_strict([exprs(call), vec![lit(true), lit(true)]].concat(), &returns));
    }
    expect(call, 1, 1)?;
    let element = elements(call, 0)?;
    let comparator = BoundLambda::new(call, 0, &[element.clone(), element.clone()], 0)?;
    if comparator.body.data_type != SparkType::Integer {
        return Err(type_error(call, "UNEXPECTED_RETURN_TYPE", "the comparator must return \"INT\""));
    }
    let returns = ElementType::new(element.array(), call.arguments[0].is_nullable);
    build(call, &SORT, exprs(call), vec![comparator], returns)
}

fn sort(arguments: &KernelArguments<'_>, comparator: &Lambda<'_>) -> Result<ArrayRef> {
    let lists = ListColumn::spread(arguments, 0)?;
    let longest = lists.ranges().flatten().map(|range| range.len()).max().unwrap_or(0);
    let mut order: Vec<usize> = (0..lists.values.len()).collect();
    for width in (0..usize::BITS).map(|pass| 1 << pass).take_while(|width| *width < longest) {
        let mut merges = Vec::new();
        for (row, range) in (0..).zip(lists.ranges().map(Option::unwrap_or_default)) {
            for next in range.clone().step_by(2 * width) {
                let (middle, end) = (range.end.min(next + width), range.end.min(next + 2 * width));
                merges.push(Merge { row, left: next..middle, right: middle..end, next });
            }
        }
        order = merge(&lists.values, &order, merges, comparator)?;
    }
    lists.with_values(select(&lists.values, order.into_iter().map(Some))?).finish(arguments.returns)
}

fn merge(values: &ArrayRef, order: &[usize], mut merges: Vec<Merge>, comparator: &Lambda<'_>) -> Result<Vec<usize>> {
    let mut merged = order.to_vec();
    loop {
        for done in merges.extract_if(.., |merge| merge.left.is_empty() || merge.right.is_empty()) {
            (done.next..).zip(done.left.chain(done.right)).for_each(|(to, from)| merged[to] = order[from]);
        }
        if merges.is_empty() {
            return Ok(merged);
        }
        let heads = |head: fn(&Merge) -> usize| select(values, merges.iter().map(|merge| Some(order[head(merge)])));
        // Java asks whether the later element is the smaller one. That matters to a comparator that never gives 0.
        let pair = [heads(|merge| merge.right.start)?, heads(|merge| merge.left.start)?];
        let signs = comparator.evaluate(&pair, &merges.iter().map(|merge| merge.row).collect())?;
        for (merge, sign) in merges.iter_mut().zip(signs.as_primitive::<Int32Type>()) {
            let sign = sign.ok_or_else(|| error("COMPARATOR_RETURNS_NULL", "The comparator has returned NULL."))?;
            let run = if sign < 0 { &mut merge.right } else { &mut merge.left };
            merged[merge.next] = order[run.start];
            (run.start, merge.next) = (run.start + 1, merge.next + 1);
        }
    }
}
