//! Turns an event of Debezium into changes: `{"op": "u", "before": …, "after": …}`.

use std::sync::LazyLock;

use arrow::datatypes::Field;
use data_encoding::{BASE64, HEXLOWER};
use shoal_ports::RejectedRecord;

use super::decoder::DecodedJson;
use super::members::{ColumnFinder, member, members_of};
use super::values::ValueText;
use super::{IntakeTarget, changes, untyped};
use crate::csv::shorten_value;

/// What stands for a long value that an update has not changed, and that the database has left out of its log.
const UNAVAILABLE: &str = "__debezium_unavailable_value";

/// The same as a text, as bytes, and as the items of an array of integers or of UUIDs.
static PLACEHOLDERS: LazyLock<[String; 5]> = LazyLock::new(|| {
    let (bytes, uuid) = (UNAVAILABLE.as_bytes(), "b68a35a7-17ad-35b3-af2a-ae46edb4545a");
    let numbers = bytes.iter().map(u8::to_string).collect::<Vec<_>>().join(",");
    [UNAVAILABLE.into(), BASE64.encode(bytes), HEXLOWER.encode(bytes), numbers, uuid.into()]
});

const NO_EVENT: &str = "it is no event of Debezium, which is an object with op, before and after; \
                        plain rows have the format 'json' or 'avro'";

/// Returns the changes in their order. `key` has the columns of the primary key that the table has.
pub(super) fn changes(
    event: &DecodedJson<'_>,
    target: &IntakeTarget,
    names: &ColumnFinder<'_>,
    key: &[usize],
) -> Result<Vec<Vec<ValueText<'static>>>, String> {
    let (members, fields) = (members_of(&event.json).ok_or(NO_EVENT)?, target.schema.fields());
    let image = |name| member(&members, name).and_then(members_of).map(|row| names.raw_values(&row)).transpose();
    let text = |json: Option<&str>, field: &Field| {
        json.map_or(Ok(None), |json| untyped::text(json, field, &target.rules, event.is_typed))
    };
    let before = image("before")?.unwrap_or_else(|| vec![None; fields.len()]);
    let old = |at: usize| before[at].filter(|json| *json != "null" && !is_placeholder(json));
    let mut delete = changes::delete(target);
    for at in key {
        delete[*at] = text(old(*at), &fields[*at])?;
    }
    match member(&members, "op").ok_or(NO_EVENT)?.trim_matches('"') {
        "c" | "r" | "u" => {}
        "d" => return Ok(vec![delete]),
        "t" => return Err(RejectedRecord::TRUNCATES.into()),
        // A message in the database's log, which is about no row.
        "m" => return Ok(Vec::new()),
        other => return Err(format!("its op is '{}', and none of c, r, u, d and t", shorten_value(other))),
    }
    let mut row = Vec::with_capacity(fields.len());
    for (at, mut json) in image("after")?.ok_or("it has no object in its field 'after'")?.into_iter().enumerate() {
        if json.is_some_and(is_placeholder) {
            json = Some(old(at).ok_or_else(|| unavailable(&fields[at]))?);
        }
        row.push(text(json, &fields[at])?);
    }
    // A column of the table may have the name of the mark.
    row[0] = None;
    let has_moved = key.iter().all(|at| delete[*at].is_some()) && key.iter().any(|at| delete[*at] != row[*at]);
    Ok(has_moved.then_some(delete).into_iter().chain([row]).collect())
}

fn is_placeholder(json: &str) -> bool {
    const AROUND: [char; 8] = ['[', ']', '{', '}', '"', '\\', 'x', ' '];
    if !(UNAVAILABLE.len()..8 * UNAVAILABLE.len()).contains(&json.len()) {
        return false;
    }
    // A map has it as its only key and value.
    json.split(':').all(|part| PLACEHOLDERS.contains(&part.trim_matches(AROUND).replace(", ", ",")))
}

fn unavailable(field: &Field) -> String {
    format!(
        "the database has not sent the value of {}, which is long and unchanged, so the row stays as it was; \
         in PostgreSQL say ALTER TABLE … REPLICA IDENTITY FULL, and update the row again",
        field.name()
    )
}
