//! The addresses of brokers, and connections to them that have passed the guard.

mod tls;

use std::fmt::Display;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{FutureExt, select_ok};
use shoal_remote::{Dialer, Login};
use shoal_types::{Error, Result};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_util::either::Either;

use crate::options::Options;

pub(crate) const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);

/// The head start of each address of a name before the next (RFC 8305).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// A broker that does not answer a request within this is given up.
pub(crate) const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);

/// The bytes that one fetch asks of one broker. A longer message comes all the same.
pub(crate) const FETCH_BYTES: usize = 4 << 20;

/// How long a fetch waits for a first record.
pub(crate) const FETCH_WAIT: Duration = Duration::from_millis(500);

pub(crate) type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// The options `brokers` and `tls`.
#[derive(Clone)]
pub(crate) struct Brokers {
    /// At least one, each as `SCHEME://HOST:PORT`.
    pub(crate) urls: Vec<String>,
    pub(crate) uses_tls: bool,
}

impl Brokers {
    pub(crate) fn from_options(options: &Options<'_>, example: &str) -> Result<Self> {
        let scheme = format!("{}://", options.connector());
        let url = |address: &str| match address.trim().trim_start_matches(scheme.as_str()) {
            address if address.contains("://") => {
                Err(Error::invalid("a broker has the scheme of another protocol", "write HOST:PORT, and tls = true"))
            }
            address => Ok(format!("{scheme}{address}")),
        };
        let urls = options.require("brokers", example)?.split(',').map(url).collect::<Result<_>>()?;
        Ok(Self { urls, uses_tls: options.choose("tls", &[("false", false), ("true", true)])? })
    }

    /// Tries the brokers in their order, each with its own credential. The error is that of the first.
    pub(crate) async fn connect_any<T, F: Future<Output = Result<T>>>(
        &self,
        dialer: &Dialer,
        connect: impl Fn(Broker) -> F,
    ) -> Result<T> {
        let mut first_error = None;
        for url in &self.urls {
            let login = dialer.login(url).await?;
            let broker = Broker { dialer: dialer.clone(), url: url.clone(), uses_tls: self.uses_tls, login };
            match connect(broker).await {
                Ok(connected) => return Ok(connected),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::bug("a connector has no brokers")))
    }
}

/// One broker, and how to reach it.
#[derive(Clone)]
pub(crate) struct Broker {
    pub(crate) dialer: Dialer,
    pub(crate) url: String,
    pub(crate) uses_tls: bool,
    pub(crate) login: Login,
}

impl Broker {
    pub(crate) async fn dial(&self) -> Result<Socket> {
        let (host, addresses) = self.dialer.resolve(&self.url).await?;
        let socket = self.within(CONNECT_TIME_MAX, connect_first(addresses)).await?;
        socket.set_nodelay(true).map_err(|error| self.away(error))?;
        let Some(config) = self.tls_config()? else { return Ok(Either::Left(socket)) };
        let name = ServerName::try_from(host).map_err(|error| self.away(error))?;
        let secured = timeout(CONNECT_TIME_MAX, TlsConnector::from(Arc::new(config)).connect(name, socket)).await;
        let secured = secured.map_err(|_| self.away("no answer to the TLS handshake"))?.map_err(|error| {
            let hint =
                "check that the port speaks TLS; name a private authority by 'sslrootcert' in a credential, or by SSL_CERT_FILE";
            self.error(format_args!("fails the TLS handshake: {error}"), hint)
        })?;
        Ok(Either::Right(Box::new(secured)))
    }

    /// The outcome of a request, where a failure or a long silence means that the broker is away.
    pub(crate) async fn within<T, E: Display>(
        &self,
        time_max: Duration,
        request: impl Future<Output = Result<T, E>>,
    ) -> Result<T> {
        match timeout(time_max, request).await {
            Ok(outcome) => outcome.map_err(|error| self.away(error)),
            Err(_) => Err(self.away(format_args!("no answer in {} s", time_max.as_secs()))),
        }
    }

    pub(crate) fn away(&self, why: impl Display) -> Error {
        let hint = "check that it is up, that every peer reaches it, and whether it wants TLS, a login or a client certificate";
        self.error(format_args!("cannot be reached: {why}"), hint)
    }

    pub(crate) fn refuses_login(&self, why: impl Display) -> Error {
        self.error(format_args!("refuses access: {why}"), &self.login.remedy())
    }

    /// `what` continues a sentence about the broker. It may hold the broker's words.
    pub(crate) fn error(&self, what: impl Display, hint: &str) -> Error {
        Error::invalid(format!("the broker {} {}", self.url, self.login.scrub(&what.to_string())), hint)
    }
}

/// The first connection that any of the addresses takes. One that is silent hides no other.
async fn connect_first(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    if addresses.is_empty() {
        return Err(io::Error::other("its name has no address"));
    }
    let attempt = |(place, address): (u32, SocketAddr)| {
        sleep(NEXT_ADDRESS_AFTER * place).then(move |()| TcpStream::connect(address)).boxed()
    };
    Ok(select_ok((0..).zip(addresses).map(attempt)).await?.0)
}
