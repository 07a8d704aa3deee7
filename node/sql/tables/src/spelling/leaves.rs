//! Finds and replaces the innermost types and values of nested columns.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, StructArray};
use arrow::datatypes::{DataType, Field, FieldRef, Schema};

/// The name of a column, and those of the struct members below it. Lists add no name.
pub(crate) type LeafPath = Vec<String>;

/// Returns each value of a schema that is not nested: the index of its column, its path and its type.
pub(crate) fn leaves(schema: &Schema) -> Vec<(usize, LeafPath, DataType)> {
    let columns = schema.fields().iter().enumerate().rev();
    let mut waiting: Vec<_> = columns.map(|(at, field)| (at, vec![field.name().clone()], field.data_type())).collect();
    let mut found = Vec::new();
    while let Some((at, path, data_type)) = waiting.pop() {
        match data_type {
            DataType::List(item) => waiting.push((at, path, item.data_type())),
            DataType::Struct(members) => {
                let below = |member: &FieldRef| [&path[..], std::slice::from_ref(member.name())].concat();
                waiting.extend(members.iter().map(|member| (at, below(member), member.data_type())));
            }
            leaf => found.push((at, path, leaf.clone())),
        }
    }
    found
}

/// Returns the type of a column in which the value below these members has the type `leaf`.
pub fn with_leaf_type(column: &DataType, members: &[String], leaf: &DataType) -> DataType {
    match (column, members) {
        (DataType::List(item), _) => DataType::List(retyped(item, with_leaf_type(item.data_type(), members, leaf))),
        (DataType::Struct(fields), [member, below @ ..]) => {
            let field = |field: &FieldRef| match field.name() == member {
                true => retyped(field, with_leaf_type(field.data_type(), below, leaf)),
                false => Arc::clone(field),
            };
            DataType::Struct(fields.iter().map(field).collect())
        }
        _ => leaf.clone(),
    }
}

/// Replaces the values below these members of a column with as many others.
pub(super) fn map_leaf<E>(
    column: &ArrayRef,
    members: &[String],
    map: &impl Fn(&ArrayRef) -> Result<ArrayRef, E>,
) -> Result<ArrayRef, E> {
    match (column.data_type(), members) {
        (DataType::List(item), _) => {
            let lists = column.as_list::<i32>();
            let items = map_leaf(lists.values(), members, map)?;
            let item = retyped(item, items.data_type().clone());
            Ok(Arc::new(ListArray::new(item, lists.offsets().clone(), items, lists.nulls().cloned())))
        }
        (DataType::Struct(fields), [member, below @ ..]) if let Some((at, field)) = fields.find(member) => {
            let (mut fields, mut values) = (fields.to_vec(), column.as_struct().columns().to_vec());
            values[at] = map_leaf(&values[at], below, map)?;
            fields[at] = retyped(field, values[at].data_type().clone());
            Ok(Arc::new(StructArray::new(fields.into(), values, column.nulls().cloned())))
        }
        _ => map(column),
    }
}

fn retyped(field: &Field, data_type: DataType) -> FieldRef {
    Arc::new(field.clone().with_data_type(data_type))
}
