//! Infers the schema of JSON files from samples.

mod nested_texts;

use std::collections::HashSet;

use arrow::datatypes::{DataType, Field, Schema};
use indexmap::IndexMap;
use shoal_types::Result;

use self::nested_texts::NestedTexts;
use super::records::{SampledFile, bad};
use crate::csv::{ColumnRef, CsvOptions};
use crate::json::{InferredType, JsonParser, JsonReadError, JsonType, ObjectFinder, has_lines, infer_sample};
use crate::scan::encoding_hint;
use crate::snapshot::FileSnapshot;
use crate::spelling::{SpellingSniffer, merge_evidence};

/// After this many rows, texts are sniffed only while some member may still be dates or numbers.
const SNIFFED_ROWS_MIN: usize = 200;

/// Widens a file's schema to hold a sample, the `first` or a later one. The sample may end inside an object.
pub(super) fn sample(
    opened: &mut SampledFile,
    snapshot: &FileSnapshot,
    sample: &[u8],
    first: bool,
    told: &CsvOptions,
) -> Result<()> {
    let drops = opened.dialect.drops;
    let found = match infer_sample(sample, true, drops) {
        // The sample has only what looked like a truncated row, so parse it as a whole file.
        Ok((_, 0)) if first => infer_sample(sample, false, drops),
        found => found,
    };
    let (kind, rows) = match found {
        Ok(found) => found,
        Err(JsonReadError::Syntax { what, at }) if first => {
            let line = memchr::memchr_iter(b'\n', &sample[..at.min(sample.len())]).count() + 1;
            // A character may have been cut off at the end.
            let is_utf_8 = std::str::from_utf8(sample).map_or_else(|error| error.error_len().is_none(), |_| true);
            if !is_utf_8 {
                return Err(bad(
                    snapshot,
                    format!("line {line}: it is not UTF-8"),
                    &encoding_hint("read_json", sample),
                ));
            }
            let hint =
                "JSON has objects one after the other, or one array of them; read_text gives the lines as they are";
            return Err(bad(snapshot, format!("line {line}: {what}"), hint));
        }
        // The scan will report the error with the right line.
        Err(_) => return Ok(()),
    };
    if first {
        opened.is_one = !has_lines(sample);
    }
    opened.sampled_rows += rows;
    opened.schema = InferredType::of_columns(&opened.schema).and(kind).schema();
    let mut sniffers = IndexMap::new();
    let mut with_numbers = HashSet::new();
    // A sample may end inside an object, and the scan reports what else is wrong.
    let mut nested = NestedTexts { told, sniffers: IndexMap::new() };
    let _ = sniff_texts(sample, &mut nested, &mut sniffers, &mut with_numbers);
    for (_, sniffer) in sniffers.iter_mut().filter(|(name, _)| with_numbers.contains(*name)) {
        sniffer.see_values_of(&DataType::Float64);
    }
    let spelled = sniffers.into_iter().filter_map(|(name, sniffer)| sniffer.finish(&name, &snapshot.name));
    merge_evidence(&mut opened.spelled, spelled);
    merge_evidence(&mut opened.spelled, nested.finish(&snapshot.name));
    Ok(())
}

/// Shows the texts among the members of each row to a sniffer for that member, and notes those with numbers.
fn sniff_texts(
    sample: &[u8],
    nested: &mut NestedTexts<'_>,
    sniffers: &mut IndexMap<String, SpellingSniffer>,
    with_numbers: &mut HashSet<String>,
) -> Result<(), JsonReadError> {
    let (mut objects, mut at, told) = (ObjectFinder::default(), 0, nested.told);
    for rows in 0.. {
        let is_decided = rows >= SNIFFED_ROWS_MIN && sniffers.values().all(SpellingSniffer::has_given_up);
        let Some(start) = objects.next(sample, at)?.filter(|_| !is_decided) else { break };
        let mut row = JsonParser::new(&sample[start..]);
        row.peek()?;
        let mut next = row.object()?.map(str::to_owned);
        while let Some(name) = next {
            let kind = row.peek()?;
            if kind == JsonType::String {
                let new = || SpellingSniffer::new(told.date.as_deref(), told.decimal);
                sniffers.entry(name).or_insert_with(new).see(row.string()?);
            } else if matches!(kind, JsonType::Array | JsonType::Object) && rows < SNIFFED_ROWS_MIN {
                nested.see(&mut row, &mut vec![name], 0)?;
            } else {
                if kind == JsonType::Number && !with_numbers.contains(&name) {
                    with_numbers.insert(name);
                }
                row.skip()?;
            }
            next = row.next_name()?.map(str::to_owned);
        }
        at = start + row.at();
    }
    Ok(())
}

/// Returns the columns that the query lists in `columns`, or else those found. If `may_have_more`, adds the columns to
/// which the query gives a type.
pub(super) fn apply_given_columns(found: Schema, told: &CsvOptions, may_have_more: bool) -> Schema {
    let called = |name: &str| {
        let exact = found.fields().iter().find(|field| field.name() == name);
        exact.or_else(|| found.fields().iter().find(|field| field.name().eq_ignore_ascii_case(name))).cloned()
    };
    let column = |name: &String| called(name).unwrap_or_else(|| Field::new(name, DataType::Null, true).into());
    if !told.names.is_empty() {
        return Schema::new(told.names.iter().map(column).collect::<Vec<_>>());
    }
    let mut fields: Vec<_> = found.fields().iter().cloned().collect();
    for (typed, _) in told.types.iter().filter(|_| may_have_more) {
        if let ColumnRef::Named(name) = typed
            && called(name).is_none()
        {
            fields.push(Field::new(name, DataType::Null, true).into());
        }
    }
    Schema::new(fields)
}
