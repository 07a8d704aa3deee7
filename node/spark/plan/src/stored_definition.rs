//! What the catalogue keeps of a permanent view, or of a table with a location.

use serde::{Deserialize, Serialize};

use crate::{FormatOptions, Read, StructField};

/// It is stored as JSON, so the names of its parts must stay.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoredDefinition {
    View {
        query: String,
        /// That of names without one.
        database: String,
        /// The columns that the query had when the view was made, and the view's names for them.
        columns: Vec<(String, String)>,
    },
    External(ExternalTable),
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ExternalTable {
    pub format: String,
    pub path: String,
    /// A Delta table has this and the others in its log.
    pub schema: Option<Vec<StructField>>,
    pub partition_by: Vec<String>,
    pub options: FormatOptions,
}

impl ExternalTable {
    pub fn delta(path: String) -> Self {
        Self { format: "delta".into(), path, ..Self::default() }
    }

    pub fn is_delta(&self) -> bool {
        self.format == "delta"
    }

    /// Returns the reader of its rows, with further options.
    pub fn reader(&self, more: &FormatOptions) -> Read {
        let options = self.options.clone().into_iter().chain(more.clone()).collect();
        Read { format: Some(self.format.clone()), paths: vec![self.path.clone()], schema: self.schema.clone(), options }
    }
}
