//! Tells keepers that a name has changed, and lets readers wait for that. Hints may be lost:
//! everybody also looks once a second.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use shoal_messages::Request;
use shoal_types::{Live, ObjectName, PeerId};

use crate::streams::Streams;

/// The longest wait for a hint.
pub(super) const POLL: Duration = Duration::from_secs(1);

/// In place of a version: the name was created or dropped.
const CREATED_OR_DROPPED: u64 = u64::MAX;

impl Streams {
    /// Tells the keeper of a name, and those of its readers, that it has a new value.
    pub(super) fn announce(self: &Arc<Self>, name: &ObjectName, live: &Live) {
        self.hint(self.keepers(name).into_iter().take(1), name, Some(live.version));
        for reader in &live.readers {
            self.hint(self.keepers(&reader.name).into_iter().take(1), &reader.name, None);
        }
    }

    /// Tells all peers that a name was created or dropped. Its keepers come first.
    pub(super) fn announce_to_all(self: &Arc<Self>, name: &ObjectName) {
        let keepers = self.keepers(name);
        let live = self.members.look(|table| Vec::from_iter(table.live().map(|(peer, _)| peer)));
        let others = live.into_iter().filter(|peer| *peer != self.me && !keepers.contains(peer));
        self.monitored.invalidate();
        self.hint(keepers.iter().copied().chain(others), name, Some(CREATED_OR_DROPPED));
    }

    fn hint(self: &Arc<Self>, peers: impl Iterator<Item = PeerId>, name: &ObjectName, version: Option<u64>) {
        for keeper in peers {
            if keeper == self.me {
                self.hinted(name, version);
                continue;
            }
            let (node, request) = (self.node.clone(), Request::LiveChanged { name: name.clone(), version });
            self.spawn("hint", async move { _ = node.call(keeper, request).await });
        }
    }

    /// Takes a hint.
    pub(crate) fn hinted(self: &Arc<Self>, name: &ObjectName, version: Option<u64>) {
        if version == Some(CREATED_OR_DROPPED) {
            self.monitored.invalidate();
        }
        let Some(kept) = self.keep(name) else { return };
        kept.version.change(|known| {
            *known = version.unwrap_or(0).max(*known);
            true
        });
    }

    /// Waits until a name may have a later version than this, [`POLL`] at most.
    pub(super) async fn wait(&self, name: &ObjectName, version: u64) {
        let told = async {
            let request = Request::LiveWait { name: name.clone(), version };
            match self.keepers(name).first() {
                Some(keeper) if self.call(*keeper, request).await.is_ok() => {}
                _ => self.ports.clock.sleep(self.config.timing.tick).await,
            }
        };
        select(pin!(told), self.ports.clock.sleep(POLL)).await;
    }

    /// Answers [`Streams::wait`].
    pub(crate) async fn serve_wait(self: &Arc<Self>, name: &ObjectName, version: u64) {
        let Some(kept) = self.keep(name) else { return self.ports.clock.sleep(self.config.timing.tick).await };
        let later = async {
            let mut seen = kept.version.version();
            while kept.version.look(|known| *known <= version) {
                seen = kept.version.after(seen).await;
            }
        };
        select(pin!(later), self.ports.clock.sleep(POLL.min(self.config.timing.call / 2))).await;
    }
}
