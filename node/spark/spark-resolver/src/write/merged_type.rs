//! Delta's rule for the types of new rows: they are merged with the table's, and never cut to fit.

use datafusion::common::Result;
use shoal_spark_functions::error;
use shoal_spark_plan::{SparkType, StructField};

/// Returns the type that a column needs for values of the type `given`. Fields meet by name, and new ones come last.
/// If it `casts`, other simple types leave the column as it is.
pub(super) fn merged_type(name: &str, stored: &SparkType, given: &SparkType, casts: bool) -> Result<SparkType> {
    use SparkType::*;
    let inner = |stored, given| merged_type(name, stored, given, casts).map(Box::new);
    Ok(match (stored, given) {
        (Array { element, contains_null }, Array { element: given, .. }) => {
            Array { element: inner(element, given)?, contains_null: *contains_null }
        }
        (Map { key, value, contains_null }, Map { key: given_key, value: given, .. }) => {
            Map { key: inner(key, given_key)?, value: inner(value, given)?, contains_null: *contains_null }
        }
        (Struct(stored), Struct(given)) => {
            let mut fields = stored.clone();
            for new in given {
                match fields.iter_mut().find(|field| field.name.to_lowercase() == new.name.to_lowercase()) {
                    Some(field) => {
                        let name = format!("{name}.{}", new.name);
                        field.data_type = merged_type(&name, &field.data_type, &new.data_type, casts)?;
                    }
                    None => fields.push(StructField::new(&new.name, new.data_type.clone())),
                }
            }
            Struct(fields)
        }
        _ if casts || stored == given => stored.clone(),
        (_, Null) | (Short | Integer, Byte) | (Integer, Short) => stored.clone(),
        (Byte, Short | Integer) | (Short, Integer) => given.clone(),
        _ => {
            let what = format!(
                "Failed to merge fields '{name}' and '{name}': it is \"{}\" in the table and \"{}\" in the data. Cast \
                 the column, or overwrite the table with the option overwriteSchema.",
                stored.sql(),
                given.sql()
            );
            return Err(error("DELTA_FAILED_TO_MERGE_FIELDS", what));
        }
    })
}

/// Whether `one` has a field, at any depth, that `other` lacks.
pub(super) fn has_more_fields(one: &SparkType, other: &SparkType) -> bool {
    merged_type("", other, one, true).is_ok_and(|merged| merged != *other)
}
