//! Narrows the schema of a file to what another file has too.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, Fields};

/// Returns those of the fields that `first` has, also inside structs and lists. They keep their own names and types.
pub(in crate::table) fn shared_fields(fields: &Fields, first: &Fields, is_case_sensitive: bool) -> Fields {
    if fields == first {
        return fields.clone();
    }
    let key = |field: &FieldRef| if is_case_sensitive { field.name().clone() } else { field.name().to_lowercase() };
    let known: HashMap<String, &FieldRef> = first.iter().map(|field| (key(field), field)).collect();
    fields.iter().filter_map(|field| Some(narrow(field, known.get(&key(field))?, is_case_sensitive))).collect()
}

fn narrow(field: &FieldRef, first: &FieldRef, is_case_sensitive: bool) -> FieldRef {
    let data_type = match (field.data_type(), first.data_type()) {
        (DataType::List(item), DataType::List(first)) => DataType::List(narrow(item, first, is_case_sensitive)),
        (DataType::Struct(fields), DataType::Struct(first)) => {
            // A scan cannot read a struct without any of its fields.
            let shared = shared_fields(fields, first, is_case_sensitive);
            DataType::Struct(if shared.is_empty() { fields.clone() } else { shared })
        }
        _ => return Arc::clone(field),
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}
