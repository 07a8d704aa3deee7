//! Makes arrays from values and from other arrays.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::array::{Array, ArrayRef, Int32Array, StringViewBuilder};
use arrow::datatypes::{DataType, Int32Type};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{AnsiMode, SparkType};

use super::layout::{pool, relayout, structs};
use super::limit::check_elements;
use super::lists::{ListColumn, column};
use super::typing::{ElementType, array_as, call_kernel, different_types, elements, exprs, widen, widest};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["array"], |call| {
            make_array(call, &call.arguments.iter().collect::<Vec<_>>(), "DATA_DIFF_TYPES").map(|(array, _)| array)
        }),
        SparkFunction::scalar(&["size", "cardinality", "array_size"], size),
        SparkFunction::scalar(&["array_repeat"], repeat),
        SparkFunction::scalar(&["flatten"], flatten),
        SparkFunction::scalar(&["arrays_zip"], zip),
        SparkFunction::scalar(&["array_join"], join),
    ],
    kernels: &[ARRAY, SIZE, REPEAT, CONCAT, FLATTEN, ZIP, JOIN],
};

pub(super) const ARRAY: Kernel = Kernel {
    name: "spark_make_array",
    run: |arguments| {
        let columns = (0..arguments.values.len()).map(|index| column(arguments, index)).collect::<Result<Vec<_>>>()?;
        let (pool, starts) = pool(&columns.iter().collect::<Vec<_>>())?;
        ListColumn::build(arguments.rows, &pool, |row, picks| picks.all(starts.iter().map(|start| start + row)))?
            .finish(arguments.returns)
    },
};

const SIZE: Kernel = Kernel {
    name: "spark_collection_size",
    run: |arguments| {
        let lists = ListColumn::argument(arguments, 0)?;
        Ok(Arc::new((0..arguments.rows).map(|row| Some(lists.range(row)?.len() as i32)).collect::<Int32Array>()))
    },
};

const REPEAT: Kernel = Kernel {
    name: "spark_repeat_element",
    run: |arguments| {
        let counts = arguments.primitive::<Int32Type>(1)?;
        ListColumn::build(arguments.rows, &column(arguments, 0)?, |row, picks| {
            Ok(counts.is_valid(row) && picks.repeat(Some(row), counts.value(row).max(0) as usize)?)
        })?
        .finish(arguments.returns)
    },
};

/// Also takes maps, as arrays of entries.
pub(super) const CONCAT: Kernel = Kernel {
    name: "spark_concat_arrays",
    run: |arguments| {
        let parts = all_lists(arguments)?;
        let (pool, starts) = pool(&parts.iter().map(|part| &part.values).collect::<Vec<_>>())?;
        ListColumn::build(arguments.rows, &pool, |row, picks| {
            let ranges = parts.iter().zip(&starts).map(|(part, start)| part.range_from(*start, row));
            Ok(ranges.clone().all(|range| range.is_some()) && picks.all(ranges.flatten().flatten())?)
        })?
        .finish(arguments.returns)
    },
};

const FLATTEN: Kernel = Kernel {
    name: "spark_flatten",
    run: |arguments| {
        let outer = ListColumn::argument(arguments, 0)?;
        let inner = ListColumn::of(&outer.values)?;
        let flat = outer.pick(arguments.rows, &inner.values, |_, range, picks| {
            let ranges = range.map(|at| inner.range(at));
            Ok(ranges.clone().all(|range| range.is_some()) && picks.all(ranges.flatten().flatten())?)
        });
        flat?.finish(arguments.returns)
    },
};

const ZIP: Kernel = Kernel {
    name: "spark_arrays_zip",
    run: |arguments| {
        let padded = pad(&all_lists(arguments)?, arguments.rows)?;
        let shape = match padded.first() {
            Some(first) => first.clone(),
            None => ListColumn::build(arguments.rows, &pool(&[])?.0, |_, _| Ok(true))?,
        };
        let fields = padded.into_iter().map(|part| part.values).collect();
        shape.with_values(structs(fields, None, shape.values.len())?).finish(arguments.returns)
    },
};

const JOIN: Kernel = Kernel { name: "spark_array_join", run: join_texts };

/// `concat`, if an argument is an array.
pub(crate) fn concat_arrays(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let returns = widest(call, call.arguments.iter().map(|argument| &argument.data_type));
    let Some(returns @ SparkType::Array { .. }) = returns else { return Err(different_types(call, "DATA_DIFF_TYPES")) };
    let parts = call.arguments.iter().map(|argument| widen(argument, &returns, call.context));
    Ok(CONCAT.call_strict(parts.collect::<Result<_>>()?, &returns))
}

