//! Turns an event of Debezium into changes: `{"op": "u", "before": …, "after": …}`.

use std::sync::LazyLock;

use data_encoding::{BASE64, HEXLOWER};
use shoal_ports::{Envelope, RejectedRecord};

use super::changes::EventNote;
use super::decoder::DecodedJson;
use super::members::{ColumnFinder, member, members_of};
use super::rules::MessageContent;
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

/// An old value of so few bytes of JSON is NULL, or the empty value that Debezium makes up for NOT NULL.
const EMPTY_BYTES: usize = 5;

pub(super) type Change = (Vec<ValueText<'static>>, EventNote);

/// Whether a message has Debezium's values, also if it has been flattened into a row.
pub(super) fn is_event(target: &IntakeTarget<'_>, envelope: &Envelope) -> bool {
    target.rules.content == MessageContent::Debezium
        || target.rules.tells_types()
        || !target.key.is_empty() && envelope.headers.iter().any(|(name, _)| name.starts_with("__debezium."))
}

/// Returns the changes in their order. `key` has the columns of the primary key that the table has.
pub(super) fn changes(
    event: &DecodedJson<'_>,
    target: &IntakeTarget<'_>,
    names: &ColumnFinder<'_>,
    key: &[usize],
) -> Result<Vec<Change>, String> {
    let (members, fields) = (members_of(&event.json).ok_or(NO_EVENT)?, target.schema.fields());
    let image = |name| member(&members, name).and_then(members_of).map(|row| names.raw_values(&row));
    let before = image("before").and_then(Result::ok).unwrap_or_else(|| vec![None; fields.len()]);
    let old = |at: usize| before[at].filter(|json| !is_placeholder(json));
    let mut delete = changes::delete(target);
    for at in key {
        delete[*at] = untyped::text(old(*at).unwrap_or("null"), &fields[*at], &target.rules, event.is_typed)?;
    }
    let operation = member(&members, "op").ok_or(NO_EVENT)?.trim_matches('"');
    match operation {
        "c" | "r" | "u" => {}
        "d" => return Ok(vec![(delete, EventNote::default())]),
        "t" => return Err(RejectedRecord::TRUNCATES.into()),
        // A message in the database's log, which is about no row.
        "m" => return Ok(Vec::new()),
        other => return Err(format!("its op is '{}', and none of c, r, u, d and t", shorten_value(other))),
    }
    let mut after = image("after").ok_or("it has no object in its field 'after'")?;
    for (at, json) in after.iter_mut().flatten().enumerate() {
        if at == 0 {
            // A column of the table may have the name of the mark.
            *json = None;
        } else if json.is_some_and(is_placeholder) {
            *json = old(at).filter(|old| old.len() > EMPTY_BYTES).or(*json);
        }
    }
    // Debezium leaves no field out for being NULL.
    let is_absent = |at: &usize| after.as_ref().is_ok_and(|values| values[*at].is_none());
    let is_value = |at: &usize| !key.contains(at) && !target.rules.metadata.contains_key(fields[*at].name());
    let may_keep = operation == "u" && !target.key.is_empty();
    let absent = (1..fields.len()).filter(|at| may_keep && is_value(at) && is_absent(at)).collect();
    let (row, mut note) = change(after, target, event.is_typed);
    note.absent = absent;
    let has_moved = key.iter().all(|at| delete[*at].is_some()) && key.iter().any(|at| delete[*at] != row[*at]);
    Ok(has_moved.then(|| (delete, EventNote::default())).into_iter().chain([(row, note)]).collect())
}

/// Reads the JSON of each column. It goes on after a fault, so that the key is known.
pub(super) fn change(values: Result<Vec<Option<&str>>, String>, target: &IntakeTarget<'_>, is_typed: bool) -> Change {
    let fields = target.schema.fields();
    let (mut row, mut note) =
        (vec![None; fields.len()], EventNote { fault: values.as_ref().err().cloned(), ..EventNote::default() });
    for (at, json) in values.into_iter().flatten().enumerate().filter_map(|(at, json)| Some((at, json?))) {
        if target.rules.metadata.contains_key(fields[at].name()) {
            continue;
        }
        if !target.key.is_empty() && is_placeholder(json) {
            note.unchanged.push(at);
            continue;
        }
        match untyped::text(json, &fields[at], &target.rules, is_typed) {
            Ok(text) => row[at] = text,
            Err(why) => note.fault = note.fault.or(Some(why)),
        }
    }
    if row[0].as_deref() == Some("true") {
        // A delete needs no values.
        note.unchanged.clear();
    }
    (row, note)
}

fn is_placeholder(json: &str) -> bool {
    const AROUND: [char; 8] = ['[', ']', '{', '}', '"', '\\', 'x', ' '];
    if !(UNAVAILABLE.len()..8 * UNAVAILABLE.len()).contains(&json.len()) {
        return false;
    }
    // A map has it as its only key and value.
    json.split(':').all(|part| PLACEHOLDERS.contains(&part.trim_matches(AROUND).replace(", ", ",")))
}
