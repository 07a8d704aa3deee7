//! The properties of a table that Shoal obeys. Writers store keys and values as they were typed, in any capitals.

use std::collections::BTreeMap;

use arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use shoal_types::{Error, Result};

use crate::TableMetadata;

pub(crate) const APPEND_ONLY: &str = "delta.appendOnly";
const CHECKPOINT_INTERVAL: &str = "delta.checkpointInterval";

/// The property that says how long `VACUUM` leaves removed files.
pub const FILE_RETENTION: &str = "delta.deletedFileRetentionDuration";

/// The property that says how long a dropped table can be undropped.
pub const DROP_RETENTION: &str = "shoal.droppedTableRetentionDuration";

/// The properties that a new table may set. Delta's others need features that Shoal does not write.
const SETTABLE: [&str; 4] = [APPEND_ONLY, CHECKPOINT_INTERVAL, FILE_RETENTION, DROP_RETENTION];

/// Versions between two checkpoints, unless the table says otherwise.
const CHECKPOINT_VERSIONS: u64 = 100;

const DAY_MS: u64 = 86_400_000;

impl TableMetadata {
    /// How long removed files stay: a week, unless the table says otherwise.
    pub fn file_retention_ms(&self) -> Result<u64> {
        self.setting(FILE_RETENTION).map_or(Ok(7 * DAY_MS), |value| duration_ms(FILE_RETENTION, &value))
    }

    /// How long the table is kept after a drop: a day, unless it says otherwise.
    pub fn drop_retention_ms(&self) -> Result<u64> {
        self.setting(DROP_RETENTION).map_or(Ok(DAY_MS), |value| duration_ms(DROP_RETENTION, &value))
    }

    /// The value of a property, in lowercase.
    pub(crate) fn setting(&self, key: &str) -> Option<String> {
        let alike = || self.properties.iter().find(|(its, _)| its.eq_ignore_ascii_case(key));
        self.properties.get_key_value(key).or_else(alike).map(|(_, value)| value.trim().to_ascii_lowercase())
    }

    pub(crate) fn is_enabled(&self, key: &str) -> bool {
        self.setting(key).is_some_and(|value| value == "true")
    }

    /// The name of one of the table's `CHECK` constraints.
    pub(crate) fn constraint(&self) -> Option<&str> {
        self.properties.keys().find_map(|key| behind_prefix(key, "delta.constraints."))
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
        let (key, value) = match SETTABLE.into_iter().find(|known| known.eq_ignore_ascii_case(key)) {
            Some(key) => (key, checked_value(key, value.trim().to_ascii_lowercase())?),
            None if behind_prefix(key, "delta.").or(behind_prefix(key, "shoal.")).is_some() => {
                let hint = format!("of Delta's properties and its own it writes: {}", SETTABLE.join(", "));
                return Err(Error::invalid(format!("Shoal does not write tables with the property {key}"), hint));
            }
            None => (key.as_str(), value.clone()),
        };
        if checked.insert(key.to_owned(), value).is_some() {
            return Err(Error::invalid(format!("the property {key} is set twice"), "set it once"));
        }
    }
    Ok(checked)
}

pub(crate) fn behind_prefix<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    key.split_at_checked(prefix.len()).filter(|(start, _)| start.eq_ignore_ascii_case(prefix)).map(|(_, rest)| rest)
}

fn checked_value(key: &str, value: String) -> Result<String> {
    match key {
        APPEND_ONLY if value.parse::<bool>().is_err() => Err(not_understood(key, &value, "write 'true' or 'false'")),
        CHECKPOINT_INTERVAL if !value.parse::<i32>().is_ok_and(|versions| versions > 0) => {
            Err(not_understood(key, &value, "write a number of commits, such as '100'"))
        }
        FILE_RETENTION | DROP_RETENTION => {
            duration_ms(key, &value)?;
            Ok(format!("interval {}", value.trim_start_matches("interval").trim()))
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
