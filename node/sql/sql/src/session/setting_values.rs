//! Reads and changes settings by name.

use std::time::Duration;

use datafusion::sql::sqlparser::ast::ObjectName;
use shoal_types::{Error, ErrorCode, Result};

use super::known_settings::{
    DEFAULT_ISOLATION, DEFAULT_READ_ONLY, EXACT_QUOTIENTS, ISOLATION, OFF, ON, READ_ONLY, SettingKind,
};
use super::zone_names::{parse_zone, shown_zone};
use super::{SessionSettings, Setting, SqlDialect, TEMPORARY_SCHEMA, TransactionModes};
use crate::table_name::{INFORMATION_SCHEMA, TableName, quoted_name};
use crate::tree;

/// The most schemas in a search path. Each costs a look-up for each bare name.
const SEARCH_PATH_MAX: usize = 32;

const UNITS_MS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)];

impl SessionSettings {
    /// Returns a setting as `SHOW` does.
    pub fn get(&self, name: &str) -> Result<String> {
        let given = self.of_client.get(&name.to_ascii_lowercase()).cloned();
        let Some(setting) = Setting::find(name) else { return given.ok_or_else(|| unknown(name)) };
        Ok(match (setting.kind, given) {
            (SettingKind::SearchPath, _) => {
                self.search_path.iter().map(|schema| quoted_name(schema)).collect::<Vec<_>>().join(", ")
            }
            (SettingKind::TimeZone, _) => shown_zone(self.time_zone.as_deref(), self.dialect),
            _ if setting.name == EXACT_QUOTIENTS && self.dialect == SqlDialect::Postgres => "on".to_owned(),
            (_, Some(value)) => value,
            _ if setting.name == ISOLATION => self.get(DEFAULT_ISOLATION)?,
            _ if setting.name == READ_ONLY => self.get(DEFAULT_READ_ONLY)?,
            _ => setting.default.to_owned(),
        })
    }

    /// Changes a setting. A name with a dot, as in `app.tenant`, is the user's own and takes any text.
    ///
    /// # Errors
    /// The name is unknown, or the value would not be heeded.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let setting = match Setting::find(name) {
            Some(setting) => setting,
            None if is_users_own(name) => {
                self.of_client.insert(name.to_ascii_lowercase(), value.to_owned());
                return Ok(());
            }
            None => return Err(unknown(name)),
        };
        match (setting.kind, canonical(setting, value)?) {
            (SettingKind::SearchPath, _) => self.search_path = parse_search_path(value)?,
            (SettingKind::TimeZone, _) => self.time_zone = parse_zone(value, self.dialect)?,
            (_, value) if setting.name == "statement_timeout" && value != "0" && self.dialect == SqlDialect::Shoal => {
                let what = "statement_timeout is only heeded on a Postgres connection";
                return Err(Error::invalid(what, "cancel the job from the client"));
            }
            (_, value) if setting.name == EXACT_QUOTIENTS && value != "off" && self.dialect == SqlDialect::Shoal => {
                let what = "exact_quotients is only heeded on a Postgres connection";
                return Err(Error::invalid(what, "cast the quotient to a DECIMAL"));
            }
            (_, value) if setting.name == EXACT_QUOTIENTS && value == "off" && self.dialect == SqlDialect::Postgres => {
                let what = "exact_quotients is always on for a Postgres connection";
                return Err(Error::invalid(what, "to get a float, cast the quotient: (a / b)::float8"));
            }
            _ if [ISOLATION, READ_ONLY].contains(&setting.name) => {
                let what = format!("{name} belongs to a transaction");
                return Err(Error::invalid(what, format!("say SET TRANSACTION after BEGIN, or set default_{name}")));
            }
            (_, value) if value == setting.default => drop(self.of_client.remove(&name.to_ascii_lowercase())),
            (_, value) => drop(self.of_client.insert(name.to_ascii_lowercase(), value)),
        }
        Ok(())
    }

    /// Like [`Self::set`], for a value that a client gives as it connects. `RESET` goes back to it.
    pub fn set_initial(&mut self, name: &str, value: &str) -> Result<()> {
        self.set(name, value)?;
        self.initial.insert(Setting::find(name).map_or(name, |it| it.name).to_ascii_lowercase(), value.to_owned());
        Ok(())
    }

    pub(super) fn reset(&mut self, name: &str) -> Result<()> {
        let (name, default) = match Setting::find(name) {
            Some(it) if it.kind == SettingKind::SearchPath && self.dialect == SqlDialect::Postgres => {
                (it.name, "public")
            }
            Some(it) if it.name == EXACT_QUOTIENTS => return Ok(()),
            Some(it) => (it.name, it.default),
            None => (name, ""),
        };
        let initial = self.initial.get(&name.to_ascii_lowercase()).cloned();
        self.set(name, initial.as_deref().unwrap_or(default))
    }

    pub(super) fn reset_all(&mut self) -> Result<()> {
        self.of_client.clear();
        let initial: Vec<String> = self.initial.keys().cloned().collect();
        initial.iter().map(String::as_str).chain(["search_path", "timezone"]).try_for_each(|name| self.reset(name))
    }

    /// How long a statement may take.
    pub fn statement_timeout(&self) -> Option<Duration> {
        milliseconds(self.of_client.get("statement_timeout")?).filter(|ms| *ms > 0).map(Duration::from_millis)
    }

    /// Fills in the modes that a BEGIN does not name.
    pub fn with_default_modes(&self, modes: TransactionModes) -> TransactionModes {
        TransactionModes {
            is_read_only: modes.is_read_only.or(Some(self.is_read_only())),
            reads_committed: modes.reads_committed.or(Some(self.of_client.contains_key(DEFAULT_ISOLATION))),
        }
    }

    /// Whether a statement outside a transaction may only read.
    pub fn is_read_only(&self) -> bool {
        self.of_client.contains_key(DEFAULT_READ_ONLY)
    }
}

