//! The configuration of a session. A value that would change a program's meaning is followed or refused.

mod keys;
mod tuning;

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_spark_functions::SparkTimeZone;
use shoal_spark_plan::{AnsiMode, Settings, Write, WriteTarget, spark_error, unsupported};
use shoal_types::{Error, JobTerms, Result};

use self::keys::{CASE_SENSITIVE, DEFAULT_FORMAT, IDLE_TIME, KEYS, OVERWRITE_MODE, TIME_ZONE, ValueRule};
use super::{ChargedValue, Session};

/// No session stays idle for longer, whatever it asks for.
const IDLE_TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// The values that the client has set.
#[derive(Default)]
pub(crate) struct SessionConfig(pub(super) BTreeMap<String, ChargedValue<String>>);

impl SessionConfig {
    /// Returns the value that was set.
    pub(crate) fn given(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(|value| value.as_str())
    }

    /// Returns the value that was set, or else the default.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.given(key).or_else(|| known(key).map(|(default, _)| default))
    }

    pub(crate) fn require(&self, key: &str) -> Result<&str> {
        let missing = || spark_error("SQL_CONF_NOT_FOUND", format_args!("The SQL config \"{key}\" cannot be found."));
        self.get(key).ok_or_else(missing)
    }

    pub(crate) fn all_given(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    pub(crate) fn unset(&mut self, key: &str) {
        self.0.remove(key);
    }

    pub(crate) fn is_modifiable(key: &str) -> bool {
        known(key).is_some_and(|(_, rule)| rule != ValueRule::Fixed)
    }

    /// The terms of the session's jobs.
    pub(crate) fn job_terms(&self) -> JobTerms {
        let mut terms = JobTerms::default();
        terms.needs.packages =
            self.given(keys::PACKAGES).map(str::trim).filter(|lock| !lock.is_empty()).map(Into::into);
        terms
    }

    pub(super) fn settings(&self) -> Settings {
        let get = |key| self.get(key).unwrap_or_default().trim();
        Settings {
            time_zone: get(TIME_ZONE).into(),
            is_case_sensitive: get(CASE_SENSITIVE).eq_ignore_ascii_case("true"),
            default_format: get(DEFAULT_FORMAT).to_lowercase(),
            overwrites_partitions: get(OVERWRITE_MODE).eq_ignore_ascii_case("dynamic"),
            last_map_key_wins: get(keys::MAP_KEY_POLICY).eq_ignore_ascii_case("last_win"),
            merges_schemas: get(keys::MERGE_SCHEMA).eq_ignore_ascii_case("true"),
            file_rows_max: get(keys::FILE_ROWS).parse().unwrap_or(0),
            ansi: match [keys::ANSI, keys::SIZE_OF_NULL].map(|key| get(key).eq_ignore_ascii_case("true")) {
                [true, _] => AnsiMode::On,
                [false, true] => AnsiMode::Off,
                [false, false] => AnsiMode::OffWithNullSize,
            },
            python_batch_rows: self.given(keys::PYTHON_BATCH_ROWS).and_then(|rows| rows.trim().parse().ok()),
            ..Settings::default()
        }
    }

    /// Returns the partitions of a `repartition` without a count, unless they follow the size of the data.
    pub(super) fn fixed_shuffle_partitions(&self) -> Option<u32> {
        let is_off = |key| self.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("false"));
        let is_fixed = is_off("spark.sql.adaptive.enabled") || is_off("spark.sql.adaptive.coalescePartitions.enabled");
        self.get("spark.sql.shuffle.partitions")?.trim().parse().ok().filter(|count| is_fixed && *count > 0)
    }

    /// Gives a writer of Parquet files the session's codec, unless it has one of its own.
    pub(crate) fn with_codec(&self, mut write: Write) -> Write {
        let format = write.format.as_deref().or(self.get(DEFAULT_FORMAT)).unwrap_or_default();
        if let (Some(codec), WriteTarget::Path(_) | WriteTarget::Unnamed) =
            (self.given(keys::PARQUET_CODEC), &write.target)
            && format.eq_ignore_ascii_case("parquet")
            && !write.options.contains_key("codec")
        {
            write.options.entry("compression".into()).or_insert_with(|| codec.trim().into());
        }
        write
    }

    pub(super) fn idle_time_max(&self) -> Duration {
        self.get(IDLE_TIME).and_then(parse_idle_time).unwrap_or(IDLE_TIME_MAX)
    }
}

