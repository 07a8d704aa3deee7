//! Adds the file and line to the error for a bad record.

use std::sync::Arc;

use arrow::error::ArrowError;
use futures::TryStreamExt;
use shoal_arrow::allowance;
use shoal_types::Error;

use super::bytes::stream_bytes;
use super::fault::BadRecord;
use super::{Compression, RecordFormat, RecordScan, ScanSlice, read_prefix};
use crate::csv::line_of;
use crate::snapshot::{FileSnapshot, SnapshotStore};
use crate::table::{SchemaCorrection, TextFallback};

/// Lines before the failing slice are counted in up to this many bytes. Beyond that, the error gives the slice's byte
/// offset instead.
const COUNT_BYTES_MAX: u64 = 256 << 20;

/// Builds the error for a bad record, with its line number.
///
/// Reads the file again up to the record: errors are rare, and the user needs the line number.
pub(crate) async fn located(
    store: &Arc<SnapshotStore>,
    snapshot: &Arc<FileSnapshot>,
    scan: &RecordScan,
    slice: ScanSlice,
    error: ArrowError,
) -> Error {
    let fault = match &error {
        ArrowError::ExternalError(inner) => inner.downcast_ref::<BadRecord>(),
        _ => None,
    };
    if matches!(scan.reader, RecordFormat::Avro | RecordFormat::Arrow | RecordFormat::Columns) {
        // These files have no lines.
        let (what, hint) = match fault {
            Some(fault) => (fault.what.clone(), fault.hint.clone()),
            None => (error.to_string(), hint(scan.reader).into()),
        };
        return Error::BadData { object: snapshot.name.clone(), what, hint };
    }
    let text = text_of(store, snapshot, scan, slice).await;
    let line = |record: u64| {
        if scan.reader == RecordFormat::Json {
            // The JSON decoder counts lines itself, since an object may span many.
            return usize::try_from(record + 1).ok();
        }
        let file = scan.files.get(slice.file as usize)?;
        line_of(&file.dialect, text.as_ref()?, slice.start == 0, record)
    };
    let object = snapshot.name.clone();
    let Some(fault) = fault else {
        let what = match &error {
            ArrowError::CsvError(what) | ArrowError::JsonError(what) | ArrowError::ParseError(what) => what.clone(),
            other => other.to_string(),
        };
        let what = format!("{}: {}", place(store, snapshot, slice, None).await, without_line(&what));
        return Error::BadData { object, what, hint: hint(scan.reader).into() };
    };
    let (here, hint) = (line(fault.record), fault.hint.clone());
    if fault.wider.is_empty() {
        let what = format!("{}: {}", place(store, snapshot, slice, here).await, fault.what);
        return Error::BadData { object, what, hint };
    }
    // The query is planned again. Lines before this slice are counted only when an error needs them.
    let text_fallback = |(record, column, value, was): &(u64, String, String, String)| {
        let (file, column, value, was) = (snapshot.key.clone(), column.clone(), value.clone(), was.clone());
        Some(TextFallback { file, column, value, was, from: slice.start, line: line(*record)? })
    };
    let text_fallbacks = fault.text_fallbacks.iter().filter_map(text_fallback).collect();
    match SchemaCorrection::notes(&snapshot.key, &fault.schema(), text_fallbacks) {
        Ok(notes) => {
            let what = format!(
                "{}: {}",
                here.map_or_else(String::new, |line| format!("line {line} from byte {}", slice.start)),
                fault.what
            );
            Error::WrongGuess { object, what, hint, notes }
        }
        Err(error) => error,
    }
}

/// Reads the text of a slice, up to [`COUNT_BYTES_MAX`].
async fn text_of(
    store: &Arc<SnapshotStore>,
    snapshot: &Arc<FileSnapshot>,
    scan: &RecordScan,
    slice: ScanSlice,
) -> Option<Vec<u8>> {
    let file = scan.files.get(slice.file as usize)?;
    let range = slice.start..slice.end;
    // The text is copied as it grows.
    let bytes_max = allowance::file_bytes(2 * COUNT_BYTES_MAX) / 2;
    let bytes = read_prefix(store, snapshot, range, file.compression, bytes_max as usize).await.ok()?;
    Some(file.encoding.decoded_head(bytes))
}

/// Describes where a line of the slice is in the file.
async fn place(
    store: &Arc<SnapshotStore>,
    snapshot: &Arc<FileSnapshot>,
    slice: ScanSlice,
    here: Option<usize>,
) -> String {
    let Some(here) = here else { return format!("after byte {}", slice.start) };
    match lines_before(store, snapshot, slice.start).await {
        Some(before) => format!("line {}", before + here),
        None => format!("line {here} from byte {}", slice.start),
    }
}

/// Counts the lines that end before `byte`. Returns `None` if that takes too much reading.
pub(crate) async fn lines_before(store: &Arc<SnapshotStore>, snapshot: &Arc<FileSnapshot>, byte: u64) -> Option<usize> {
    match byte {
        0 => Some(0),
        1..=COUNT_BYTES_MAX => {
            let pieces = stream_bytes(Arc::clone(store), Arc::clone(snapshot), 0..byte, Compression::None);
            let counts = pieces.map_ok(|piece| memchr::memchr_iter(b'\n', &piece).count());
            counts.try_fold(0, |lines, more| std::future::ready(Ok(lines + more))).await.ok()
        }
        _ => None,
    }
}

fn hint(reader: RecordFormat) -> &'static str {
    match reader {
        RecordFormat::Csv => {
            "mend that line, or say how the file is written, as in read_csv('…', delim => ';'); read_text gives the lines as they are"
        }
        RecordFormat::Json => "there must be one JSON object per line; read_text gives the lines as they are",
        RecordFormat::Avro | RecordFormat::Arrow | RecordFormat::Columns => {
            "the file may be damaged or cut off: put it again, whole"
        }
        RecordFormat::Lines { .. }
        | RecordFormat::Words
        | RecordFormat::Workbook
        | RecordFormat::Orc { .. }
        | RecordFormat::Pieces { .. }
        | RecordFormat::Records(_) => "",
    }
}

/// Removes Arrow's own line number from its message.
fn without_line(what: &str) -> String {
    let Some(at) = what.find(" for line ").or_else(|| what.find(" at line ")) else { return what.to_owned() };
    let rest = &what[at + 1..];
    let end = rest.find([',', '.']).map_or(what.len(), |end| at + 1 + end);
    // The row's data may be long; the line says where to look.
    let tail = what[end..].split(". Row data").next().unwrap_or_default();
    format!("{}{}", &what[..at], tail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrows_own_idea_of_the_line_is_left_out() {
        assert_eq!(without_line("unexpected token for line 3, expected a value"), "unexpected token, expected a value");
    }
}
