//! Looks names up, each on a thread of its own.
//!
//! A lookup cannot be cancelled. With a silent name server, lookups on the runtime's blocking threads would leave none
//! for the disk.

use std::collections::HashMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout_at};

/// A name may stand for many machines; this many of its addresses are tried.
const RESOLVED_MAX: usize = 8;

/// Names that are looked up at once.
const LOOKUPS_MAX: usize = 64;

type Resolved = Result<Vec<SocketAddr>, String>;

/// The lookups under way, by address. Callers share them.
#[derive(Clone, Default)]
pub(crate) struct Resolver(Arc<Mutex<HashMap<String, Lookup>>>);

#[derive(Clone)]
struct Lookup {
    began: Instant,
    result: Shared<oneshot::Receiver<Resolved>>,
}

impl Resolver {
    /// Returns where `HOST:PORT` leads. It fails at once if the lookup has taken `limit` already.
    pub(crate) async fn resolve(&self, address: &str, limit: Duration) -> Resolved {
        let mut found = match address.parse() {
            Ok(literal) => vec![literal],
            Err(_) => {
                let Lookup { began, result } = self.look_up(address)?;
                let result = timeout_at(began + limit, result).await.ok().and_then(Result::ok);
                result.ok_or_else(|| format!("the name in {address} was not resolved in time"))??
            }
        };
        found.retain(|address| address.port() != 0 && !address.ip().is_unspecified());
        found.dedup();
        if found.is_empty() { Err("it has no address".into()) } else { Ok(found) }
    }

    fn look_up(&self, address: &str) -> Result<Lookup, String> {
        let mut lookups = self.lookups();
        if let Some(lookup) = lookups.get(address) {
            return Ok(lookup.clone());
        }
        if lookups.len() >= LOOKUPS_MAX {
            return Err(format!("the name in {address} waits behind {LOOKUPS_MAX} others"));
        }
        let (sender, result) = oneshot::channel();
        let (resolver, asked) = (self.clone(), address.to_owned());
        let work = move || {
            let found = asked.to_socket_addrs().map(|found| found.take(RESOLVED_MAX).collect());
            resolver.lookups().remove(&asked);
            // Nobody may wait any more.
            let _ = sender.send(found.map_err(|error| format!("the name in {asked} does not resolve: {error}")));
        };
        std::thread::Builder::new().name("resolver".into()).spawn(work).map_err(|error| error.to_string())?;
        let lookup = Lookup { began: Instant::now(), result: result.shared() };
        lookups.insert(address.to_owned(), lookup.clone());
        Ok(lookup)
    }

    fn lookups(&self) -> MutexGuard<'_, HashMap<String, Lookup>> {
        self.0.lock()
    }
}
