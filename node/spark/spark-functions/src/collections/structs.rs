//! Makes structs, and adds, replaces and drops their fields.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::Int32Type;
use datafusion::common::{DataFusionError, Result, internal_datafusion_err};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{SparkType, StructField};

use super::extract::find_field;
use super::layout::{relayout, structs, structs_as};
use super::lists::column;
use super::typing::{ElementType, call_kernel, null, type_error};
use crate::function::FunctionFamily;
use crate::{ExprContext, FunctionCall, Kernel, KernelArguments, SparkFunction, TypedExpr, error, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[SparkFunction::scalar(&["struct"], unnamed), SparkFunction::scalar(&["named_struct"], named)],
    kernels: &[STRUCT, UPDATE],
};

pub(super) const STRUCT: Kernel = Kernel {
    name: "spark_struct",
    run: |arguments| {
        let fields = (0..arguments.values.len()).map(|index| column(arguments, index)).collect::<Result<Vec<_>>>()?;
        structs_as(arguments.returns, &fields, None, arguments.rows)
    },
};

/// Takes a struct, a value, the length of a path, the path, and the sources of the fields at its end.
const UPDATE: Kernel = Kernel { name: "spark_update_struct", run: update };

/// The source of a field that gets the new value. Other sources are positions of old fields.
const NEW_VALUE: i32 = -1;

const PATH_NAMES_MAX: usize = 100;

/// `withField`, or `dropFields` if there is no value.
pub fn update_field(
    child: TypedExpr,
    path: &[String],
    value: Option<TypedExpr>,
    context: ExprContext<'_>,
) -> Result<TypedExpr> {
    let (last, parents) = path.split_last().ok_or_else(|| error("FIELD_NOT_FOUND", "The field has no name."))?;
    if path.len() > PATH_NAMES_MAX {
        return Err(refusal(format!("paths of more than {PATH_NAMES_MAX} fields"), ""));
    }
    let name = update_name(&child.name, parents, value.as_ref());

    let (mut returns, mut numbers) = (child.data_type.clone(), vec![parents.len() as i32]);
    let mut fields = fields_of(&mut returns, &name)?;
    for parent in parents {
        let position = find_field(fields, parent, context)?;
        numbers.push(position as i32);
        fields[position].name.clone_from(parent);
        fields = fields_of(&mut fields[position].data_type, &name)?;
    }

    let new = value.as_ref().map(|value| (NEW_VALUE, ElementType::of(value).field(last)));
    let is_named = |field: &StructField| context.settings.same_name(&field.name, last);
    let added = new.clone().filter(|_| !fields.iter().any(is_named));
    let old = (0..).zip(std::mem::take(fields));
    let sources: Vec<i32>;
    (sources, *fields) =
        old.filter_map(|old| if is_named(&old.1) { new.clone() } else { Some(old) }).chain(added).unzip();
    if fields.is_empty() {
        let what = format!("Cannot resolve \"{name}\": cannot drop all fields in struct.");
        return Err(error("DATATYPE_MISMATCH.CANNOT_DROP_ALL_FIELDS", what));
    }

    let values = [child.expr, value.map_or_else(null, |value| value.expr)];
    let arguments = values.into_iter().chain(numbers.into_iter().chain(sources).map(lit)).collect();
    context.value(call_kernel(&UPDATE, arguments, &returns, child.is_nullable), name)
}

/// Spark's name repeats the struct's for each parent. A long one is cut there, or a chain would double it each time.
fn update_name(child: &str, parents: &[String], value: Option<&TypedExpr>) -> String {
    const REPEATED_BYTES_MAX: usize = 200;
    let repeated = if child.len() > REPEATED_BYTES_MAX { "..." } else { child };
    let mut change = value.map_or("dropfield()".into(), |value| format!("WithField({})", value.name));
    for depth in (1..=parents.len()).rev() {
        change = format!("WithField(update_fields({repeated}.{}, {change}))", parents[..depth].join("."));
    }
    match child.strip_suffix(')').filter(|_| child.starts_with("update_fields(")) {
        Some(earlier) => format!("{earlier}, {change})"),
        None => format!("update_fields({child}, {change})"),
    }
}

