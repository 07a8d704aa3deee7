//! Functions that evaluate a lambda once for each element of an array, or each entry of a map.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::binding::{BoundLambda, build, expect};
use super::function::{HigherOrderKernel, Lambda};
use crate::collections::arrays::pad;
use crate::collections::keys::keys;
use crate::collections::layout::{pool, structs};
use crate::collections::lists::{ListColumn, select};
use crate::collections::maps::{make_maps, map_type, with_key_policy};
use crate::collections::typing::{ElementType, compared_type, different_types, elements, entries, exprs, widen};
use crate::{FunctionCall, KernelArguments};

pub(super) const KERNELS: &[HigherOrderKernel] =
    &[TRANSFORM, FILTER, EXISTS, FORALL, ZIP_WITH, TRANSFORM_KEYS, TRANSFORM_VALUES, MAP_FILTER, MAP_ZIP_WITH];

const TRANSFORM: HigherOrderKernel = HigherOrderKernel {
    name: "spark_transform",
    run: |arguments, lambdas| {
        let (lists, results) = for_elements(arguments, &lambdas[0])?;
        lists.with_values(results).finish(arguments.returns)
    },
};

const FILTER: HigherOrderKernel = HigherOrderKernel {
    name: "spark_filter",
    run: |arguments, lambdas| keep(arguments, for_elements(arguments, &lambdas[0])?),
};

pub(super) const EXISTS: HigherOrderKernel =
    HigherOrderKernel { name: "spark_exists", run: |arguments, lambdas| search(arguments, &lambdas[0], true) };

pub(super) const FORALL: HigherOrderKernel =
    HigherOrderKernel { name: "spark_forall", run: |arguments, lambdas| search(arguments, &lambdas[0], false) };

const ZIP_WITH: HigherOrderKernel = HigherOrderKernel {
    name: "spark_zip_with",
    run: |arguments, lambdas| {
        let both = pad(&[ListColumn::argument(arguments, 0)?, ListColumn::argument(arguments, 1)?], arguments.rows)?;
        let results = lambdas[0].evaluate(&[both[0].values.clone(), both[1].values.clone()], &both[0].owners())?;
        both[0].with_values(results).finish(arguments.returns)
    },
};

const TRANSFORM_KEYS: HigherOrderKernel = HigherOrderKernel {
    name: "spark_transform_keys",
    run: |arguments, lambdas| {
        let (maps, keys) = for_entries(arguments, &lambdas[0])?;
        make_maps(&maps.with_values(keys), maps.field(1)?, arguments)
    },
};

const TRANSFORM_VALUES: HigherOrderKernel = HigherOrderKernel {
    name: "spark_transform_values",
    run: |arguments, lambdas| {
        let (maps, values) = for_entries(arguments, &lambdas[0])?;
        maps.with_values(structs(vec![maps.field(0)?, values], None, maps.values.len())?).finish(arguments.returns)
    },
};

const MAP_FILTER: HigherOrderKernel = HigherOrderKernel {
    name: "spark_map_filter",
    run: |arguments, lambdas| keep(arguments, for_entries(arguments, &lambdas[0])?),
};

const MAP_ZIP_WITH: HigherOrderKernel =
    HigherOrderKernel { name: "spark_map_zip_with", run: |arguments, lambdas| zip_maps(arguments, &lambdas[0]) };

pub(super) fn transform(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let lambda = BoundLambda::new(call, 0, &element_and_index(call)?, 1)?;
    let returns = lambda.result().array();
    build_strict(call, &TRANSFORM, lambda, returns)
}

pub(super) fn filter(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let lambda = BoundLambda::condition(call, &element_and_index(call)?, 1)?;
    build_strict(call, &FILTER, lambda, elements(call, 0)?.array())
}

pub(super) fn quantify(call: &mut FunctionCall<'_>, kernel: &HigherOrderKernel) -> Result<Expr> {
    let lambda = BoundLambda::condition(call, &element_and_index(call)?[..1], 0)?;
    let returns = ElementType::new(SparkType::Boolean, lambda.body.is_nullable || call.arguments[0].is_nullable);
    build(call, kernel, exprs(call), vec![lambda], returns)
}

pub(super) fn zip_with(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect(call, 2, 1)?;
    let lambda = BoundLambda::new(call, 0, &[elements(call, 0)?.or_null(true), elements(call, 1)?.or_null(true)], 0)?;
    let returns = lambda.result().array();
    build_strict(call, &ZIP_WITH, lambda, returns)
}

pub(super) fn transform_keys(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let entry = key_and_value(call)?;
    let lambda = BoundLambda::new(call, 0, &entry, 0)?;
    let returns = map_type(call, &lambda.body.data_type, &entry[1])?;
    let returns = ElementType::new(returns, call.arguments[0].is_nullable);
    build(call, &TRANSFORM_KEYS, with_key_policy(call, exprs(call)), vec![lambda], returns)
}

pub(super) fn transform_values(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let entry = key_and_value(call)?;
    let lambda = BoundLambda::new(call, 0, &entry, 0)?;
    let returns = lambda.result().map(&entry[0].data_type);
    build_strict(call, &TRANSFORM_VALUES, lambda, returns)
}

pub(super) fn map_filter(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let lambda = BoundLambda::condition(call, &key_and_value(call)?, 0)?;
    build_strict(call, &MAP_FILTER, lambda, call.arguments[0].data_type.clone())
}

