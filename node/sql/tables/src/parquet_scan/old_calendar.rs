//! Refuses the dates that Spark has written in the Julian calendar. They would be read up to ten days off.

use datafusion::common::Result as DfResult;
use parquet::basic::ConvertedType;
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics;
use shoal_arrow::error::external;
use shoal_types::Error;

/// 1582-10-15, from which both calendars agree.
const FIRST_GREGORIAN_DAY: i64 = -141_427;

/// Fails if a column that is read is known to have such a date.
pub(super) fn check(file: &str, metadata: &ParquetMetaData, is_read: impl Fn(&str) -> bool) -> DfResult<()> {
    let notes = metadata.file_metadata().key_value_metadata().map_or(&[][..], Vec::as_slice);
    let note = |key: &str| notes.iter().find(|it| it.key == key).map(|it| it.value.as_deref().unwrap_or_default());
    let is_before_3 = |version: &str| version.split('.').next().is_some_and(|major| ["0", "1", "2"].contains(&major));
    if note("org.apache.spark.legacyDateTime").is_none() && !note("org.apache.spark.version").is_some_and(is_before_3) {
        return Ok(());
    }
    let mut columns = metadata.row_groups().iter().flat_map(|group| group.columns());
    let is_old = |column: &&ColumnChunkMetaData| {
        first_day(column).is_some_and(|day| day < FIRST_GREGORIAN_DAY)
            && column.column_path().parts().first().is_some_and(|name| is_read(name))
    };
    columns.find(is_old).map_or(Ok(()), |column| {
        Err(external(Error::BadData {
            object: file.to_owned(),
            what: format!("the column {} has dates before 1582 in Spark's old calendar", column.column_path()),
            hint: "let Spark 3 or later write it again, with spark.sql.parquet.datetimeRebaseModeInWrite=CORRECTED"
                .into(),
        }))
    })
}

fn first_day(column: &ColumnChunkMetaData) -> Option<i64> {
    match (column.statistics()?, column.column_descr().converted_type()) {
        (Statistics::Int32(days), ConvertedType::DATE) => days.min_opt().map(|day| i64::from(*day)),
        (Statistics::Int64(times), ConvertedType::TIMESTAMP_MILLIS) => Some(times.min_opt()? / 86_400_000),
        (Statistics::Int64(times), ConvertedType::TIMESTAMP_MICROS) => Some(times.min_opt()? / 86_400_000_000),
        _ => None,
    }
}
