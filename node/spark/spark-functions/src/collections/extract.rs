//! Takes a field from a struct, an element from an array, or a value from a map.

use arrow::array::ArrayRef;
use arrow::datatypes::Int64Type;
use datafusion::common::{DataFusionError, Result, ScalarValue, internal_err};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{SparkType, StructField};

use super::keys::find;
use super::lists::{ListColumn, column, field_of, select};
use super::typing::{ElementType, call_kernel, compared_type, different_types, elements, entries, null, widen};
use crate::function::FunctionFamily;
use crate::{ExprContext, FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["element_at", "try_element_at"], |call| {
            element_at(call, if call.is_lenient() { &TRY_ELEMENT_AT } else { &ELEMENT_AT })
        }),
        SparkFunction::scalar(&["get"], |call| by_index(call, &GET)),
    ],
    kernels: &[FIELD, FIELDS, ITEM, GET, ELEMENT_AT, TRY_ELEMENT_AT, LOOKUP],
};

const FIELD: Kernel =
    Kernel { name: "spark_field", run: |arguments| field_of(&column(arguments, 0)?, field_position(arguments)?) };

/// Takes one field of each element of an array, or of each entry of a map.
pub(super) const FIELDS: Kernel = Kernel {
    name: "spark_fields",
    run: |arguments| {
        let lists = ListColumn::spread(arguments, 0)?;
        lists.with_values(lists.field(field_position(arguments)?)?).finish(arguments.returns)
    },
};

const ITEM: Kernel = Kernel {
    name: "spark_array_item_or_fail",
    run: |arguments| {
        index(arguments, |index, length| {
            from_zero(index, length).map(Some).ok_or_else(|| outside("INVALID_ARRAY_INDEX", index, length, "get"))
        })
    },
};

const GET: Kernel =
    Kernel { name: "spark_get", run: |arguments| index(arguments, |index, length| Ok(from_zero(index, length))) };

const ELEMENT_AT: Kernel = Kernel {
    name: "spark_element_at_or_fail",
    run: |arguments| {
        index(arguments, |index, length| {
            let outside = || outside("INVALID_ARRAY_INDEX_IN_ELEMENT_AT", index, length, "try_element_at");
            from_one(index, length)?.map(Some).ok_or_else(outside)
        })
    },
};

const TRY_ELEMENT_AT: Kernel = Kernel { name: "spark_try_element_at", run: |arguments| index(arguments, from_one) };

const LOOKUP: Kernel = Kernel {
    name: "spark_map_value",
    run: |arguments| {
        let maps = ListColumn::argument(arguments, 0)?;
        select(&maps.field(1)?, find(&maps, &maps.field(0)?, &column(arguments, 1)?)?)
    },
};

/// Returns a field of a struct (or of an array of structs), an element of an array, or a value of a map.
pub fn extract(child: TypedExpr, key: TypedExpr, context: ExprContext<'_>) -> Result<TypedExpr> {
    let text = key.constant().and_then(|key| key.try_as_str()?);
    match (&child.data_type, text) {
        (SparkType::Null, _) => context.value(null(), "NULL"),
        (SparkType::Struct(fields), Some(name)) => {
            let position = find_field(fields, name, context)?;
            let field = &fields[position];
            // Scans read only the fields that `get_field` asks for, but it cannot name all.
            let expr = match field.name.as_str() {
                "" => FIELD.call(vec![child.expr, lit(position as i32)], &field.data_type),
                exact => get_field(child.expr, exact),
            };
            context.value(expr, format!("{}.{name}", child.name))
        }
        (SparkType::Array { element, contains_null }, Some(name)) if let SparkType::Struct(fields) = &**element => {
            let position = find_field(fields, name, context)?;
            let field =
                ElementType::new(fields[position].data_type.clone(), fields[position].is_nullable || *contains_null);
            let expr = FIELDS.call_strict(vec![child.expr, lit(position as i32)], &field.array());
            context.value(expr, format!("{}.{name}", child.name))
        }
        (SparkType::Array { .. } | SparkType::Map { .. }, _) => {
            let (name, is_map) =
                (format!("{}[{}]", child.name, key.name), matches!(child.data_type, SparkType::Map { .. }));
            let mut call = FunctionCall::new("[]", vec![child, key], context);
            call.shown = Some(name.clone());
            let expr = match is_map {
                true => {
                    let [key, value] = entries(&call, 0)?;
                    let key = call.argument(1, &key.data_type)?;
                    LOOKUP.call(vec![call.arguments.swap_remove(0).expr, key], &value.data_type)
                }
                false => by_index(&mut call, if context.is_ansi() { &ITEM } else { &GET })?,
            };
            context.value(expr, name)
        }
        (SparkType::Struct(_), None) => Err(error(
            "INVALID_EXTRACT_FIELD_TYPE",
            format!("Field name should be a non-null string literal, but it's \"{}\".", key.name),
        )),
        (other, _) => Err(error(
            "INVALID_EXTRACT_BASE_FIELD_TYPE",
            format!(
                "Can't extract a value from \"{}\". Need a STRUCT, ARRAY or MAP but got \"{}\".",
                child.name,
                other.sql()
            ),
        )),
    }
}

