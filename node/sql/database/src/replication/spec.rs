//! The options and the columns of a source.

use serde::Deserialize;
use shoal_ports::Endpoint;
use shoal_types::{Error, Result};

use crate::DatabaseUrl;
use crate::database_url::Server;

const OPTIONS: [&str; 6] = ["url", "table", "publication", Endpoint::COLUMNS, Endpoint::SLOT, Endpoint::OTHER_TABLES];
const EXAMPLE: &str = "for example: url = 'postgres://db.example.org/shop', table = 'sales.orders'";

#[derive(Clone)]
pub(super) struct SourceSpec {
    pub server: Server,
    pub clamps_infinity: bool,
    /// As PostgreSQL's SQL spells it.
    pub table: String,
    /// The `application_name` of its own connections. Like `slot`, it needs no quotes.
    pub reader: String,
    /// Also the `application_name` of the connection that streams.
    pub slot: String,
    pub publication: String,
    pub columns: Vec<DeclaredColumn>,
}

#[derive(Clone, Deserialize)]
pub(super) struct DeclaredColumn {
    pub name: String,
    pub sql_type: String,
    pub is_key: bool,
}

impl SourceSpec {
    pub(super) fn of(source: &Endpoint) -> Result<Self> {
        if let Some(name) = source.options.keys().find(|name| !OPTIONS.contains(&name.as_str())) {
            let hint = "it has: url, table, publication; store the login with: shoal credentials add";
            return Err(Error::invalid(format!("the connector 'postgres' has no option '{name}'"), hint));
        }
        let require = |name: &str| {
            let value = source.options.get(name).filter(|value| !value.is_empty()).cloned();
            value.ok_or_else(|| Error::invalid(format!("the connector 'postgres' needs the option '{name}'"), EXAMPLE))
        };
        let DatabaseUrl { server, clamps_infinity, .. } = parse_url(&require("url")?)?;
        let (reader, slot) = (plain_name(&source.id), slot_name(source));
        let publication = source.options.get("publication").unwrap_or(&slot).clone();
        let columns = serde_json::from_str(source.options.get(Endpoint::COLUMNS).map_or("[]", String::as_str));
        let columns = columns.map_err(|error| Error::invalid(format!("the source has no columns: {error}"), ""))?;
        Ok(Self { server, clamps_infinity, table: require("table")?, reader, slot, publication, columns })
    }

    /// Whether Shoal creates and drops the publication.
    pub(super) fn owns_publication(&self) -> bool {
        self.publication == self.slot
    }
}

/// A source of 0.4.0 has a slot of its own.
pub(super) fn slot_name(source: &Endpoint) -> String {
    plain_name(source.options.get(Endpoint::SLOT).unwrap_or(&source.id))
}

fn plain_name(id: &str) -> String {
    format!("shoal_{}", id.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

fn parse_url(url: &str) -> Result<DatabaseUrl> {
    let (address, parameters) = url.split_once('?').unwrap_or((url, ""));
    let is_known = |it: &str| ["user=", "password=", "sslmode=", "infinity="].iter().any(|name| it.starts_with(name));
    let has_scheme = address.starts_with("postgres://") || address.starts_with("postgresql://");
    if !has_scheme || !parameters.split_terminator('&').all(is_known) {
        let what = "the option 'url' begins with postgres://, and has no parameters but user, sslmode and infinity";
        return Err(Error::invalid(what, EXAMPLE));
    }
    DatabaseUrl::parse(&format!("{address}?table=…&{parameters}"))
}
