//! Remembers over which links histories were compared. Each new link may lead to another copy of a member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use shoal_messages::PromiseMark;
use shoal_types::{PeerId, PeerInfo, PeerMap, Result};
use tokio::sync::Mutex as AsyncMutex;

use super::Witnesses;
use crate::common::ServiceFuture;
use crate::consensus::Consensus;

/// What is known of the process at the other end of one link.
pub(super) struct Link {
    pub(super) info: Arc<PeerInfo>,
    /// Whether its history was found to agree with this peer's.
    pub(super) agrees: AtomicBool,
    /// The last mark of this peer that it has received.
    pub(super) reported: Mutex<Option<PromiseMark>>,
    /// Whether it has made a request that depends on a common history.
    has_asked: AtomicBool,
    /// Held during a comparison, so that concurrent requests share one.
    comparing: AsyncMutex<()>,
}

/// The links of this peer. Most of those in a large mesh never carry a comparison.
#[derive(Default)]
pub(super) struct Links {
    all: PeerMap<Arc<PeerInfo>>,
    /// Entries are made on first use.
    used: BTreeMap<PeerId, Arc<Link>>,
}

impl Link {
    fn new(info: Arc<PeerInfo>) -> Self {
        let (agrees, reported, has_asked, comparing) = Default::default();
        Self { info, agrees, reported, has_asked, comparing }
    }
}

impl Witnesses {
    pub(super) fn link(&self, peer: PeerId) -> Option<Arc<Link>> {
        let Links { all, used } = &mut *self.links.lock();
        let info = all.get(&peer)?;
        Some(used.entry(peer).or_insert_with(|| Arc::new(Link::new(info.clone()))).clone())
    }

    /// The peers to report to: witnesses get each mark, and other members that ask this peer get one of each run.
    /// A witness without a link is among them.
    pub(super) fn peers_without(&self, last: PromiseMark, witnesses: &[PeerId]) -> BTreeSet<PeerId> {
        let links = self.links.lock();
        let lacks_mark = |peer: &PeerId| links.used.get(peer).is_none_or(|link| *link.reported.lock() != Some(last));
        let lacks_run =
            |link: &Link| link.has_asked.load(Relaxed) && link.reported.lock().is_none_or(|mark| mark.run != last.run);
        let others = links.used.iter().filter(|(_, link)| lacks_run(link)).map(|(peer, _)| *peer);
        witnesses.iter().copied().filter(lacks_mark).chain(others).collect()
    }

    /// Drops what is known of the former link to a peer, which may need a report again.
    fn reset_link(&self, links: &mut Links, peer: PeerId) {
        if links.used.remove(&peer).is_some() {
            self.changed.notify_one();
        }
    }
}

impl Consensus {
    /// Notes a new link. It must be called before any request that arrives over that link is served.
    pub fn note_link(&self, peer: PeerId, info: &Arc<PeerInfo>) {
        let links = &mut *self.witnesses.links.lock();
        // A direct link that replaces a route leads to the same process.
        if links.all.insert(peer, info.clone()).is_some_and(|before| before != *info) {
            self.witnesses.reset_link(links, peer);
        }
    }

    /// Notes that a link has closed.
    pub fn forget_link(&self, peer: PeerId) {
        let links = &mut *self.witnesses.links.lock();
        links.all.swap_remove(&peer);
        self.witnesses.reset_link(links, peer);
    }

    /// Returns once `from` is known not to be of another history. Only the first requests over a link wait.
    ///
    /// # Errors
    /// [`Error::NotReady`](shoal_types::Error::NotReady) if the histories differ, or cannot be compared.
    pub async fn await_common_history(&self, from: PeerId) -> Result<()> {
        if from == self.me || !self.is_member(from) {
            return Ok(());
        }
        let link = self.witnesses.link(from);
        if let Some(link) = &link {
            if !link.has_asked.swap(true, Relaxed) {
                self.witnesses.changed.notify_one();
            }
            if link.agrees.load(Relaxed) {
                return Ok(());
            }
        }
        // Members that have never exchanged marks have nothing to compare yet.
        if self.mark_of(from).is_none() { Ok(()) } else { self.compare_over(from, link).await }
    }

    fn compare_over(&self, from: PeerId, link: Option<Arc<Link>>) -> ServiceFuture<'_, Result<()>> {
        Box::pin(async move {
            let comparison = async {
                // The request has outlived its link, so its sender cannot be asked.
                let Some(link) = link else { return Ok(false) };
                let _comparing = link.comparing.lock().await;
                if !link.agrees.load(Relaxed) {
                    self.ask_witness(from, &[]).await?;
                }
                Ok(link.agrees.load(Relaxed))
            };
            match self.timeout("comparing histories", self.config.timing.call, comparison).await {
                Ok(true) => Ok(()),
                Ok(false) | Err(_) => Err(self.not_ready("it could not confirm that the caller shares its history")),
            }
        })
    }
}