fn fields_of<'a>(data_type: &'a mut SparkType, call: &str) -> Result<&'a mut Vec<StructField>> {
    match data_type {
        SparkType::Struct(fields) => Ok(fields),
        other => Err(error(
            "DATATYPE_MISMATCH.UNEXPECTED_INPUT_TYPE",
            format!("Cannot resolve \"{call}\": it requires the \"STRUCT\" type, not \"{}\".", other.sql()),
        )),
    }
}

fn update(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let number = |index| Ok(arguments.primitive::<Int32Type>(index)?.values().first().copied().unwrap_or_default());
    if arguments.rows == 0 {
        return Ok(arrow::array::new_empty_array(arguments.returns));
    }
    let numbers = (3..arguments.values.len()).map(number).collect::<Result<Vec<i32>>>()?;
    let (path, sources) = numbers.split_at_checked(number(2)? as usize).ok_or_else(no_such_field)?;
    relayout(&update_at(&column(arguments, 0)?, path, sources, &column(arguments, 1)?)?, arguments.returns)
}

fn update_at(array: &ArrayRef, path: &[i32], sources: &[i32], value: &ArrayRef) -> Result<ArrayRef> {
    let old = array.as_struct_opt().ok_or_else(no_such_field)?.columns();
    let field =
        |source: i32| if source == NEW_VALUE { Ok(value) } else { old.get(source as usize).ok_or_else(no_such_field) };
    let fields = match path {
        [] => sources.iter().map(|source| field(*source).cloned()).collect::<Result<_>>()?,
        [next, rest @ ..] => {
            let mut fields = old.to_vec();
            fields[*next as usize] = update_at(field(*next)?, rest, sources, value)?;
            fields
        }
    };
    structs(fields, array.nulls().cloned(), array.len())
}

fn no_such_field() -> DataFusionError {
    internal_datafusion_err!("a struct lacks the field to update")
}

fn unnamed(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let name = |index: usize| call.field_names.get(index).cloned().flatten().unwrap_or(format!("col{}", index + 1));
    Ok(make(call.arguments.iter().enumerate().map(|(index, value)| (name(index), value))))
}

fn named(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let fields = pairs(call)?.iter().map(|[name, value]| match name.constant().and_then(|name| name.try_as_str()) {
        Some(Some(name)) => Ok((name.to_owned(), value)),
        Some(None) => Err(type_error(call, "UNEXPECTED_NULL", "the name of a field must not be NULL")),
        None => Err(type_error(call, "CREATE_NAMED_STRUCT_WITHOUT_FOLDABLE_STRING", "names must be constant text")),
    });
    Ok(make(fields.collect::<Result<Vec<_>>>()?))
}

fn make<'a>(fields: impl IntoIterator<Item = (String, &'a TypedExpr)>) -> Expr {
    let (fields, exprs) =
        fields.into_iter().map(|(name, value)| (ElementType::of(value).field(name), value.expr.clone())).unzip();
    STRUCT.call_not_null(exprs, &SparkType::Struct(fields))
}

/// Returns the arguments of a function that takes names or keys and values in turn.
pub(super) fn pairs<'a>(call: &'a FunctionCall<'_>) -> Result<&'a [[TypedExpr; 2]]> {
    let (pairs, []) = call.arguments.as_chunks() else {
        let (name, given) = (call.name, call.arguments.len());
        let what = format!("The `{name}` requires 2n (n > 0) parameters but the actual number is {given}.");
        return Err(error("WRONG_NUM_ARGS.WITHOUT_SUGGESTION", what));
    };
    Ok(pairs)
}
