//! The files of a change data feed. A version that has some is described by them alone.

use shoal_types::{Error, Result};

use crate::contents::is_change_data;
use crate::{NewFile, TableMetadata};

/// The columns that a feed adds to those of its table. Its files have the first.
pub const CHANGE_COLUMNS: [&str; 3] = ["_change_type", "_commit_version", "_commit_timestamp"];

impl NewFile {
    /// Whether it belongs to the feed, and not to the table's rows.
    pub fn is_change_data(&self) -> bool {
        is_change_data(&self.path)
    }

    pub(crate) fn to_cdc_action(&self) -> serde_json::Value {
        serde_json::json!({ "cdc": {
            "path": self.uri(),
            "partitionValues": self.partition_values,
            "size": self.bytes,
            "dataChange": false,
        }})
    }
}

impl TableMetadata {
    /// Fails if the table has a feed and one of its columns.
    pub(crate) fn check_change_columns(&self) -> Result<()> {
        let row = self.row_type()?;
        let is_taken = |name: &&str| row.fields().iter().any(|field| field.name.eq_ignore_ascii_case(name));
        CHANGE_COLUMNS.into_iter().find(is_taken).filter(|_| self.has_change_data_feed()).map_or(Ok(()), |name| {
            Err(Error::invalid(format!("a table with a change data feed cannot have a column {name}"), "rename it"))
        })
    }
}
