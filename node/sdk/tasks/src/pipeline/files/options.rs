//! The options of the sources that read text.

use serde::{Deserialize, Serialize};
use shoal_ports::TableFile;
use shoal_types::{Error, Result};

/// How lines or JSON are read. Whatever is not set is detected for each file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct TextOptions {
    pub(super) encoding: Option<String>,
}

/// How CSV is read. Whatever is not set is detected for each file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct CsvOptions {
    pub(super) text: TextOptions,
    pub(super) delimiter: Option<u8>,
    pub(super) header: Option<bool>,
    pub(super) skipped_lines: usize,
    pub(super) nulls: Vec<String>,
    pub(super) decimal_comma: Option<bool>,
    pub(super) ignores_quotes: bool,
    pub(super) pads: bool,
    pub(super) is_verbatim: bool,
}

impl TextOptions {
    /// Options that leave everything to detection.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the character encoding, such as `utf-16`, `latin-1`, `windows-1250` or `shift-jis`.
    pub fn encoding(mut self, name: &str) -> Self {
        self.encoding = Some(name.to_owned());
        self
    }
}

impl CsvOptions {
    /// Options that leave everything to detection.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the ASCII character between fields.
    pub fn delimiter(mut self, delimiter: u8) -> Self {
        self.delimiter = Some(delimiter);
        self
    }

    /// Says whether the first record names the columns. Without a header, a struct takes its fields in order.
    pub fn header(mut self, has_header: bool) -> Self {
        self.header = Some(has_header);
        self
    }

    /// Skips lines at the start of each file, such as a title.
    pub fn skip_lines(mut self, lines: usize) -> Self {
        self.skipped_lines = lines;
        self
    }

    /// Reads this value as `None`, like an empty field. Call it once for each such value.
    pub fn null(mut self, value: &str) -> Self {
        self.nulls.push(value.to_owned());
        self
    }

    /// Says whether the decimal mark is a comma or a point. Only numbers like `1,234` need it.
    pub fn decimal_comma(mut self, is_comma: bool) -> Self {
        self.decimal_comma = Some(is_comma);
        self
    }

    /// With `false`, `"` is an ordinary character.
    pub fn quoting(mut self, has_quotes: bool) -> Self {
        self.ignores_quotes = !has_quotes;
        self
    }

    /// With `true`, the fields that a short row lacks are empty.
    pub fn null_padding(mut self, pads: bool) -> Self {
        self.pads = pads;
        self
    }

    /// With `true`, first lines that begin with `#` or have only delimiters are records, and leading spaces are kept.
    pub fn verbatim(mut self, is_verbatim: bool) -> Self {
        self.is_verbatim = is_verbatim;
        self
    }

    /// Sets the character encoding, as [`TextOptions::encoding`] does.
    pub fn encoding(mut self, name: &str) -> Self {
        self.text = self.text.encoding(name);
        self
    }
}

/// Only the engine parses the options of `shoal put --read`, and ignoring them would give other rows than SQL does.
pub(super) fn refuse_stored_options(file: &TableFile) -> Result<()> {
    let Some(options) = file.manifest().and_then(|manifest| manifest.reading.as_ref()) else { return Ok(()) };
    Err(Error::invalid(
        format!("'{}' is stored with options that only SQL applies: {options}", file.name),
        "give the same options to csv_with, json_with or lines_with, or read it with Sources::sql",
    ))
}
