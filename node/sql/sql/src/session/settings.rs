//! The part of a session that decides what a text means. A view keeps the settings under which it was created.

use std::collections::BTreeMap;

use datafusion::sql::parser::Statement;
use serde::{Deserialize, Serialize};
use shoal_types::Result;

use super::search_path::qualify_tables;

/// What a statement means beyond its text.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SessionSettings {
    pub dialect: SqlDialect,
    /// The schemas in which a bare name is looked for. New tables go to the first.
    pub search_path: Vec<String>,
    /// The schema of each bare name that is not in the first. The engine fills it in for each statement.
    pub found_in: BTreeMap<String, String>,
    /// The zone in which times are read and shown; `None` is UTC.
    pub time_zone: Option<String>,
    /// The other settings that differ from their defaults, by their names in lowercase.
    pub of_client: BTreeMap<String, String>,
    /// The values that `RESET` goes back to, where they are not the defaults.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) initial: BTreeMap<String, String>,
    /// The encoded value of each variable.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) variables: BTreeMap<String, String>,
    /// The definition of each temporary macro.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub macros: BTreeMap<String, String>,
}

/// Whose meaning a text has where dialects differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum SqlDialect {
    #[default]
    Shoal,
    Postgres,
}

impl SessionSettings {
    /// Returns what a stored query keeps. The zone, the variables and all other settings are its reader's.
    pub fn of_definition(&self) -> Self {
        let (search_path, found_in) = (self.search_path.clone(), self.found_in.clone());
        Self { dialect: self.dialect, search_path, found_in, ..Self::default() }
    }

    /// Rewrites a parsed query so that it means the same without these settings.
    pub fn apply(&self, statement: &mut Statement) -> Result<()> {
        let Statement::Statement(statement) = statement else { return Ok(()) };
        if self.dialect == SqlDialect::Postgres {
            crate::postgres::rewrite(statement, self)?;
        }
        qualify_tables(statement, self)
    }
}
