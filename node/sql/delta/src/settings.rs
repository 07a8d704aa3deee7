//! The properties of a table that Shoal obeys. Writers store keys and values as they were typed, in any capitals.

use std::collections::BTreeMap;

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use shoal_types::units::parse_bytes;
use shoal_types::{Error, Result};

use crate::TableMetadata;
use crate::file_tuning::{INDEXED_COLUMNS, STATISTICS_COLUMNS, TARGET_FILE_SIZE};
use crate::protocol::{FEATURE_PROPERTIES, READER_VERSION, WRITER_VERSION};

pub(crate) const APPEND_ONLY: &str = "delta.appendOnly";
pub(crate) const CHANGE_DATA_FEED: &str = "delta.enableChangeDataFeed";
pub(crate) const MAPPING_MODE: &str = "delta.columnMapping.mode";
const CHECKPOINT_INTERVAL: &str = "delta.checkpointInterval";

/// The property that says how long `VACUUM` leaves removed files.
pub const FILE_RETENTION: &str = "delta.deletedFileRetentionDuration";

/// The property that says how long a dropped table can be undropped.
pub const DROP_RETENTION: &str = "shoal.droppedTableRetentionDuration";

const AUTO_COMPACT: &str = "delta.autoOptimize.autoCompact";
const OPTIMIZE_WRITE: &str = "delta.autoOptimize.optimizeWrite";
const DELETION_VECTORS: &str = "delta.enableDeletionVectors";
const AUTO_VACUUM: &str = "shoal.autoVacuum";
const LOG_CLEANUP: &str = "delta.enableExpiredLogCleanup";
const LOG_RETENTION: &str = "delta.logRetentionDuration";

/// The properties that can be set. Delta's others need features that Shoal does not write.
const SETTABLE: [&str; 17] = [
    APPEND_ONLY,
    AUTO_COMPACT,
    CHANGE_DATA_FEED,
    CHECKPOINT_INTERVAL,
    MAPPING_MODE,
    FILE_RETENTION,
    LOG_CLEANUP,
    LOG_RETENTION,
    OPTIMIZE_WRITE,
    DELETION_VECTORS,
    INDEXED_COLUMNS,
    STATISTICS_COLUMNS,
    TARGET_FILE_SIZE,
    READER_VERSION,
    WRITER_VERSION,
    AUTO_VACUUM,
    DROP_RETENTION,
];

/// Versions between two checkpoints, unless the table says otherwise.
const CHECKPOINT_VERSIONS: u64 = 100;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// What a writer does for a table before it writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Upkeep {
    pub compacts: bool,
    /// It deletes files that were removed so long ago.
    pub file_retention_ms: Option<u64>,
    /// It deletes the part of the log that is older.
    pub log_retention_ms: Option<u64>,
}

impl Upkeep {
    /// The longest time between two vacuums after which the log still tells of all removed files.
    pub fn vacuum_pause_ms_max(&self) -> u64 {
        match self.file_retention_ms {
            Some(files_ms) if files_ms < DAY_MS => self.log_retention_ms.map_or(files_ms, |ms| ms.min(files_ms)),
            Some(_) | None => u64::MAX,
        }
    }
}

impl TableMetadata {
    /// A sink does all that the table does not turn off, and other writers what it turns on. A retention that is not
    /// understood deletes nothing.
    pub fn upkeep(&self, is_sink: bool) -> Upkeep {
        let is_on = |key, default| self.setting(key).map_or(default, |it| matches!(it.as_str(), "true" | "auto"));
        let log_retention = self.setting(LOG_RETENTION);
        let cleans_log = is_on(LOG_CLEANUP, is_sink || log_retention.is_some());
        let log_retention_ms = log_retention.map_or(Ok(30 * DAY_MS), |value| duration_ms(LOG_RETENTION, &value));
        Upkeep {
            compacts: is_on(AUTO_COMPACT, is_sink),
            file_retention_ms: self.file_retention_ms().ok().filter(|_| is_on(AUTO_VACUUM, is_sink)),
            log_retention_ms: log_retention_ms.ok().filter(|_| cleans_log),
        }
    }

