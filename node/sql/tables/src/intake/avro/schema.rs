//! Parses the schema of Avro messages, with the schemas that it refers to.

use std::collections::HashMap;

use serde_json::Value as Json;
use shoal_ports::WriterSchema;

use crate::csv::shorten_value;
use crate::intake::logical::{Counted, VARIABLE_DECIMAL, quoted};

#[derive(Default)]
pub(in crate::intake) struct AvroSchema {
    pub(super) root: AvroType,
    pub(super) named: Vec<AvroType>,
    /// The length of its texts.
    pub(super) bytes: usize,
    places: HashMap<String, usize>,
}

#[derive(Default)]
pub(super) enum AvroType {
    #[default]
    Null,
    Boolean,
    Long(Option<Counted>),
    Float,
    Double,
    Text,
    /// With a `size` it is `fixed`, and with a `scale` a decimal.
    Bytes {
        size: Option<usize>,
        scale: Option<i64>,
    },
    Uuid,
    Duration,
    VariableDecimal,
    /// The symbols, and the names of a record's fields, are quoted for JSON.
    Enum(Vec<String>),
    Record(Vec<(String, AvroType)>),
    Array(Box<AvroType>),
    Map(Box<AvroType>),
    Union(Vec<AvroType>),
    /// A place in [`AvroSchema::named`], so that a type can contain itself.
    Named(usize),
}

impl AvroSchema {
    pub(in crate::intake) fn parse(written: &WriterSchema) -> Result<Self, String> {
        let mut schema = Self::default();
        for text in written.references.iter().chain([&written.text]) {
            let json = serde_json::from_str(text).map_err(|error| format!("its schema is no JSON: {error}"))?;
            schema.root = schema.type_of(&json, "")?;
            schema.bytes += text.len();
        }
        Ok(schema)
    }

    fn type_of(&mut self, json: &Json, space: &str) -> Result<AvroType, String> {
        if let Json::Array(branches) = json {
            return branches.iter().map(|it| self.type_of(it, space)).collect::<Result<_, _>>().map(AvroType::Union);
        }
        Ok(match json.as_str().or_else(|| json["type"].as_str()) {
            None if json["type"].is_null() => return Err(malformed(json)),
            None => self.type_of(&json["type"], space)?,
            Some("null") => AvroType::Null,
            Some("boolean") => AvroType::Boolean,
            Some("int" | "long") => AvroType::Long(
                ["logicalType", "connect.name"].iter().find_map(|key| Counted::of_name(json[key].as_str()?)),
            ),
            Some("float") => AvroType::Float,
            Some("double") => AvroType::Double,
            Some("string") => AvroType::Text,
            Some("bytes") => AvroType::Bytes { size: None, scale: scale_of(json) },
            Some("array") => AvroType::Array(self.type_of(&json["items"], space)?.into()),
            Some("map") => AvroType::Map(self.type_of(&json["values"], space)?.into()),
            Some("record" | "error" | "enum" | "fixed") if json.is_object() => self.define(json, space)?,
            Some(name) => {
                let place = self.places.get(&full_name(space, name)).or_else(|| self.places.get(name));
                AvroType::Named(*place.ok_or_else(|| malformed(json))?)
            }
        })
    }

    fn define(&mut self, json: &Json, space: &str) -> Result<AvroType, String> {
        let wrong = || malformed(json);
        let name = full_name(json["namespace"].as_str().unwrap_or(space), json["name"].as_str().ok_or_else(wrong)?);
        let (place, space) = (self.named.len(), name.rsplit_once('.').unwrap_or_default().0);
        self.named.push(AvroType::Null);
        self.places.insert(name.clone(), place);
        self.named[place] = match json["type"].as_str() {
            Some("fixed") if json["logicalType"] == "uuid" && json["size"] == 16 => AvroType::Uuid,
            Some("fixed") if json["logicalType"] == "duration" && json["size"] == 12 => AvroType::Duration,
            Some("fixed") => {
                AvroType::Bytes { size: Some(json["size"].as_u64().ok_or_else(wrong)? as usize), scale: scale_of(json) }
            }
            Some("enum") => {
                let symbols = json["symbols"].as_array().ok_or_else(wrong)?.iter().map(|it| it.as_str().map(quoted));
                AvroType::Enum(symbols.collect::<Option<_>>().ok_or_else(wrong)?)
            }
            _ => {
                let mut fields = Vec::new();
                for field in json["fields"].as_array().ok_or_else(wrong)? {
                    fields.push((
                        quoted(field["name"].as_str().ok_or_else(wrong)?),
                        self.type_of(&field["type"], space)?,
                    ));
                }
                match fields[..] {
                    [(_, AvroType::Long(_)), (_, AvroType::Bytes { size: None, .. })] if name == VARIABLE_DECIMAL => {
                        AvroType::VariableDecimal
                    }
                    _ => AvroType::Record(fields),
                }
            }
        };
        Ok(AvroType::Named(place))
    }
}

fn scale_of(json: &Json) -> Option<i64> {
    let scale = if json["scale"].is_null() { Some(0) } else { json["scale"].as_i64() };
    scale.filter(|_| json["logicalType"] == "decimal")
}

fn full_name(space: &str, name: &str) -> String {
    if name.contains('.') || space.is_empty() { name.to_owned() } else { format!("{space}.{name}") }
}

fn malformed(json: &Json) -> String {
    format!("its schema has {}, which is no type of Avro", shorten_value(&json.to_string()))
}
