//! Changes the mesh's secret while the mesh runs.
//!
//! The peer that is asked creates a new secret, keeps both, and sends them to all
//! others; from then on both admit. Once every member of the layout knows the new one,
//! the old one is retired. [`shoal_membership::secrets`] merges what two peers know.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_membership::secrets::{is_known_by, learned, retired, rotated};
use shoal_messages::{Request, Response};
use shoal_ports::Store;
use shoal_stored::{Kind, Stored};
use shoal_types::{Error, PeerId, Result, SecretText, Secrets};

use crate::common::ServiceFuture;
use crate::common::background;
use crate::membership::Membership;

/// The note with the secrets, once they were changed.
const NOTE: &str = "secrets";

/// The interval at which members are asked whether they know a new secret.
const LOOK: Duration = Duration::from_secs(1);

/// Peers asked at once.
const ASKED_AT_ONCE: usize = 32;

/// Retired secrets that are still recognised.
const FORMER_MAX: usize = 16;

#[derive(Serialize, Deserialize)]
struct StoredSecrets {
    secrets: Secrets,
    /// Hashes of retired secrets, so that one from an old script is not taken for that
    /// of another mesh.
    former: Vec<[u8; 8]>,
}

impl Stored for StoredSecrets {
    const KIND: Kind = Kind::Secrets;
}

impl StoredSecrets {
    fn knows(&self, given: &SecretText) -> bool {
        self.secrets.admitting().any(|known| known == given) || self.former.contains(&mark(given))
    }
}

fn mark(text: &SecretText) -> [u8; 8] {
    let hash = blake3::derive_key("shoal 2026-11 a former secret of a mesh", text.reveal().as_bytes());
    *hash.first_chunk().unwrap_or(&[0; 8])
}

fn kept(store: &dyn Store) -> Result<Option<StoredSecrets>> {
    let note = store.note_get(NOTE)?.filter(|note| !note.is_empty());
    note.map(|note| shoal_stored::decode::<StoredSecrets>(&note)).transpose()
}

/// The secrets with which a peer starts. The `given` one may be an old one that the
/// mesh has changed since. Waits for the disk.
///
/// # Errors
/// Those of the store.
pub fn remembered_secrets(store: &dyn Store, given: SecretText) -> Result<Secrets> {
    match kept(store)? {
        Some(kept) if kept.knows(&given) => Ok(kept.secrets),
        Some(_) => {
            // It is the secret of another mesh, or was corrected by hand.
            store.note_put(NOTE, &[])?;
            Ok(Secrets::first(given))
        }
        None => Ok(Secrets::first(given)),
    }
}

/// Whether a secret is one of those that this peer's mesh has had since it first changed it. Waits for the disk.
///
/// # Errors
/// Those of the store.
pub fn is_remembered_secret(store: &dyn Store, given: &SecretText) -> Result<bool> {
    Ok(kept(store)?.is_some_and(|kept| kept.knows(given)))
}

fn keep(store: &dyn Store, before: &Secrets, secrets: &Secrets) -> Result<()> {
    let mut former = kept(store)?.map(|kept| kept.former).unwrap_or_default();
    for text in before.admitting().filter(|text| **text != secrets.current) {
        let mark = mark(text);
        if !former.contains(&mark) {
            former.push(mark);
        }
    }
    former.drain(..former.len().saturating_sub(FORMER_MAX));
    store.note_put(NOTE, &shoal_stored::encode(&StoredSecrets { secrets: secrets.clone(), former })?)
}

