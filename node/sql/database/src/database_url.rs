//! Parses the URL of a table in a database.

use std::fmt;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result, SecretText};
use url::Url;

use crate::connection::SslMode;

const FORM: &str = "for example: 'postgres://db.example.org:5432/shop?table=sales.orders'";
const DEFAULT_PORT: u16 = 5432;

/// The tasks of one scan, each with a connection. A server takes 100 connections by default.
const CONNECTIONS_DEFAULT: u64 = 16;
const CONNECTIONS_MAX: u64 = 1024;

/// The digits after the point for a `numeric` that declares none. Spark takes as many.
const SCALE_DEFAULT: i8 = 18;

/// A table or a query in a database, and how it is read. It is displayed without user and password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseUrl {
    pub(crate) server: Server,
    table: Option<String>,
    pub(crate) query: Option<String>,
    pub(crate) connections: u64,
    /// The scale of a `numeric` that no DECIMAL fits. With `None`, every `numeric` is a DOUBLE.
    pub(crate) numeric_scale: Option<i8>,
    pub(crate) text_columns: Vec<String>,
    /// Whether an infinite time is read as the first or last of the calendar.
    pub(crate) clamps_infinity: bool,
    /// Whether `time` and `interval` are read as text and a long `numeric` is rounded, as in Spark.
    pub(crate) has_spark_types: bool,
}

/// A database and a login. The tables of a query that agree in this share a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Server {
    /// `postgres://HOST:PORT/DATABASE`
    pub url: String,
    pub database: String,
    pub user: Option<String>,
    /// Only that of a Spark program, and sealed. A named credential is looked up by each peer.
    pub password: Option<SecretText>,
    pub ssl_mode: Option<SslMode>,
}

impl DatabaseUrl {
    /// Parses a URL in SQL, which must hold no password. Errors do not quote it.
    pub fn parse(text: &str) -> Result<Self> {
        let url = Self::parse_with_password(text)?;
        if url.server.password.is_some() {
            return Err(Error::invalid(format!("the URL of '{url}' holds a password"), url.server.credential_hint()));
        }
        url.checked()
    }

    /// Parses the URL of a Spark program, without its `jdbc:`. `parameters` win over those in it.
    pub fn of_spark(text: &str, parameters: &[(&str, String)]) -> Result<Self> {
        let mut url = Self { has_spark_types: true, clamps_infinity: true, ..Self::parse_with_password(text)? };
        parameters.iter().try_for_each(|(name, value)| url.set(name, value.clone()))?;
        url.checked()
    }

    /// Returns a URL without its password, and that password, if it has one.
    pub fn split_password(text: &str) -> Result<Option<(String, SecretText)>> {
        let Some(password) = Self::parse_with_password(text)?.server.password else { return Ok(None) };
        let (address, parameters) = text.split_once('?').unwrap_or((text, ""));
        let mut address = Url::parse(address).map_err(malformed)?;
        address.set_password(None).map_err(|()| malformed("it names no host"))?;
        let others: Vec<_> = parameters.split('&').filter(|it| !it.starts_with("password=")).collect();
        Ok(Some((format!("{address}?{}", others.join("&")), password)))
    }

    /// Whether the server would run the caller's own SQL under a login that is not the caller's.
    pub fn lends_login_to_query(&self) -> bool {
        self.query.is_some() && self.server.password.is_none()
    }

    /// The table's name, as PostgreSQL's SQL would have it.
    pub(crate) fn table(&self) -> Result<&str> {
        self.table.as_deref().ok_or_else(|| malformed("it names no table"))
    }

    fn parse_with_password(text: &str) -> Result<Self> {
        let (address, mut rest) = text.split_once('?').unwrap_or((text, ""));
        let mut url = Self {
            server: Server::parse(address)?,
            table: None,
            query: None,
            connections: CONNECTIONS_DEFAULT,
            numeric_scale: Some(SCALE_DEFAULT),
            text_columns: Vec::new(),
            clamps_infinity: false,
            has_spark_types: false,
        };
        while !rest.is_empty() {
            // SQL has its own uses for `%` and `&`.
            if let Some(query) = rest.strip_prefix("query=") {
                return url.set("query", query.into()).map(|()| url);
            }
            let (parameter, others) = rest.split_once('&').unwrap_or((rest, ""));
            let (name, value) = parameter.split_once('=').ok_or_else(|| malformed("a parameter has no value"))?;
            url.set(name, decode(value)?)?;
            rest = others;
        }
        Ok(url)
    }

