//! The layout in force here: the actor that learns, proposes and settles versions.
//!
//! ```text
//!   settled v  ──(members change)──▶  joint v+1  ──(all data is sent)──▶  settled v+2
//! ```
//!
//! See `docs/design/layout.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort, call};
use shoal_register::Decision;
use shoal_types::{Error, Layout, LayoutId, MeshId, PeerId, RecoveryRecord, RegisterEntry, RegisterKey, Result};

use crate::common::disks::DiskCall;
use crate::common::fault_injection::InjectedBug;
use crate::common::fault_injection::InjectedMemberBug;
use crate::consensus::acceptor::AcceptorMsg;
use crate::consensus::fence::Fence;
use crate::consensus::proposer::{Acceptors, ProposalOptions, ProposalStart};
use crate::layout::merge::ClusterInfo;
use crate::layout::planner::{self, NextChange, PlannerInput};
use crate::layout::retry::TransitionBackoff;
use crate::layout::{Layouts, persistence, settings};
use crate::membership::role::member_of;

/// Ticks between sending this peer's layout version to a random peer.
const HINT_TICKS: u64 = 5;

/// Ticks between comparing the settings with those of a random peer.
const SETTINGS_TICKS: u64 = 10;

/// Each further candidate waits so many ticks longer before it proposes, so that they
/// do not compete.
pub(super) const TURN_TICKS: u64 = 10;

/// About so many peers send their layout version to one that has just linked.
const HINTS: u64 = 16;

/// Messages to the [`LayoutManager`].
pub enum LayoutMsg {
    /// Restores the layout from disk, or forms a mesh if that is wanted.
    Start(RpcReplyPort<Result<()>>),
    /// A peer is linked; `theirs` is its mesh, if any.
    Linked {
        peer: PeerId,
        theirs: Option<ClusterInfo>,
    },
    /// A peer reports its layout version.
    Hint {
        from: PeerId,
        theirs: ClusterInfo,
        version: u64,
    },
    /// A peer reports that it belongs to no mesh.
    NotInCluster(PeerId),
    /// A committed version. The reply says whether it, or a later one of its mesh, is
    /// in force here.
    Learn {
        layout: Arc<Layout>,
        reply: RpcReplyPort<bool>,
    },
    /// The result of a fetch.
    Fetched(Option<Layout>),
    /// The description of this peer, or the mesh's settings, have changed.
    Reconsider,
    /// An operator has declared a dead member lost.
    RemoveLost(PeerId),
    /// The members were asked whether they hold anything. `version` is the layout whose
    /// members are all empty.
    Emptiness {
        version: Option<u64>,
    },
    /// The result of a proposal.
    Proposed(Result<Layout>),
    /// The record of a recovery. Once answered, it or a later one is in force.
    Recovery(Box<RecoveryRecord>, RpcReplyPort<Result<()>>),
    /// Values for the registers here, from the recovery that leads to this layout.
    Restore(LayoutId, Vec<RegisterEntry>, RpcReplyPort<Result<()>>),
    Tick,
}

/// Learns versions of the layout, and proposes the next.
pub struct LayoutManager;

/// The layout in force, and what is under way to replace it.
pub struct LayoutState {
    pub(super) layouts: Arc<Layouts>,
    pub(super) layout: Option<Arc<Layout>>,
    /// Whether this peer is in it.
    pub(super) involved: bool,
    pub(super) started: Duration,
    pub(super) proposing: bool,
    pub(super) backoff: TransitionBackoff,
    /// When the next change of members is due, under this layout.
    pub(super) next_change: Option<NextChange>,
    /// Since when a change has been wanted, in ticks.
    pub(super) wanted_ticks: u64,
    pub(super) ticks: u64,
    /// Running fetches.
    pub(super) fetching: u32,
    /// The last layout of another mesh that was looked at.
    pub(super) not_ours: Option<(MeshId, u64)>,
    /// Peers of another mesh with the same secret. As long as this peer has no mesh:
    /// those of a mesh that it does not join.
    pub(super) foreign: BTreeMap<PeerId, ClusterInfo>,
    /// For how many ticks there has been one.
    pub(super) foreign_ticks: u64,
    /// Whether the members are being asked if they are empty.
    pub(super) asking: bool,
    /// Dead members that an operator has declared lost.
    pub(super) lost: BTreeSet<PeerId>,
    /// Whether this peer is leaving.
    pub(super) going: Arc<AtomicBool>,
}

