//! Reads the options of a stream's reader or writer.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringViewArray};
use arrow::datatypes::{ArrowPrimitiveType, IntervalMonthDayNanoType};
use shoal_engine::BatchLimit;
use shoal_spark_functions::{CastMode, cast_array};
use shoal_spark_plan::{FormatOptions, SparkType, spark_error, unsupported};
use shoal_types::units::parse_bytes;
use shoal_types::{Error, Result};

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// The options that have not been used yet. Methods take names as the manual spells them.
pub(super) struct StreamOptions(pub FormatOptions);

impl StreamOptions {
    pub(super) fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(&name.to_lowercase())
    }

    pub(super) fn parsed<T: FromStr>(&mut self, name: &str) -> Result<Option<T>> {
        self.text(name)
            .map(|text| text.trim().to_lowercase().parse().map_err(|_| invalid_value(name, &text)))
            .transpose()
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<bool> {
        Ok(self.parsed(name)?.unwrap_or(false))
    }

    pub(super) fn positive(&mut self, name: &str) -> Result<Option<u64>> {
        Ok(self.parsed::<std::num::NonZeroU32>(name)?.map(|number| number.get().into()))
    }

    /// Reads `maxFilesPerTrigger` and `maxBytesPerTrigger`.
    pub(super) fn limit(&mut self) -> Result<Option<BatchLimit>> {
        let size = |text: String| parse_bytes(&text).ok_or_else(|| invalid_value("maxBytesPerTrigger", &text));
        let (files, bytes) =
            (self.positive("maxFilesPerTrigger")?, self.text("maxBytesPerTrigger").map(size).transpose()?);
        Ok(files.or(bytes).map(|_| BatchLimit { files: files.unwrap_or(u64::MAX), bytes: bytes.unwrap_or(u64::MAX) }))
    }

    /// Drops an option that has the value which Shoal always follows.
    pub(super) fn allow(&mut self, name: &str, value: &str) {
        self.0.retain(|key, given| !(key.eq_ignore_ascii_case(name) && given.eq_ignore_ascii_case(value)));
    }

    pub(super) fn finish(self, of: &str) -> Result<()> {
        self.0.keys().next().map_or(Ok(()), |name| Err(unsupported(format_args!("the option {name} of {of}"), "")))
    }
}

pub(super) fn illegal_argument(message: impl Display) -> Error {
    spark_error("ILLEGAL_ARGUMENT", message)
}

pub(super) fn invalid_value(name: &str, value: &str) -> Error {
    illegal_argument(format_args!("Invalid value '{value}' for the option {name}."))
}

/// Parses a length of time such as `10 minutes`. A month counts 31 days, as in Spark's watermarks.
pub(super) fn parse_duration_ms(text: &str) -> Result<i64> {
    let interval = cast_text::<IntervalMonthDayNanoType>(text, &SparkType::CalendarInterval, "UTC");
    let ms = interval.map(|it| (i64::from(it.months) * 31 + i64::from(it.days)) * DAY_MS + it.nanoseconds / 1_000_000);
    let invalid = || spark_error("CANNOT_PARSE_INTERVAL", format_args!("'{text}' is no time such as '10 seconds'."));
    ms.filter(|ms| *ms >= 0).ok_or_else(invalid)
}

pub(super) fn cast_text<T: ArrowPrimitiveType>(text: &str, to: &SparkType, zone: &str) -> Option<T::Native> {
    let text: ArrayRef = Arc::new(StringViewArray::from(vec![text]));
    cast_array(&text, &to.to_arrow(), CastMode::Try, zone).ok()?.as_primitive_opt::<T>()?.iter().next()?
}

/// Returns a folder as the store names it.
pub(super) fn plain_folder(path: &str) -> Result<String> {
    let plain = ["file://", "file:", "shoal://"].iter().find_map(|scheme| path.strip_prefix(scheme)).unwrap_or(path);
    match plain.trim_end_matches('/') {
        "" => Err(illegal_argument(format_args!("'{path}' is no path for a stream."))),
        folder => Ok(folder.into()),
    }
}
