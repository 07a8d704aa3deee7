//! Connections to brokers, behind the same guard as files.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use shoal_types::{Error, Result};
use tokio::net::lookup_host;

use crate::context::Context;
use crate::credentials::Settings;
use crate::guard::{Guard, host_name, permitted_addresses};
use crate::location::Service;
use crate::{Allowed, threads};

/// Decides which brokers and web hooks a peer reaches, and with which credentials.
///
/// A broker is named by a URL without a path: `kafka://HOST:PORT`, `nats://…` or `mqtt://…`. A database is reached
/// in the same way, as `postgres://HOST:PORT/NAME`.
#[derive(Clone)]
pub struct Dialer(pub(crate) Arc<Context>);

impl Dialer {
    /// Whether some owner could allow this URL. It makes no request.
    pub fn check_form(url: &str) -> Result<()> {
        Guard::new(&Allowed::Everything)?.locate(url).map(drop)
    }

    /// Whether the peer's owner allows this URL. It makes no request.
    pub fn check(&self, url: &str) -> Result<()> {
        self.0.guard.locate(url).map(drop)
    }

    /// The host of a broker, and those of its addresses that may be dialled. Dial no others.
    pub async fn resolve(&self, url: &str) -> Result<(String, Vec<SocketAddr>)> {
        let origin = self.0.guard.locate(url)?.host;
        let host = host_name(&origin).trim_matches(['[', ']']);
        let authority = origin.split_once("://").map_or(origin.as_str(), |(_, authority)| authority);
        let answer = lookup_host(authority).await.map_err(|error| {
            Error::invalid(format!("the name of {origin} cannot be resolved: {error}"), "check its spelling")
        })?;
        Ok((host.to_owned(), permitted_addresses(host, answer)?))
    }

    /// The credential that is bound to a broker. It is empty if there is none.
    pub async fn login(&self, url: &str) -> Result<Login> {
        Ok(Login(self.0.settings(&self.0.guard.locate(url)?).await?))
    }

    /// Runs `work` on the threads that talk to other systems. Dropping the returned future cancels it.
    pub fn run<T: Send + 'static>(
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> BoxFuture<'static, Result<T>> {
        threads::run(work)
    }
}

/// The credential for a broker. It has no `Debug`, because it holds secrets.
#[derive(Clone, Default)]
pub struct Login(Settings);

impl Login {
    /// A setting such as `user` or `password`.
    pub fn get(&self, setting: &str) -> Option<&str> {
        self.0.get(setting)
    }

    /// A text from a broker or a library, cut short and without these secrets.
    pub fn scrub(&self, text: &str) -> String {
        self.0.scrub(text)
    }

    /// What to do when a broker refuses this login.
    pub fn remedy(&self) -> String {
        self.0.remedy(Service::Broker)
    }
}
