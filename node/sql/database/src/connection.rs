//! One connection to a server, and the errors of its statements.

mod message_limit;
mod tls;

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use shoal_types::{Error, Result};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::error::{Severity, SqlState};
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, NoTls, Row};

use self::message_limit::MessageLimit;
pub(crate) use self::tls::{Socket, SslMode};
use crate::DatabaseRoute;
use crate::database_url::Server;

/// The time for one address to take a connection, and for all of a login.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(40);

/// How long a server that is full or starting is asked again, and the pause between two tries.
const BUSY_WAIT: Duration = Duration::from_secs(60);
const BUSY_PAUSE: Duration = Duration::from_millis(500);

const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// A dropped connection has this long to say goodbye. One in the middle of a statement is cut then.
const GOODBYE_TIMEOUT: Duration = Duration::from_millis(100);

/// Makes the server end the transaction soon after this peer has gone, as far as its version and system can.
pub(crate) const WATCH_CLIENT: &str = "SELECT set_config(name, value, true) \
    FROM (VALUES ('client_connection_check_interval', '1s'), ('tcp_keepalives_idle', '15'), \
    ('tcp_keepalives_interval', '5')) AS wanted (name, value) \
    WHERE current_setting(name, true) IS NOT NULL AND version() LIKE '%linux%'";

/// Dropping it closes the connection, which rolls an open transaction back.
pub(crate) struct Connection {
    pub client: Client,
    url: String,
    /// Set if this side has closed the connection, with the reason.
    refusal: Arc<OnceLock<Error>>,
    _open: oneshot::Sender<()>,
}

/// A failure while a connection is used. [`Connection::explain`] words it.
pub(crate) enum Fault {
    Server(tokio_postgres::Error),
    Own(Error),
}

impl Connection {
    pub(crate) async fn open(server: &Server, route: &DatabaseRoute) -> Result<Self> {
        let deadline = Instant::now() + BUSY_WAIT;
        loop {
            let attempt = timeout(LOGIN_TIMEOUT, Self::log_in(server, route)).await;
            let error = match attempt.map_err(|_| unreachable(server, "it does not answer"))? {
                Ok(connection) => return Ok(connection),
                Err(Fault::Own(error)) => return Err(error),
                Err(Fault::Server(error)) => error,
            };
            let hint = match error.code() {
                Some(&SqlState::TOO_MANY_CONNECTIONS | &SqlState::CANNOT_CONNECT_NOW) if Instant::now() < deadline => {
                    sleep(BUSY_PAUSE).await;
                    continue;
                }
                Some(&SqlState::TOO_MANY_CONNECTIONS) => {
                    "a query needs two at least; use fewer with &connections=1".into()
                }
                Some(code) if !code.code().starts_with("28") => String::new(),
                _ => server.credential_hint(),
            };
            return Err(Error::invalid(format!("cannot log in to '{}': {}", server.url, message_of(&error)), hint));
        }
    }

    async fn log_in(server: &Server, route: &DatabaseRoute) -> Result<Self, Fault> {
        let config = login_config(server, route)?;
        let socket = open_socket(server, route).await?;
        let refusal = Arc::default();
        let (client, traffic) = config.connect_raw(MessageLimit::new(socket, Arc::clone(&refusal)), NoTls).await?;
        let (open, dropped) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                _ = traffic => {}
                () = async { _ = dropped.await; sleep(GOODBYE_TIMEOUT).await } => {}
            }
        });
        Ok(Self { client, url: server.url.clone(), refusal, _open: open })
    }

    /// Runs statements without parameters.
    pub(crate) async fn run(&self, sql: &str) -> Result<(), Fault> {
        Ok(self.client.batch_execute(sql).await?)
    }

    /// Runs one statement, whose parameters are text.
    pub(crate) async fn rows(&self, sql: &str, values: &[&str]) -> Result<Vec<Row>, Fault> {
        let values: Vec<_> = values.iter().map(|value| (value as &(dyn ToSql + Sync), Type::TEXT)).collect();
        Ok(self.client.query_typed(sql, &values).await?)
    }

    /// Like [`Connection::rows`], for the first row of a statement that always has one.
    pub(crate) async fn row(&self, sql: &str, values: &[&str]) -> Result<Row, Fault> {
        let first = self.rows(sql, values).await?.into_iter().next();
        Ok(first.ok_or_else(|| Error::invalid(format!("'{}' does not answer as PostgreSQL does", self.url), ""))?)
    }

    /// Whether a fault means that the server or the network has ended the connection.
    pub(crate) fn is_broken_by(&self, fault: &Fault) -> bool {
        let Fault::Server(error) = fault else { return false };
        let is_fatal = error.as_db_error().is_some_and(|error| error.parsed_severity() != Some(Severity::Error));
        (is_fatal || error.is_closed()) && self.refusal.get().is_none()
    }

    pub(crate) fn explain(&self, fault: Fault) -> Error {
        let error = match (fault, self.refusal.get().cloned()) {
            (_, Some(error)) | (Fault::Own(error), _) => return error,
            (Fault::Server(error), None) => error,
        };
        let hint = match error.code() {
            Some(&SqlState::LOCK_NOT_AVAILABLE) => "another session holds a lock there: see pg_stat_activity",
            Some(&SqlState::INSUFFICIENT_PRIVILEGE) => "GRANT that to the user of the credential",
            _ => error.as_db_error().and_then(|error| error.hint()).unwrap_or_default(),
        };
        Error::invalid(format!("the database '{}': {}", self.url, message_of(&error)), hint)
    }
}

