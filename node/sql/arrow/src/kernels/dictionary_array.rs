//! Makes dictionary arrays. Arrow's own check of the keys has a branch for each row.

use arrow::array::{ArrayRef, DictionaryArray, PrimitiveArray};
use arrow::datatypes::ArrowDictionaryKeyType;
use arrow::error::ArrowError;

/// Does what [`DictionaryArray::try_new`] does, for unsigned keys.
pub fn dictionary_array<K>(keys: PrimitiveArray<K>, values: ArrayRef) -> Result<DictionaryArray<K>, ArrowError>
where
    K: ArrowDictionaryKeyType<Native: Ord + Into<usize>>,
{
    let greatest = keys.values().iter().fold(K::Native::default(), |greatest, key| greatest.max(*key));
    if greatest.into() >= values.len() {
        // It may be the key of a NULL.
        return DictionaryArray::try_new(keys, values);
    }
    // SAFETY: every key is the index of a value.
    Ok(unsafe { DictionaryArray::new_unchecked(keys, values) })
}
