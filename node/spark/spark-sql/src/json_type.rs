//! Types in the JSON form of `DataType.json()`.

use serde_json::Value;
use shoal_spark_plan::{Plan, SparkType, StructField, spark_error, unsupported};
use shoal_types::{Error, Result};

use crate::SqlBindings;
use crate::parser::SqlParser;

/// The JSON parser bounds the depth.
pub(crate) fn parse(text: &str) -> Result<SparkType> {
    data_type(&serde_json::from_str(text).map_err(|error| invalid(&error.to_string()))?)
}

fn data_type(json: &Value) -> Result<SparkType> {
    if let Some(name) = json.as_str() {
        return SqlParser::new(name, &SqlBindings::default(), &mut Plan::default())?.whole(SqlParser::data_type);
    }
    let part = |key: &str| data_type(&json[key]).map(Box::new);
    match json["type"].as_str() {
        Some("array") => {
            Ok(SparkType::Array { element: part("elementType")?, contains_null: flag(json, "containsNull") })
        }
        Some("map") => {
            let contains_null = flag(json, "valueContainsNull");
            Ok(SparkType::Map { key: part("keyType")?, value: part("valueType")?, contains_null })
        }
        Some("struct") => {
            let fields = json["fields"].as_array().ok_or_else(|| invalid("a struct has no \"fields\""))?;
            fields.iter().map(field).collect::<Result<_>>().map(SparkType::Struct)
        }
        Some("udt") => Err(unsupported("user-defined types", "use the type that it is stored as")),
        _ => Err(invalid("a type is missing or unknown")),
    }
}

fn field(json: &Value) -> Result<StructField> {
    let name = json["name"].as_str().ok_or_else(|| invalid("a field has no \"name\""))?.into();
    let metadata = &json["metadata"];
    if metadata.get("__COLLATIONS").is_some() {
        return Err(unsupported("collations", "compare lower(text) instead"));
    }
    let metadata = metadata.as_object().is_some_and(|entries| !entries.is_empty()).then(|| metadata.to_string());
    Ok(StructField { name, data_type: data_type(&json["type"])?, is_nullable: flag(json, "nullable"), metadata })
}

fn flag(json: &Value, key: &str) -> bool {
    json[key].as_bool().unwrap_or(true)
}

fn invalid(why: &str) -> Error {
    spark_error("INVALID_JSON_DATA_TYPE", format!("Failed to convert the JSON string to a data type: {why}."))
}