impl Actor for LayoutManager {
    type Msg = LayoutMsg;
    type State = LayoutState;
    type Arguments = LayoutState;

    async fn pre_start(&self, _: ActorRef<Self::Msg>, state: LayoutState) -> Result<LayoutState, ActorProcessingErr> {
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut LayoutState,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            LayoutMsg::Start(reply) => {
                let started = match state.layout.clone() {
                    Some(layout) => state.adopt(layout, false).await,
                    None if state.layouts.config.form && !state.layouts.is_guest() => state.form().await,
                    None => Ok(()),
                };
                state.layouts.stop_if_given_up();
                myself.cast(LayoutMsg::Tick)?;
                let _ = reply.send(started);
            }
            LayoutMsg::Linked { peer, theirs } => {
                state.belongs(peer, theirs);
                if state.layouts.is_guest() && state.layout.is_none() && theirs.is_some() {
                    state.fetch(&myself, peer);
                }
                let many = state.layouts.members.look(|table| table.entries.len() as u64);
                if many <= HINTS || state.layouts.random() % many < HINTS {
                    state.hint(peer);
                }
            }
            LayoutMsg::Hint { from, theirs, version } => state.hinted(&myself, from, theirs, version),
            LayoutMsg::NotInCluster(peer) => state.no_longer_foreign(peer),
            LayoutMsg::Learn { layout, reply } => {
                state.learn(layout.clone()).await?;
                let _ = reply.send(state.has(&layout));
            }
            LayoutMsg::Fetched(layout) => {
                state.fetching -= 1;
                if let Some(layout) = layout {
                    state.learn(Arc::new(layout)).await?;
                }
            }
            LayoutMsg::Reconsider => state.next_change = None,
            LayoutMsg::RemoveLost(peer) => {
                state.lost.insert(peer);
                state.next_change = None;
            }
            LayoutMsg::Emptiness { version } => state.found_empty(&myself, version).await?,
            LayoutMsg::Proposed(result) => {
                state.proposing = false;
                state.layouts.proposals.set(0);
                match result {
                    Ok(layout) => {
                        let layout = Arc::new(layout);
                        let before = state.layout.clone();
                        state.learn(layout.clone()).await?;
                        state.spread(&layout, before.as_deref());
                    }
                    Err(error) => {
                        state.not_changed(error);
                    }
                }
            }
            LayoutMsg::Recovery(record, reply) => {
                let _ = reply.send(state.take_record(*record).await);
            }
            LayoutMsg::Restore(layout, entries, reply) => {
                let _ = reply.send(state.restore(layout, entries).await);
            }
            LayoutMsg::Tick => {
                let (layouts, next) = (state.layouts.clone(), myself.clone());
                state.layouts.spawn("layout tick", async move {
                    layouts.ports.clock.sleep(layouts.config.timing.tick).await;
                    // If the actor has stopped, ticking ends.
                    let _ = next.cast(LayoutMsg::Tick);
                });
                state.tick(&myself).await?;
            }
        }
        Ok(())
    }
}

impl LayoutState {
    /// Restores the layout from disk.
    pub async fn load(layouts: &Arc<Layouts>) -> Result<Self> {
        let store = layouts.ports.store.clone();
        let read =
            move || Ok((persistence::read(&*store)?, persistence::read_recovery(&*store)?, settings::read(&*store)?));
        let (layout, record, settings) = layouts.blocking(read).await?;
        layouts.publish_settings(settings);
        if let Some(record) = record {
            layouts.publish_record(Arc::new(record));
        }
        Ok(Self {
            layouts: layouts.clone(),
            layout: layout.map(Arc::new),
            involved: false,
            started: layouts.ports.clock.now(),
            proposing: false,
            backoff: TransitionBackoff::default(),
            next_change: None,
            wanted_ticks: 0,
            ticks: 0,
            fetching: 0,
            not_ours: None,
            foreign: BTreeMap::new(),
            foreign_ticks: 0,
            asking: false,
            lost: BTreeSet::new(),
            going: Arc::default(),
        })
    }

