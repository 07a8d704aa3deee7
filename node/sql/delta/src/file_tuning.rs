//! The properties that say how large a table's files are, and which columns have statistics in its log.

use arrow::datatypes::Schema;
use serde::{Deserialize, Serialize};
use shoal_types::Result;
use shoal_types::units::parse_bytes;

use crate::TableMetadata;
use crate::statistics::COLUMNS_MAX;

pub(crate) const INDEXED_COLUMNS: &str = "delta.dataSkippingNumIndexedCols";
/// Spark refuses to write if it names a column that is gone.
pub(crate) const STATISTICS_COLUMNS: &str = "delta.dataSkippingStatsColumns";
pub(crate) const TARGET_FILE_SIZE: &str = "delta.targetFileSize";

/// What a table asks of its new files. The writer's defaults hold where it says nothing.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct FileTuning {
    pub bytes_target: Option<u64>,
    /// The positions of the columns with statistics, among those of a file.
    pub indexed_columns: Option<Vec<usize>>,
}

impl TableMetadata {
    pub fn file_tuning(&self) -> Result<FileTuning> {
        let (schema, keys) = (self.schema()?, self.key_columns()?);
        let mut indexed_columns = self.indexed_columns(&schema);
        // The check of a key skips files by their statistics.
        let stored = schema.fields().iter().filter(|field| !self.partition_columns.contains(field.name()));
        for (at, _) in stored.enumerate().filter(|(_, field)| keys.contains(field.name())) {
            if indexed_columns.as_ref().map_or(at >= COLUMNS_MAX, |indexed| !indexed.contains(&at)) {
                indexed_columns.get_or_insert_with(|| (0..COLUMNS_MAX).collect()).push(at);
            }
        }
        Ok(FileTuning { bytes_target: self.file_bytes_target(), indexed_columns })
    }

    pub(crate) fn file_bytes_target(&self) -> Option<u64> {
        parse_bytes(&self.setting(TARGET_FILE_SIZE)?)
    }

    fn indexed_columns(&self, schema: &Schema) -> Option<Vec<usize>> {
        let stored = schema.fields().iter().filter(|field| !self.partition_columns.contains(field.name())).enumerate();
        if let Some(list) = self.setting(STATISTICS_COLUMNS) {
            let is_listed =
                |name: &str| list.split(',').any(|it| it.trim().trim_matches('`').eq_ignore_ascii_case(name));
            return Some(stored.filter(|(_, field)| is_listed(field.name())).map(|(at, _)| at).collect());
        }
        let count: i32 = self.setting(INDEXED_COLUMNS)?.parse().ok()?;
        Some(stored.map(|(at, _)| at).take(count.try_into().unwrap_or(usize::MAX)).collect())
    }
}
