//! Turns the key or the payload of a message into JSON that needs no schema.

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::Value as Json;
use shoal_ports::{Envelope, WriterSchema};

use super::avro::AvroSchema;
use super::logical::quoted;
use super::members::{members_of, text_of};
use super::rules::{KeyFormat, RecordRules};
use super::{bytes_max, connect};

/// The parsed schemas of Kafka Connect that are kept. Beyond it all are dropped.
const SCHEMAS_MAX: usize = 64;

pub(super) struct DecodedJson<'a> {
    pub json: Cow<'a, str>,
    /// Whether a schema has told what its numbers and bytes mean.
    pub is_typed: bool,
}

/// Parses each schema once.
pub(super) struct MessageDecoder<'a> {
    rules: &'a RecordRules,
    avro: HashMap<u32, Result<AvroSchema, String>>,
    connect: HashMap<&'a str, Json>,
    /// The length of all JSON that it has made of Avro.
    pub made_bytes: u64,
}

impl<'a> MessageDecoder<'a> {
    pub(super) fn new(rules: &'a RecordRules) -> Self {
        Self { rules, avro: HashMap::new(), connect: HashMap::new(), made_bytes: 0 }
    }

    pub(super) fn payload(&mut self, bytes: &'a [u8], envelope: &Envelope) -> Result<DecodedJson<'a>, String> {
        if self.rules.has_registry && envelope.headers.iter().any(|(name, _)| name == "__value_schema_id") {
            return Err("the id of its schema is in a header; let its producer write the id before the payload".into());
        }
        match self.rules.has_registry || bytes.starts_with(&[0]) {
            true => self.framed(bytes, envelope.value_schema.as_deref()),
            false => self.json(bytes),
        }
    }

    /// A plain text becomes a JSON string.
    pub(super) fn key(&mut self, key: &'a [u8], envelope: &Envelope) -> Result<DecodedJson<'a>, String> {
        let typed = |json: String| DecodedJson { json: json.into(), is_typed: true };
        let text = std::str::from_utf8(key).ok();
        let is_json =
            |text: &str| members_of(text).is_some() || text_of(text).is_ok_and(|it| it.is_some_and(|it| it != text));
        let decoded = match (self.rules.key_format, text) {
            (Some(KeyFormat::Integer), _) if matches!(key.len(), 2 | 4 | 8) => {
                let sign = -i64::from(key[0] >> 7);
                Ok(typed(key.iter().fold(sign, |number, byte| number << 8 | i64::from(*byte)).to_string()))
            }
            (Some(KeyFormat::Integer), _) => Err(format!("it has {} bytes, and an integer 2, 4 or 8", key.len())),
            (Some(KeyFormat::Avro), _) => self.framed(key, envelope.key_schema.as_deref()),
            (Some(KeyFormat::Json), _) => self.json(key),
            (Some(KeyFormat::Text), Some(text)) => Ok(typed(quoted(text))),
            (None, _) if envelope.key_schema.is_some() => self.framed(key, envelope.key_schema.as_deref()),
            (None, Some(text)) if is_json(text) => self.json(key),
            (None, Some(text)) if !text.contains('\0') => Ok(typed(quoted(text))),
            _ => Err("it is no text; say key_format = 'integer' or 'avro', or declare its column as BLOB".into()),
        };
        decoded.map_err(|why| format!("its key cannot be read: {why}"))
    }

    fn json(&mut self, bytes: &'a [u8]) -> Result<DecodedJson<'a>, String> {
        let json = std::str::from_utf8(bytes.trim_ascii()).map_err(|_| "it is not UTF-8")?;
        let Some((schema, payload)) = connect::split(json) else {
            return Ok(DecodedJson { json: json.into(), is_typed: false });
        };
        if self.connect.len() > SCHEMAS_MAX {
            self.connect.clear();
        }
        let schema = self.connect.entry(schema).or_insert_with(|| serde_json::from_str(schema).unwrap_or_default());
        Ok(DecodedJson { json: connect::without_schema(payload, schema).into(), is_typed: schema["fields"].is_array() })
    }

    fn framed(&mut self, bytes: &'a [u8], schema: Option<&WriterSchema>) -> Result<DecodedJson<'a>, String> {
        let (id, rest) =
            WriterSchema::split_id(bytes).ok_or("it does not begin with a zero and the id of its Avro schema")?;
        match schema.map(|schema| (schema.language.as_str(), schema)) {
            Some(("AVRO", schema)) => {
                let schema = self.avro.entry(id).or_insert_with(|| AvroSchema::parse(schema));
                let json = schema.as_ref().map_err(String::clone)?.to_json(rest, bytes_max() as usize / 4)?;
                self.made_bytes += json.len() as u64;
                Ok(DecodedJson { json: json.into(), is_typed: true })
            }
            Some(("JSON", _)) => self.json(rest),
            Some((other, _)) => Err(format!("its schema {id} is {other}, and a source reads Avro and JSON")),
            None if self.rules.has_registry => Err(format!("the schema registry has no schema with the id {id}")),
            None if std::str::from_utf8(rest).is_ok_and(|json| members_of(json).is_some()) => self.json(rest),
            None => Err(format!(
                "it begins like Avro, with the id {id} of a schema registry; that takes a source \
                 WITH (schema_registry = 'https://…') and the format 'avro' or 'debezium'"
            )),
        }
    }
}
