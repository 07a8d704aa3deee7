//! Infers the schema of JSON files from samples.

mod text_sampler;

use std::collections::btree_map::Entry;

use arrow::datatypes::{DataType, Field, Schema};
use shoal_types::Result;

use self::text_sampler::sample_texts;
use super::records::{SampledFile, bad};
use crate::csv::{ColumnRef, CsvOptions};
use crate::json::{InferredType, JsonReadError, has_lines, infer_sample};
use crate::scan::encoding_hint;
use crate::snapshot::FileSnapshot;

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
    for (path, found) in sample_texts(sample, &opened.schema, told) {
        match opened.texts.entry(path) {
            Entry::Occupied(known) => known.into_mut().merge(found),
            Entry::Vacant(place) => _ = place.insert(found),
        }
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
