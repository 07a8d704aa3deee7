//! What all requests of one [`Remote`](crate::Remote) share.

use std::sync::Arc;

use parking_lot::Mutex;
use shoal_ports::CredentialSource;
use shoal_types::{Error, Result};

use crate::RemoteConfig;
use crate::backoff::Backoff;
use crate::credentials::{self, CredentialFile, Origin, Settings};
use crate::guard::Guard;
use crate::http::Http;
use crate::location::{Location, Service};

pub(crate) struct Context {
    pub(crate) config: RemoteConfig,
    pub(crate) guard: Guard,
    pub(crate) http: Arc<Http>,
    /// The mesh's named credentials.
    source: Mutex<Option<Arc<dyn CredentialSource>>>,
}

impl Context {
    pub(crate) fn new(config: RemoteConfig) -> Result<Self> {
        let (guard, http) = (Guard::new(&config.allowed)?, Arc::new(Http::new(&config)));
        Ok(Self { config, guard, http, source: Mutex::default() })
    }

    pub(crate) fn use_credentials(&self, source: Option<Arc<dyn CredentialSource>>) {
        *self.source.lock() = source;
    }

    pub(crate) fn backoff(&self) -> Backoff {
        Backoff::new(self.config.retry_pause)
    }

    /// The settings for a location: those of a named credential, or else the environment's.
    ///
    /// Files are read each time, so that a token that a tool has renewed is used at once.
    pub(crate) async fn settings(&self, location: &Location) -> Result<Settings> {
        let environment = &self.config.environment;
        let mut named = CredentialFile::locate(environment).map_or(Ok(Vec::new()), |file| file.all())?;
        let source = self.source.lock().clone();
        if let Some(source) = source {
            named.extend(source.credentials().await?);
        }
        let Some(credential) = credentials::choose(&named, location) else {
            return self.settings_of_environment(location);
        };
        let mut settings = Settings::of_credential(credential)?;
        // Only the owner names files on the peer, and so decides whom it trusts.
        settings.fill("ca_bundle", environment.get(&["AWS_CA_BUNDLE"]).filter(|_| location.service == Service::S3));
        // Any user of the mesh can add a credential, so its endpoint needs the owner's consent too.
        for endpoint in settings.endpoints() {
            self.guard.locate(endpoint).map_err(|error| {
                error.reworded(format!("the endpoint of the credential '{}': {error}", credential.name))
            })?;
        }
        Ok(settings)
    }

    fn settings_of_environment(&self, location: &Location) -> Result<Settings> {
        let mut settings = credentials::of_environment(location, &self.config.environment)?;
        if settings.uses_machine_role && !self.config.instance_role {
            return Err(Error::invalid(
                format!("{} takes its keys from the machine's role, which is used only on request", settings.origin),
                "set SHOAL_INSTANCE_ROLE=1, or start the peer with --instance-role",
            ));
        }
        let is_cloud = matches!(location.service, Service::S3 | Service::Azure | Service::Google);
        let is_unset =
            settings.origin == Origin::Environment && !settings.has_keys() && settings.get("anonymous").is_none();
        settings.uses_machine_role |= self.config.instance_role && is_cloud && is_unset;
        Ok(settings)
    }
}
