//! Applies a connection's startup settings, and reports settings to the client.

use shoal_sql::{CATALOG, SessionSettings, SqlDialect, quoted_name, quoted_text};

use super::Connection;
use crate::error::{PgError, Result, state};
use crate::startup::{OWNER, StartupParameters};
use crate::statement::Sql;

/// The settings of which a client learns each change.
const REPORTED: [&str; 12] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "standard_conforming_strings",
    "TimeZone",
];

pub(super) fn at_startup(parameters: &StartupParameters) -> Result<SessionSettings> {
    let mut settings = SessionSettings::default();
    settings.dialect = SqlDialect::Postgres;
    settings.set("search_path", &other_database(parameters).map_or("public".into(), |name| quoted_name(name)))?;
    settings.set_initial("default_transaction_isolation", "read committed")?;
    // A backslash keeps a space within a value, and no value has a zero byte.
    let options = parameters.get("options").map(|options| options.replace("\\ ", "\0")).unwrap_or_default();
    for option in options.split_whitespace().filter(|word| *word != "-c") {
        let pair = option.strip_prefix("-c").or(option.strip_prefix("--")).unwrap_or(option).split_once('=');
        let (name, value) =
            pair.ok_or_else(|| PgError::unsupported(format!("the option {option}"), "write -c NAME=VALUE"))?;
        settings.set_initial(&name.replace('-', "_"), &value.replace('\0', " "))?;
    }
    for (name, value) in parameters.iter().filter(|(name, _)| !["user", "database", "options"].contains(&name.as_str()))
    {
        settings.set_initial(name, value)?;
    }
    Ok(settings)
}

fn other_database(parameters: &StartupParameters) -> Option<&String> {
    parameters.get("database").filter(|name| !name.is_empty() && *name != CATALOG)
}

impl Connection {
    /// Any database but Shoal's own is the schema of that name.
    pub(super) async fn enter_database(&mut self, parameters: &StartupParameters) -> Result<()> {
        let Some(name) = other_database(parameters) else { return Ok(()) };
        let schema = Sql::own(format!("SELECT 1 FROM pg_namespace WHERE nspname = {}", quoted_text(name)));
        if self.query(&schema, &Vec::new()).await?.next(1).await?.is_some() {
            return Ok(());
        }
        let error = PgError::new(state::INVALID_DATABASE, format!("database \"{name}\" does not exist"));
        Err(error.hint(format!("the database is {CATALOG}, or the name of a schema; its owner is the user {OWNER}")))
    }

    pub(super) fn user(&self) -> String {
        self.peer.caller().key().map_or_else(|| OWNER.to_owned(), |key| key.name.to_string())
    }

    pub(super) fn report_settings(&mut self) {
        let values = REPORTED.into_iter().filter_map(|name| Some((name, self.session.settings.get(name).ok()?)));
        for (name, value) in values.chain([("session_authorization", self.user())]) {
            if self.reported.get(name) != Some(&value) {
                self.wire.replies.parameter_status(name, &value);
                self.reported.insert(name, value);
            }
        }
    }
}