pub(super) fn map_zip_with(call: &mut FunctionCall<'_>) -> Result<Expr> {
    expect(call, 2, 1)?;
    let ([left_key, left], [right_key, right]) = (entries(call, 0)?, entries(call, 1)?);
    let key = compared_type(&left_key.data_type, &right_key.data_type, call.context)
        .ok_or_else(|| different_types(call, "MAP_ZIP_WITH_DIFF_TYPES"))?;
    let maps =
        call.arguments.iter().zip([&left, &right]).map(|(map, value)| widen(map, &value.map(&key), call.context));
    let maps = maps.collect::<Result<_>>()?;
    let lambda =
        BoundLambda::new(call, 0, &[ElementType::new(key.clone(), false), left.or_null(true), right.or_null(true)], 0)?;
    let returns = ElementType::new(lambda.result().map(&key), call.arguments.iter().any(|map| map.is_nullable));
    build(call, &MAP_ZIP_WITH, maps, vec![lambda], returns)
}

fn element_and_index(call: &FunctionCall<'_>) -> Result<[ElementType; 2]> {
    expect(call, 1, 1)?;
    Ok([elements(call, 0)?, ElementType::new(SparkType::Integer, false)])
}

fn key_and_value(call: &FunctionCall<'_>) -> Result<[ElementType; 2]> {
    expect(call, 1, 1)?;
    entries(call, 0)
}

/// Builds a call whose result is NULL only where an argument is.
fn build_strict(
    call: &mut FunctionCall<'_>,
    kernel: &HigherOrderKernel,
    lambda: BoundLambda,
    returns: SparkType,
) -> Result<Expr> {
    let returns = ElementType::new(returns, call.arguments.iter().any(|argument| argument.is_nullable));
    build(call, kernel, exprs(call), vec![lambda], returns)
}

fn for_elements(arguments: &KernelArguments<'_>, lambda: &Lambda<'_>) -> Result<(ListColumn, ArrayRef)> {
    let lists = ListColumn::spread(arguments, 0)?;
    let results = lambda.evaluate(&[lists.values.clone(), lists.positions()], &lists.owners())?;
    Ok((lists, results))
}

fn for_entries(arguments: &KernelArguments<'_>, lambda: &Lambda<'_>) -> Result<(ListColumn, ArrayRef)> {
    let maps = ListColumn::spread(arguments, 0)?;
    let results = lambda.evaluate(&[maps.field(0)?, maps.field(1)?], &maps.owners())?;
    Ok((maps, results))
}

fn keep(arguments: &KernelArguments<'_>, (lists, conditions): (ListColumn, ArrayRef)) -> Result<ArrayRef> {
    let holds = |at: &usize| conditions.is_valid(*at) && conditions.as_boolean().value(*at);
    lists
        .pick(arguments.rows, &lists.values, |_, range, picks| picks.all(range.filter(holds)))?
        .finish(arguments.returns)
}

/// Returns `wanted` if the lambda gives it for an element, else NULL if it gives that, else the opposite.
///
/// Spark stops at the first such element. So if the lambda fails for some element, each array is gone through in turn.
fn search(arguments: &KernelArguments<'_>, lambda: &Lambda<'_>, wanted: bool) -> Result<ArrayRef> {
    let lists = ListColumn::spread(arguments, 0)?;
    let mut answers: Vec<_> = lists.ranges().map(|range| range.map(|_| !wanted)).collect();
    let note = |answers: &mut [Option<bool>], rows: &[u32], results: ArrayRef| {
        for (row, result) in rows.iter().zip(results.as_boolean()) {
            let answer = &mut answers[*row as usize];
            if *answer != Some(wanted) && result != Some(!wanted) {
                *answer = result;
            }
        }
    };
    let rows = lists.owners();
    if let Ok(results) = lambda.evaluate(std::slice::from_ref(&lists.values), &rows) {
        note(&mut answers, rows.values(), results);
        return Ok(Arc::new(BooleanArray::from(answers)));
    }
    let mut open: Vec<_> = (0..).zip(lists.ranges()).filter_map(|(row, range)| Some((row, range?))).collect();
    loop {
        open.retain(|(row, rest): &(u32, _)| !rest.is_empty() && answers[*row as usize] != Some(wanted));
        if open.is_empty() {
            return Ok(Arc::new(BooleanArray::from(answers)));
        }
        let rows = open.iter().map(|(row, _)| *row).collect();
        let next = select(&lists.values, open.iter_mut().map(|(_, rest)| rest.next()))?;
        let results = lambda.evaluate(&[next], &rows)?;
        note(&mut answers, rows.values(), results);
    }
}

fn zip_maps(arguments: &KernelArguments<'_>, lambda: &Lambda<'_>) -> Result<ArrayRef> {
    let (left, right) = (ListColumn::argument(arguments, 0)?, ListColumn::argument(arguments, 1)?);
    let (pool, starts) = pool(&[&left.field(0)?, &right.field(0)?])?;
    let keys = keys(&pool)?;
    let mut sources: Vec<[Option<usize>; 2]> = Vec::new();
    let all_keys = left.pick(arguments.rows, &pool, |row, range, picks| {
        let Some(other) = right.range_from(starts[1], row) else { return Ok(false) };
        let mut seen = HashMap::new();
        for (side, at) in range.map(|at| (0, at)).chain(other.map(|at| (1, at))) {
            let entry = *seen.entry(keys.row(at)).or_insert_with(|| {
                picks.push(Some(at));
                sources.push([None; 2]);
                sources.len() - 1
            });
            sources[entry][side].get_or_insert(at - starts[side]);
        }
        Ok(true)
    })?;
    let values = |maps: &ListColumn, side: usize| select(&maps.field(1)?, sources.iter().map(|source| source[side]));
    let results =
        lambda.evaluate(&[all_keys.values.clone(), values(&left, 0)?, values(&right, 1)?], &all_keys.owners())?;
    let entries = structs(vec![all_keys.values.clone(), results], None, sources.len())?;
    all_keys.with_values(entries).finish(arguments.returns)
}
