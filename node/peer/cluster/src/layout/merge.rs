//! Merges two meshes that have met, and decides which peer forms one.

use std::sync::Arc;

use futures::{StreamExt, stream};
use ractor::ActorRef;
use shoal_messages::{Request, Response};
use shoal_ports::Store;
use shoal_types::{Error, Layout, MeshId, PeerId, PeerInfo, PlacementRule, RegisterKind, RegisterSpan, Result};

use crate::common::member_table::MemberTable;
use crate::common::shutdown::StopReason;
use crate::consensus::fence::Fence;
use crate::layout::manager::{LayoutMsg, LayoutState, TURN_TICKS};
use crate::layout::{Layouts, persistence, planner};
use crate::membership::role::member_of;

/// How many ticks another mesh must have been there before this one is given up.
const YIELD_TICKS: u64 = 5;

/// After so many ticks together, two meshes are reported to stay apart.
const APART_TICKS: u64 = 20 * YIELD_TICKS;

/// Members asked at once whether they keep anything.
const ASKED_AT_ONCE: usize = 32;

/// A mesh, as its peers describe it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClusterInfo {
    /// The id that its first layout was given.
    pub mesh: MeshId,
    /// Its number of copies of each chunk.
    pub replicas: u32,
}

impl ClusterInfo {
    /// The mesh of a peer, if it is of one.
    pub fn of(info: &PeerInfo) -> Option<Self> {
        Some(Self { mesh: info.mesh?, replicas: info.replicas? })
    }
}

impl From<&Layout> for ClusterInfo {
    fn from(layout: &Layout) -> Self {
        Self { mesh: layout.mesh, replicas: layout.replicas }
    }
}

/// Another mesh with the same secret that was met.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ForeignCluster {
    /// The other mesh.
    pub theirs: ClusterInfo,
    /// Neither mesh has given up for long: both hold data, or the empty one was started
    /// with another number of copies.
    pub stay_apart: bool,
}

impl LayoutState {
    /// Whether to form a mesh instead of waiting to be added. Without other peers that
    /// is at once; otherwise the smallest id does so, and the rest only after a while.
    /// A guest forms none, and neither does a peer whose mesh may still run an earlier release.
    pub(super) fn may_form(&self) -> bool {
        if self.layouts.is_guest() || self.layouts.ports.transport.earlier_release_at().is_some() {
            return false;
        }
        let looked = self.layouts.ports.clock.now().saturating_sub(self.started);
        let discover = self.layouts.config.timing.discover;
        let linked = |members: &MemberTable| {
            members.entries.iter().find(|(_, entry)| entry.linked && !entry.is_guest()).map(|(peer, _)| *peer)
        };
        let smallest = self.layouts.members.look(linked);
        match smallest {
            None => looked >= discover,
            Some(other) if self.layouts.me < other => looked >= discover,
            Some(_) => looked >= 5 * discover,
        }
    }

    /// Whether this is another mesh; or, if this peer has none, one that it does not
    /// join because of another number of copies.
    pub(super) fn is_of_others(&self, theirs: ClusterInfo) -> bool {
        match &self.layout {
            Some(ours) => ours.mesh != theirs.mesh,
            None => self.layouts.other_replicas(theirs.replicas).is_some(),
        }
    }

    /// Without a mesh: whether there are only meshes that this peer does not join. If
    /// that lasts, it stops.
    pub(super) fn refuse_others(&mut self) -> bool {
        let foreign = &mut self.foreign;
        let finds_its_own = self.layouts.members.look(|members| {
            foreign.retain(|peer, _| members.entries.get(peer).is_some_and(|entry| entry.linked));
            let linked = members.entries.iter().filter(|(_, entry)| entry.linked);
            let mut others = linked.filter(|(peer, _)| !foreign.contains_key(peer));
            others.any(|(_, entry)| entry.info.as_ref().is_some_and(|info| info.mesh.is_some()))
        });
        let Some(theirs) = foreign.values().min().copied().filter(|_| !finds_its_own && self.not_ours.is_none()) else {
            self.foreign_ticks = 0;
            return false;
        };
        self.foreign_ticks += 1;
        let looked = self.layouts.ports.clock.now().saturating_sub(self.started);
        if self.foreign_ticks > YIELD_TICKS && looked >= 2 * self.layouts.config.timing.discover {
            self.refuse(theirs);
        }
        true
    }