/// Returns the position of the one field that has this name.
pub(super) fn find_field(fields: &[StructField], name: &str, context: ExprContext<'_>) -> Result<usize> {
    let found: Vec<_> = (0..fields.len()).filter(|at| context.settings.same_name(&fields[*at].name, name)).collect();
    match found[..] {
        [position] => Ok(position),
        [] => {
            let names: Vec<_> = fields.iter().map(|field| format!("`{}`", field.name)).collect();
            Err(error("FIELD_NOT_FOUND", format!("No such struct field `{name}` in {}.", names.join(", "))))
        }
        _ => Err(error(
            "AMBIGUOUS_REFERENCE_TO_FIELDS",
            format!("Ambiguous reference to the field `{name}`. It appears {} times in the schema.", found.len()),
        )),
    }
}

fn element_at(call: &mut FunctionCall<'_>, kernel: &Kernel) -> Result<Expr> {
    call.expect(2..=2)?;
    match &call.arguments[0].data_type {
        SparkType::Map { value, .. } => Ok(LOOKUP.call(map_and_key(call)?, value)),
        SparkType::Array { .. } => by_index(call, kernel),
        _ => Err(call.mismatch(0, "(\"ARRAY\" or \"MAP\")")),
    }
}

/// Returns a map and a key, with the keys of both in one type.
pub(super) fn map_and_key(call: &FunctionCall<'_>) -> Result<Vec<Expr>> {
    let [key, value] = entries(call, 0)?;
    let key = compared_type(&key.data_type, &call.arguments[1].data_type, call.context)
        .ok_or_else(|| different_types(call, "MAP_FUNCTION_DIFF_TYPES"))?;
    Ok(vec![widen(&call.arguments[0], &value.map(&key), call.context)?, widen(&call.arguments[1], &key, call.context)?])
}

fn by_index(call: &mut FunctionCall<'_>, kernel: &Kernel) -> Result<Expr> {
    call.expect(2..=2)?;
    let (element, index) = (elements(call, 0)?, &call.arguments[1]);
    if !index.data_type.is_integral() && !matches!(index.data_type, SparkType::Null | SparkType::String) {
        return Err(call.mismatch(1, "\"INTEGRAL\""));
    }
    let fails_outside = [ITEM.name, ELEMENT_AT.name].contains(&kernel.name);
    let is_nullable = !fails_outside || element.is_nullable || call.arguments.iter().any(|given| given.is_nullable);
    let arguments = vec![call.arguments[0].expr.clone(), widen(index, &SparkType::Long, call.context)?];
    Ok(call_kernel(kernel, arguments, &element.data_type, is_nullable))
}

/// Takes an element of each array. `locate` gets the index and the array's length.
fn index(arguments: &KernelArguments<'_>, locate: fn(i64, usize) -> Result<Option<usize>>) -> Result<ArrayRef> {
    let lists = ListColumn::argument(arguments, 0)?;
    let position = |(row, index): (usize, Option<i64>)| match lists.range(row).zip(index) {
        Some((range, index)) => Ok(locate(index, range.len())?.map(|at| range.start + at)),
        None => Ok(None),
    };
    let positions =
        arguments.primitive::<Int64Type>(1)?.iter().enumerate().map(position).collect::<Result<Vec<_>>>()?;
    select(&lists.values, positions)
}

fn from_zero(index: i64, length: usize) -> Option<usize> {
    usize::try_from(index).ok().filter(|index| *index < length)
}

/// Counts from 1, or from the end if the index is negative.
fn from_one(index: i64, length: usize) -> Result<Option<usize>> {
    match index {
        0 => Err(index_of_zero()),
        1.. => Ok(from_zero(index - 1, length)),
        _ => Ok(from_zero(index + length as i64, length)),
    }
}

pub(super) fn index_of_zero() -> DataFusionError {
    error("INVALID_INDEX_OF_ZERO", "The index 0 is invalid. The first element has index 1, and the last has -1.")
}

fn outside(class: &str, index: i64, length: usize, remedy: &str) -> DataFusionError {
    let what = format!("The index {index} is out of bounds. The array has {length} elements.");
    error(class, format!("{what} Use `{remedy}` to get NULL instead."))
}

fn field_position(arguments: &KernelArguments<'_>) -> Result<usize> {
    match arguments.constant(1) {
        Some(ScalarValue::Int32(Some(position))) => Ok(*position as usize),
        _ => internal_err!("the position of a field is no constant"),
    }
}
