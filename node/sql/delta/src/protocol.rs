//! The features that a table asks of its readers and writers.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_types::{Error, Result};

use crate::TableMetadata;
use crate::schema::{DEFAULT, DeltaType, GENERATION, PHYSICAL_NAME, TIMESTAMP_WITHOUT_ZONE};
use crate::settings::{APPEND_ONLY, MAPPING_MODE};

/// Marks a dropped table. No engine knows this feature, so none reads or writes on.
pub(crate) const DROPPED: &str = "droppedByShoal";

/// Marks a table that is being renamed. Releases up to 0.3 would finish a [`DROPPED`] by deleting the table.
pub(crate) const RENAMED: &str = "renamedByShoal";

/// Keeps writers that know no intents away from a table that has one. They can still read it.
const HELD: &str = "heldByShoal";

const TIMESTAMP_NTZ: &str = "timestampNtz";

pub(crate) const READER_VERSION: &str = "delta.minReaderVersion";
pub(crate) const WRITER_VERSION: &str = "delta.minWriterVersion";

/// The properties that ask for a feature. Like the two above, they raise the protocol and are not stored.
pub(crate) const FEATURE_PROPERTIES: [&str; 8] = [
    "delta.feature.allowColumnDefaults",
    "delta.feature.appendOnly",
    "delta.feature.changeDataFeed",
    "delta.feature.checkConstraints",
    "delta.feature.columnMapping",
    "delta.feature.generatedColumns",
    "delta.feature.invariants",
    "delta.feature.timestampNtz",
];

/// The features that writer versions below 7 imply, each with the first version that does.
const LEGACY_FEATURES: [(u32, &str); 7] = [
    (2, "appendOnly"),
    (2, "invariants"),
    (3, "checkConstraints"),
    (4, "changeDataFeed"),
    (4, "generatedColumns"),
    (5, "columnMapping"),
    (6, "identityColumns"),
];

/// Further features that ask nothing of our writer, or only once the metadata uses them.
const TOLERATED_FEATURES: [&str; 14] = [
    "allowColumnDefaults",
    "checkpointProtection",
    "deletionVectors",
    "domainMetadata",
    "inCommitTimestamp",
    TIMESTAMP_NTZ,
    "typeWidening",
    "typeWidening-preview",
    "v2Checkpoint",
    "vacuumProtocolCheck",
    "variantShredding",
    "variantShredding-preview",
    "variantType",
    "variantType-preview",
];

/// Features that our writer lacks, and that keep no files of their own in a table's folder.
const FEATURES_WITHOUT_FILES: [&str; 2] = ["clustering", "rowTracking"];

/// Delta's `protocol` action.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Protocol {
    min_reader_version: u32,
    min_writer_version: u32,
    reader_features: Option<Vec<String>>,
    writer_features: Option<Vec<String>>,
}

/// How a table's columns are found in its data files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnMapping {
    /// By their own names.
    None,
    /// By their physical names.
    Name,
    /// By their Parquet field ids.
    Id,
}

impl Protocol {
    /// What every engine reads and writes.
    pub(crate) const BASIC: Self =
        Self { min_reader_version: 1, min_writer_version: 2, reader_features: None, writer_features: None };

    pub(crate) fn tombstone(feature: &str) -> Self {
        Self::BASIC.with_feature(feature)
    }

    pub(crate) fn fenced(&self) -> Self {
        self.clone().with_feature(HELD)
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.supports(DROPPED) || self.supports(RENAMED)
    }

    /// Raises the protocol as far as the table's columns, rules and properties need.
    pub(crate) fn raised_for(&self, metadata: &TableMetadata) -> Result<Self> {
        let (row, mut has_local_times) = (metadata.row_type()?, false);
        row.walk(&mut |within| {
            has_local_times |= matches!(within, DeltaType::Primitive(name) if name == TIMESTAMP_WITHOUT_ZONE);
        });
        metadata.check_change_columns()?;
        let has = |key: &str| row.all_fields().iter().any(|field| field.metadata.contains_key(key));
        // Those that no version implies come first, so that a list has only the features in use.
        let needs = [
            (TIMESTAMP_NTZ, has_local_times),
            ("typeWidening", has("delta.typeChanges") && !self.supports("typeWidening-preview")),
            ("allowColumnDefaults", has(DEFAULT)),
            ("checkConstraints", !metadata.checks().is_empty()),
            ("changeDataFeed", metadata.has_change_data_feed()),
            ("generatedColumns", has(GENERATION)),
            ("columnMapping", metadata.maps_columns() && has(PHYSICAL_NAME)),
        ];
        let needed = needs.into_iter().filter(|(_, is_needed)| *is_needed);
        let raised = needed.fold(self.clone(), |protocol, (feature, _)| protocol.with_feature(feature));
        // Writer version 2 implies these, and a list of features does not.
        let has_invariants = has("delta.invariants") || row.all_fields().iter().any(|field| !field.nullable);
        let basic = [("invariants", has_invariants), ("appendOnly", metadata.is_enabled(APPEND_ONLY))];
        let needed = basic.into_iter().filter(|(_, is_needed)| *is_needed);
        Ok(needed.fold(raised, |protocol, (feature, _)| protocol.with_feature(feature)))
    }

