//! Reads the options of a source that are about its records, and its columns with METADATA.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field};
use shoal_arrow::type_names::sql_type_name;
use shoal_tables::intake::{ByteSpelling, KeyFormat, MessageContent, MetadataItem, RecordRules};
use shoal_types::{Error, LiveDefinition, Result};

use super::Options;

const REGISTRY: &str = "schema_registry";
const KEY_FORMAT: &str = "key_format";

/// Removes the options that only the engine needs.
pub(super) fn take_rules(options: &mut Options, has_key: bool) -> Result<RecordRules> {
    let (is_broker, mut rules) = (!metadata_of(options).is_empty(), RecordRules::default());
    rules.content = match options.get("format").filter(|_| is_broker).map(|it| it.to_lowercase()).as_deref() {
        Some("avro") => MessageContent::Avro,
        Some("debezium") => MessageContent::Debezium,
        _ => MessageContent::Text,
    };
    rules.time_unit_ns = choose(options, "time_unit", &[("ms", 1_000_000), ("us", 1_000), ("ns", 1)])?;
    rules.has_decimal_bytes = choose(options, "decimals", &[("bytes", true), ("text", false)])?;
    let usual = match rules.content {
        _ if rules.tells_types() => ByteSpelling::Base64,
        // As sinks write it. Rows that are pushed into a log keep the meaning that they had in 0.3.0.
        MessageContent::Text if is_broker || has_key => ByteSpelling::Hex,
        MessageContent::Text | MessageContent::Avro => ByteSpelling::Text,
        MessageContent::Debezium => ByteSpelling::Base64,
    };
    let spellings = [("hex", ByteSpelling::Hex), ("base64", ByteSpelling::Base64), ("text", ByteSpelling::Text)];
    rules.binary = choose(options, "binary", &spellings)?.unwrap_or(usual);
    let keys = [
        ("json", KeyFormat::Json),
        ("text", KeyFormat::Text),
        ("avro", KeyFormat::Avro),
        ("integer", KeyFormat::Integer),
    ];
    rules.key_format = choose(options, KEY_FORMAT, &keys)?;
    rules.has_registry = options.contains_key(REGISTRY);

    let is_debezium = rules.content == MessageContent::Debezium;
    let is_csv = options.get("format").is_some_and(|it| it.eq_ignore_ascii_case("csv"));
    let needs_registry = rules.content == MessageContent::Avro || rules.key_format == Some(KeyFormat::Avro);
    let (what, hint) = if needs_registry && !rules.has_registry {
        ("Avro needs the option schema_registry", "for example: schema_registry = 'https://registry:8081'")
    } else if rules.has_registry && !needs_registry && !is_debezium {
        ("the option schema_registry is for Avro from a broker", "say format = 'avro' or 'debezium'; JSON needs none")
    } else if rules.key_format.is_some() && !metadata_of(options).contains(&"key") {
        ("the option key_format is for the connector 'kafka'", "leave it out: no other records have keys")
    } else if is_debezium && !has_key {
        ("the format 'debezium' needs a primary key", "declare that of the table, as in: id BIGINT PRIMARY KEY")
    } else if rules.tells_types() && (!is_broker || is_csv || rules.has_registry) {
        (
            "the options time_unit and decimals are for the format 'debezium' or 'json', from a broker and without schemas",
            "leave them out",
        )
    } else {
        return Ok(rules);
    };
    Err(Error::invalid(what, hint))
}

/// Notes the columns with METADATA among `fields`, and tells the connector whether keys need their schemas.
pub(super) fn add_metadata(
    source: &mut LiveDefinition,
    rules: &mut RecordRules,
    fields: &[Field],
    declared: &BTreeMap<String, String>,
) -> Result<()> {
    for field in fields {
        if let Some(from) = declared.get(field.name()) {
            rules.metadata.insert(field.name().clone(), metadata_item(field, from, metadata_of(&source.options))?);
        }
    }
    let is_key = |field: &Field| rules.metadata.get(field.name()) == Some(&MetadataItem::Key);
    let reads_keys = source.has_primary_key() || fields.iter().any(|it| is_key(it) && !it.data_type().is_binary());
    if rules.has_registry && reads_keys && matches!(rules.key_format, None | Some(KeyFormat::Avro)) {
        source.options.insert(KEY_FORMAT.into(), "avro".into());
    }
    Ok(())
}

/// What the records of a connector have beside their payload.
fn metadata_of(options: &Options) -> &'static [&'static str] {
    match options.get("connector").map(|name| name.to_lowercase()).as_deref() {
        Some("kafka") => &["key", "timestamp", "offset", "partition", "topic", "headers"],
        Some("nats") => &["timestamp", "offset", "subject", "topic", "headers"],
        Some("mqtt") => &["topic", "headers"],
        _ => &[],
    }
}

fn metadata_item(field: &Field, from: &str, known: &[&str]) -> Result<MetadataItem> {
    let (name, to) = (field.name(), field.data_type());
    let (word, header) = from.split_once('.').map_or((from, None), |(word, header)| (word, Some(header)));
    let (item, fits, usual) = match (known.iter().copied().find(|it| it.eq_ignore_ascii_case(word)), header) {
        (Some("key"), None) => return Ok(MetadataItem::Key),
        (Some("headers"), Some(header)) => return Ok(MetadataItem::Header(header.to_owned())),
        (Some("headers"), None) => {
            (MetadataItem::Headers, matches!(to, DataType::Map(..)) || to.is_string(), "MAP(VARCHAR, VARCHAR)")
        }
        (Some("timestamp"), None) => (MetadataItem::Timestamp, matches!(to, DataType::Timestamp(..)), "TIMESTAMP"),
        (Some("offset"), None) => (MetadataItem::Offset, to.is_integer() || to.is_string(), "BIGINT"),
        (Some("partition"), None) => (MetadataItem::Partition, to.is_integer() || to.is_string(), "INT"),
        (Some("topic" | "subject"), None) => (MetadataItem::Topic, to.is_string(), "VARCHAR"),
        _ => {
            let hint = match known {
                [] => "only those of kafka, nats and mqtt have any; _at is the time of a row's append".to_owned(),
                _ => format!("they have: {}, headers.NAME", known.join(", ")),
            };
            return Err(Error::invalid(format!("the source's records have no METADATA '{from}' for {name}"), hint));
        }
    };
    let what = || format!("the column {name} is {}, which cannot hold '{from}'", sql_type_name(to));
    if fits { Ok(item) } else { Err(Error::invalid(what(), format!("declare it as {usual}"))) }
}

/// Removes an option that is one of some words.
pub(super) fn choose<T: Copy>(options: &mut Options, name: &str, choices: &[(&str, T)]) -> Result<Option<T>> {
    let Some(given) = options.remove(name) else { return Ok(None) };
    let found = choices.iter().find(|(word, _)| given.eq_ignore_ascii_case(word));
    found.map(|(_, choice)| Some(*choice)).ok_or_else(|| {
        let words: Vec<String> = choices.iter().map(|(word, _)| format!("'{word}'")).collect();
        Error::invalid(format!("{name} cannot be '{given}'"), format!("say {}", words.join(" or ")))
    })
}
