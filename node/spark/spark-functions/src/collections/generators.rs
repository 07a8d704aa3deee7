//! Generators: functions that make rows. Each returns an array with a struct for each row.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Expr;
use shoal_spark_plan::{SparkType, StructField};

use super::arrays::ARRAY;
use super::layout::structs;
use super::lists::ListColumn;
use super::structs::STRUCT;
use super::typing::{ElementType, elements, entries, exprs, null, type_error};
use crate::function::FunctionFamily;
use crate::{FunctionCall, FunctionKind, Kernel, KernelArguments, SparkFunction, refusal};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::new(&["explode"], INNER, |call| explode(call, false)),
        SparkFunction::new(&["explode_outer"], OUTER, |call| explode(call, false)),
        SparkFunction::new(&["posexplode"], INNER, |call| explode(call, true)),
        SparkFunction::new(&["posexplode_outer"], OUTER, |call| explode(call, true)),
        SparkFunction::new(&["inline"], INNER, inline),
        SparkFunction::new(&["inline_outer"], OUTER, inline),
        SparkFunction::new(&["stack"], INNER, stack),
    ],
    kernels: &[EXPLODE, POSEXPLODE, INLINE],
};

pub(super) const INNER: FunctionKind = FunctionKind::Generator { is_outer: false };
const OUTER: FunctionKind = FunctionKind::Generator { is_outer: true };

/// The rows of `stack` are expressions of the plan.
const STACK_ROWS_MAX: usize = 10_000;

const EXPLODE: Kernel = Kernel { name: "spark_explode", run: |arguments| rows(arguments, false, is_map(arguments)) };
const POSEXPLODE: Kernel =
    Kernel { name: "spark_posexplode", run: |arguments| rows(arguments, true, is_map(arguments)) };
const INLINE: Kernel = Kernel { name: "spark_inline", run: |arguments| rows(arguments, false, true) };

/// Returns the type of a generator's result.
pub(super) fn table(columns: Vec<StructField>) -> SparkType {
    ElementType::new(SparkType::Struct(columns), false).array()
}

fn explode(call: &FunctionCall<'_>, has_position: bool) -> Result<Expr> {
    call.expect(1..=1)?;
    let mut columns = Vec::from_iter(has_position.then(|| ElementType::new(SparkType::Integer, false).field("pos")));
    match call.arguments[0].data_type {
        SparkType::Array { .. } => columns.push(elements(call, 0)?.field("col")),
        SparkType::Map { .. } => {
            let [key, value] = entries(call, 0)?;
            columns.extend([key.field("key"), value.field("value")]);
        }
        _ => return Err(call.mismatch(0, "(\"ARRAY\" or \"MAP\")")),
    }
    Ok(if has_position { POSEXPLODE } else { EXPLODE }.call_strict(exprs(call), &table(columns)))
}

fn inline(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    let Ok(ElementType { data_type: SparkType::Struct(mut columns), is_nullable }) = elements(call, 0) else {
        return Err(call.mismatch(0, "\"ARRAY<STRUCT>\""));
    };
    columns.iter_mut().for_each(|column| column.is_nullable |= is_nullable);
    Ok(INLINE.call_strict(exprs(call), &table(columns)))
}

fn is_map(arguments: &KernelArguments<'_>) -> bool {
    arguments.values.first().is_some_and(|value| matches!(value.data_type(), DataType::Map(..)))
}

/// Makes a row of each element. If it `has_fields`, they are the columns.
fn rows(arguments: &KernelArguments<'_>, has_position: bool, has_fields: bool) -> Result<ArrayRef> {
    let lists = ListColumn::spread(arguments, 0)?;
    let mut columns = Vec::from_iter(has_position.then(|| lists.positions()));
    match lists.values.as_struct_opt().filter(|_| has_fields) {
        Some(elements) => {
            columns.extend((0..elements.num_columns()).map(|index| lists.field(index)).collect::<Result<Vec<_>>>()?);
        }
        None => columns.push(lists.values.clone()),
    }
    lists.with_values(structs(columns, None, lists.values.len())?).finish(arguments.returns)
}

fn stack(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=usize::MAX)?;
    let rows = match call.arguments[0].constant() {
        Some(ScalarValue::Int32(Some(rows @ 1..))) => *rows as usize,
        Some(ScalarValue::Int32(_)) => return Err(type_error(call, "VALUE_OUT_OF_RANGE", "n must be positive")),
        _ if call.arguments[0].data_type == SparkType::Integer => return Err(call.not_constant(0)),
        _ => return Err(call.mismatch(0, "\"INT\"")),
    };
    if rows > STACK_ROWS_MAX {
        return Err(refusal(format!("stack with more than {STACK_ROWS_MAX} rows"), "use explode"));
    }
    let values = &call.arguments[1..];
    let width = values.len().div_ceil(rows);
    let column = |index: usize| {
        let types = values.iter().skip(index).step_by(width).map(|value| super::layout::nullable(&value.data_type));
        let mut types = types.filter(|data_type| *data_type != SparkType::Null);
        let first = types.next().unwrap_or(SparkType::Null);
        match types.find(|other| *other != first) {
            Some(other) => {
                let why = format!("column {index} has the types \"{}\" and \"{}\"", first.sql(), other.sql());
                Err(type_error(call, "STACK_COLUMN_DIFF_TYPES", &why))
            }
            None => Ok(StructField::new(format!("col{index}"), first)),
        }
    };
    let columns = (0..width).map(column).collect::<Result<Vec<_>>>()?;
    let cell = |at: usize| values.get(at).map_or_else(null, |value| value.expr.clone());
    let row_type = SparkType::Struct(columns.clone());
    let row = |row: usize| STRUCT.call_not_null((row * width..(row + 1) * width).map(cell).collect(), &row_type);
    Ok(ARRAY.call_not_null((0..rows).map(row).collect(), &table(columns)))
}