/// Checks a value, and returns its usual spelling.
pub(super) fn canonical(setting: &Setting, value: &str) -> Result<String> {
    let plain = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "").to_lowercase();
    let refused = |hint: String| Error::invalid(format!("{} cannot be set to '{value}'", setting.name), hint);
    let word = plain(value);
    match setting.kind {
        SettingKind::Text | SettingKind::SearchPath | SettingKind::TimeZone => Ok(value.to_owned()),
        SettingKind::Flag if ON.contains(&word.as_str()) => Ok("on".into()),
        SettingKind::Flag if OFF.contains(&word.as_str()) => Ok("off".into()),
        SettingKind::Flag => Err(refused("it is on or off".into())),
        SettingKind::Milliseconds => {
            let ms = milliseconds(value).ok_or_else(|| refused("give milliseconds, or a time such as '30s'".into()))?;
            let unit = UNITS_MS.iter().find(|(_, size)| ms > 0 && ms.is_multiple_of(*size));
            Ok(unit.map_or_else(|| "0".into(), |(unit, size)| format!("{}{unit}", ms / size)))
        }
        SettingKind::Choice(all) => match all.iter().find(|choice| plain(choice) == word) {
            Some(choice) => Ok((*choice).to_owned()),
            None => Err(refused(format!("there are: {}", all.join(", ")))),
        },
        SettingKind::Only(others) if word == plain(setting.default) || others.contains(&word.as_str()) => {
            Ok(setting.default.to_owned())
        }
        SettingKind::Only(_) | SettingKind::Fixed => Err(refused(format!("it is always '{}'", setting.default))),
    }
}

fn milliseconds(text: &str) -> Option<u64> {
    let (count, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let size = if unit.is_empty() { 1 } else { UNITS_MS.iter().find(|(name, _)| *name == unit.trim())?.1 };
    let ms = count.trim().parse::<f64>().ok()? * size as f64;
    (0.0..=f64::from(i32::MAX)).contains(&ms).then(|| ms.ceil() as u64)
}

/// Reads `shop, "Raw"`. The schemas that are searched anyway, and `$user`, are left out.
fn parse_search_path(text: &str) -> Result<Vec<String>> {
    let (mut schemas, mut is_quoted) = (Vec::new(), false);
    for part in text.split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    }) {
        let schema = match part.trim().strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) => quoted.replace("\"\"", "\""),
            None => part.trim().to_ascii_lowercase(),
        };
        if ["", "$user", "pg_catalog", TEMPORARY_SCHEMA].contains(&schema.as_str()) || schemas.contains(&schema) {
            continue;
        }
        if schema != INFORMATION_SCHEMA {
            TableName::of_schema(&ObjectName::from(vec![tree::quoted(&schema)]))?;
        }
        if schemas.len() == SEARCH_PATH_MAX {
            let what = format!("a search path may have {SEARCH_PATH_MAX} schemas");
            return Err(Error::invalid(what, "write SCHEMA.NAME for the others"));
        }
        schemas.push(schema);
    }
    Ok(schemas)
}

/// The settings of other engines would be taken and ignored.
fn is_users_own(name: &str) -> bool {
    let is_engine = |prefix: &str| ["datafusion", "spark", "shoal"].iter().any(|it| it.eq_ignore_ascii_case(prefix));
    name.split_once('.').is_some_and(|(prefix, _)| !is_engine(prefix))
}

fn unknown(name: &str) -> Error {
    Error::invalid(format!("there is no setting {name}"), "SHOW ALL lists the settings; SET VARIABLE keeps a value")
        .with_code(ErrorCode::UndefinedSetting)
}