impl Session {
    /// Sets a value. Returns a warning if Spark would have acted on it, and Shoal has another way.
    pub(crate) fn configure(&self, key: &str, value: &str) -> Result<Option<String>> {
        check(key, value.trim())?;
        let held = self.hold(value.to_owned(), key.len() + value.len())?;
        self.state().config.0.insert(key.into(), held);
        let other_way = keys::OTHER_WAYS.iter().find(|(prefix, _)| key.starts_with(prefix));
        Ok(other_way.map(|(_, way)| format!("Shoal does not use {key}: {way}")))
    }
}

fn known(key: &str) -> Option<(&'static str, ValueRule)> {
    KEYS.iter().find(|(known, ..)| *known == key).map(|(_, default, rule)| (*default, *rule))
}

pub fn check(key: &str, value: &str) -> Result<()> {
    let is_among = |values: &[&str]| values.iter().any(|known| known.eq_ignore_ascii_case(value));
    let invalid = |class: &str, wanted: &str| -> Error {
        let message = format!("The value '{value}' in the config \"{key}\" is invalid. It should be {wanted}.");
        spark_error(&format!("INVALID_CONF_VALUE.{class}"), message)
    };
    let refused = |remedy: &str| unsupported(format_args!("the setting {key}={value}"), remedy);
    let Some((default, rule)) = known(key) else {
        if key.starts_with("spark.sql.legacy.") || key.contains("RebaseMode") {
            let is_current = is_among(&["false", "corrected", "exception"]);
            return if is_current { Ok(()) } else { Err(refused("it has the behaviour of Spark 4 only")) };
        }
        if keys::redirects_storage(key) {
            return Err(refused(
                "the peers would use another store: name it with `shoal credentials add`, or in the URL",
            ));
        }
        let is_kept = tuning::changes_no_result(key)
            || crate::tables::is_delta_setting(key)
            || keys::OTHER_WAYS.iter().any(|(start, _)| key.starts_with(start));
        let remedy = "it may change results, and would be ignored: leave it out";
        return if is_kept { Ok(()) } else { Err(refused(remedy)) };
    };
    match rule {
        ValueRule::Fixed if is_among(&[default]) => Ok(()),
        ValueRule::Fixed => Err(refused(&format!("it is always {default}"))),
        ValueRule::Boolean if !is_among(&["true", "false"]) => Err(invalid("TYPE_MISMATCH", "true or false")),
        ValueRule::Number if value.parse::<i64>().is_err() => Err(invalid("TYPE_MISMATCH", "a whole number")),
        ValueRule::OneOf(values) if !is_among(values) => Err(invalid("OUT_OF_RANGE_OF_OPTIONS", &values.join(" or "))),
        ValueRule::Zone if SparkTimeZone::parse(value).is_none() => {
            Err(invalid("TIME_ZONE", "a zone such as Europe/Paris or +01:00"))
        }
        ValueRule::IdleTime if parse_idle_time(value).is_none() => Err(invalid("REQUIREMENT", "a time from 1s to 24h")),
        ValueRule::LockFile if !value.is_empty() && !value.ends_with(".lock") => {
            Err(invalid("REQUIREMENT", "the name that `shoal packages pyspark-client PACKAGE…` prints"))
        }
        _ => Ok(()),
    }
}

fn parse_idle_time(text: &str) -> Option<Duration> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (_, seconds) = [("s", 1), ("m", 60), ("min", 60), ("h", 3_600)].into_iter().find(|(name, _)| *name == unit)?;
    let time = Duration::from_secs(number.parse::<u64>().ok()?.checked_mul(seconds)?);
    (!time.is_zero() && time <= IDLE_TIME_MAX).then_some(time)
}
