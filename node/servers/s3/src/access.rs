//! Admits a request: finds its key, and gives the operation a peer that acts for that key.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use http::{Extensions, Method, Request};
use percent_encoding::percent_decode_str;
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{Credentials, S3Auth, SecretKey};
use s3s::{S3Result, s3_error};
use shoal_runtime::Peer;

use crate::error::OrS3;
use crate::{coverage, unsupported};

/// The mesh's keys. It holds the only handle with the owner's rights.
#[derive(Clone)]
pub(crate) struct Keys(pub(crate) Peer);

/// The key of a request whose signature was verified and then [removed](crate::header_rewrite).
#[derive(Clone)]
pub(crate) struct VerifiedKey(pub(crate) Credentials);

/// What is known of the signature of a request.
#[derive(Clone)]
pub(crate) struct SignatureStatus {
    /// A part that it does not cover. That is refused once the key is known, so that the audit log can name the key.
    unsigned: Option<String>,
    method: Method,
    path: String,
    /// The peer of its key and the bucket, once it has proved good.
    admitted: Arc<OnceLock<(Peer, Option<String>)>>,
}

impl SignatureStatus {
    /// Notes what a request signs, and leaves a clone in its extensions.
    pub(crate) fn attach<B>(request: &mut Request<B>) -> Self {
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let unsigned = coverage::find_unsigned(&method, &uri, request.headers_mut());
        let status = Self { unsigned, method, path: uri.path().to_owned(), admitted: Arc::default() };
        request.extensions_mut().insert(status.clone());
        status
    }

    /// A refusal after a good signature is one of rights, and is not slowed down.
    pub(crate) fn is_good(&self) -> bool {
        self.admitted.get().is_some()
    }

    /// Writes the refusal of the request into the audit log, if its key is known.
    pub(crate) fn audit_refusal(&self) {
        let Some((peer, bucket)) = self.admitted.get() else { return };
        let path = percent_decode_str(&self.path).decode_utf8_lossy();
        let path = path.trim_start_matches('/');
        let place = match bucket {
            Some(bucket) if path.split('/').next() != Some(bucket.as_str()) => format!("{bucket}/{path}"),
            Some(_) | None => path.to_owned(),
        };
        peer.audit_refusal(self.method.as_str(), &place);
    }
}

impl Keys {
    /// Puts the caller's [`Peer`] into the extensions of a request whose signature s3s has verified.
    ///
    /// That peer checks every access itself. The bucket is checked here as well, for answers that ask no peer.
    async fn admit(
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
        let peer = self.0.as_caller(caller.clone());
        let status = extensions.get::<SignatureStatus>().ok_or_else(|| s3_error!(InternalError))?;
        status.admitted.get_or_init(|| (peer.clone(), bucket.map(str::to_owned)));
        if let Some(part) = &status.unsigned {
            return Err(s3_error!(AccessDenied, "{part} is not signed: sign it with Signature V4, or leave it out"));
        }
        match bucket {
            Some(bucket) if method.is_safe() => caller.check_read(bucket).or_s3()?,
            Some(bucket) => caller.check_write(bucket).or_s3()?,
            None => {}
        }
        extensions.insert(peer);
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
        let verified = context.extensions_mut().remove::<VerifiedKey>().map(|key| key.0);
        let (credentials, method) = (verified.or_else(|| context.credentials().cloned()), context.method().clone());
        let bucket = context.s3_path().get_bucket_name().map(str::to_owned);
        self.admit(credentials, &method, bucket.as_deref(), context.extensions_mut()).await?;
        unsupported::check_request(context.s3_op().name(), context.uri(), context.headers())
    }
}
