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
    /// The settings that only a client's protocol heeds, such as `application_name`, by their names in lowercase.
    pub of_client: BTreeMap<String, String>,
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
    /// Rewrites a parsed query so that it means the same without these settings.
    pub fn apply(&self, statement: &mut Statement) -> Result<()> {
        let Statement::Statement(statement) = statement else { return Ok(()) };
        qualify_tables(statement, self)
    }
}
