//! A scenario's file, which may have tables for which [`Scenario`] has no field.

use serde::de::DeserializeOwned;
use shoal_types::{Error, Result};

use super::Scenario;
use crate::liveness::Liveness;
use crate::mistakes::Mistake;

pub(crate) struct ScenarioFile {
    pub(crate) scenario: Scenario,
    pub(crate) mistakes: Vec<Mistake>,
    pub(crate) liveness: Option<Liveness>,
}

impl ScenarioFile {
    /// Parses the text of a file. Errors begin with its name.
    pub(crate) fn parse(file: &str, text: &str) -> Result<Self> {
        let mut table: toml::Table = text.parse().unwrap_or_default();
        let mistakes = take(&mut table, "mistake").map_err(|why| {
            Error::invalid(format!("{file}: this is no mistake: {why}"), "it has kind, at, age and peers")
        })?;
        let liveness = take(&mut table, "liveness").map_err(|why| {
            Error::invalid(format!("{file}: liveness: {why}"), "`shoal sim scenarios liveness` prints an example")
        })?;
        // Errors have the right line numbers only in the original text.
        let rest = if mistakes.is_none() && liveness.is_none() { text.to_owned() } else { table.to_string() };
        Ok(Self { scenario: Scenario::parse_file(file, &rest)?, mistakes: mistakes.unwrap_or_default(), liveness })
    }
}

fn take<T: DeserializeOwned>(table: &mut toml::Table, key: &str) -> Result<Option<T>, String> {
    table.remove(key).map(toml::Value::try_into).transpose().map_err(|error| error.message().trim().to_owned())
}
