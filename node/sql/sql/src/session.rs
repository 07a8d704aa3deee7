//! What the statements of one client share: settings, temporary tables and an open transaction.
//!
//! A session is a value. A client sends it with a statement, and the answer has the next one if it differs. So no peer
//! keeps anything for a session, and any peer takes its next statement. See `docs/design/transactions.md`.

mod control;
mod functions;
mod known_settings;
mod local_times;
mod search_path;
mod setting_statement;
mod setting_values;
mod settings;
mod show;
mod transaction;
mod variables;
mod zone_names;

use std::collections::BTreeMap;

use arrow::datatypes::Schema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use shoal_types::{Error, QuerySource, Result};

pub use self::control::{TransactionControl, TransactionModes, parse_transaction_control};
pub use self::functions::{bind_session_functions, needs_session, set_config_calls};
pub use self::known_settings::Setting;
pub(crate) use self::search_path::in_schema;
pub use self::setting_statement::{SettingChange, SettingStatement, parse_setting_statement, setting_statement_tag};
pub use self::settings::{SessionSettings, SqlDialect};
pub(crate) use self::show::{show_query, statement_of};
pub use self::transaction::{NameChange, OpenTransaction, PendingChanges, PinnedVersion, StoredKind};
pub(crate) use self::variables::variable_query;
use crate::parameters::{Request, request};

/// The schema of a session's temporary tables and views.
pub const TEMPORARY_SCHEMA: &str = "pg_temp";

/// The most bytes of a session's text.
const SESSION_BYTES_MAX: usize = 4 << 20;

/// The state between two statements of a client. It grants no rights.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Session {
    pub settings: SessionSettings,
    /// The folder of each temporary table and view, by its bare name.
    pub temporary: BTreeMap<String, String>,
    pub transaction: Option<OpenTransaction>,
}

impl Session {
    /// The name of the front end whose sources are JSON: `{"sql": …, "params": …, "session": TEXT}`.
    pub const FRONT_END: &str = "sql-in-session";

    /// The key, in the metadata of an answer's schema, of the session after the statement. It is absent if the
    /// session is as before. A client takes it only once the statement has succeeded.
    pub const METADATA_KEY: &str = "shoal.session";

    /// The key there of what the user should know about a statement that has succeeded.
    pub const WARNING_KEY: &str = "shoal.warning";

    /// With this among the client's settings, the answer of a write has a last column of this name. Each of its values
    /// is an Arrow stream of rows that were inserted, updated or deleted.
    pub const RETURNED_ROWS: &str = "returned_rows";

    /// Returns a session that has nothing but these settings.
    pub fn with_settings(settings: SessionSettings) -> Self {
        Self { settings, ..Self::default() }
    }

    /// Reads the text of a session. The empty text is a new session.
    pub fn decode(text: &str) -> Result<Self> {
        check_size(text)?;
        serde_json::from_str(if text.is_empty() { "{}" } else { text }).map_err(|error| {
            let hint = "send it as the last answer gave it, or an empty text for a new session";
            Error::invalid(format!("the session is malformed: {error}"), hint)
        })
    }

    pub fn encode(&self) -> Result<String> {
        let text = serde_json::to_string(self).map_err(|error| Error::bug(format!("writing a session: {error}")))?;
        check_size(&text).map(|()| text)
    }

    /// Returns the session that an answer brings, if its statement has changed it.
    pub fn of_answer(schema: &Schema) -> Result<Option<Self>> {
        schema.metadata().get(Self::METADATA_KEY).map(|text| Self::decode(text)).transpose()
    }

    /// Returns the session in which a source runs.
    pub fn of_source(source: &QuerySource) -> Result<Option<Self>> {
        match source.front_end == Self::FRONT_END {
            true => Self::decode(&request(source)?.session.unwrap_or_default()).map(Some),
            false => Ok(None),
        }
    }

    /// Returns the source of a statement in this session. `params` is a JSON array or object.
    pub fn source(&self, sql: &str, params: Option<&RawValue>) -> Result<QuerySource> {
        let request = Request { sql: sql.to_owned(), params, session: Some(self.encode()?) };
        let bytes = serde_json::to_vec(&request).map_err(|error| Error::bug(format!("writing a query: {error}")))?;
        Ok(QuerySource { front_end: Self::FRONT_END.into(), bytes: bytes.into() })
    }

    /// Moves a statement from its session to this one. A source without a session stays as it is.
    pub fn adopt(&self, source: &QuerySource) -> Result<QuerySource> {
        if source.front_end != Self::FRONT_END {
            return Ok(source.clone());
        }
        let Request { sql, params, .. } = request(source)?;
        self.source(&sql, params)
    }
}

fn check_size(text: &str) -> Result<()> {
    if text.len() > SESSION_BYTES_MAX {
        let what = format!("the session would have more than {SESSION_BYTES_MAX} bytes");
        return Err(Error::invalid(what, "release savepoints, reset variables, or end the transaction"));
    }
    Ok(())
}