    /// The retention of removed files, unless the table forbids to delete them unasked.
    pub fn auto_vacuum_retention_ms(&self) -> Option<u64> {
        self.upkeep(true).file_retention_ms
    }

    /// Sets properties, in the place of those that differ in capitals.
    pub fn set_properties(&mut self, given: &BTreeMap<String, String>) -> Result<()> {
        for (key, value) in checked_properties(given)? {
            if key == MAPPING_MODE {
                self.set_mapping_mode(&value)?;
                continue;
            }
            self.properties.retain(|its, _| !is_reserved(&key) || !its.eq_ignore_ascii_case(&key));
            self.properties.insert(key, value);
        }
        Ok(())
    }

    /// Removes a property, and returns whether the table had it.
    pub fn unset_property(&mut self, key: &str) -> Result<bool> {
        if key.eq_ignore_ascii_case(MAPPING_MODE) {
            self.set_mapping_mode("none")?;
        }
        let (is_setting, count) = (settable(key)?.is_some(), self.properties.len());
        self.properties.retain(|its, _| if is_setting { !its.eq_ignore_ascii_case(key) } else { its != key });
        Ok(self.properties.len() < count)
    }

    /// Allows the one change after which the files can still be read.
    fn set_mapping_mode(&mut self, mode: &str) -> Result<()> {
        match (self.setting(MAPPING_MODE).as_deref().unwrap_or("none"), mode) {
            ("none", "name") => self.with_column_mapping().map(|mapped| *self = mapped),
            (old, _) if old == mode => Ok(()),
            (old, _) => Err(Error::invalid(
                format!("{MAPPING_MODE} cannot change from '{old}' to '{mode}'"),
                "it can become 'name'; CREATE OR REPLACE TABLE … AS SELECT makes a table without it",
            )),
        }
    }

    /// How long removed files stay: a week, unless the table says otherwise.
    pub fn file_retention_ms(&self) -> Result<u64> {
        self.setting(FILE_RETENTION).map_or(Ok(7 * DAY_MS), |value| duration_ms(FILE_RETENTION, &value))
    }

    /// How long the table is kept after a drop: a day, unless it says otherwise.
    pub fn drop_retention_ms(&self) -> Result<u64> {
        self.setting(DROP_RETENTION).map_or(Ok(DAY_MS), |value| duration_ms(DROP_RETENTION, &value))
    }

    /// Whether the table itself says how long it can be undropped.
    pub fn has_drop_retention(&self) -> bool {
        self.setting(DROP_RETENTION).is_some()
    }

    /// The value of a property, in lowercase.
    pub(crate) fn setting(&self, key: &str) -> Option<String> {
        let alike = || self.properties.iter().find(|(its, _)| its.eq_ignore_ascii_case(key));
        self.properties.get_key_value(key).or_else(alike).map(|(_, value)| value.trim().to_ascii_lowercase())
    }

    pub(crate) fn is_enabled(&self, key: &str) -> bool {
        self.setting(key).is_some_and(|value| value == "true")
    }

    /// Replaces or removes a property, in any capitals.
    pub(crate) fn set_setting(&mut self, key: &str, value: Option<String>) {
        self.properties.retain(|its, _| !its.eq_ignore_ascii_case(key));
        self.properties.extend(value.map(|value| (key.to_owned(), value)));
    }

    /// Whether writers record the rows that they change.
    pub fn has_change_data_feed(&self) -> bool {
        self.is_enabled(CHANGE_DATA_FEED)
    }

    pub(crate) fn checkpoint_interval(&self) -> u64 {
        let interval = self.setting(CHECKPOINT_INTERVAL).and_then(|value| value.parse().ok());
        interval.filter(|interval| *interval > 0).unwrap_or(CHECKPOINT_VERSIONS)
    }
}

