//! Divides a remote file into splits at record boundaries, by reading a window at each cut.

use futures::stream::{self, StreamExt, TryStreamExt};
use memchr::memchr;
use shoal_types::Result;

use crate::csv::Quotes;
use crate::snapshot::{FileSnapshot, SnapshotStore};

/// The bytes in which the end of a line is looked for.
const LINE_WINDOW_BYTES: u64 = 32 << 10;

/// The same for a CSV record. A longer field with newlines in its quotes may be taken for records.
const CSV_WINDOW_BYTES: u64 = 256 << 10;

/// A larger file gets larger splits.
const SPLITS_MAX: u64 = 1024;

/// The windows of one file that are read at the same time.
const WINDOWS_AT_ONCE: usize = 16;

/// Returns ranges of about `target` bytes that start and end at record boundaries. `delimiter` is that of a CSV file,
/// in which a newline between quotes ends no record.
///
/// A cut is left out if its window shows no boundary. A scan fails if its range ends between quotes, so a wrong cut
/// never gives wrong rows.
pub async fn align_remote_to_records(
    store: &SnapshotStore,
    snapshot: &FileSnapshot,
    target: u64,
    delimiter: Option<u8>,
) -> Result<Vec<(u64, u64)>> {
    let step = target.max(snapshot.bytes.div_ceil(SPLITS_MAX)).max(1);
    let window_bytes = if delimiter.is_some() { CSV_WINDOW_BYTES } else { LINE_WINDOW_BYTES };
    let find = |at: u64| async move {
        let end = snapshot.bytes.min(at.saturating_add(window_bytes));
        let window = store.read_once(snapshot, at..end).await?;
        Result::<_>::Ok(record_start(&window, delimiter, end == snapshot.bytes).map(|start| at + start as u64))
    };
    let finds: Vec<_> = (step..snapshot.bytes).step_by(step as usize).map(find).collect();
    let cuts: Vec<Option<u64>> = stream::iter(finds).buffered(WINDOWS_AT_ONCE).try_collect().await?;
    let (mut ranges, mut start) = (Vec::new(), 0);
    for cut in cuts.into_iter().flatten() {
        if start < cut && cut < snapshot.bytes {
            ranges.push((start, cut));
            start = cut;
        }
    }
    ranges.push((start, snapshot.bytes));
    Ok(ranges)
}

/// Finds the start of a record in bytes from anywhere in a file.
///
/// The first newline of a CSV window lies outside quotes or between them. Both cases are followed until they agree.
/// If the quotes of the second never close, the first holds.
fn record_start(window: &[u8], delimiter: Option<u8>, ends_file: bool) -> Option<usize> {
    let first = memchr(b'\n', window)? + 1;
    let Some(delimiter) = delimiter else { return Some(first) };
    let (mut outside, mut inside) = (Quotes::new(delimiter), Quotes::new(delimiter));
    outside.advance(b"\n");
    inside.advance(b"\"");
    let (mut at, mut has_closed) = (first, false);
    for line in window[first..].split_inclusive(|byte| *byte == b'\n') {
        at += line.len();
        let ends = [outside.advance(line).is_some(), inside.advance(line).is_some()];
        if ends == [true, true] {
            return Some(at);
        }
        has_closed |= ends[1];
    }
    let is_long = ends_file || at - first >= window.len() / 2;
    (is_long && !has_closed && (!ends_file || inside.is_open())).then_some(first)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_record_starts_where_quotes_are_closed_in_any_case() {
        for (window, start) in [
            ("x\n1,2\n3,4\n", Some(2)),
            ("x\n1,\"\"\n3,\"\"\n", Some(2)),
            ("x\nrest\",2\n3,4\n", Some(10)),
            ("x\n1,\"a\nb\"\n3,4\n", Some(10)),
            ("x\n\"\n\"\n\"\n", None),
            ("no newline", None),
        ] {
            assert_eq!(record_start(window.as_bytes(), Some(b','), false), start, "{window:?}");
        }
        assert_eq!(record_start(b"x\"\n\"\n", None, false), Some(3));
    }

    proptest! {
        #[test]
        fn a_cut_is_never_between_quotes(records in prop::collection::vec(("[a,\"\n]{0,6}", "a{0,2}"), 1..8), from in 0usize..60) {
            let record = |(quoted, plain): &(String, String)| format!("\"{}\",{plain}\n", quoted.replace('"', "\"\""));
            let text: String = records.iter().map(record).collect();
            let from = from.min(text.len());
            if let Some(start) = record_start(&text.as_bytes()[from..], Some(b','), true) {
                prop_assert_eq!(Quotes::new(b',').advance(&text.as_bytes()[..from + start]), Some(from + start));
            }
        }
    }
}