impl Membership {
    /// Replaces the secret by a new random one.
    pub fn rotate_secret(self: &Arc<Self>) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            self.require_layout()?;
            let mut random = [0; SecretText::RANDOM_BYTES];
            self.ports.rng.fill(&mut random);
            let new = SecretText::of_random(random);
            let is_changing = || {
                Error::invalid(
                    "the secret is being changed already",
                    "shoal status says who does not know the new one yet; it can be changed again once all do",
                )
            };
            self.update_secrets(|ours| rotated(ours, new)).await?.then_some(()).ok_or_else(is_changing)?;
            tracing::info!("the mesh's secret was changed");
            self.exchange_secrets(self.everyone()).await;
            Ok(())
        })
    }

    /// Merges the secrets of another peer.
    pub async fn learn_secrets(&self, theirs: &Secrets) -> Result<()> {
        if !theirs.fit() {
            return Err(Error::BadFrame { what: "a secret that is too long".into() });
        }
        self.update_secrets(|ours| learned(ours, theirs)).await.map(drop)
    }

    /// Applies `change` to the secrets, and returns whether it changed them. New ones
    /// are admitted by the transport, then kept on disk, then published.
    async fn update_secrets(&self, change: impl FnOnce(&Secrets) -> Option<Secrets>) -> Result<bool> {
        let _turn = self.secrets_lock.lock().await;
        let before = self.secrets.look(Clone::clone);
        let Some(after) = change(&before) else {
            return Ok(false);
        };
        self.ports.transport.admit_by(&after)?;
        let (store, kept, earlier) = (self.ports.store.clone(), after.clone(), before.clone());
        if let Err(error) = self.blocking(move || keep(&*store, &earlier, &kept)).await {
            self.ports.transport.admit_by(&before)?;
            return Err(error);
        }
        self.secrets.change(|secrets| {
            *secrets = after;
            true
        });
        Ok(true)
    }

    fn everyone(&self) -> Vec<PeerId> {
        let mut peers: Vec<PeerId> = self.members.look(|table| table.live().map(|(peer, _)| peer).collect());
        let layout = self.layout();
        peers.extend(layout.iter().flat_map(|layout| layout.everyone()).filter(|peer| *peer != self.me));
        peers.sort();
        peers.dedup();
        peers
    }

    /// Sends the secrets to peers and merges theirs. Returns the peers that know the
    /// current one.
    async fn exchange_secrets(self: &Arc<Self>, peers: Vec<PeerId>) -> Vec<PeerId> {
        let ours = self.secrets.look(Clone::clone);
        let Ok(frame) = Request::SecretsLearn(ours.clone()).encode() else {
            return Vec::new();
        };
        let asked = stream::iter(peers).map(|peer| {
            let (membership, frame) = (self.clone(), frame.clone());
            async move { (peer, membership.call_frame(peer, frame).await) }
        });
        let answers: Vec<_> = asked.buffer_unordered(ASKED_AT_ONCE).collect().await;
        let mut knowing = Vec::new();
        for (peer, answer) in answers {
            match answer {
                Ok(Response::Secrets(theirs)) => {
                    if is_known_by(&ours, &theirs) {
                        knowing.push(peer);
                    }
                    if let Err(error) = self.learn_secrets(&theirs).await {
                        tracing::warn!(%error, peer = %peer.short(), "could not store a new secret");
                    }
                }
                Ok(_) => tracing::warn!(peer = %peer.short(), "unexpected response about the secret"),
                Err(error) => tracing::debug!(%error, peer = %peer.short(), "could not send the secret to a peer"),
            }
        }
        knowing
    }

    /// Sends a new secret to a peer that has just linked, perhaps with the old one.
    pub fn push_to_new_peer(self: &Arc<Self>, peer: PeerId) {
        if self.secrets.look(|secrets| secrets.previous.is_some()) {
            let told = self.clone();
            self.spawn("secrets greet", async move {
                told.exchange_secrets(vec![peer]).await;
            });
        }
    }

    /// While the secret is being changed, asks who knows the new one, and retires the
    /// old one once all members of the layout do.
    pub async fn run_secret_rotation(self: Arc<Self>) {
        let mut looks: u64 = 0;
        loop {
            let seen = self.secrets.version();
            if self.secrets.look(|secrets| secrets.previous.is_none()) {
                self.secrets.after(seen).await;
            }
            self.ports.clock.sleep(LOOK).await;
            looks += 1;
            let Some(layout) = self.layout() else { continue };
            let first = layout.everyone().into_iter().find(|peer| self.is_live(*peer));
            if first != Some(self.me) {
                // The first live member asks all others; this one checks now and then
                // whether it is done.
                if looks.is_multiple_of(5) {
                    self.exchange_secrets(first.into_iter().collect()).await;
                }
                continue;
            }
            let knowing = self.exchange_secrets(self.everyone()).await;
            let is_known = |peer: &PeerId| *peer == self.me || knowing.contains(peer);
            let is_same = self.layout().is_some_and(|now| Arc::ptr_eq(&now, &layout));
            if is_same && !layout.is_joint() && layout.everyone().iter().all(is_known) && self.secrets.version() == seen
            {
                let over = self.update_secrets(|ours| ours.previous.is_some().then(|| retired(ours))).await;
                match background::record_round(over) {
                    Ok(true) => tracing::info!("all members know the new secret; the old one is retired"),
                    Ok(false) => {}
                    Err(error) => tracing::warn!(%error, "could not retire the old secret"),
                }
                self.exchange_secrets(self.everyone()).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use shoal_mocks::Store as Notes;

    use super::*;

    #[test]
    fn an_old_secret_that_is_given_again_is_not_taken_for_another_meshs() {
        let store = Notes::default();
        let text = |text: &str| SecretText::new(text);
        let start = |given: &str| remembered_secrets(&store, text(given)).unwrap();
        let first = start("first");
        assert_eq!(first, Secrets::first(text("first")));
        let both = rotated(&first, text("second")).unwrap();
        keep(&store, &first, &both).unwrap();
        assert_eq!(start("first"), both);
        let second = retired(&both);
        keep(&store, &both, &second).unwrap();
        assert_eq!((start("first"), start("second")), (second.clone(), second));
        // Another mesh's, from then on.
        assert_eq!(start("third"), Secrets::first(text("third")));
        assert_eq!(start("second"), Secrets::first(text("second")));
    }
}