/// Checks the properties of a new table, and spells its settings as every engine reads them.
pub fn checked_properties(given: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>> {
    let mut checked = BTreeMap::new();
    for (key, value) in given {
        let (key, value) = match settable(key)? {
            Some(STATISTICS_COLUMNS) => (STATISTICS_COLUMNS, value.clone()),
            Some(key) => (key, checked_value(key, value.trim().to_ascii_lowercase())?),
            None => (key.as_str(), value.clone()),
        };
        if checked.insert(key.to_owned(), value).is_some() {
            return Err(Error::invalid(format!("the property {key} is set twice"), "set it once"));
        }
    }
    Ok(checked)
}

/// The usual spelling of a setting; `None` for a property of the user's own.
fn settable(key: &str) -> Result<Option<&'static str>> {
    let known = SETTABLE.into_iter().chain(FEATURE_PROPERTIES).find(|known| known.eq_ignore_ascii_case(key));
    if known.is_none() && is_reserved(key) {
        let hint = format!("of Delta's properties and its own it writes: {}", SETTABLE.join(", "));
        return Err(Error::invalid(format!("Shoal does not write tables with the property {key}"), hint));
    }
    Ok(known)
}

fn is_reserved(key: &str) -> bool {
    behind_prefix(key, "delta.").or(behind_prefix(key, "shoal.")).is_some()
}

pub(crate) fn behind_prefix<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    key.split_at_checked(prefix.len()).filter(|(start, _)| start.eq_ignore_ascii_case(prefix)).map(|(_, rest)| rest)
}

fn checked_value(key: &str, value: String) -> Result<String> {
    match key {
        APPEND_ONLY | AUTO_COMPACT | AUTO_VACUUM | CHANGE_DATA_FEED | LOG_CLEANUP | OPTIMIZE_WRITE
            if value.parse::<bool>().is_err() =>
        {
            Err(not_understood(key, &value, "write 'true' or 'false'"))
        }
        DELETION_VECTORS if value != "false" => Err(Error::invalid(
            "Shoal does not write deletion vectors",
            format!("set {key} to 'false', or leave it out"),
        )),
        INDEXED_COLUMNS if !matches!(value.parse::<i32>(), Ok(-1..)) => {
            Err(not_understood(key, &value, "write a number of columns, or '-1' for all"))
        }
        TARGET_FILE_SIZE if parse_bytes(&value).is_none() => {
            Err(not_understood(key, &value, "write a size, such as '256mb'"))
        }
        READER_VERSION if !matches!(value.parse::<u32>(), Ok(1..=3)) => {
            Err(not_understood(key, &value, "write 1 to 3"))
        }
        WRITER_VERSION if !matches!(value.parse::<u32>(), Ok(1..=7)) => {
            Err(not_understood(key, &value, "write 1 to 7"))
        }
        _ if FEATURE_PROPERTIES.contains(&key) && !matches!(value.as_str(), "supported" | "enabled") => {
            Err(not_understood(key, &value, "write 'supported'"))
        }
        CHECKPOINT_INTERVAL if !value.parse::<i32>().is_ok_and(|versions| versions > 0) => {
            Err(not_understood(key, &value, "write a number of commits, such as '100'"))
        }
        FILE_RETENTION | LOG_RETENTION | DROP_RETENTION => {
            let (ms, text) = (duration_ms(key, &value)?, value.trim_start_matches("interval").trim());
            // Other engines read only a whole number of one unit.
            let units = ["second", "minute", "hour", "day", "week"];
            let is_plain = text.split_once(' ').is_some_and(|(count, unit)| {
                count.parse::<u64>().is_ok() && units.contains(&unit.trim_end_matches('s'))
            });
            Ok(if is_plain { format!("interval {text}") } else { format!("interval {} seconds", ms.div_ceil(1_000)) })
        }
        _ => Ok(value),
    }
}

/// Reads `interval 30 days` or `1 day 12 hours`.
fn duration_ms(key: &str, value: &str) -> Result<u64> {
    let text = value.trim_start_matches("interval").trim();
    let length = parse_interval_month_day_nano(text).ok().filter(|length| length.months == 0 && !text.is_empty());
    let ms = length.map(|length| i64::from(length.days) * DAY_MS.cast_signed() + length.nanoseconds / 1_000_000);
    ms.and_then(|ms| ms.try_into().ok())
        .ok_or_else(|| not_understood(key, value, "write weeks or smaller units, such as 'interval 7 days'"))
}

fn not_understood(key: &str, value: &str, hint: &str) -> Error {
    Error::invalid(format!("{key} is '{value}', which is not understood"), hint)
}
