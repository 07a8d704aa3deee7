//! Renames duplicate columns. A query may have them, but most file formats cannot.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};

/// Gives each column a unique name: the second `id` becomes `id_1`.
pub fn unique_names(schema: &SchemaRef) -> SchemaRef {
    let mut taken: HashSet<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
    if taken.len() == schema.fields().len() {
        return Arc::clone(schema);
    }
    let mut given: HashSet<String> = HashSet::new();
    let fields = schema.fields().iter().map(|field| {
        if given.insert(field.name().clone()) {
            return Arc::clone(field);
        }
        let free = (1..).map(|n| format!("{}_{n}", field.name())).find(|name| taken.insert(name.clone()));
        let name = free.unwrap_or_else(|| field.name().clone());
        Arc::new(field.as_ref().clone().with_name(name))
    });
    let fields: Vec<_> = fields.collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field};

    use super::*;

    #[test]
    fn each_column_has_a_name_of_its_own() {
        let field = |name: &&str| Field::new(*name, DataType::Int64, true);
        let of = |names: &[&str]| -> Vec<String> {
            let schema = Arc::new(Schema::new(names.iter().map(field).collect::<Vec<_>>()));
            unique_names(&schema).fields().iter().map(|field| field.name().clone()).collect()
        };
        assert_eq!(of(&["id", "x"]), ["id", "x"]);
        assert_eq!(of(&["id", "id", "id_1", "id"]), ["id", "id_2", "id_1", "id_3"]);
    }
}
