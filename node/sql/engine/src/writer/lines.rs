//! Writes a column of text as the lines of a file.

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;

/// Returns the lines of the rows, after a header. NULL is an empty line.
pub(super) fn text_lines(rows: &RecordBatch, header: Option<&str>, separator: &str) -> DfResult<Vec<u8>> {
    let (lines, mut text) = (cast(rows.column(0), &DataType::Utf8View)?, Vec::new());
    for line in header.into_iter().chain(lines.as_string_view().iter().map(Option::unwrap_or_default)) {
        text.extend_from_slice(line.as_bytes());
        text.extend_from_slice(separator.as_bytes());
    }
    Ok(text)
}