    /// Whether the layout includes this peer.
    pub fn is_member(&self) -> bool {
        self.layout.as_ref().is_some_and(|layout| layout.involves(self.layouts.me))
    }

    /// Forms a new mesh.
    async fn form(&mut self) -> Result<()> {
        let mut mesh = [0; 16];
        self.layouts.ports.rng.fill(&mut mesh);
        let info = self.layouts.info();
        let layout =
            Layout::first(MeshId::from_bytes(mesh), member_of(&info), info.replicas.unwrap_or(Layout::REPLICAS));
        tracing::info!(mesh = %layout.mesh.short(), "formed a mesh");
        self.adopt(Arc::new(layout), true).await
    }

    /// Puts a committed version into force: first on disk, then at the acceptors, which
    /// refuse older versions from then on, then for all services. If the peer has
    /// rejoined, its outdated registers are deleted in between.
    pub(super) async fn adopt(&mut self, layout: Arc<Layout>, keep: bool) -> Result<()> {
        if keep && !self.layouts.has_injected(InjectedBug::LayoutNotKept) {
            let (store, layout) = (self.layouts.ports.store.clone(), layout.clone());
            let write = move || persistence::write(&*store, &layout);
            match self.layout {
                Some(_) => self.layouts.on_disk(DiskCall::RegisterWrite, write).await?,
                // Without a layout there is nothing to do but wait for the disk.
                None => self.layouts.blocking(write).await?,
            }
        }
        self.layouts.ports.store.chunk_copies_usual(layout.replicas);
        if self.layouts.consensus.has_rejoined(&layout, keep).await? {
            // Nothing is written meanwhile.
            self.fence(Fence::closed(layout.id())).await?;
            self.layouts.consensus.discard_stale_state(&layout).await?;
        }
        self.open_fence(layout.id()).await?;
        tracing::info!(version = layout.version, members = layout.members.len(), joint = layout.is_joint(), "layout");
        self.layouts.publish_layout(Some(layout.clone()));
        self.layouts.disks.set_layout_unstored(false);
        self.involved = layout.involves(self.layouts.me);
        if self.layout.replace(layout).is_none() {
            self.find_foreign_clusters();
        }
        self.next_change = None;
        self.backoff = TransitionBackoff::default();
        self.not_ours = None;
        self.wanted_ticks = 0;
        if self.layouts.info().leaves && !self.involved {
            self.start_decommission();
        }
        Ok(())
    }

    /// Has the acceptors here refuse operations under other versions.
    pub(super) async fn fence(&self, fence: Fence) -> Result<()> {
        let registers = self.layouts.consensus.actor.require(&self.layouts)?.clone();
        let stopped = |_| self.layouts.not_ready("its registers have stopped");
        call!(registers, AcceptorMsg::Layout, fence).map_err(stopped)
    }

    /// Has the acceptors here work under this layout, unless a recovery is replacing it.
    pub(super) async fn open_fence(&self, layout: LayoutId) -> Result<()> {
        self.fence(if self.layouts.is_frozen(layout) { Fence::closed(layout) } else { Fence::of(layout) }).await
    }

    async fn learn(&mut self, layout: Arc<Layout>) -> Result<()> {
        // A peer that was given up keeps its directory as it is, since the operator may still pick its history.
        if self.layouts.is_of_given_up(&layout) || self.layouts.is_given_up(self.layouts.me) {
            return Ok(());
        }
        match &self.layout {
            None => {
                // It does not concern this peer until it is a member. A guest follows the first that it sees.
                let is_concerned = layout.involves(self.layouts.me) || self.layouts.is_guest();
                if is_concerned && !self.is_not_ours(layout.mesh, layout.version) {
                    match ClusterInfo::from(&*layout) {
                        theirs if self.is_of_others(theirs) => self.refuse(theirs),
                        _ => self.adopt(layout, true).await?,
                    }
                } else {
                    self.not_ours = Some((layout.mesh, layout.version));
                }
            }
            Some(ours) if ours.mesh == layout.mesh => {
                if layout.version > ours.version {
                    self.adopt_or_follow(layout).await?;
                }
            }
            // Two meshes do not mix; see `merge_with_foreign_cluster`.
            Some(_) => {}
        }
        Ok(())
    }

