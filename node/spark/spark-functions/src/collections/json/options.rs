//! The options of Spark's JSON.

use datafusion::common::Result;
use shoal_spark_plan::FormatOptions;

use super::parse::JsonSyntax;
use crate::datetime::SparkTimeZone;
use crate::{error, refusal};

#[derive(Debug, Clone)]
pub(crate) struct JsonOptions {
    pub syntax: JsonSyntax,
    pub mode: ParseMode,
    /// The field that gets the text of a malformed record.
    pub corrupt_record: String,
    pub zone: SparkTimeZone,
    pub date_format: Option<String>,
    pub timestamp_format: Option<String>,
    pub timestamp_ntz_format: Option<String>,
    pub primitives_as_string: bool,
    pub prefers_decimal: bool,
    pub infers_timestamp: bool,
    pub drops_null_fields: bool,
    pub ignores_null_fields: bool,
    pub is_pretty: bool,
}

/// What becomes of a malformed record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParseMode {
    Permissive,
    DropMalformed,
    FailFast,
}

impl JsonOptions {
    /// Reads options, and refuses unknown ones. `time_zone` is the session's.
    pub(crate) fn new(options: &FormatOptions, time_zone: &str) -> Result<Self> {
        let mut this = Self {
            syntax: JsonSyntax { single_quotes: true, special_doubles: true, ..JsonSyntax::default() },
            mode: ParseMode::Permissive,
            corrupt_record: "_corrupt_record".into(),
            zone: SparkTimeZone::named(time_zone)?,
            date_format: None,
            timestamp_format: None,
            timestamp_ntz_format: None,
            primitives_as_string: false,
            prefers_decimal: false,
            infers_timestamp: false,
            drops_null_fields: false,
            ignores_null_fields: true,
            is_pretty: false,
        };
        options.iter().try_for_each(|(name, value)| this.set(name, value))?;
        Ok(this)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let lower = value.to_lowercase();
        let invalid = || error("INVALID_OPTIONS", format!("The option {name} of JSON cannot be '{value}'."));
        match (name, lower.as_str()) {
            ("mode", "permissive") => self.mode = ParseMode::Permissive,
            ("mode", "dropmalformed") => self.mode = ParseMode::DropMalformed,
            ("mode", "failfast") => self.mode = ParseMode::FailFast,
            ("mode", _) => return Err(invalid()),
            ("columnnameofcorruptrecord", _) => self.corrupt_record = value.into(),
            ("timezone", _) => self.zone = SparkTimeZone::named(value)?,
            ("dateformat", _) => self.date_format = Some(value.into()),
            ("timestampformat", _) => self.timestamp_format = Some(value.into()),
            ("timestampntzformat", _) => self.timestamp_ntz_format = Some(value.into()),
            // A value is whole in its string, however many lines it has.
            ("multiline", "true" | "false")
            | ("encoding" | "charset", "utf-8" | "utf8")
            | ("locale", "en-us" | "en") => {}
            _ => {
                let flag =
                    self.flag(name).ok_or_else(|| refusal(format!("the option {name} = '{value}' of JSON"), ""))?;
                *flag = lower.parse().map_err(|_| invalid())?;
            }
        }
        Ok(())
    }

    fn flag(&mut self, name: &str) -> Option<&mut bool> {
        Some(match name {
            "allowcomments" => &mut self.syntax.comments,
            "allowunquotedfieldnames" => &mut self.syntax.unquoted_names,
            "allowsinglequotes" => &mut self.syntax.single_quotes,
            "allownumericleadingzeros" => &mut self.syntax.leading_zeros,
            "allownonnumericnumbers" => &mut self.syntax.special_doubles,
            "allowbackslashescapinganycharacter" => &mut self.syntax.any_escape,
            "allowunquotedcontrolchars" => &mut self.syntax.control_characters,
            "primitivesasstring" => &mut self.primitives_as_string,
            "prefersdecimal" => &mut self.prefers_decimal,
            "infertimestamp" => &mut self.infers_timestamp,
            "dropfieldifallnull" => &mut self.drops_null_fields,
            "ignorenullfields" => &mut self.ignores_null_fields,
            "pretty" => &mut self.is_pretty,
            _ => return None,
        })
    }
}
