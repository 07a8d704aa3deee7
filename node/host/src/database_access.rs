//! Lends the guard and the credentials of remote data to the engine's connections to databases.

use futures::future::BoxFuture;
use shoal_engine::{DatabaseAccess, DatabaseRoute};
use shoal_remote::Dialer;
use shoal_types::Result;

pub(crate) struct GuardedDatabases(pub Dialer);

impl DatabaseAccess for GuardedDatabases {
    fn route(&self, url: String) -> BoxFuture<'static, Result<DatabaseRoute>> {
        let dialer = self.0.clone();
        Dialer::run(async move {
            let (mut route, login) = (DatabaseRoute::default(), dialer.login(&url).await?);
            (route.host, route.addresses) = dialer.resolve(&url).await?;
            [route.user, route.password, route.ssl_mode, route.root_certificates] =
                ["user", "password", "sslmode", "sslrootcert"].map(|setting| login.get(setting).map(str::to_owned));
            Ok(route)
        })
    }
}
