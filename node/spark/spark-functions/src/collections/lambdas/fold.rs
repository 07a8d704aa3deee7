//! `aggregate`: folds the arrays of a batch side by side, one position at a time.

use arrow::array::{ArrayRef, UInt32Array};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::binding::{BoundLambda, PARAMETER, arities, build, expect, name_call};
use super::function::{HigherOrderKernel, Lambda};
use crate::collections::layout::{nullable, pool};
use crate::collections::limit::check_size;
use crate::collections::lists::{ListColumn, column, select};
use crate::collections::typing::{ElementType, elements, exprs};
use crate::{FunctionCall, KernelArguments};

pub(super) const AGGREGATE: HigherOrderKernel = HigherOrderKernel { name: "spark_aggregate", run: fold };

pub(super) fn aggregate(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect(call, 2, 2)?;
    let state = ElementType::new(nullable(&call.arguments[1].data_type), true);
    let merge = BoundLambda::new(call, 0, &[state.clone(), elements(call, 0)?], 0)?;
    match &merge.body.data_type {
        merged if same_structure(merged, &state.data_type) => {}
        SparkType::Null => {}
        _ => return Err(merge.mismatch(call, &state.data_type)),
    }
    if arities(call).len() == 1 {
        let name = merge.body.name.clone();
        let expr = build(call, &AGGREGATE, exprs(call), vec![merge], state)?;
        name_call(call, [(name.as_str(), 2), (PARAMETER, 1)]);
        return Ok(expr);
    }
    let finish = BoundLambda::new(call, 1, &[state], 0)?;
    let returns = finish.result().or_null(call.arguments[0].is_nullable);
    build(call, &AGGREGATE, exprs(call), vec![merge, finish], returns)
}

/// Whether two types differ at most in the names of fields, and in where NULL is allowed.
fn same_structure(one: &SparkType, other: &SparkType) -> bool {
    nullable(one).to_arrow().equals_datatype(&nullable(other).to_arrow())
}

fn fold(arguments: &KernelArguments<'_>, lambdas: &[Lambda<'_>]) -> Result<ArrayRef> {
    let lists = ListColumn::argument(arguments, 0)?;
    // The longest arrays come first, so those that have ended are always the last.
    let mut arrays: Vec<_> = (0..arguments.rows).filter_map(|row| Some((row, lists.range(row)?))).collect();
    arrays.sort_by_key(|(_, range)| std::cmp::Reverse(range.len()));
    let rows: UInt32Array = arrays.iter().map(|(row, _)| *row as u32).collect();

    let mut states = select(&column(arguments, 1)?, arrays.iter().map(|(row, _)| Some(*row)))?;
    let mut ended = Vec::new();
    for position in 0.. {
        let open = arrays.partition_point(|(_, range)| range.len() > position);
        if open < states.len() || open == 0 {
            ended.push(select(&states, (open..states.len()).map(Some))?);
        }
        if open == 0 {
            break;
        }
        let next = select(&lists.values, arrays[..open].iter().map(|(_, range)| Some(range.start + position)))?;
        states = lambdas[0].evaluate(&[states.slice(0, open), next], &rows.slice(0, open))?;
        check_size(&states)?;
    }

    let (mut results, _) = pool(&ended.iter().rev().collect::<Vec<_>>())?;
    if let Some(finish) = lambdas.get(1) {
        results = finish.evaluate(&[results], &rows)?;
    }
    let mut positions = vec![None; arguments.rows];
    arrays.iter().enumerate().for_each(|(at, (row, _))| positions[*row] = Some(at));
    select(&results, positions)
}
