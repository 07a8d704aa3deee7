//! The options of Spark's CSV.

use datafusion::common::{DataFusionError, Result};
use shoal_spark_plan::FormatOptions;

use crate::collections::json::ParseMode;
use crate::datetime::SparkTimeZone;
use crate::{error, refusal};

#[derive(Debug, Clone)]
pub struct CsvOptions {
    pub delimiter: String,
    /// NUL where there is none, as in Spark.
    pub quote: u8,
    pub escape: u8,
    pub comment: Option<u8>,
    /// The first character of the `lineSep` of a file that is written.
    pub line_end: char,
    pub has_header: bool,
    pub is_multi_line: bool,
    pub infers_types: bool,
    pub prefers_date: bool,
    /// Unless they are given, both hold for writing only.
    pub trims_start: Option<bool>,
    pub trims_end: Option<bool>,
    pub quotes_all: bool,
    pub escapes_quotes: bool,
    pub null_value: String,
    pub empty_value: Option<String>,
    pub nan_value: String,
    pub positive_infinity: String,
    pub negative_infinity: String,
    pub mode: ParseMode,
    /// The field that gets the text of a malformed record.
    pub corrupt_record: String,
    pub zone: SparkTimeZone,
    pub date_format: Option<String>,
    pub timestamp_format: Option<String>,
    pub timestamp_ntz_format: Option<String>,
}

impl CsvOptions {
    /// Reads options, and refuses unknown ones. `time_zone` is the session's.
    pub fn new(options: &FormatOptions, time_zone: &str) -> Result<Self> {
        let mut this = Self {
            delimiter: ",".into(),
            quote: b'"',
            escape: b'\\',
            comment: None,
            line_end: '\n',
            has_header: false,
            is_multi_line: false,
            infers_types: false,
            prefers_date: true,
            trims_start: None,
            trims_end: None,
            quotes_all: false,
            escapes_quotes: true,
            null_value: String::new(),
            empty_value: None,
            nan_value: "NaN".into(),
            positive_infinity: "Inf".into(),
            negative_infinity: "-Inf".into(),
            mode: ParseMode::Permissive,
            corrupt_record: "_corrupt_record".into(),
            zone: SparkTimeZone::named(time_zone)?,
            date_format: None,
            timestamp_format: None,
            timestamp_ntz_format: None,
        };
        options.iter().try_for_each(|(name, value)| this.set(name, value))?;
        Ok(this)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let lower = value.to_lowercase();
        let flag = || lower.parse::<bool>().map_err(|_| invalid(name, value, "true or false"));
        let byte = || match value.as_bytes() {
            [] => Ok(0),
            [byte] => Ok(*byte),
            _ => Err(invalid(name, value, "one ASCII character")),
        };
        match (name, lower.as_str()) {
            // `sep` comes later in the order of names, and wins.
            ("sep" | "delimiter", _) => {
                self.delimiter = unescaped(value).ok_or_else(|| invalid(name, value, "a text, with \\t for a tab"))?
            }
            ("quote", _) => self.quote = byte()?,
            ("escape", _) => self.escape = byte()?,
            ("comment", _) => self.comment = Some(byte()?).filter(|byte| *byte != 0),
            // Only the writer gives it, since the options of clients are in lower case.
            ("LINE END", _) => self.line_end = value.chars().next().unwrap_or('\n'),
            ("header", _) => self.has_header = flag()?,
            ("multiline", _) => self.is_multi_line = flag()?,
            ("inferschema", _) => self.infers_types = flag()?,
            ("preferdate", _) => self.prefers_date = flag()?,
            ("ignoreleadingwhitespace", _) => self.trims_start = Some(flag()?),
            ("ignoretrailingwhitespace", _) => self.trims_end = Some(flag()?),
            ("quoteall", _) => self.quotes_all = flag()?,
            ("escapequotes", _) => self.escapes_quotes = flag()?,
            ("nullvalue", _) => self.null_value = value.into(),
            ("emptyvalue", _) => self.empty_value = Some(value.into()),
            ("nanvalue", _) => self.nan_value = value.into(),
            ("positiveinf", _) => self.positive_infinity = value.into(),
            ("negativeinf", _) => self.negative_infinity = value.into(),
            ("mode", "permissive") => self.mode = ParseMode::Permissive,
            ("mode", "dropmalformed") => self.mode = ParseMode::DropMalformed,
            ("mode", "failfast") => self.mode = ParseMode::FailFast,
            ("mode", _) => return Err(invalid(name, value, "PERMISSIVE, DROPMALFORMED or FAILFAST")),
            ("columnnameofcorruptrecord", _) => self.corrupt_record = value.into(),
            ("timezone", _) => self.zone = SparkTimeZone::named(value)?,
            ("dateformat", _) => self.date_format = Some(value.into()),
            ("timestampformat", _) => self.timestamp_format = Some(value.into()),
            ("timestampntzformat", _) => self.timestamp_ntz_format = Some(value.into()),
            // These say what holds anyway. Scripts raise the two limits, which are not set here.
            ("enforceschema", "true")
            | ("unescapedquotehandling", "stop_at_delimiter")
            | ("locale", "en-us" | "en")
            | ("maxcolumns" | "maxcharspercolumn", _) => {}
            _ => return Err(refusal(format!("the option {name} = '{value}' of CSV"), "")),
        }
        Ok(())
    }
}

fn invalid(name: &str, value: &str, wanted: &str) -> DataFusionError {
    error("INVALID_OPTIONS", format!("The option {name} of CSV cannot be '{value}': it takes {wanted}."))
}

/// Resolves the escapes in a delimiter, which must not be empty.
fn unescaped(text: &str) -> Option<String> {
    let (mut letters, mut plain) = (text.chars(), String::new());
    while let Some(letter) = letters.next() {
        plain.push(match if letter == '\\' { Some(letters.next()?) } else { None } {
            None => letter,
            Some('t') => '\t',
            Some('r') => '\r',
            Some('b') => '\u{8}',
            Some('f') => '\u{c}',
            Some(same @ ('"' | '\'' | '\\')) => same,
            Some(_) => return None,
        });
    }
    Some(plain).filter(|plain| !plain.is_empty())
}