    /// Whether this layout, or a later one of its mesh, is in force here.
    fn has(&self, layout: &Layout) -> bool {
        self.layout.as_ref().is_some_and(|ours| ours.mesh == layout.mesh && ours.version >= layout.version)
    }

    fn hinted(&mut self, myself: &ActorRef<LayoutMsg>, from: PeerId, theirs: ClusterInfo, version: u64) {
        let mesh = theirs.mesh;
        match &self.layout {
            Some(ours) if ours.mesh == mesh && version > ours.version => self.fetch(myself, from),
            Some(ours) if ours.mesh == mesh && version < ours.version => self.hint(from),
            Some(ours) if ours.mesh == mesh => {}
            // A guest of another mesh does not stand for it: that mesh may be gone.
            Some(_) if self.layouts.members.look(|table| table.is_guest(from)) => {}
            Some(_) => {
                if !self.foreign.contains_key(&from) {
                    self.hint(from);
                }
                return self.belongs(from, Some(theirs));
            }
            None if self.is_of_others(theirs) => return self.belongs(from, Some(theirs)),
            None if self.is_not_ours(mesh, version) => {}
            // This peer may be a member of that mesh.
            None => self.fetch(myself, from),
        }
        self.no_longer_foreign(from);
    }

    /// Whether this version of another mesh's layout has been looked at, or was given
    /// up.
    fn is_not_ours(&self, mesh: MeshId, version: u64) -> bool {
        self.not_ours.is_some_and(|(known, seen)| known == mesh && version <= seen)
    }

    /// Notes which mesh a peer belongs to, if any.
    pub(super) fn belongs(&mut self, peer: PeerId, theirs: Option<ClusterInfo>) {
        match theirs.filter(|theirs| self.is_of_others(*theirs)) {
            Some(theirs) if self.foreign.insert(peer, theirs) != Some(theirs) => self.next_change = None,
            Some(_) => {}
            None => self.no_longer_foreign(peer),
        }
    }

    fn no_longer_foreign(&mut self, peer: PeerId) {
        if self.foreign.remove(&peer).is_some() {
            self.next_change = None;
        }
    }

    async fn tick(&mut self, myself: &ActorRef<LayoutMsg>) -> Result<()> {
        self.ticks += 1;
        let layouts = self.layouts.clone();
        let Some(layout) = self.layout.clone() else {
            if self.ticks.is_multiple_of(HINT_TICKS) {
                self.hint_somebody();
            }
            if !self.refuse_others() && layouts.config.join.is_empty() && self.may_form() {
                self.form().await?;
            }
            return Ok(());
        };
        if self.ticks.is_multiple_of(HINT_TICKS) {
            self.hint_somebody();
        }
        if self.ticks.is_multiple_of(SETTINGS_TICKS) {
            layouts.gossip_settings(layout.mesh);
        }
        self.prune_lost();
        if layouts.is_frozen(layout.id()) {
            return Ok(());
        }
        self.merge_with_foreign_cluster(myself).await?;
        if self.proposing || !self.involved || self.layout.is_none() {
            return Ok(());
        }
        if !layout.is_joint() && (!self.is_change_wanted(&layout) || layouts.has_just_returned()) {
            self.wanted_ticks = 0;
            return Ok(());
        }
        self.wanted_ticks += 1;
        let Some(turn) = self.wanted_ticks.checked_sub(2).map(|ticks| ticks / TURN_TICKS) else {
            return Ok(());
        };
        let before = layouts.members.look(|members| planner::proposer_rank(&layout, layouts.me, members, turn + 1));
        // Only this peer knows of a member that is lost, so it does not wait for its turn.
        if (before <= turn || !self.lost.is_empty())
            && self.backoff.may_try(self.ticks)
            && let Some(next) = self.next(&layout)
        {
            self.propose(myself, layout, next);
        }
        Ok(())
    }

