//! Finds, removes and sorts the elements of arrays by their values.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Int64Array};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Literal, SparkType};

use super::keys::{find, keys};
use super::layout::pool;
use super::lists::{ListColumn, column, null_test, select};
use super::typing::{
    ElementType, array_as, call_kernel, check_ordered, compared_type, different_types, elements, exprs,
};
use super::typing::{type_error, widen};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["array_contains"], contains),
        SparkFunction::scalar(
            &["array_position"],
            |call| Ok(POSITION.call_strict(searched(call)?.0, &SparkType::Long)),
        ),
        SparkFunction::scalar(&["array_remove"], |call| {
            searched(call).map(|(arguments, element)| REMOVE.call_strict(arguments, &element.array()))
        }),
        SparkFunction::scalar(&["array_min"], |call| Ok(MIN.call(exprs(call), &ordered_elements(call)?.data_type))),
        SparkFunction::scalar(&["array_max"], |call| Ok(MAX.call(exprs(call), &ordered_elements(call)?.data_type))),
        SparkFunction::scalar(&["sort_array"], sort),
    ],
    kernels: &[CONTAINS, POSITION, REMOVE, MIN, MAX, SORT],
};

pub(super) const CONTAINS: Kernel = Kernel {
    name: "spark_contains_element",
    run: |arguments| {
        let (lists, needles) = (ListColumn::argument(arguments, 0)?, column(arguments, 1)?);
        let (found, is_null, lacks_needle) =
            (find(&lists, &lists.values, &needles)?, null_test(&lists.values), null_test(&needles));
        let has_nulls = lists.values.logical_null_count() > 0;
        let contains = |row: usize| {
            let mut range = lists.range(row).filter(|_| !lacks_needle(row))?;
            (found[row].is_some() || !has_nulls || !range.any(&is_null)).then_some(found[row].is_some())
        };
        Ok(Arc::new((0..arguments.rows).map(contains).collect::<BooleanArray>()))
    },
};

const POSITION: Kernel = Kernel {
    name: "spark_array_position",
    run: |arguments| {
        let (lists, needles) = (ListColumn::argument(arguments, 0)?, column(arguments, 1)?);
        let (found, lacks_needle) = (find(&lists, &lists.values, &needles)?, null_test(&needles));
        let position = |row: usize| {
            let range = lists.range(row).filter(|_| !lacks_needle(row))?;
            Some(found[row].map_or(0, |at| (at - range.start + 1) as i64))
        };
        Ok(Arc::new((0..arguments.rows).map(position).collect::<Int64Array>()))
    },
};

const REMOVE: Kernel = Kernel {
    name: "spark_array_remove",
    run: |arguments| {
        let (lists, needles) = (ListColumn::argument(arguments, 0)?, column(arguments, 1)?);
        let (keys, lacks_needle) = (keys(&pool(&[&lists.values, &needles])?.0)?, null_test(&needles));
        let kept = lists.pick(arguments.rows, &lists.values, |row, range, picks| {
            let needle = keys.row(lists.values.len() + row);
            Ok(!lacks_needle(row) && picks.all(range.filter(|at| keys.row(*at) != needle))?)
        });
        kept?.finish(arguments.returns)
    },
};

const MIN: Kernel = Kernel { name: "spark_array_min", run: |arguments| extreme(arguments, false) };
const MAX: Kernel = Kernel { name: "spark_array_max", run: |arguments| extreme(arguments, true) };

/// Takes an array, whether the order is ascending, and whether NULL is the greatest.
pub(super) const SORT: Kernel = Kernel { name: "spark_sort_array", run: sort_elements };

/// Returns the first argument and the one at `index` as an array and an element of one type, and that type.
pub(super) fn array_and_element(call: &FunctionCall<'_>, index: usize) -> Result<(Vec<Expr>, ElementType)> {
    let different = || different_types(call, "ARRAY_FUNCTION_DIFF_TYPES");
    let (element, value) = (elements(call, 0)?, &call.arguments[index]);
    let data_type = compared_type(&element.data_type, &value.data_type, call.context).ok_or_else(different)?;
    let arguments = vec![array_as(call, 0, &data_type)?, widen(value, &data_type, call.context)?];
    Ok((arguments, ElementType { data_type, ..element }))
}

/// Returns the elements' type of the only argument, if they can be compared.
pub(super) fn ordered_elements(call: &FunctionCall<'_>) -> Result<ElementType> {
    call.expect(1..=1)?;
    let element = elements(call, 0)?;
    check_ordered(call, &element.data_type)?;
    Ok(element)
}

fn searched(call: &FunctionCall<'_>) -> Result<(Vec<Expr>, ElementType)> {
    call.expect(2..=2)?;
    if call.name != "array_remove" && call.arguments.iter().any(|given| given.data_type == SparkType::Null) {
        return Err(type_error(call, "NULL_TYPE", "NULL without a type cannot be an argument"));
    }
    let (arguments, element) = array_and_element(call, 1)?;
    check_ordered(call, &element.data_type)?;
    Ok((arguments, element))
}

fn contains(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let (arguments, element) = searched(call)?;
    let is_nullable = element.is_nullable || call.arguments.iter().any(|given| given.is_nullable);
    Ok(call_kernel(&CONTAINS, arguments, &SparkType::Boolean, is_nullable))
}

fn extreme(arguments: &KernelArguments<'_>, is_max: bool) -> Result<ArrayRef> {
    let lists = ListColumn::argument(arguments, 0)?;
    let (keys, is_null) = (keys(&lists.values)?, null_test(&lists.values));
    let extreme = |row| {
        let present = lists.range(row)?.filter(|at| !is_null(*at));
        // Of equal values, the first is taken.
        if is_max { present.rev().max_by_key(|at| keys.row(*at)) } else { present.min_by_key(|at| keys.row(*at)) }
    };
    select(&lists.values, (0..arguments.rows).map(extreme))
}

fn sort(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.default(1, Literal::Boolean(true))?;
    call.expect(2..=2)?;
    let element = elements(call, 0)?;
    check_ordered(call, &element.data_type)?;
    if call.arguments[1].data_type != SparkType::Boolean {
        return Err(call.mismatch(1, "\"BOOLEAN\""));
    }
    Ok(SORT.call_strict([exprs(call), vec![lit(false)]].concat(), &element.array()))
}

fn sort_elements(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (lists, ascending, nulls_last) =
        (ListColumn::argument(arguments, 0)?, arguments.array(1)?, arguments.array(2)?);
    let (keys, is_null) = (keys(&lists.values)?, null_test(&lists.values));
    let sorted = lists.pick(arguments.rows, &lists.values, |row, range, picks| {
        let (mut order, nulls_last) = (range.collect::<Vec<_>>(), nulls_last.as_boolean().value(row));
        let key = |at: &usize| (nulls_last && is_null(*at), keys.row(*at));
        match ascending.as_boolean().value(row) {
            true => order.sort_by_key(key),
            false => order.sort_by_key(|at| std::cmp::Reverse(key(at))),
        }
        Ok(ascending.is_valid(row) && picks.all(order)?)
    });
    sorted?.finish(arguments.returns)
}