    /// Stops this peer, since it was started with another number of copies than the
    /// mesh has.
    pub(super) fn refuse(&self, theirs: ClusterInfo) {
        let Some(wanted) = self.layouts.other_replicas(theirs.replicas) else { return };
        let why = Error::OtherReplicas { mesh: theirs.mesh, theirs: theirs.replicas, wanted };
        self.layouts.shutdown.notify(StopReason::Refused(why));
    }

    /// Has a mesh without data join another one with the same secret.
    ///
    /// Its members are removed by versions of its layout until one is left, so that
    /// nothing is lost that is written meanwhile. The last member forgets the mesh and
    /// is added by the other. If both are empty, the one with the greater id gives up
    /// first. If both hold data, or have another number of copies, they stay apart and
    /// report it.
    pub(super) async fn merge_with_foreign_cluster(&mut self, myself: &ActorRef<LayoutMsg>) -> Result<()> {
        let before = self.foreign.len();
        if before > 0 {
            let foreign = &mut self.foreign;
            self.layouts.members.look(|members| {
                foreign.retain(|peer, _| members.entries.get(peer).is_some_and(|entry| entry.linked));
            });
        }
        if self.foreign.len() < before {
            self.next_change = None;
        }
        let (Some(ours), Some(smallest)) = (self.layout.clone(), self.foreign.values().min().copied()) else {
            self.foreign_ticks = 0;
            self.layouts.set_foreign_cluster(None);
            return Ok(());
        };
        // A member may have joined after it said that it is of another mesh.
        self.foreign.keys().filter(|peer| ours.involves(**peer)).for_each(|peer| self.ask_for_hint(*peer));
        self.foreign_ticks += 1;
        let stay_apart = self.foreign_ticks > APART_TICKS;
        self.layouts.set_foreign_cluster(Some(ForeignCluster { theirs: smallest, stay_apart }));
        let patience = if ours.mesh > smallest.mesh { YIELD_TICKS } else { 6 * YIELD_TICKS };
        let Some(waited) = self.foreign_ticks.checked_sub(patience).filter(|_| !self.proposing) else {
            return Ok(());
        };
        if !self.involved {
            // The last member may have received data meanwhile, through this very peer.
            if !self.asking && waited.is_multiple_of(YIELD_TICKS) {
                self.ask_whether_empty(myself, ours, smallest.replicas);
            }
        } else if self.is_over(&ours) {
            if self.layouts.other_replicas(smallest.replicas).is_none() {
                self.give_up(&ours).await?;
            }
        } else if !ours.is_joint() && !self.asking {
            // In the order of candidates, as for any change; later only the first one
            // asks, and seldom.
            let (turn, interval) = if stay_apart { (0, APART_TICKS) } else { (waited / TURN_TICKS, YIELD_TICKS) };
            let before =
                self.layouts.members.look(|members| planner::proposer_rank(&ours, self.layouts.me, members, turn + 1));
            if before <= turn && waited.is_multiple_of(interval) {
                self.ask_whether_empty(myself, ours, smallest.replicas);
            }
        }
        Ok(())
    }

    /// Finds the peers that reported another mesh before this one had any, and sends
    /// them a hint: they may be about to add it, too.
    pub(super) fn find_foreign_clusters(&mut self) {
        let said = |members: &MemberTable| {
            let linked = members.entries.iter().filter(|(_, entry)| entry.linked);
            linked.filter_map(|(peer, entry)| Some((*peer, ClusterInfo::of(entry.info.as_ref()?)?))).collect::<Vec<_>>()
        };
        for (peer, theirs) in self.layouts.members.look(said) {
            self.belongs(peer, Some(theirs));
        }
        self.foreign.keys().for_each(|peer| self.hint(*peer));
    }

    /// Whether no other peer could change this layout any more: this one is alone in
    /// it, or most have joined other meshes.
    fn is_over(&self, ours: &Layout) -> bool {
        let gone = ours.members.iter().filter(|member| self.foreign.contains_key(&member.id)).count();
        let alone = ours.members.len() == 1 && !ours.is_joint();
        alone || gone > ours.members.len() / 2
    }

