//! The caller that a handle acts for, and the checks with which its methods begin.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures::future::{Either, select};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt, TryStreamExt};
use shoal_objects::metadata::conditional_write::ConditionalWrite;
use shoal_types::{Caller, Error, KeyId, Result, SecretText};

use super::Peer;
use crate::keys::audit;
use crate::keys::scratch::caller_at;

impl Peer {
    /// Who this handle acts for. That of [`Peer::start`] is the owner's.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// A handle that acts for another caller.
    #[must_use]
    pub fn as_caller(&self, caller: Caller) -> Self {
        Self { caller, has_refused: Arc::default(), ..self.clone() }
    }

    /// A handle that acts for the key of a token. A known key costs no request; a wrong one is answered late,
    /// and logged with its `source`.
    ///
    /// # Errors
    /// [`Error::Unauthenticated`] for a wrong key. An error that may pass if
    /// this peer does not know the key and cannot read the keys.
    pub async fn authenticate(&self, token: &str, source: Option<IpAddr>) -> Result<Self> {
        Ok(self.as_caller(Caller::Key(self.services.keys.authenticate(token, source).await?)))
    }

    /// The caller and the secret of an S3 access key id. It proves nothing: check the signature first. Errors are
    /// those of [`Peer::authenticate`], without its delay; see [`Peer::slow_down_wrong_key`].
    pub async fn access_key(&self, access_key_id: &str) -> Result<(Caller, SecretText)> {
        let (key, token) = self.services.keys.require(KeyId::of_access_key_id(access_key_id)).await?;
        Ok((Caller::Key(key), token.secret().clone()))
    }

    /// Waits as a wrong token does, up to two seconds. Call it before refusing an access key or a signature.
    pub async fn slow_down_wrong_key(&self, source: Option<IpAddr>) {
        self.services.keys.slow_down(source).await;
    }

    /// Checks that the caller's key is neither removed nor expired. For requests that have no end.
    pub async fn check_key_is_valid(&self) -> Result<()> {
        match self.caller.key() {
            Some(key) => self.services.keys.require(Some(key.id)).await.map(drop),
            None => Ok(()),
        }
    }

    /// Checks that the caller may read a place: a bucket, a name or prefix in one, or a URL.
    pub fn check_read(&self, place: &str) -> Result<()> {
        self.noting(
            caller_at(&self.caller, place)
                .check_read(place)
                .or_else(|error| audit::log(&self.caller, "read", Some(place), Err(error))),
        )
    }

    /// Checks that the caller may change a place, and writes the audit log. `action` is a verb, such as `put`.
    pub fn check_write(&self, action: &str, place: &str) -> Result<()> {
        self.noting(audit::check_write(&caller_at(&self.caller, place), action, place))
    }

    /// Checks that the caller may change the mesh, and writes the audit log. `action` completes "may not …".
    pub fn check_admin(&self, action: &str) -> Result<()> {
        self.noting(audit::check_admin(&self.caller, action))
    }

    /// Checks that the caller may run programs, and writes the audit log.
    pub fn check_exec(&self) -> Result<()> {
        self.noting(audit::log(&self.caller, "run programs", None, self.caller.check_exec()))
    }

    /// Writes a refused request into the audit log, unless a check of this handle has written a refusal. A face calls
    /// it for each refusal that it sends, with a handle that it has made for that request.
    pub fn audit_refusal(&self, action: &str, place: &str) {
        if !self.has_refused.load(Relaxed) {
            self.log_refusal(action, place);
        }
    }

    pub(super) fn log_refusal(&self, action: &str, place: &str) {
        self.has_refused.store(true, Relaxed);
        audit::refusal(&self.caller, action, Some(place));
    }

    fn noting(&self, verdict: Result<()>) -> Result<()> {
        verdict.inspect_err(|_| self.has_refused.store(true, Relaxed))
    }

    /// Ends when the caller's key is removed or has expired.
    pub(super) async fn key_ended(self) -> Error {
        let Some(key) = self.caller.key() else { return std::future::pending().await };
        Error::unauthenticated(self.services.keys.until_ended(key).await, "go on with another key")
    }

    /// The items of a stream, and an error in the place of the rest once the caller's key has ended.
    pub(super) fn while_key_lasts<T: Send + 'static>(
        &self,
        items: BoxStream<'static, Result<T>>,
    ) -> BoxStream<'static, Result<T>> {
        let guarded =
            stream::try_unfold((items, self.clone().key_ended().boxed()), |(mut items, mut ended)| async move {
                let next = match select(&mut ended, items.try_next()).await {
                    Either::Left((error, _)) => Err(error),
                    Either::Right((next, _)) => next,
                };
                next.map(|next| next.map(|next| (next, (items, ended))))
            });
        guarded.boxed()
    }

    /// The write with its request id [scoped](Caller::scoped) to the caller.
    pub(crate) fn scoped(&self, conditional: impl Into<ConditionalWrite>) -> ConditionalWrite {
        let mut conditional = conditional.into();
        conditional.request = conditional.request.map(|request| self.caller.scoped(request));
        conditional
    }
}
