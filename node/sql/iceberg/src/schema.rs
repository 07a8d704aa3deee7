//! Converts an Iceberg schema to Arrow, with the field ids and mapped names that find its columns in files.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Fields, Schema, TimeUnit};
use parquet::arrow::PARQUET_FIELD_ID_META_KEY;
use serde_json::Value as Json;

/// A value of a `fixed` type may have this many bytes. Even NULL takes them.
const FIXED_BYTES_MAX: i32 = 1 << 16;

/// Why a schema is not read.
#[derive(Debug, PartialEq)]
pub(crate) enum SchemaError {
    Malformed,
    /// What the schema has, and Shoal does not read.
    Unread(String),
}

/// Converts schemas of one table.
pub(crate) struct SchemaConverter {
    /// By field id, the names that a field has in files without ids.
    mapped_names: HashMap<i64, Json>,
    names_key: &'static str,
}

impl SchemaConverter {
    /// `name_mapping` is the table's property `schema.name-mapping.default`.
    pub(crate) fn new(name_mapping: Option<&str>, names_key: &'static str) -> Result<Self, SchemaError> {
        let mapping: Json = name_mapping.unwrap_or("[]").parse().map_err(|_| SchemaError::Malformed)?;
        let (mut mapped_names, mut open) = (HashMap::new(), vec![&mapping]);
        while let Some(fields) = open.pop() {
            for field in fields.as_array().into_iter().flatten() {
                mapped_names.extend(field["field-id"].as_i64().map(|id| (id, field["names"].clone())));
                open.push(&field["fields"]);
            }
        }
        Ok(Self { mapped_names, names_key })
    }

    pub(crate) fn convert(&self, schema: &Json) -> Result<Schema, SchemaError> {
        self.fields(schema).map(Schema::new)
    }

    fn fields(&self, parent: &Json) -> Result<Fields, SchemaError> {
        let field = |field: &Json| {
            let (name, id) = field["name"].as_str().zip(field["id"].as_i64()).ok_or(SchemaError::Malformed)?;
            if !field["initial-default"].is_null() {
                return Err(SchemaError::Unread(format!("a default value for the old rows of the column '{name}'")));
            }
            let converted = self.field(name, name, &field["type"], &field["required"])?;
            let names = self.mapped_names.get(&id).map_or_else(|| "[]".to_owned(), Json::to_string);
            let metadata = converted.metadata().clone().with(PARQUET_FIELD_ID_META_KEY, id.to_string());
            Ok(converted.with_metadata(metadata.with(self.names_key, names)))
        };
        parent["fields"].as_array().ok_or(SchemaError::Malformed)?.iter().map(field).collect()
    }

    /// Converts a field of a struct, or a part of the list or map in `column`.
    fn field(&self, column: &str, name: &str, of: &Json, is_required: &Json) -> Result<Field, SchemaError> {
        let data_type = match (of.as_str(), of["type"].as_str()) {
            (Some(primitive), _) => primitive_type(&primitive.to_ascii_lowercase())
                .ok_or_else(|| SchemaError::Unread(format!("the type {primitive} in the column '{column}'")))?,
            (_, Some("struct")) => DataType::Struct(self.fields(of)?),
            (_, Some("list")) => {
                DataType::List(Arc::new(self.field(column, "item", &of["element"], &of["element-required"])?))
            }
            (_, Some("map")) => {
                let key = self.field(column, "key", &of["key"], &Json::Bool(true))?;
                let value = self.field(column, "value", &of["value"], &of["value-required"])?;
                DataType::Map(Arc::new(Field::new_struct("entries", vec![key, value], false)), false)
            }
            _ => return Err(SchemaError::Malformed),
        };
        let field = Field::new(name, data_type, is_required.as_bool() != Some(true));
        Ok(if of.as_str().is_some_and(|name| name.eq_ignore_ascii_case("uuid")) {
            field.with_metadata([("ARROW:extension:name", "arrow.uuid")])
        } else {
            field
        })
    }
}

pub(crate) fn field_id(field: &Field) -> Option<i64> {
    field.metadata().get(PARQUET_FIELD_ID_META_KEY)?.parse().ok()
}

fn primitive_type(name: &str) -> Option<DataType> {
    Some(match name {
        "boolean" => DataType::Boolean,
        "int" => DataType::Int32,
        "long" => DataType::Int64,
        "float" => DataType::Float32,
        "double" => DataType::Float64,
        "date" => DataType::Date32,
        "time" => DataType::Time64(TimeUnit::Microsecond),
        "timestamp" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "timestamptz" => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        "string" => DataType::Utf8,
        "binary" => DataType::Binary,
        "uuid" => DataType::FixedSizeBinary(16),
        _ => match name.strip_prefix("fixed[") {
            Some(rest) => {
                let bytes: i32 = rest.strip_suffix(']')?.trim().parse().ok()?;
                (1..=FIXED_BYTES_MAX).contains(&bytes).then_some(DataType::FixedSizeBinary(bytes))?
            }
            None => {
                let (digits, scale) = name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
                let (digits, scale): (u8, u8) = (digits.trim().parse().ok()?, scale.trim().parse().ok()?);
                ((1..=38).contains(&digits) && scale <= digits).then_some(DataType::Decimal128(digits, scale as i8))?
            }
        },
    })
}