    /// Forgets the mesh, unless this peer holds data of it.
    async fn give_up(&mut self, ours: &Layout) -> Result<()> {
        if !self.layouts.holds_nothing().await? {
            return Ok(());
        }
        // From here on nothing is written any more.
        self.fence(Fence::closed(ours.id())).await?;
        if !self.layouts.holds_nothing().await? {
            return self.open_fence(ours.id()).await;
        }
        let store = self.layouts.ports.store.clone();
        self.layouts.blocking(move || persistence::forget(&*store)).await?;
        self.fence(Fence::default()).await?;
        // Peers that do not know of it yet still send older versions.
        self.not_ours = Some((ours.mesh, ours.version));
        self.layout = None;
        self.involved = false;
        self.next_change = None;
        self.foreign_ticks = 0;
        self.started = self.layouts.ports.clock.now();
        self.layouts.set_foreign_cluster(None);
        self.layouts.publish_layout(None);
        self.foreign.clear();
        let linked = |members: &MemberTable| {
            let linked = members.entries.iter().filter(|(_, entry)| entry.linked);
            linked.map(|(peer, _)| *peer).collect::<Vec<_>>()
        };
        self.layouts.members.look(linked).into_iter().for_each(|peer| self.hint(peer));
        tracing::info!(mesh = %ours.mesh.short(), "left an empty mesh to join another");
        Ok(())
    }

    /// Asks all reachable members of a layout whether they are empty. A peer outside
    /// the layout asks those who are in it. `replicas` is the number of copies in the
    /// mesh that they are to join.
    fn ask_whether_empty(&mut self, myself: &ActorRef<LayoutMsg>, ours: Arc<Layout>, replicas: u32) {
        let is_there = |peer: PeerId| self.layouts.is_live(peer) && !self.foreign.contains_key(&peer);
        let mut members: Vec<PeerId> = ours.members.iter().map(|member| member.id).collect();
        if self.involved {
            if self.layouts.info().weight == 0 || !members.iter().all(|member| is_there(*member)) {
                return;
            }
        } else {
            members.retain(|member| is_there(*member));
        }
        self.asking = true;
        let (layouts, myself) = (self.layouts.clone(), myself.clone());
        self.layouts.spawn("layout emptiness", async move {
            let asked = stream::iter(members).map(|peer| {
                let layouts = layouts.clone();
                async move { layouts.call(peer, Request::IsEmpty { replicas }).await }
            });
            let is_empty = |answer| std::future::ready(matches!(answer, Ok(Response::Empty(true))));
            let version = asked.buffered(ASKED_AT_ONCE).all(is_empty).await.then_some(ours.version);
            let _ = myself.cast(LayoutMsg::Emptiness { version });
        });
    }

    /// No member of the layout of this `version` holds anything: this peer becomes its
    /// only member, or forgets it if it is none.
    pub(super) async fn found_empty(&mut self, myself: &ActorRef<LayoutMsg>, version: Option<u64>) -> Result<()> {
        self.asking = false;
        let Some(ours) = self.layout.clone().filter(|ours| Some(ours.version) == version) else {
            return Ok(());
        };
        if self.proposing || self.foreign.is_empty() {
            return Ok(());
        }
        if !self.involved {
            return self.give_up(&ours).await;
        }
        if !ours.is_joint() {
            let next = ours.enter_joint(vec![member_of(&self.layouts.info())]).with_rule(PlacementRule::Legacy);
            self.propose(myself, ours, next);
        }
        Ok(())
    }
}

impl Layouts {
    /// Whether this peer could forget its mesh without losing data.
    pub async fn holds_nothing(&self) -> Result<bool> {
        let store = self.ports.store.clone();
        self.blocking(move || keeps_nothing(&*store)).await
    }
}

/// Whether a store contains no data.
pub(super) fn keeps_nothing(store: &dyn Store) -> Result<bool> {
    for kind in RegisterKind::ALL {
        if !store.register_scan(&RegisterSpan::all(kind), None, 1)?.is_empty() {
            return Ok(false);
        }
    }
    Ok(store.chunk_list(None, 1)?.is_empty())
}
