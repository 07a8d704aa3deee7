//! Arrays as sets. NULL is an element like any other, and elements stay in the order of their first appearance.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::keys::{keys, normalize};
use super::layout::pool;
use super::lists::{ListColumn, null_test};
use super::search::ordered_elements;
use super::typing::{
    ElementType, array_as, call_kernel, check_ordered, compared_type, different_types, elements, exprs,
};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["array_distinct"], |call| {
            Ok(DISTINCT.call_strict(exprs(call), &ordered_elements(call)?.array()))
        }),
        SparkFunction::scalar(&["array_union"], union),
        SparkFunction::scalar(&["array_intersect"], |call| combine(call, &INTERSECT, |left, right| left && right)),
        SparkFunction::scalar(&["array_except"], |call| combine(call, &EXCEPT, |left, _| left)),
        SparkFunction::scalar(&["arrays_overlap"], overlap),
    ],
    kernels: &[DISTINCT, INTERSECT, EXCEPT, OVERLAP],
};

const DISTINCT: Kernel = Kernel {
    name: "spark_array_distinct",
    run: |arguments| {
        let lists = ListColumn::argument(arguments, 0)?;
        let keys = keys(&lists.values)?;
        let distinct = lists.pick(arguments.rows, &normalize(&lists.values)?, |_, range, picks| {
            let mut seen = HashSet::with_capacity(range.len());
            picks.all(range.filter(|at| seen.insert(keys.row(*at))))
        });
        distinct?.finish(arguments.returns)
    },
};

const INTERSECT: Kernel = Kernel { name: "spark_array_intersect", run: |arguments| keep(arguments, true) };
const EXCEPT: Kernel = Kernel { name: "spark_array_except", run: |arguments| keep(arguments, false) };

const OVERLAP: Kernel = Kernel {
    name: "spark_arrays_overlap",
    run: |arguments| {
        let (left, right) = (ListColumn::argument(arguments, 0)?, ListColumn::argument(arguments, 1)?);
        let (pool, _) = pool(&[&left.values, &right.values])?;
        let (keys, is_null) = (keys(&pool)?, null_test(&pool));
        let overlap = |row| {
            let (one, other) = (left.range(row)?, right.range_from(left.values.len(), row)?);
            let present: HashSet<_> = one.clone().filter(|at| !is_null(*at)).map(|at| keys.row(at)).collect();
            if other.clone().any(|at| present.contains(&keys.row(at))) {
                return Some(true);
            }
            (one.is_empty() || other.is_empty() || !one.chain(other).any(&is_null)).then_some(false)
        };
        Ok(Arc::new((0..arguments.rows).map(overlap).collect::<BooleanArray>()))
    },
};

fn union(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let both = combine(call, &super::arrays::CONCAT, |left, right| left || right)?;
    let both = call.context.value(both, "")?;
    Ok(DISTINCT.call_strict(vec![both.expr], &both.data_type))
}

fn combine(call: &FunctionCall<'_>, kernel: &Kernel, contains_null: fn(bool, bool) -> bool) -> Result<Expr> {
    let (arguments, element) = two_arrays(call, contains_null)?;
    Ok(kernel.call_strict(arguments, &element.array()))
}

fn overlap(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let (arguments, element) = two_arrays(call, |left, right| left || right)?;
    let is_nullable = element.is_nullable || call.arguments.iter().any(|given| given.is_nullable);
    Ok(call_kernel(&OVERLAP, arguments, &SparkType::Boolean, is_nullable))
}

fn two_arrays(call: &FunctionCall<'_>, contains_null: fn(bool, bool) -> bool) -> Result<(Vec<Expr>, ElementType)> {
    call.expect(2..=2)?;
    let different = || different_types(call, "BINARY_ARRAY_DIFF_TYPES");
    let (left, right) = (elements(call, 0).map_err(|_| different())?, elements(call, 1).map_err(|_| different())?);
    let data_type = compared_type(&left.data_type, &right.data_type, call.context).ok_or_else(different)?;
    check_ordered(call, &data_type)?;
    let arguments = vec![array_as(call, 0, &data_type)?, array_as(call, 1, &data_type)?];
    Ok((arguments, ElementType { data_type, is_nullable: contains_null(left.is_nullable, right.is_nullable) }))
}

/// Keeps the distinct elements of the left array that are in the right one, or those that are not.
fn keep(arguments: &KernelArguments<'_>, is_in_right: bool) -> Result<ArrayRef> {
    let (left, right) = (ListColumn::argument(arguments, 0)?, ListColumn::argument(arguments, 1)?);
    let keys = keys(&pool(&[&left.values, &right.values])?.0)?;
    let mut others: Option<HashSet<_>> = None;
    let kept = left.pick(arguments.rows, &normalize(&left.values)?, |row, range, picks| {
        if !right.is_constant || others.is_none() {
            others = right.range_from(left.values.len(), row).map(|range| range.map(|at| keys.row(at)).collect());
        }
        let (Some(others), mut seen) = (&others, HashSet::new()) else { return Ok(false) };
        picks.all(range.filter(|at| others.contains(&keys.row(*at)) == is_in_right && seen.insert(keys.row(*at))))
    });
    kept?.finish(arguments.returns)
}
