//! Replaces values of some type wherever they are nested in a column.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, make_array};
use arrow::datatypes::{DataType, FieldRef};
use arrow::error::ArrowError;

/// Returns the replacement for an array, or `None` to look inside it.
type Replace = fn(&ArrayRef) -> Result<Option<ArrayRef>, ArrowError>;

/// Applies `replace` to an array, or else to the fields of its structs and the items of its lists and maps.
pub(super) fn replace_nested(array: &ArrayRef, replace: Replace) -> Result<ArrayRef, ArrowError> {
    if let Some(replaced) = replace(array)? {
        return Ok(replaced);
    }
    let fields = children(array.data_type());
    if fields.is_empty() {
        return Ok(Arc::clone(array));
    }
    let data = array.to_data();
    let replaced = data.child_data().iter().map(|child| replace_nested(&make_array(child.clone()), replace));
    let replaced = replaced.collect::<Result<Vec<_>, _>>()?;
    if fields.iter().zip(&replaced).all(|(field, child)| field.data_type() == child.data_type()) {
        return Ok(Arc::clone(array));
    }
    let field = |at: usize| -> FieldRef {
        let is_nullable = fields[at].is_nullable() || matches!(fields[at].data_type(), DataType::Union(..));
        let field = fields[at].as_ref().clone().with_data_type(replaced[at].data_type().clone());
        Arc::new(field.with_nullable(is_nullable).with_metadata(std::collections::HashMap::<String, String>::new()))
    };
    let data_type = match array.data_type() {
        DataType::List(_) => DataType::List(field(0)),
        DataType::LargeList(_) => DataType::LargeList(field(0)),
        DataType::FixedSizeList(_, size) => DataType::FixedSizeList(field(0), *size),
        DataType::Map(_, is_sorted) => DataType::Map(field(0), *is_sorted),
        _ => DataType::Struct((0..fields.len()).map(field).collect()),
    };
    let replaced = replaced.iter().map(|child| child.to_data()).collect();
    Ok(make_array(data.into_builder().data_type(data_type).child_data(replaced).build()?))
}

/// Returns the fields of a struct, or the item of a list or a map.
pub(super) fn children(data_type: &DataType) -> &[FieldRef] {
    match data_type {
        DataType::List(item)
        | DataType::LargeList(item)
        | DataType::FixedSizeList(item, _)
        | DataType::Map(item, _) => std::slice::from_ref(item),
        DataType::Struct(fields) => fields,
        _ => &[],
    }
}
