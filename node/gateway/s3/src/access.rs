//! Admits a request: finds its key, and gives the operation a peer that acts for that key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use http::{Extensions, Method};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{Credentials, S3Auth, SecretKey};
use s3s::{S3Result, s3_error};
use shoal_runtime::Peer;

use crate::error::OrS3;
use crate::unsupported;

/// The mesh's keys. It holds the only handle with the owner's rights.
#[derive(Clone)]
pub(crate) struct Keys(pub(crate) Peer);

/// Whether the signature of a request was good. A refusal after that is one of rights, and is not slowed down.
#[derive(Clone, Default)]
pub(crate) struct SignatureStatus(Arc<AtomicBool>);

impl SignatureStatus {
    pub(crate) fn is_good(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Keys {
    /// Puts the caller's [`Peer`] into the extensions of a request whose signature s3s has verified.
    ///
    /// That peer checks every access itself. The bucket is checked here as well, for answers that ask no peer.
    pub(crate) async fn admit(
        &self,
        credentials: Option<Credentials>,
        method: &Method,
        bucket: Option<&str>,
        extensions: &mut Extensions,
    ) -> S3Result<()> {
        let Some(credentials) = credentials else {
            return Err(s3_error!(AccessDenied, "every request needs a key; make one with: shoal key new NAME --env"));
        };
        let (caller, _) = self.0.access_key(&credentials.access_key).await.or_s3()?;
        if let Some(signed) = extensions.get::<SignatureStatus>() {
            signed.0.store(true, Ordering::Relaxed);
        }
        match bucket {
            Some(bucket) if method.is_safe() => caller.check_read(bucket).or_s3()?,
            Some(bucket) => caller.check_write(bucket).or_s3()?,
            None => {}
        }
        extensions.insert(self.0.as_caller(caller));
        Ok(())
    }
}

#[async_trait]
impl S3Auth for Keys {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        let (_, secret) = self.0.access_key(access_key).await.or_s3()?;
        Ok(SecretKey::from(secret.reveal()))
    }
}

#[async_trait]
impl S3Access for Keys {
    async fn check(&self, context: &mut S3AccessContext<'_>) -> S3Result<()> {
        let (credentials, method) = (context.credentials().cloned(), context.method().clone());
        let bucket = context.s3_path().get_bucket_name().map(str::to_owned);
        self.admit(credentials, &method, bucket.as_deref(), context.extensions_mut()).await?;
        unsupported::check_request(context.s3_op().name(), context.uri(), context.headers())
    }
}
