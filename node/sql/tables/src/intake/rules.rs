//! What a source's statement says about its records.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::UnknownFields;

/// It is stored as JSON. The defaults are the rules of a source that has stored none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordRules {
    pub content: MessageContent,
    /// Whether its messages have schemas in a registry.
    pub has_registry: bool,
    /// `None` lets each key tell.
    pub key_format: Option<KeyFormat>,
    pub binary: ByteSpelling,
    /// The unit of Debezium's times, where no schema tells it.
    pub time_unit_ns: Option<i64>,
    /// Whether Debezium's decimals are bytes, where no schema tells it.
    pub has_decimal_bytes: Option<bool>,
    /// By the name of their column.
    pub metadata: BTreeMap<String, MetadataItem>,
    /// How many of its columns, the last ones, `ALTER SOURCE` has added.
    pub added_columns: usize,
}

impl RecordRules {
    /// Whether it has an option for Debezium's values without schemas.
    pub fn tells_types(&self) -> bool {
        self.time_unit_ns.is_some() || self.has_decimal_bytes.is_some()
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageContent {
    /// Rows, as JSON or CSV.
    #[default]
    Text,
    Avro,
    /// Debezium's events, as JSON or Avro.
    Debezium,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyFormat {
    Json,
    Text,
    Avro,
    /// Two, four or eight bytes, the highest first.
    Integer,
}

/// How a text stands for bytes, unless it is `\x` and hex digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ByteSpelling {
    /// For its own UTF-8.
    #[default]
    Text,
    Hex,
    Base64,
}

/// What a column with `METADATA FROM` holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetadataItem {
    Key,
    Timestamp,
    Offset,
    Partition,
    Topic,
    Headers,
    Header(String),
}

/// The rules that hold for each value, also within a nested one.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ValueRules<'a> {
    pub unknown_fields: UnknownFields<'a>,
    pub binary: ByteSpelling,
}
