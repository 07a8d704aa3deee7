//! Tells keepers that a name has changed, and lets readers wait for that. Hints may be lost:
//! everybody also looks once a second.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::select;
use shoal_types::{Live, ObjectName, Request};

use crate::streams::Streams;

/// The longest wait for a hint.
pub(super) const POLL: Duration = Duration::from_secs(1);

impl Streams {
    /// Tells the keeper of a name, and those of its readers, that it has a new value.
    pub(super) fn announce(self: &Arc<Self>, name: &ObjectName, live: &Live) {
        self.hint(name, Some(live.version), 1);
        live.readers.iter().for_each(|reader| self.hint(&reader.name, None, 1));
    }

    /// Tells all keepers of a name that it was created or dropped.
    pub(super) fn announce_to_all(self: &Arc<Self>, name: &ObjectName) {
        self.hint(name, Some(u64::MAX), usize::MAX);
    }

    fn hint(self: &Arc<Self>, name: &ObjectName, version: Option<u64>, keepers: usize) {
        for keeper in self.keepers(name).into_iter().take(keepers) {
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
