//! Compares values of any type as Spark does: NULL is first, NaN is last and equals itself, and -0.0 equals 0.0.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;

use super::layout::{pool, structs_as};
use super::lists::{ListColumn, null_test};

/// Returns a key for each value. Keys are ordered and hashed in the place of their values.
pub(crate) fn keys(values: &ArrayRef) -> Result<Rows> {
    let converter = RowConverter::new(vec![SortField::new(values.data_type().clone())])?;
    Ok(converter.convert_columns(&[normalize(values)?])?)
}

/// Finds each row's needle in its list, whose elements are `haystack`. Returns positions in that. NULL is never found.
pub(super) fn find(lists: &ListColumn, haystack: &ArrayRef, needles: &ArrayRef) -> Result<Vec<Option<usize>>> {
    let (keys, is_null) = (keys(&pool(&[haystack, needles])?.0)?, null_test(needles));
    let index: Option<HashMap<_, _>> =
        lists.is_constant.then(|| (0..haystack.len()).rev().map(|at| (keys.row(at), at)).collect());
    let find = |row: usize| {
        let (mut range, needle) = (lists.range(row).filter(|_| !is_null(row))?, keys.row(haystack.len() + row));
        match &index {
            Some(index) => index.get(&needle).copied(),
            None => range.find(|at| keys.row(*at) == needle),
        }
    };
    Ok((0..needles.len()).map(find).collect())
}

/// Gives one pattern of bits to the zeros, and one to the NaNs.
pub(super) fn normalize(values: &ArrayRef) -> Result<ArrayRef> {
    Ok(match values.data_type() {
        DataType::Float32 => {
            let floats = values.as_primitive::<Float32Type>();
            Arc::new(floats.unary::<_, Float32Type>(|x| if x.is_nan() { f32::NAN } else { x + 0.0 }))
        }
        DataType::Float64 => {
            let floats = values.as_primitive::<Float64Type>();
            Arc::new(floats.unary::<_, Float64Type>(|x| if x.is_nan() { f64::NAN } else { x + 0.0 }))
        }
        DataType::List(_) => {
            let lists = ListColumn::of(values)?;
            lists.with_values(normalize(&lists.values)?).finish(values.data_type())?
        }
        DataType::Struct(_) => {
            let fields = values.as_struct().columns().iter().map(normalize).collect::<Result<Vec<_>>>()?;
            structs_as(values.data_type(), &fields, values.nulls().cloned(), values.len())?
        }
        _ => values.clone(),
    })
}
