//! What relations compute for their rows, and no function of Spark does.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, ListArray, MapArray, StructArray, new_null_array};
use arrow::buffer::OffsetBuffer;
use arrow::compute::kernels::zip::zip;
use arrow::compute::{and, is_not_null};
use arrow::datatypes::{DataType, Field, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{Settings, SparkType};

use crate::function::FunctionFamily;
use crate::{CastMode, ExprContext, Kernel, KernelArguments, TypedExpr, cast, cast_array, error};

pub(crate) const FAMILIES: &[FunctionFamily] = &[FunctionFamily { functions: &[], kernels: &[BY_NAME, COPIES] }];

const BY_NAME: Kernel = Kernel { name: "spark_cast_by_name", run: run_cast_by_name };
const COPIES: Kernel = Kernel { name: "spark_copies", run: run_copies };

/// Like [`cast`], but the fields of structs match by name, and missing ones are NULL. The caller checks the types.
pub fn cast_by_name(value: TypedExpr, to: &SparkType, context: ExprContext<'_>) -> Result<TypedExpr> {
    let is_nested = matches!(value.data_type, SparkType::Struct(_) | SparkType::Array { .. } | SparkType::Map { .. });
    if !is_nested || value.data_type == *to {
        return cast(value, to, CastMode::Ansi, context);
    }
    let arguments = vec![value.expr, lit(context.settings.time_zone.as_str()), lit(context.settings.is_case_sensitive)];
    context.value(BY_NAME.call_strict(arguments, to), value.name)
}

/// Returns an array whose length follows Poisson's distribution, given a uniform number from 0 to 1.
pub fn copies(drawn: Expr, mean: f64) -> Expr {
    COPIES.call(vec![drawn, lit(mean)], &SparkType::array(SparkType::Boolean))
}

fn run_cast_by_name(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let is_case_sensitive = arguments.constant(2) == Some(&ScalarValue::from(true));
    let settings = Settings { time_zone: arguments.constant_text(1)?.into(), is_case_sensitive, ..Settings::default() };
    by_name(&arguments.array(0)?, arguments.returns, &settings)
}

fn by_name(array: &ArrayRef, to: &DataType, settings: &Settings) -> Result<ArrayRef> {
    let nulls = array.nulls().cloned();
    Ok(match (array.data_type(), to) {
        (DataType::Struct(given), DataType::Struct(wanted)) => {
            let children = wanted.iter().map(|field| {
                let mut namesakes = (given.iter().zip(array.as_struct().columns()))
                    .filter(|(other, _)| settings.same_name(other.name(), field.name()))
                    .map(|(_, values)| by_name(values, field.data_type(), settings));
                let first = namesakes.next().unwrap_or_else(|| Ok(new_null_array(field.data_type(), array.len())))?;
                namesakes.try_fold(first, |all, next| merge_namesakes(&all, &next?, field.name()))
            });
            let children = children.collect::<Result<_>>()?;
            Arc::new(StructArray::try_new_with_length(wanted.clone(), children, nulls, array.len())?)
        }
        (DataType::List(_), DataType::List(item)) => {
            let lists = array.as_list::<i32>();
            let values = by_name(lists.values(), item.data_type(), settings)?;
            Arc::new(ListArray::try_new(Arc::clone(item), lists.offsets().clone(), values, nulls)?)
        }
        (DataType::Map(..), DataType::Map(entry, _)) if let DataType::Struct(fields) = entry.data_type() => {
            let maps = array.as_map();
            let parts = maps.entries().columns().iter().zip(fields);
            let parts = parts.map(|(part, field)| by_name(part, field.data_type(), settings)).collect::<Result<_>>()?;
            let entries = StructArray::try_new(fields.clone(), parts, None)?;
            Arc::new(MapArray::try_new(Arc::clone(entry), maps.offsets().clone(), entries, nulls, false)?)
        }
        _ => cast_array(array, to, CastMode::Ansi, &settings.time_zone)?,
    })
}

/// Makes one field of two that different files spell with different capitals.
fn merge_namesakes(one: &ArrayRef, other: &ArrayRef, name: &str) -> Result<ArrayRef> {
    let has_one = is_not_null(one)?;
    if and(&has_one, &is_not_null(other)?)?.true_count() > 0 {
        let what = format!("A struct has two fields named `{name}`. Set spark.sql.caseSensitive to tell them apart.");
        return Err(error("COLUMN_ALREADY_EXISTS", what));
    }
    Ok(zip(&has_one, one, other)?)
}

fn run_copies(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (drawn, means) = (arguments.primitive::<Float64Type>(0)?, arguments.primitive::<Float64Type>(1)?);
    let counts = drawn.values().iter().zip(means.values()).map(|(drawn, mean)| {
        let (mut count, mut chance, mut left) = (0, (-mean).exp(), *drawn);
        while left >= chance && chance > 0.0 {
            left -= chance;
            count += 1;
            chance *= mean / count as f64;
        }
        count
    });
    let offsets = OffsetBuffer::<i32>::from_lengths(counts);
    let values = Arc::new(BooleanArray::new_null(offsets.last() as usize));
    Ok(Arc::new(ListArray::try_new(Arc::new(Field::new_list_field(DataType::Boolean, true)), offsets, values, None)?))
}
