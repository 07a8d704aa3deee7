//! Reads JSON that carries its schema, as Kafka Connect writes it: `{"schema": …, "payload": …}`.

use data_encoding::BASE64;
use serde_json::Value as Json;

use super::logical::{Counted, VARIABLE_DECIMAL, bytes_text, decimal_json, quoted};
use super::members::{items_of, member, members_of, text_of};

/// Whether a message begins as such JSON does. It is a quick test for every message.
pub(super) fn may_have_schema(message: &[u8]) -> bool {
    message.strip_prefix(b"{").is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\"schema\""))
}

/// Returns the schema and the payload.
pub(super) fn split(json: &str) -> Option<(&str, &str)> {
    let members = members_of(json).filter(|members| members.len() == 2)?;
    let schema = member(&members, "schema").filter(|schema| schema.starts_with('{') || *schema == "null");
    schema.zip(member(&members, "payload"))
}

/// Rewrites a value so that it needs no schema. What does not fit its schema stays as it is.
pub(super) fn without_schema(json: &str, schema: &Json) -> String {
    rewrite(json, schema).unwrap_or_else(|| json.to_owned())
}

fn rewrite(json: &str, schema: &Json) -> Option<String> {
    let name = schema["name"].as_str().unwrap_or_default();
    match schema["type"].as_str()? {
        "int32" | "int64" => Some(quoted(&Counted::of_name(name)?.text(json.parse().ok()?))),
        "bytes" if name == "org.apache.kafka.connect.data.Decimal" => {
            Some(decimal_json(&base64_string(json)?, schema["parameters"]["scale"].as_str()?.parse().ok()?))
        }
        "bytes" => Some(quoted(&bytes_text(&base64_string(json)?))),
        "struct" if name == VARIABLE_DECIMAL => variable_decimal(json),
        "array" => {
            let items: Vec<String> =
                items_of(json)?.iter().map(|item| without_schema(item, &schema["items"])).collect();
            Some(format!("[{}]", items.join(",")))
        }
        "map" if let Some(entries) = items_of(json) => {
            let entry = |json| match items_of(json)?[..] {
                [key, value] => Some(format!(
                    "[{},{}]",
                    without_schema(key, &schema["keys"]),
                    without_schema(value, &schema["values"])
                )),
                _ => None,
            };
            Some(format!("[{}]", entries.into_iter().map(entry).collect::<Option<Vec<_>>>()?.join(",")))
        }
        "struct" | "map" => {
            let (fields, mut members) = (schema["fields"].as_array().map_or(&[][..], Vec::as_slice), Vec::new());
            for (at, (key, value)) in members_of(json)?.into_iter().enumerate() {
                let name = text_of(key).ok()??;
                let field = fields.get(at).into_iter().chain(fields).find(|field| field["field"] == *name);
                members.push(format!("{key}:{}", without_schema(value, field.unwrap_or(&schema["values"]))));
            }
            Some(format!("{{{}}}", members.join(",")))
        }
        _ => None,
    }
}

/// Rewrites `{"scale": 2, "value": "BOI="}` as `12.50`.
pub(super) fn variable_decimal(json: &str) -> Option<String> {
    let members = members_of(json)?;
    Some(decimal_json(&base64_string(member(&members, "value")?)?, member(&members, "scale")?.parse().ok()?))
}

pub(super) fn base64_string(json: &str) -> Option<Vec<u8>> {
    BASE64.decode(text_of(json).ok().filter(|_| json.starts_with('"'))??.as_bytes()).ok()
}
