//! A table's columns, partitioning, comment and properties.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Fields, Schema, SchemaRef};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_types::{Error, Result};

use crate::ColumnMapping;
use crate::schema::{COMMENT, DeltaField, DeltaType, NestedType};
use crate::settings::behind_prefix;

/// Delta's `metaData` action.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TableMetadata {
    pub partition_columns: Vec<String>,
    #[serde(rename = "description")]
    pub comment: Option<String>,
    #[serde(rename = "configuration")]
    pub properties: BTreeMap<String, String>,
    pub id: String,
    name: Option<String>,
    #[serde(rename = "schemaString")]
    pub(crate) schema_json: String,
    #[serde(rename = "createdTime")]
    created_ms: Option<i64>,
}

impl TableMetadata {
    /// The UUID that tells the table from an earlier or later one in the same folder.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Describes a new table. Its UUID is derived from `id`, which is unique to the statement.
    ///
    /// The metadata key `comment` of a field is the column's comment.
    pub fn new(id: &str, schema: &Schema, partition_columns: Vec<String>) -> Result<Self> {
        let id = uuid_of(id);
        let (properties, schema_json) = Default::default();
        let empty =
            Self { partition_columns, comment: None, properties, id, name: None, schema_json, created_ms: None };
        empty.with_fields(schema.fields().iter().map(|field| DeltaField::from_arrow(field)).collect::<Result<_>>()?)
    }

    /// The columns, in their declared order.
    pub fn schema(&self) -> Result<SchemaRef> {
        self.physical_schema(ColumnMapping::None)
    }

    /// The columns as data files have them: with physical names, and in the mode `Id` with Parquet field ids.
    pub fn physical_schema(&self, mapping: ColumnMapping) -> Result<SchemaRef> {
        let field = |field: &DeltaField| {
            field.to_arrow(mapping).map_err(|name| {
                let what = format!("the column '{}' has the Delta type {name}, which Shoal does not read", field.name);
                Error::invalid(what, "write a copy of the table with that column as text")
            })
        };
        Ok(Arc::new(Schema::new(self.row_type()?.fields().iter().map(field).collect::<Result<Fields>>()?)))
    }

    /// Replaces the columns. Those that keep their name and type keep what else the log says of them.
    pub fn with_schema(&self, schema: &Schema) -> Result<Self> {
        let (old, old_schema) = (self.row_type()?, self.schema()?);
        let fields = schema.fields().iter().map(|field| match old_schema.column_with_name(field.name()) {
            Some((at, was)) if was.data_type() == field.data_type() => {
                let mut kept = DeltaField { nullable: field.is_nullable(), ..old.fields()[at].clone() };
                kept.metadata.remove(COMMENT);
                kept.metadata.extend(field.metadata().get(COMMENT).map(|text| (COMMENT.into(), text.as_str().into())));
                Ok(kept)
            }
            _ => DeltaField::from_arrow(field),
        });
        self.clone().with_fields(fields.collect::<Result<_>>()?)
    }

    /// Returns the definition in which a key of a column's metadata has this text, or is absent.
    pub fn with_column_text(&self, column: usize, key: &str, text: Option<String>) -> Result<Self> {
        let mut fields = self.row_type()?.fields().to_vec();
        if let Some(field) = fields.get_mut(column) {
            field.set_text(key, text);
        }
        self.clone().with_fields(fields)
    }

    /// The same definition for another table, which the statement `id` creates.
    pub(crate) fn renewed(&self, id: &str) -> Self {
        Self { id: uuid_of(id), name: None, created_ms: None, ..self.clone() }
    }

    /// Takes the properties that describe a log from the table whose log goes on.
    pub(crate) fn with_log_properties_of(mut self, table: Option<&Self>) -> Self {
        const PREFIXES: [&str; 2] = ["delta.enableInCommitTimestamps", "delta.inCommitTimestamp"];
        let is_about_log = |key: &str| PREFIXES.iter().any(|prefix| behind_prefix(key, prefix).is_some());
        self.properties.retain(|key, _| !is_about_log(key));
        let theirs = table.into_iter().flat_map(|table| table.properties.clone());
        self.properties.extend(theirs.filter(|(key, _)| is_about_log(key)));
        table.into_iter().for_each(|table| self.reserve_ids_of(table));
        self
    }

    pub(crate) fn from_action(action: Value) -> serde_json::Result<Self> {
        serde_json::from_value(action)
    }

    pub(crate) fn to_action(&self, now_ms: i64) -> Value {
        let mut action = json!(Self { created_ms: self.created_ms.or(Some(now_ms)), ..self.clone() });
        action["format"] = json!({ "provider": "parquet", "options": {} });
        action
    }

    /// The struct of all columns.
    pub(crate) fn row_type(&self) -> Result<DeltaType> {
        serde_json::from_str(&self.schema_json).map_err(|error| {
            Error::invalid(format!("the schema of the Delta table cannot be read: {error}"), "check its _delta_log/")
        })
    }

    /// Replaces the columns, and numbers the new fields among them.
    pub(crate) fn with_fields(mut self, fields: Vec<DeltaField>) -> Result<Self> {
        let mut row = DeltaType::Nested(Box::new(NestedType::Struct { fields }));
        row.check_names()?;
        self.number_fields(&mut row);
        self.schema_json = json!(row).to_string();
        self.check_partitioning().map(|()| self)
    }

    fn check_partitioning(&self) -> Result<()> {
        let schema = self.schema()?;
        for (at, name) in self.partition_columns.iter().enumerate() {
            let (why, hint) = match schema.field_with_name(name).map(|field| field.data_type()) {
                Err(_) => ("it has no such column", "name one of the table's columns"),
                Ok(kind) if kind.is_nested() || *kind == DataType::Binary => {
                    ("its values are nested or binary", "partition by a text, number, date or time")
                }
                Ok(kind) if crate::type_kept_as_text(kind).is_some() => {
                    ("it is a TIME or an INTERVAL", "partition by a text, number, date or timestamp")
                }
                Ok(_) if self.partition_columns[..at].contains(name) => ("it is named twice", "name it once"),
                Ok(_) => continue,
            };
            return Err(Error::invalid(format!("the table cannot be partitioned by '{name}': {why}"), hint));
        }
        if self.partition_columns.len() == schema.fields().len() {
            return Err(Error::invalid(
                "a table needs at least one column that it is not partitioned by",
                "add a column, or partition by fewer",
            ));
        }
        Ok(())
    }
}

pub(crate) fn uuid_of(text: &str) -> String {
    let hex = blake3::hash(text.as_bytes()).to_hex();
    format!("{}-{}-4{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..32])
}
