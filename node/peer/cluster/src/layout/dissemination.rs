//! How a layout version reaches all peers: hints, fetches, and announcements.

use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use ractor::ActorRef;
use shoal_messages::{Gossip, Request, Response};
use shoal_types::{Layout, PeerId};

use crate::layout::Layouts;
use crate::layout::manager::{LayoutMsg, LayoutState};

/// Layouts asked for at once.
const FETCHES: u32 = 3;

/// Peers that receive a new layout at once.
const SPREADS: usize = 32;

impl LayoutState {
    pub(super) fn hint(&self, to: PeerId) {
        self.hint_version(to, |known| known.version);
    }

    /// Has a peer of this mesh send a hint: it answers one that is behind its own version.
    pub(super) fn ask_for_hint(&self, of: PeerId) {
        self.hint_version(of, |_| 0);
    }

    fn hint_version(&self, to: PeerId, version: impl FnOnce(&Layout) -> u64) {
        let known = self.layout.as_ref();
        let hint = known.map_or(Gossip::NotInCluster, |known| Gossip::Layout {
            mesh: known.mesh,
            version: version(known),
            replicas: known.replicas,
        });
        if let Ok(frame) = hint.encode() {
            self.layouts.ports.transport.gossip(to, frame);
        }
    }

    /// Sends the version known here to a random peer.
    pub(super) fn hint_somebody(&self) {
        let mut point = [0; 32];
        self.layouts.ports.rng.fill(&mut point);
        let point = PeerId::from_bytes(point);
        // Ids are spread evenly, so the peer after a random point is a random peer.
        let somebody = self.layouts.members.look(|members| {
            let mut from_there = members.entries.range(point..).chain(members.entries.range(..point));
            from_there.find(|(_, entry)| entry.linked).map(|(peer, _)| *peer)
        });
        if let Some(peer) = somebody {
            self.hint(peer);
        }
    }

    /// Fetches the layout of a peer that has a later version. If some fetches are
    /// running, it skips this one: there will be more hints.
    pub(super) fn fetch(&mut self, myself: &ActorRef<LayoutMsg>, from: PeerId) {
        if self.fetching >= FETCHES {
            return;
        }
        self.fetching += 1;
        let (layouts, myself) = (self.layouts.clone(), myself.clone());
        self.layouts.spawn("layout fetch", async move {
            let fetched = async {
                let answer = layouts.call(from, Request::LayoutGet).await?;
                // The sender has compared histories only if its own layout includes this peer.
                layouts.consensus.await_common_history(from).await.map(|()| answer)
            };
            let layout = match fetched.await {
                Ok(Response::Layout(layout)) => layout,
                Ok(_) => None,
                Err(error) => {
                    tracing::debug!(%error, "could not fetch a layout");
                    None
                }
            };
            let _ = myself.cast(LayoutMsg::Fetched(layout));
        });
    }

    /// Sends a layout to its members, to newcomers, and to the members of the one
    /// `before`; reachable peers first.
    pub(super) fn spread(&self, layout: &Layout, before: Option<&Layout>) {
        let Ok(frame) = Request::LayoutLearn(layout.clone()).encode() else {
            return;
        };
        let (live, away): (Vec<PeerId>, Vec<PeerId>) = self.layouts.members.look(|table| {
            let dropped = before.into_iter().flat_map(Layout::everyone).filter(|peer| !layout.involves(*peer));
            // Removed peers that are unreachable need not know.
            let dropped = dropped.filter(|peer| table.is_live(*peer));
            let others = layout.everyone().into_iter().chain(dropped).filter(|peer| *peer != self.layouts.me);
            others.partition(|peer| table.is_live(*peer))
        });
        let layouts = self.layouts.clone();
        self.layouts.spawn("layout spread", async move {
            layouts.announce(&frame, live.into_iter().chain(away)).for_each(|_| std::future::ready(())).await;
        });
    }
}

impl Layouts {
    /// Sends a layout to peers, and yields those that have taken it up. `frame` is the
    /// encoded request.
    pub(super) fn announce(
        self: &Arc<Self>,
        frame: &Bytes,
        peers: impl IntoIterator<Item = PeerId>,
    ) -> impl Stream<Item = PeerId> {
        let tell = move |peer: PeerId| {
            let (layouts, frame) = (self.clone(), frame.clone());
            async move {
                let told = layouts.call_frame(peer, frame).await;
                told.inspect_err(
                    |error| tracing::debug!(%error, peer = %peer.short(), "could not send the layout to a peer"),
                )
                .is_ok()
                .then_some(peer)
            }
        };
        stream::iter(peers).map(tell).buffer_unordered(SPREADS).filter_map(std::future::ready)
    }
}