    fn set(&mut self, name: &str, value: String) -> Result<()> {
        match name {
            _ if value.contains('\0') => return Err(malformed("it has a NUL character")),
            "table" if self.table.is_some() => return Err(malformed("it names two tables")),
            "table" => self.table = Some(value),
            "query" => self.query = Some(value.trim_end().trim_end_matches(';').into()),
            "user" => self.server.user = Some(value),
            "password" => self.server.password = Some(SecretText::new(value)),
            "sslmode" => self.server.ssl_mode = Some(SslMode::parse(&value)?),
            "ssl" if value == "true" => _ = self.server.ssl_mode.get_or_insert(SslMode::VerifyFull),
            "ssl" if value == "false" => {}
            "text" => self.text_columns.extend(value.split(',').map(str::to_owned)),
            "infinity" if value == "clamp" => self.clamps_infinity = true,
            "infinity" => return Err(malformed("the only value of infinity is clamp")),
            // With these, PostgreSQL's JDBC driver writes as Shoal always does.
            "stringtype" if value == "unspecified" => {}
            "reWriteBatchedInserts" => {}
            "connections" => {
                let count = value.parse().ok().filter(|count| (1..=CONNECTIONS_MAX).contains(count));
                self.connections = count.ok_or_else(|| malformed(format!("connections is 1 to {CONNECTIONS_MAX}")))?;
            }
            "numeric" if value == "double" => self.numeric_scale = None,
            "numeric" => {
                let scale = value.parse().ok().filter(|scale| (0..=38).contains(scale));
                self.numeric_scale = Some(scale.ok_or_else(|| malformed("numeric is double, or 0 to 38 digits"))?);
            }
            _ => {
                // Behind a password, it may be a part of that.
                let is_word = self.server.password.is_none() && name.chars().all(|c| c.is_alphabetic() || c == '_');
                return Err(Error::invalid(
                    format!("the URL of a database has no parameter {}", if is_word { name } else { "of that name" }),
                    "it takes table or query, user, sslmode, connections, numeric, infinity and text",
                ));
            }
        }
        Ok(())
    }

    fn checked(self) -> Result<Self> {
        match (&self.table, &self.query) {
            (Some(_), Some(_)) => Err(malformed("it has both a table and a query")),
            (Some(text), None) | (None, Some(text)) if !text.is_empty() => Ok(self),
            _ => Err(malformed("it names no table")),
        }
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.server.url)?;
        self.table.iter().try_for_each(|table| write!(f, "?table={table}"))
    }
}

impl Server {
    fn parse(address: &str) -> Result<Self> {
        let url = Url::parse(address).map_err(malformed)?;
        let host = url.host_str().ok_or_else(|| malformed("it names no host"))?.to_ascii_lowercase();
        let path = url.path().trim_matches('/');
        if path.is_empty() || path.contains(['/', '@']) || url.fragment().is_some() {
            return Err(malformed("its path is not the name of a database"));
        }
        Ok(Self {
            url: format!("postgres://{host}:{}/{path}", url.port().unwrap_or(DEFAULT_PORT)),
            database: decode(path)?,
            user: Some(decode(url.username())?).filter(|user| !user.is_empty()),
            password: url.password().map(decode).transpose()?.map(SecretText::new),
            ssl_mode: None,
        })
    }

    pub(crate) fn credential_hint(&self) -> String {
        format!("store the login with: shoal credentials add NAME {} user=USER password=@FILE", self.url)
    }
}

fn decode(text: &str) -> Result<String> {
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| malformed("it is not UTF-8"))?.into_owned())
}

fn malformed(why: impl fmt::Display) -> Error {
    Error::invalid(format!("the URL of a database is not valid: {why}"), FORM)
}