/// Returns an array of these values, and the type of its elements. `subclass` names the error if there is none.
pub(super) fn make_array(
    call: &FunctionCall<'_>,
    values: &[&TypedExpr],
    subclass: &str,
) -> Result<(Expr, ElementType)> {
    let data_type = widest(call, values.iter().map(|value| &value.data_type));
    let data_type = data_type.ok_or_else(|| different_types(call, subclass))?;
    let exprs = values.iter().map(|value| widen(value, &data_type, call.context)).collect::<Result<_>>()?;
    let element = ElementType { data_type, is_nullable: values.iter().any(|value| ElementType::of(value).is_nullable) };
    Ok((ARRAY.call_not_null(exprs, &element.array()), element))
}

/// Fills the arrays of each row with NULLs to one length. All are NULL if one is.
pub(super) fn pad(parts: &[ListColumn], rows: usize) -> Result<Vec<ListColumn>> {
    let longest = |row| parts.iter().try_fold(0, |longest, part| Some(part.range(row)?.len().max(longest)));
    let lengths: Vec<_> = (0..rows).map(longest).collect();
    let pad = |part: &ListColumn| {
        part.pick(rows, &part.values, |row, range, picks| match lengths[row] {
            Some(length) => Ok(picks.all(range.clone())? && picks.repeat(None, length - range.len())?),
            None => Ok(false),
        })
    };
    parts.iter().map(pad).collect()
}

fn all_lists(arguments: &KernelArguments<'_>) -> Result<Vec<ListColumn>> {
    (0..arguments.values.len()).map(|index| ListColumn::argument(arguments, index)).collect()
}

fn size(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    if call.name == "array_size" || !matches!(call.arguments[0].data_type, SparkType::Map { .. }) {
        elements(call, 0)?;
    }
    let size = SIZE.call_strict(exprs(call), &SparkType::Integer);
    if call.name == "array_size" || call.context.settings.ansi != AnsiMode::Off {
        return Ok(size);
    }
    let sizes = [size, datafusion::logical_expr::lit(-1)].into_iter().map(|size| call.context.value(size, ""));
    Ok(call.context.call("coalesce", sizes.collect::<Result<_>>()?)?.expr)
}

fn repeat(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    let (value, count) = (&call.arguments[0], call.argument(1, &SparkType::Integer)?);
    Ok(call_kernel(
        &REPEAT,
        vec![value.expr.clone(), count],
        &ElementType::of(value).array(),
        call.arguments[1].is_nullable,
    ))
}

fn flatten(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    let ElementType { data_type: inner @ SparkType::Array { .. }, is_nullable } = elements(call, 0)? else {
        return Err(call.mismatch(0, "\"ARRAY\" of \"ARRAY\""));
    };
    Ok(call_kernel(&FLATTEN, exprs(call), &inner, is_nullable || call.arguments[0].is_nullable))
}

fn zip(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let field = |index: usize| {
        let name = call.field_names.get(index).cloned().flatten().unwrap_or(index.to_string());
        Ok(elements(call, index)?.or_null(true).field(name))
    };
    let fields = (0..call.arguments.len()).map(field).collect::<Result<_>>()?;
    Ok(ZIP.call_strict(exprs(call), &ElementType::new(SparkType::Struct(fields), false).array()))
}

fn join(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    if matches!(elements(call, 0)?.data_type, SparkType::Array { .. } | SparkType::Map { .. } | SparkType::Struct(_)) {
        return Err(call.mismatch(0, "\"ARRAY<STRING>\""));
    }
    let texts = (1..call.arguments.len()).map(|index| call.argument(index, &SparkType::String));
    let arguments = std::iter::once(array_as(call, 0, &SparkType::String)).chain(texts).collect::<Result<_>>()?;
    Ok(JOIN.call_strict(arguments, &SparkType::String))
}

fn join_texts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (lists, delimiters) = (ListColumn::argument(arguments, 0)?, arguments.text(1)?);
    let replacements = (arguments.values.len() > 2).then(|| arguments.text(2)).transpose()?;
    let texts = relayout(&lists.values, &DataType::Utf8View)?;
    let (texts, mut joined, mut bytes) = (texts.as_string_view(), StringViewBuilder::new(), 0);
    for row in 0..arguments.rows {
        let has_nulls = delimiters.is_null(row) || replacements.as_ref().is_some_and(|texts| texts.is_null(row));
        let Some(range) = lists.range(row).filter(|_| !has_nulls) else {
            joined.append_null();
            continue;
        };
        let (delimiter, replacement) = (delimiters.value(row), replacements.as_ref().map(|texts| texts.value(row)));
        let parts: Vec<_> =
            range.filter_map(|at| texts.is_valid(at).then(|| texts.value(at)).or(replacement)).collect();
        bytes += parts.iter().map(|part| part.len() + delimiter.len()).sum::<usize>();
        check_elements(bytes / size_of::<u64>())?;
        joined.append_value(parts.join(delimiter));
    }
    Ok(Arc::new(joined.finish()))
}