    /// Takes the properties that ask for a protocol out of a definition, and raises this one by them. Writer
    /// version 7 implies no feature, and so changes nothing by itself.
    pub(crate) fn raised_on_request(self, metadata: &mut TableMetadata) -> Self {
        let mut version = |key| metadata.properties.remove(key).and_then(|it| it.parse::<u32>().ok());
        let (reader, writer) = (version(READER_VERSION), version(WRITER_VERSION).filter(|it| *it < 7));
        let maps_columns = reader.unwrap_or(self.min_reader_version) >= 2 || writer == Some(6);
        let implied = LEGACY_FEATURES.into_iter().filter(|(since, _)| Some(*since) <= writer).map(|(_, it)| it);
        let named = FEATURE_PROPERTIES.into_iter().filter(|key| metadata.properties.remove(*key).is_some());
        let named = named.filter_map(|key| key.rsplit('.').next());
        implied.filter(|it| maps_columns || *it != "columnMapping").chain(named).fold(self, Self::with_feature)
    }

    /// Raises the protocol until it has all features of another.
    pub(crate) fn covering(&self, other: &Self) -> Self {
        let covers = |one: &Self, other: &Self| other.features().iter().all(|feature| one.supports(feature));
        if covers(self, other) {
            return self.clone();
        }
        if covers(other, self) && other.min_writer_version >= self.min_writer_version {
            return other.clone();
        }
        let writers: BTreeSet<_> = self.features().into_iter().chain(other.features()).map(str::to_owned).collect();
        let listed = [self, other].into_iter().flat_map(|it| it.reader_features.iter().flatten());
        let readers: BTreeSet<_> = listed.chain(writers.get("columnMapping")).cloned().collect();
        let min_reader_version = self.min_reader_version.max(other.min_reader_version);
        let reader_features = (min_reader_version >= 3).then(|| Vec::from_iter(readers));
        Self {
            min_reader_version,
            min_writer_version: 7,
            reader_features,
            writer_features: Some(Vec::from_iter(writers)),
        }
    }

    /// Fails for a mode that is not known: read without its mapping, every column would be NULL.
    pub(crate) fn column_mapping(&self, metadata: &TableMetadata) -> Result<ColumnMapping> {
        let is_supported = self.min_reader_version == 2 || self.supports("columnMapping");
        match metadata.setting(MAPPING_MODE).filter(|_| is_supported).as_deref() {
            None | Some("none") => Ok(ColumnMapping::None),
            Some("name") => Ok(ColumnMapping::Name),
            Some("id") => Ok(ColumnMapping::Id),
            Some(mode) => Err(Error::invalid(
                format!("the Delta table has the column mapping mode '{mode}', which Shoal does not read"),
                "write a copy of the table with delta.columnMapping.mode as 'none', 'name' or 'id'",
            )),
        }
    }

    pub(crate) fn has_in_commit_timestamps(&self, metadata: &TableMetadata) -> bool {
        self.supports("inCommitTimestamp") && metadata.is_enabled("delta.enableInCommitTimestamps")
    }

    /// Names a rule of the table that our writer would break.
    pub(crate) fn obstacle_to_writing(&self, metadata: &TableMetadata, removes_rows: bool) -> Result<Option<String>> {
        let suspended: &[&str] = if metadata.is_enabled("delta.rowTrackingSuspended") { &["rowTracking"] } else { &[] };
        self.column_mapping(metadata)?;
        let is_barred = removes_rows && metadata.is_enabled(APPEND_ONLY);
        Ok(self.unknown_feature(suspended).or_else(|| is_barred.then(|| "it is append-only (delta.appendOnly)".into())))
    }

    /// Names a feature that may need files of which Shoal knows nothing.
    pub(crate) fn obstacle_to_vacuum(&self) -> Option<String> {
        self.unknown_feature(&FEATURES_WITHOUT_FILES)
    }

    fn unknown_feature(&self, also_known: &[&str]) -> Option<String> {
        if self.min_writer_version > 7 {
            return Some(format!("it needs writer version {}", self.min_writer_version));
        }
        let is_known = |feature: &&str| {
            TOLERATED_FEATURES.contains(feature)
                || LEGACY_FEATURES.iter().any(|(_, legacy)| legacy == feature)
                || also_known.contains(feature)
        };
        self.features().into_iter().find(|it| !is_known(it)).map(|feature| format!("it uses the feature {feature}"))
    }

    pub(crate) fn to_action(&self) -> Value {
        let mut action = json!(self);
        if let Some(fields) = action.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        action
    }

    pub(crate) fn features(&self) -> Vec<&str> {
        match &self.writer_features {
            Some(listed) => listed.iter().map(String::as_str).collect(),
            None => {
                let implied = LEGACY_FEATURES.iter().filter(|(since, _)| *since <= self.min_writer_version);
                implied.map(|(_, feature)| *feature).collect()
            }
        }
    }

    fn supports(&self, feature: &str) -> bool {
        self.features().contains(&feature)
    }

    /// Adds a feature: by the least version that implies it, or else by listing all features.
    fn with_feature(mut self, feature: &str) -> Self {
        if self.supports(feature) {
            // The writers' version may imply it, though that of the readers does not.
            if feature == "columnMapping" {
                self.min_reader_version = self.min_reader_version.max(2);
            }
            return self;
        }
        match LEGACY_FEATURES.iter().find(|(_, legacy)| *legacy == feature) {
            Some((since, _)) if self.writer_features.is_none() => self.min_writer_version = *since,
            _ => {
                let listed = self.features().into_iter().chain([feature]).map(str::to_owned).collect();
                (self.min_writer_version, self.writer_features) = (7, Some(listed));
            }
        }
        if feature == "columnMapping" && self.reader_features.is_none() {
            self.min_reader_version = 2;
        } else if ["columnMapping", "typeWidening", TIMESTAMP_NTZ, DROPPED, RENAMED].contains(&feature) {
            let implied = self.supports("columnMapping").then(|| "columnMapping".to_owned());
            self.reader_features.get_or_insert_with(|| implied.into_iter().collect()).push(feature.to_owned());
            self.min_reader_version = 3;
        }
        self
    }
}
