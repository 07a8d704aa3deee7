//! Keeps the peer's TLS certificate current: the user's files, or one from the mesh's authority.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use shoal_cli::failure::Failure;
use shoal_cli::home::Home;
use shoal_listener::{Authority, Identity, Tls};
use shoal_runtime::Peer;
use shoal_types::{Result, SecretText};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// The interval between looks at the user's files.
const FILES_EVERY: Duration = Duration::from_secs(5);

/// The interval between looks at the mesh's authority.
const AUTHORITY_EVERY: Duration = Duration::from_secs(60);

/// That interval while a client waits for a certificate.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// The age at which a certificate from the mesh is replaced.
const RENEW_AFTER: Duration = Duration::from_secs(24 * 60 * 60);

/// The user's certificate chain and key.
pub(super) struct CertificateFiles {
    paths: [PathBuf; 2],
    /// What the files held at the last look.
    seen: [Vec<u8>; 2],
}

impl CertificateFiles {
    pub(super) fn present(tls: &Tls, chain: PathBuf, key: PathBuf) -> Result<Self, Failure> {
        let read = |path: &PathBuf| std::fs::read(path).map_err(|error| Failure::file("read", path, &error));
        let seen = [read(&chain)?, read(&key)?];
        tls.present(Identity::from_pem(&seen[0], &seen[1])?);
        Ok(Self { paths: [chain, key], seen })
    }

    /// Presents the files again whenever they have changed.
    pub(super) async fn follow(mut self, tls: Tls) {
        loop {
            sleep(FILES_EVERY).await;
            let [chain, key] = &self.paths;
            let now = [tokio::fs::read(chain).await, tokio::fs::read(key).await].map(Result::unwrap_or_default);
            if now != self.seen {
                match shoal_runtime::record_round(Identity::from_pem(&now[0], &now[1])) {
                    Ok(identity) => tls.present(identity),
                    Err(error) => tracing::warn!(%error, "the new certificate is not used; the old one stays"),
                }
                self.seen = now;
            }
        }
    }
}

/// Presents a certificate for `hosts` from the mesh's authority, and renews it when it is old or they change.
///
/// A mesh gets its authority when the first client needs it. Until then it holds
/// no data, and so can still give way to another mesh that it meets. A copy in the
/// data directory lets a peer start TLS without a quorum.
pub(super) async fn issue_from_mesh(tls: Tls, peer: Peer, home: Home, mut hosts: watch::Receiver<Vec<String>>) {
    let mut known = home.stored_authority();
    let mut is_needed = known.is_some();
    let mut presented: Option<(SecretText, SystemTime)> = None;
    let mut pause = Duration::ZERO;
    loop {
        let is_current = |(by, at): &(SecretText, SystemTime)| {
            Some(by) == known.as_ref() && at.elapsed().is_ok_and(|age| age < RENEW_AFTER)
        };
        if let Some(authority) = known.as_ref().filter(|_| !presented.as_ref().is_some_and(is_current)) {
            let names = hosts.borrow_and_update().clone();
            match Authority::from_pem(authority.reveal()).and_then(|authority| authority.issue(&names)) {
                Ok(identity) => tls.present(identity),
                Err(error) => tracing::error!(%error, "this peer has no new TLS certificate"),
            }
            if let Err(Failure::Message { message, .. }) = home.store_authority(authority) {
                tracing::warn!(message, "the mesh's certificate authority is not kept for the next start");
            }
            presented = Some((authority.clone(), SystemTime::now()));
        }
        tokio::select! {
            wanted = timeout(pause, tls.wanted()) => is_needed |= wanted.is_ok(),
            Ok(()) = hosts.changed() => {
                presented = None;
                continue;
            }
        }
        match shoal_runtime::record_round(read_authority(&peer, is_needed).await) {
            Ok(authority) => known = authority.or(known),
            Err(error) => tracing::debug!(%error, "cannot read the mesh's certificate authority"),
        }
        pause = if is_needed && known.is_none() { RETRY_AFTER } else { AUTHORITY_EVERY };
    }
}

async fn read_authority(peer: &Peer, is_needed: bool) -> Result<Option<SecretText>> {
    match peer.certificate_authority(None).await? {
        None if is_needed => peer.certificate_authority(Some(SecretText::new(Authority::generate()?.to_pem()))).await,
        stored => Ok(stored),
    }
}
