//! Lends the guard and the credentials of remote data to the engine's connections to databases.

use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use shoal_engine::{DatabaseAccess, DatabaseRoute, PostgresSources};
use shoal_remote::Dialer;
use shoal_runtime::Peer;
use shoal_types::{Result, SecretText, Secrets};

pub(crate) struct GuardedDatabases {
    dialer: Dialer,
    secrets: Mutex<Secrets>,
}

impl GuardedDatabases {
    pub(crate) fn new(dialer: Dialer, secrets: Secrets) -> Arc<Self> {
        Arc::new(Self { dialer, secrets: Mutex::new(secrets) })
    }

    pub(crate) fn connector(self: &Arc<Self>) -> Arc<PostgresSources> {
        let dialer = self.dialer.clone();
        Arc::new(PostgresSources::new(self.clone(), move |url| dialer.check(url)))
    }

    /// Takes each new secret of the mesh. It keeps the one before, for the jobs that are running.
    pub(crate) async fn follow_secrets(self: Arc<Self>, peer: Peer) {
        loop {
            let (version, new) = peer.secrets();
            {
                let mut known = self.secrets.lock();
                if known.current != new.current {
                    *known = Secrets { previous: Some(known.current.clone()), ..new };
                }
            }
            peer.secrets_after(version).await;
        }
    }
}

impl DatabaseAccess for GuardedDatabases {
    fn route(&self, url: String) -> BoxFuture<'static, Result<DatabaseRoute>> {
        let dialer = self.dialer.clone();
        Dialer::run(async move {
            let (mut route, login) = (DatabaseRoute::default(), dialer.login(&url).await?);
            (route.host, route.addresses) = dialer.resolve(&url).await?;
            [route.user, route.password, route.ssl_mode, route.root_certificates] =
                ["user", "password", "sslmode", "sslrootcert"].map(|setting| login.get(setting).map(str::to_owned));
            Ok(route)
        })
    }

    fn secrets(&self) -> Vec<SecretText> {
        self.secrets.lock().admitting().cloned().collect()
    }
}