    /// Whether the members of a settled layout should change. Costs nothing while
    /// nothing changes.
    fn is_change_wanted(&mut self, layout: &Layout) -> bool {
        let (before, now) = (self.next_change.take(), self.layouts.ports.clock.now());
        let next_change = self.view(layout, now, |view| NextChange::after(before, view));
        self.next_change.insert(next_change).is_due(now)
    }

    /// The version that should follow, if one should.
    fn next(&self, layout: &Layout) -> Option<Layout> {
        if layout.is_joint() { Some(layout.leave_joint()) } else { self.changed(layout) }
    }

    /// The joint version with the members that are wanted now, if they are others.
    fn changed(&self, layout: &Layout) -> Option<Layout> {
        self.view(layout, self.layouts.ports.clock.now(), |view| view.next())
    }

    fn view<T>(&self, layout: &Layout, now: Duration, look: impl FnOnce(&PlannerInput<'_>) -> T) -> T {
        let (config, foreign, started) = (&self.layouts.config, &self.foreign, self.started);
        let (me, lost) = (&*self.layouts.info(), &self.lost);
        let repair_delay = self.layouts.settings_of(layout.mesh).repair_delay();
        let balances = !self.layouts.has_member_bug(InjectedMemberBug::CrowdsOneZone);
        self.layouts.members.look(|members| {
            look(&PlannerInput { layout, me, members, foreign, lost, config, repair_delay, balances, now, started })
        })
    }

    fn not_changed(&mut self, why: Error) {
        let layout = self.layout.as_ref().map(|layout| layout.id());
        *self.layouts.transition_error.lock() = layout.map(|layout| (layout, why.clone()));
        let told = why.to_string();
        match self.backoff.note(self.ticks, why) {
            true => tracing::info!(why = told, "the layout was not changed"),
            false => tracing::debug!(why = told, "the layout was not changed"),
        }
    }

    pub(super) fn propose(&mut self, myself: &ActorRef<LayoutMsg>, current: Arc<Layout>, next: Layout) {
        self.proposing = true;
        self.layouts.proposals.set(1);
        let (layouts, myself, unready) = (self.layouts.clone(), myself.clone(), self.backoff.unready());
        let elsewhere: BTreeSet<PeerId> = self.foreign.keys().copied().collect();
        let instead = if current.is_joint() { self.changed(&current) } else { None };
        self.layouts.spawn("layout propose", async move {
            let result = async {
                if !current.is_joint() {
                    return layouts.decide(&current, next).await;
                }
                match (layouts.can_leave_joint(&current, &elsewhere, unready).await, instead) {
                    (Ok(()), _) => layouts.decide(&current, next).await,
                    // Too many are unreachable, or a disk has no room for its share:
                    // other members may help.
                    (
                        Err(Error::NoQuorum { .. } | Error::DiskFull { .. } | Error::DiskFailed { .. }),
                        Some(instead),
                    ) => layouts.decide(&current, instead).await,
                    (Err(error), _) => Err(error),
                }
            };
            let _ = myself.cast(LayoutMsg::Proposed(result.await));
        });
    }
}

impl Layouts {
    /// Decides the version after `current` in its register, and returns the decided
    /// one. It may be another peer's proposal.
    async fn decide(&self, current: &Layout, next: Layout) -> Result<Layout> {
        let groups = vec![current.voters().iter().map(|member| member.id).collect()];
        let acceptors = Acceptors { groups, layout: current.id() };
        let value = shoal_stored::encode(&next)?;
        let change = move |found: Option<&bytes::Bytes>| match found {
            None => Decision::Write(Some(value.clone())),
            Some(_) => Decision::Leave,
        };
        let outcome = self
            .consensus
            .propose(
                RegisterKey::Layout(current.mesh, next.version),
                acceptors,
                None,
                ProposalOptions { begin: ProposalStart::Preparing, is_built_on: |_, _, _| None },
                change,
            )
            .await?;
        let bytes = outcome.value.ok_or_else(|| Error::bug("a layout was decided to be nothing"))?;
        shoal_stored::decode(&bytes)
    }
}
