//! What the catalogue keeps of a permanent view, or of a table with a location.

use serde::{Deserialize, Serialize};

use crate::{AnsiMode, FormatOptions, Read, Settings, StructField};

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
        /// The types and comments that they had.
        #[serde(default)]
        fields: Vec<StructField>,
        /// Without them, the reader's hold.
        #[serde(default)]
        settings: Option<ViewSettings>,
    },
    External(ExternalTable),
}

/// The settings that a view keeps of its author's session.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ViewSettings {
    time_zone: String,
    is_case_sensitive: bool,
    is_ansi: bool,
    has_null_size: bool,
}

impl ViewSettings {
    pub fn of(author: &Settings) -> Self {
        Self {
            time_zone: author.time_zone.clone(),
            is_case_sensitive: author.is_case_sensitive,
            is_ansi: author.ansi == AnsiMode::On,
            has_null_size: author.ansi != AnsiMode::Off,
        }
    }

    /// Returns the settings with which a reader resolves the view.
    pub fn apply_to(self, reader: &Settings) -> Settings {
        let ansi = match (self.is_ansi, self.has_null_size) {
            (true, _) => AnsiMode::On,
            (false, true) => AnsiMode::OffWithNullSize,
            (false, false) => AnsiMode::Off,
        };
        Settings { time_zone: self.time_zone, is_case_sensitive: self.is_case_sensitive, ansi, ..reader.clone() }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ExternalTable {
    pub format: String,
    pub path: String,
    /// A Delta table has this and the others in its log.
    pub schema: Option<Vec<StructField>>,
    pub partition_by: Vec<String>,
    pub options: FormatOptions,
    /// Whether it was declared in the way of Hive.
    #[serde(default)]
    pub is_hive: bool,
    /// The option `partitionOverwriteMode` with which it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overwrite_mode: Option<String>,
}

impl ExternalTable {
    /// The format of Hive's delimited text. The next two are its options.
    pub const HIVE: &str = "hive";
    pub const FIELD_DELIMITER: &str = "field.delim";
    pub const NULL_TEXT: &str = "serialization.null.format";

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