impl Fault {
    pub(crate) fn code(&self) -> Option<&SqlState> {
        if let Self::Server(error) = self { error.code() } else { None }
    }
}

impl From<tokio_postgres::Error> for Fault {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Server(error)
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Own(error)
    }
}

/// A credential's password goes only with its own user.
pub(crate) fn login_config(server: &Server, route: &DatabaseRoute) -> Result<Config> {
    let Some(user) = server.user.as_ref().or(route.user.as_ref()) else {
        return Err(Error::invalid(format!("there is no credential for '{}'", server.url), server.credential_hint()));
    };
    let stored = route.password.as_deref().filter(|_| route.user.as_ref() == Some(user));
    let mut config = Config::new();
    config.user(user).dbname(&server.database).application_name("shoal");
    if let Some(password) = server.password.as_ref().map(|password| password.reveal()).or(stored) {
        config.password(password);
    }
    Ok(config)
}

/// Dials the server, and agrees on TLS.
pub(crate) async fn open_socket(server: &Server, route: &DatabaseRoute) -> Result<Box<dyn Socket>> {
    let weakest = route.ssl_mode.as_deref().map(SslMode::parse).transpose()?;
    let weakest = weakest.or(route.root_certificates.as_ref().map(|_| SslMode::VerifyFull));
    let mode = server.ssl_mode.max(weakest).unwrap_or(SslMode::Prefer);
    let socket = dial(&route.addresses).await.map_err(|error| unreachable(server, error))?;
    tls::negotiate(socket, mode, route).await.map_err(|error| {
        let hint = "check host, port and sslmode; a credential takes a private authority as sslrootcert=@FILE";
        Error::invalid(format!("cannot agree on TLS with '{}': {error}", server.url), hint)
    })
}

async fn dial(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut failure = io::Error::other("its name has no address");
    for address in addresses {
        match timeout(DIAL_TIMEOUT, TcpStream::connect(address)).await.unwrap_or_else(|late| Err(late.into())) {
            Ok(socket) => {
                let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
                SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
                return socket.set_nodelay(true).map(|()| socket);
            }
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn unreachable(server: &Server, why: impl Display) -> Error {
    Error::invalid(
        format!("cannot connect to '{}': {why}", server.url),
        "check that every peer reaches that host and port",
    )
}

fn message_of(error: &tokio_postgres::Error) -> String {
    let message = match (error.as_db_error(), std::error::Error::source(error)) {
        (Some(it), _) => {
            Vec::from_iter([Some(it.message()), it.where_(), it.detail()].into_iter().flatten()).join("; ")
        }
        (None, Some(cause)) => format!("{error}: {cause}"),
        (None, None) => error.to_string(),
    };
    printable(&message)
}

/// A server's words as one line of bounded length.
pub(crate) fn printable(message: &str) -> String {
    const CHARS_MAX: usize = 600;
    message.chars().map(|c| if c.is_control() { ' ' } else { c }).take(CHARS_MAX).collect()
}
