//! Gives floats that are equal in SQL the same bits.
//!
//! The sign and payload of a NaN depend on the processor: `0.0 / 0.0` has its sign set on x86, but not on ARM.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, make_array};
use arrow::datatypes::{DataType, Float16Type, Float32Type, Float64Type};
use arrow::error::ArrowError;
use datafusion::common::float_semantics::has_float_leaf;

type Half = <Float16Type as ArrowPrimitiveType>::Native;

/// Replaces every NaN, at any depth, by the positive quiet NaN. It copies floats only if one of them changes.
pub fn normalize_nans(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    Ok(normalize(values, -0.0)?.unwrap_or_else(|| Arc::clone(values)))
}

/// Like [`normalize_nans`], and also replaces -0.0 by 0.0.
pub fn normalize_nans_and_zeros(values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    Ok(normalize(values, 0.0)?.unwrap_or_else(|| Arc::clone(values)))
}

/// Returns `None` if nothing changes. Adding a `zero` of 0.0 turns -0.0 into 0.0, and adding -0.0 has no effect.
fn normalize(values: &ArrayRef, zero: f32) -> Result<Option<ArrayRef>, ArrowError> {
    Ok(match values.data_type() {
        DataType::Float16 => {
            let normal = |value: Half| if value.is_nan() { Half::NAN } else { value + Half::from_f32(zero) };
            replace::<Float16Type>(values, normal, |value| value.to_bits().into())
        }
        DataType::Float32 => {
            let normal = |value: f32| if value.is_nan() { f32::NAN } else { value + zero };
            replace::<Float32Type>(values, normal, |value| value.to_bits().into())
        }
        DataType::Float64 => {
            let normal = |value: f64| if value.is_nan() { f64::NAN } else { value + f64::from(zero) };
            replace::<Float64Type>(values, normal, f64::to_bits)
        }
        of if has_float_leaf(of) => normalize_children(values, zero)?,
        _ => None,
    })
}

fn normalize_children(values: &ArrayRef, zero: f32) -> Result<Option<ArrayRef>, ArrowError> {
    let data = values.to_data();
    let mut children = data.child_data().to_vec();
    let mut is_changed = false;
    for child in children.iter_mut().filter(|child| has_float_leaf(child.data_type())) {
        if let Some(normal) = normalize(&make_array(child.clone()), zero)? {
            *child = normal.to_data();
            is_changed = true;
        }
    }
    is_changed.then(|| data.into_builder().child_data(children).build().map(make_array)).transpose()
}

fn replace<T: ArrowPrimitiveType>(
    values: &ArrayRef,
    normal: impl Fn(T::Native) -> T::Native,
    bits: impl Fn(T::Native) -> u64,
) -> Option<ArrayRef> {
    let floats = values.as_primitive::<T>();
    // Without an early exit, the loop is vectorized.
    let changed_bits = floats.values().iter().fold(0, |changed, value| changed | (bits(*value) ^ bits(normal(*value))));
    (changed_bits != 0).then(|| Arc::new(floats.unary::<_, T>(normal)) as ArrayRef)
}
