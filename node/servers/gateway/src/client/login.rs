//! What a client needs to reach a mesh: addresses, a key, and the certificates to trust.

use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{Certificate, ClientBuilder, Method};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, KeyToken, SecretText};

use super::address::Address;
use super::route::Route;
use super::{ANSWER_TIME_MAX, Client, ClientError, Result};

/// How long a peer on this machine may take to take a connection.
const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);

/// The same for a peer that speaks TLS, with the handshake.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

/// The longest certificate that is read, in bytes.
pub(super) const CERTIFICATE_BYTES_MAX: usize = 16 << 10;

/// How to reach a mesh. `Debug` does not print the key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// Peers of one mesh, as `https://HOST:PORT` or, on this machine, `HOST:PORT`. The first is
    /// asked, and another when that is lost.
    pub peers: Vec<String>,
    /// A key is sent only over TLS or to this machine.
    pub key: Option<SecretText>,
    pub trust: Trust,
}

/// Whose certificates a client accepts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Trust {
    /// Those of the issuers that the operating system trusts.
    #[default]
    System,
    /// Those of these issuers, as PEM.
    Issuer(String),
    /// Those of a mesh's authority, as PEM. It signs only for the mesh's peers, so host names are not
    /// compared, and a tunnel or NAT may lie between.
    Mesh(String),
}

impl Login {
    /// For one peer, without a key.
    pub fn at(address: &str) -> Self {
        Self { peers: vec![address.to_owned()], ..Self::default() }
    }

    /// For one or more peers of a mesh, with commas between them as in `SHOAL_PEER`, without a key.
    ///
    /// # Errors
    /// If only some of them have `https://`.
    pub fn at_any(addresses: &str) -> Result<Self> {
        let peers: Vec<String> =
            addresses.split(',').map(str::trim).filter(|it| !it.is_empty()).map(Into::into).collect();
        let with_tls = peers.iter().filter(|peer| peer.starts_with("https://")).count();
        if with_tls != 0 && with_tls != peers.len() {
            return Err(
                Error::invalid("only some of the peers have https://", "give it to all of them, or to none").into()
            );
        }
        // An empty list is refused later, as an empty address is.
        Ok(if peers.is_empty() { Self::at("") } else { Self { peers, ..Self::default() } })
    }

    pub(super) fn http_client(&self, first: &Address) -> Result<reqwest::Client> {
        let mut headers = HeaderMap::new();
        if let Some(key) = &self.key {
            let token: KeyToken = key.reveal().parse()?;
            let mut value = HeaderValue::try_from(format!("Bearer {}", token.reveal()))
                .map_err(|_| first.strange("the key cannot be sent"))?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let roots = |pem: &str| match Certificate::from_pem_bundle(pem.as_bytes()) {
            Ok(roots) if !roots.is_empty() => Ok(roots),
            _ => Err(first.strange("the certificate to trust is not PEM")),
        };
        let http = builder(first).default_headers(headers);
        let http = match &self.trust {
            // Loading the system's certificates would slow every command.
            _ if !first.is_tls() => http.tls_certs_only([]),
            Trust::System => http,
            Trust::Issuer(pem) => http.tls_certs_only(roots(pem)?),
            Trust::Mesh(pem) => http.tls_certs_only(roots(pem)?).tls_danger_accept_invalid_hostnames(true),
        };
        http.build().map_err(|error| first.strange(format!("no client can be made: {error}")))
    }
}

impl Client {
    /// The certificate of the mesh's authority, as PEM.
    pub async fn authority(&self) -> Result<String> {
        let response = self.send(self.request(Method::GET, self.url(&["authority"])).timeout(ANSWER_TIME_MAX)).await?;
        let pem = String::from_utf8(self.body(response, CERTIFICATE_BYTES_MAX).await?).ok();
        pem.filter(|pem| shoal_listener::fingerprint(pem).is_some())
            .ok_or_else(|| self.strange("its answer is no certificate".into()))
    }

    /// Fetches the authority that the server at `address` presents. Nothing is verified and no key is
    /// sent: compare its [fingerprint](shoal_listener::fingerprint) with a pin before trusting it.
    pub async fn unverified_authority(address: &str) -> Result<String> {
        let address = Address::parse(address, false)?;
        let http = builder(&address).tls_danger_accept_invalid_certs(true).build();
        let http = http.map_err(|error| address.strange(format!("no client can be made: {error}")))?;
        Self::of(http, Login::default(), Route::new(address, true)).authority().await
    }
}

impl ClientError {
    /// Whether a peer answers, but with a certificate that is not trusted.
    pub fn is_untrusted(&self) -> bool {
        matches!(self, Self::NoPeer { why, .. } if why.contains("certificate"))
    }
}

fn builder(address: &Address) -> ClientBuilder {
    let http = reqwest::Client::builder()
        // A proxy is for the web, and mostly reaches neither this machine nor a private network.
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .connect_timeout(if address.is_tls() { HANDSHAKE_TIME_MAX } else { CONNECT_TIME_MAX })
        .tcp_nodelay(true);
    // By default the kernel breaks a connection on which no bytes are taken for 30 s: a mesh may be as slow.
    #[cfg(target_os = "linux")]
    let http = http.tcp_user_timeout(None);
    http
}
