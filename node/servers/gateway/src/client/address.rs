//! The address of one peer's HTTP API.

use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use super::{ClientError, Result};
use crate::guard::is_loopback_host;
use crate::token_file::{TOKEN_HEADER, read_token};

const HTTPS: &str = "https://";

#[derive(Debug, Clone)]
pub(super) struct Address {
    /// `HOST:PORT`, after `https://` if it speaks TLS.
    pub(super) shown: String,
    pub(super) base: Url,
}

impl Address {
    /// Refuses an address at which a key would cross a network in plain text.
    pub(super) fn parse(text: &str, has_key: bool) -> Result<Self> {
        let shown = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
        let strange = |what: String| ClientError::Strange { address: shown.chars().take(120).collect(), what };
        let is_tls = shown.starts_with(HTTPS);
        let base = Url::parse(&format!("{}{shown}/", if is_tls { "" } else { "http://" }))
            .map_err(|error| strange(format!("it is not an address ({error}); HOST:PORT is wanted")))?;
        let is_bare = base.path() == "/" && base.query().is_none() && base.fragment().is_none();
        if !is_bare || shown.contains('@') {
            return Err(strange("it is not an address; HOST:PORT or https://HOST:PORT is wanted".into()));
        }
        if has_key && !is_tls && !is_loopback_host(shown) {
            return Err(strange("a key is sent to another machine only with TLS; https://HOST:PORT is wanted".into()));
        }
        Ok(Self { shown: shown.to_owned(), base })
    }

    pub(super) fn is_tls(&self) -> bool {
        self.shown.starts_with(HTTPS)
    }

    /// The same path and query at this peer.
    pub(super) fn rebase(&self, url: &Url) -> Url {
        let mut rebased = self.base.clone();
        rebased.set_path(url.path());
        rebased.set_query(url.query());
        rebased
    }

    /// The header with this account's token for the gateway. Empty if there is none.
    pub(super) fn token_headers(&self) -> HeaderMap {
        let token = self.shown.parse().ok().and_then(read_token);
        let Some(mut value) = token.and_then(|token| HeaderValue::from_str(token.reveal()).ok()) else {
            return HeaderMap::new();
        };
        value.set_sensitive(true);
        HeaderMap::from_iter([(HeaderName::from_static(TOKEN_HEADER), value)])
    }

    pub(super) fn silent(&self) -> ClientError {
        ClientError::Silent { address: self.shown.clone() }
    }

    pub(super) fn strange(&self, what: impl Into<String>) -> ClientError {
        ClientError::Strange { address: self.shown.clone(), what: what.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_goes_only_over_tls_or_to_this_machine() {
        for good in ["https://data.example:7443", "https://data.example/", "127.0.0.1:7480", "http://localhost:1"] {
            assert!(Address::parse(good, true).is_ok(), "{good}");
        }
        for bad in ["data.example:7480", "http://10.0.0.1:7480"] {
            assert!(Address::parse(bad, true).is_err() && Address::parse(bad, false).is_ok(), "{bad}");
        }
    }

    #[test]
    fn a_request_keeps_its_escapes_at_another_peer() {
        let url = Url::parse("https://a:1/v1/objects/b/50%25%3F%20%C3%BC?after=a%26b+c").unwrap();
        let rebased = Address::parse("https://b:2", true).unwrap().rebase(&url);
        assert_eq!(rebased.as_str(), url.as_str().replace("a:1", "b:2"));
    }
}
