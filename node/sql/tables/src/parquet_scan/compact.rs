//! The compact forms in which a scan holds, caches and filters the batches of a column.
//!
//! Memory that a process touches for the first time costs more than decoding, and a row that a filter drops need never
//! get its full width. No compact form leaves the scan, but for the keys of an aggregate.

use std::sync::Arc;

use arrow::array::{Array, ArrayData, ArrayRef, ArrowPrimitiveType, AsArray, PrimitiveArray, make_array};
use arrow::buffer::Buffer;
use arrow::compute::{concat, take};
use arrow::datatypes::{ArrowNativeType, DataType, Decimal128Type, Int32Type, Int64Type, UInt8Type, UInt16Type};
use arrow::error::ArrowError;
use shoal_arrow::kernels::collect_vectorized;

/// Some rows of one column.
#[derive(Debug, Clone)]
pub(super) enum CompactArray {
    Plain(ArrayRef),
    /// Integers or decimals of the given type, as narrower integers.
    Narrow(ArrayRef, DataType),
    /// Unsigned keys into values. All batches of a row group share the values, none of which is NULL.
    Dictionary {
        keys: ArrayRef,
        values: ArrayRef,
    },
    /// Keys into a dictionary that is too large to keep. Only the rows that a filter leaves need be [looked up](Self::applied).
    Unapplied {
        keys: ArrayRef,
        values: Arc<Self>,
    },
}

impl CompactArray {
    /// Returns the array that has an element for each row.
    pub(super) fn rows(&self) -> &ArrayRef {
        match self {
            Self::Plain(rows)
            | Self::Narrow(rows, _)
            | Self::Dictionary { keys: rows, .. }
            | Self::Unapplied { keys: rows, .. } => rows,
        }
    }

    /// Returns the same form with other rows.
    pub(super) fn with_rows(&self, rows: ArrayRef) -> Self {
        match self {
            Self::Plain(_) => Self::Plain(rows),
            Self::Narrow(_, data_type) => Self::Narrow(rows, data_type.clone()),
            Self::Unapplied { values, .. } => Self::Unapplied { keys: rows, values: Arc::clone(values) },
            Self::Dictionary { values, .. } => Self::Dictionary { keys: rows, values: Arc::clone(values) },
        }
    }

    /// Returns the rows at `indices`.
    pub(super) fn take(&self, indices: &dyn Array) -> Result<Self, ArrowError> {
        Ok(self.with_rows(take(self.rows(), indices, None)?))
    }

    /// Returns a form that holds no large dictionary.
    pub(super) fn applied(&self) -> Result<Self, ArrowError> {
        match self {
            Self::Unapplied { keys, values } => values.take(keys),
            other => Ok(other.clone()),
        }
    }

    /// Returns the values in the column's own type.
    pub(super) fn expand(&self) -> Result<ArrayRef, ArrowError> {
        match self {
            Self::Plain(values) => Ok(Arc::clone(values)),
            Self::Dictionary { keys, values } => look_up(keys, values),
            Self::Unapplied { keys, values } => values.take(keys)?.expand(),
            Self::Narrow(values, data_type) => widen(values, data_type),
        }
    }

    /// Joins parts of a batch. They stay compact if all have the same form.
    pub(super) fn concat(parts: &[Self]) -> Result<Self, ArrowError> {
        let (first, is_uniform) = match parts {
            [only] => return Ok(only.clone()),
            [first, rest @ ..] => (first, rest.iter().all(|part| part.has_form_of(first))),
            [] => return Err(ArrowError::InvalidArgumentError("a batch has no rows".into())),
        };
        if !is_uniform && parts.iter().any(|part| matches!(part, Self::Unapplied { .. })) {
            return Self::concat(&parts.iter().map(Self::applied).collect::<Result<Vec<_>, _>>()?);
        }
        let array = |part: &Self| if is_uniform { Ok(Arc::clone(part.rows())) } else { part.expand() };
        let arrays = parts.iter().map(array).collect::<Result<Vec<_>, _>>()?;
        let all = concat(&arrays.iter().map(AsRef::as_ref).collect::<Vec<_>>())?;
        Ok(if is_uniform { first.with_rows(all) } else { Self::Plain(all) })
    }

    fn has_form_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Plain(_), Self::Plain(_)) => true,
            (Self::Narrow(one, _), Self::Narrow(other, _)) => one.data_type() == other.data_type(),
            (Self::Dictionary { values: one, .. }, Self::Dictionary { values: other, .. }) => Arc::ptr_eq(one, other),
            (Self::Unapplied { values: one, .. }, Self::Unapplied { values: other, .. }) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }
}

/// Arrow's `take` would first copy the keys into wider ones.
fn look_up(keys: &ArrayRef, values: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    fn gather<T: ArrowNativeType>(keys: &ArrayRef, values: &[T]) -> Option<Buffer> {
        // The key of a NULL may be any number.
        let value = move |key: usize| values.get(key).copied().unwrap_or_default();
        Some(Buffer::from_vec(match keys.as_primitive_opt::<UInt8Type>() {
            // With an entry for every byte, no key needs a bounds check.
            Some(keys) if keys.len() > 0x400 => {
                let entries: [T; 0x100] = std::array::from_fn(value);
                keys.values().iter().map(|key| entries[usize::from(*key)]).collect()
            }
            Some(keys) => keys.values().iter().map(|key| value((*key).into())).collect::<Vec<T>>(),
            None => keys.as_primitive_opt::<UInt16Type>()?.values().iter().map(|key| value((*key).into())).collect(),
        }))
    }
    let gathered = match values.data_type().primitive_width() {
        Some(4) => gather(keys, values.to_data().buffer::<i32>(0)),
        Some(8) => gather(keys, values.to_data().buffer::<i64>(0)),
        Some(16) => gather(keys, values.to_data().buffer::<i128>(0)),
        _ => None,
    };
    let Some(gathered) = gathered else { return take(values, keys, None) };
    let data = ArrayData::builder(values.data_type().clone()).len(keys.len()).nulls(keys.nulls().cloned());
    data.add_buffer(gathered).build().map(make_array)
}

fn widen(values: &ArrayRef, data_type: &DataType) -> Result<ArrayRef, ArrowError> {
    fn each<N: ArrowPrimitiveType, W: ArrowPrimitiveType<Native: From<N::Native>>>(
        values: &ArrayRef,
    ) -> PrimitiveArray<W> {
        let wide = collect_vectorized(values.as_primitive::<N>().values().iter().map(|value| W::Native::from(*value)));
        PrimitiveArray::new(wide.into(), values.nulls().cloned())
    }
    let decimals = match (values.data_type(), data_type) {
        (DataType::Int32, DataType::Int64) => return Ok(Arc::new(each::<Int32Type, Int64Type>(values))),
        (DataType::Int32, DataType::Decimal128(..)) => each::<Int32Type, Decimal128Type>(values),
        (DataType::Int64, DataType::Decimal128(..)) => each::<Int64Type, Decimal128Type>(values),
        (narrow, _) => return Err(ArrowError::CastError(format!("{narrow} is no narrow form of {data_type}"))),
    };
    Ok(Arc::new(decimals.with_data_type(data_type.clone())))
}
