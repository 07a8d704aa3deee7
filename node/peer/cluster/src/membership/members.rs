//! The failure detector's actor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use shoal_membership::{Action, Identity, Swim, Timer};
use shoal_messages::Gossip;
use shoal_types::{Health, PeerId, PeerInfo, PeerMap};

use crate::common::cluster_map::ClusterMap;
use crate::common::fault_injection::{InjectedBug, InjectedMemberBug};
use crate::common::member_table::{MemberEntry, MemberTable};
use crate::membership::address_book::AddressBook;
use crate::membership::connection_errors::ConnectionErrors;
use crate::membership::round_robin::RoundRobin;
use crate::membership::{Membership, MembershipEvent, dialer, incarnation};
use crate::relay::Relays;

/// The note with the addresses of other peers.
const ADDRESSES_NOTE: &str = "addresses";

/// Addresses found on the local network that are dialled.
const FOUND_MAX: usize = 256;

/// Longer timers wait in a queue, not in a task each: every death starts one of a day.
const TIMER_TASK_MAX: Duration = Duration::from_secs(60);

/// Messages to the [`MembersActor`].
pub enum MembersMsg {
    Up {
        peer: PeerId,
        info: Arc<PeerInfo>,
    },
    Down {
        peer: PeerId,
    },
    Swim {
        from: PeerId,
        packet: Bytes,
    },
    Dead {
        from: PeerId,
        incarnation: u64,
    },
    StaleIncarnation {
        from: PeerId,
        incarnation: u64,
    },
    Leaving {
        from: PeerId,
        incarnation: u64,
    },
    Info {
        from: PeerId,
        info: Box<PeerInfo>,
    },
    /// A peer reports that it has no mesh any more.
    NotInCluster(PeerId),
    /// This peer's own description has changed.
    Present,
    Refused {
        address: String,
        why: String,
    },
    Found {
        address: String,
    },
    Due {
        timer: Timer,
        /// When it was due.
        since: Duration,
    },
    Tick,
    Leave(RpcReplyPort<()>),
}

/// Runs SWIM, and writes the member table.
pub struct MembersActor;

/// A peer that is linked, or was.
pub(super) struct LinkedPeer {
    pub(super) info: Arc<PeerInfo>,
    pub(super) linked: bool,
}

/// No message causes work for every member: in a mesh of thousands, messages come by
/// the thousand.
pub struct MembersState {
    pub(super) membership: Arc<Membership>,
    pub(super) relays: Arc<Relays>,
    pub(super) swim: Swim,
    pub(super) met: PeerMap<LinkedPeer>,
    pub(super) links: usize,
    /// Incarnations that said goodbye.
    pub(super) leaving: BTreeMap<PeerId, u64>,
    /// Our last incarnation that is on disk.
    pub(super) kept_incarnation: u64,
    /// The last rejected update: the member, and its alleged incarnation.
    pub(super) disbelieved: Option<(PeerId, u64)>,
    /// Peers of which something else than their health may have changed.
    pub(super) touched: BTreeSet<PeerId>,
    /// Linked, but no members yet.
    pub(super) strangers: RoundRobin,
    /// Live members without a link.
    pub(super) unlinked: RoundRobin,
    /// Members of the layout without a link, dead or never seen.
    pub(super) absent: RoundRobin,
    /// The layout of these sets, and its published version.
    pub(super) layout: (u64, Option<Arc<ClusterMap>>),
    pub(super) book: AddressBook,
    pub(super) refusals: ConnectionErrors,
    pub(super) found: Vec<String>,
    /// How often this peer's own description is still to be sent to all others.
    pub(super) presentations: u32,
    /// Its revision on the first links.
    pub(super) first_revision: u64,
    pub(super) ticks: u64,
    /// Whether it sees a majority of the members; `None` until it has once.
    has_majority: Option<bool>,
    /// Timers beyond [`TIMER_TASK_MAX`], by the time at which they are due.
    long_timers: BTreeMap<Duration, Vec<Timer>>,
}

impl Actor for MembersActor {
    type Msg = MembersMsg;
    type State = MembersState;
    type Arguments = MembersState;

    async fn pre_start(
        &self,
        myself: ActorRef<Self::Msg>,
        state: MembersState,
    ) -> Result<MembersState, ActorProcessingErr> {
        for (peer, addresses) in state.book.iter() {
            state.membership.ports.transport.learn(peer, addresses);
        }
        myself.cast(MembersMsg::Tick)?;
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut MembersState,
    ) -> Result<(), ActorProcessingErr> {
        let actions = match message {
            MembersMsg::Up { peer, info } => state.link_up(peer, info),
            MembersMsg::Down { peer } => {
                state.link_down(peer);
                // It may have died. If not, it is reached through others, or linked
                // again.
                state.swim.link_lost(peer)
            }
            MembersMsg::Swim { from, packet } => state.swim.packet(from, &packet),
            MembersMsg::Dead { from, incarnation } => state.declared_dead(from, incarnation),
            MembersMsg::StaleIncarnation { from, incarnation } => state.outdated(from, incarnation),
            MembersMsg::Leaving { from, incarnation } => {
                if state.swim.accepts_incarnation(incarnation) {
                    state.leaving.insert(from, incarnation);
                    state.touched.insert(from);
                }
                vec![]
            }
            MembersMsg::Info { from, info } => {
                state.heard(from, *info);
                vec![]
            }
            MembersMsg::NotInCluster(peer) => {
                state.lost_its_mesh(peer);
                vec![]
            }
            MembersMsg::Present => {
                state.presentations = dialer::PRESENTATIONS;
                state.present();
                vec![]
            }
            MembersMsg::Refused { address, why } => {
                state.refused(address, why);
                vec![]
            }
            MembersMsg::Found { address } => {
                state.find(address);
                vec![]
            }
            MembersMsg::Due { timer, since } => {
                let late = state.membership.ports.clock.now().saturating_sub(since);
                state.swim.timer(timer, late)
            }
            MembersMsg::Tick => {
                let membership = state.membership.clone();
                let next = myself.clone();
                membership.clone().spawn("members tick", async move {
                    membership.ports.clock.sleep(membership.config.timing.tick).await;
                    // If the actor has stopped, ticking ends.
                    let _ = next.cast(MembersMsg::Tick);
                });
                let mut actions = state.tick();
                actions.extend(state.fire_long_timers());
                actions
            }
            MembersMsg::Leave(reply) => {
                let actions = state.leave();
                let _ = reply.send(());
                actions
            }
        };
        state.perform(&myself, actions);
        state.publish();
        Ok(())
    }
}

impl MembersState {
    /// Restores the address book from disk.
    pub async fn load(membership: &Arc<Membership>, relays: &Arc<Relays>) -> shoal_types::Result<Self> {
        let store = membership.ports.store.clone();
        let note = membership.blocking(move || store.note_get(ADDRESSES_NOTE)).await?;
        let identity =
            Identity { addresses: membership.ports.transport.addresses().into(), ..Identity::of(&membership.info()) };
        let mut swim = Swim::new(identity, &membership.config.timing.swim, membership.random());
        swim.set_wall_clock(membership.ports.clock.wall_ms());
        if membership.has_member_bug(InjectedMemberBug::BelievesDeaths) {
            swim.believe_all_deaths();
        }
        let turns = || RoundRobin::after(membership.me);
        Ok(Self {
            membership: membership.clone(),
            relays: relays.clone(),
            swim,
            met: PeerMap::default(),
            links: 0,
            leaving: BTreeMap::new(),
            kept_incarnation: membership.config.info.incarnation,
            disbelieved: None,
            touched: BTreeSet::new(),
            strangers: turns(),
            unlinked: turns(),
            absent: turns(),
            layout: (0, None),
            book: AddressBook::of(note),
            refusals: ConnectionErrors::default(),
            found: Vec::new(),
            presentations: 0,
            first_revision: membership.info().revision,
            ticks: 0,
            has_majority: None,
            long_timers: BTreeMap::new(),
        })
    }

    fn link_up(&mut self, peer: PeerId, info: Arc<PeerInfo>) -> Vec<Action> {
        tracing::info!(peer = %peer.short(), name = %info.name, version = %info.version, "linked");
        if self.leaving.get(&peer).is_some_and(|gone| *gone < info.incarnation) {
            self.leaving.remove(&peer);
        }
        self.membership.ports.transport.learn(peer, &info.addresses);
        self.refusals.linked(&info.addresses);
        let known = self.swim.get(peer);
        if let Some((before, _)) = known {
            self.refusals.moved(self.ticks, &before.addresses, &info.addresses);
        }
        if let Some(before) = self.book.get(peer) {
            self.refusals.moved(self.ticks, before, &info.addresses);
        }
        let identity = match known {
            // One copy of its addresses is enough.
            Some((known, _)) if known.addresses[..] == info.addresses[..] => {
                Identity { incarnation: info.incarnation, ..known.clone() }
            }
            Some(_) | None => Identity::of(&info),
        };
        let is_news =
            known.is_none_or(|(known, health)| health == Health::Dead || known.incarnation < info.incarnation);
        // Guests that come and go would fill the book, and leave no room for members.
        match info.is_guest {
            true => self.book.remove(peer),
            false => self.book.enter(peer, &identity.addresses),
        }
        let is_same_process = self.met.get(&peer).is_some_and(|met| met.info.incarnation == info.incarnation);
        if !is_same_process {
            self.swim.set_slow(peer, false);
        }
        // A later process that has no link any more, such as a refused clone, says nothing about this one.
        let before = self.met.get(&peer).filter(|met| (is_same_process || met.linked) && is_later(&met.info, &info));
        let info = before.map_or(info, |met| met.info.clone());
        let before = self.met.insert(peer, LinkedPeer { info: info.clone(), linked: true });
        self.links += usize::from(before.is_none_or(|met| !met.linked));
        self.touched.insert(peer);
        self.membership.events.notify(MembershipEvent::Linked { peer, info });
        // A peer that the others know already need not be announced. In a large mesh
        // that is the normal case.
        if is_news { self.swim.announce(identity) } else { vec![] }
    }

    /// A peer has changed its own description.
    fn heard(&mut self, from: PeerId, info: PeerInfo) {
        if info.id != from || !info.fits() {
            tracing::warn!(from = %from.short(), "a peer sent an invalid description of itself");
        } else if let Some(met) = self.met.get_mut(&from).filter(|met| is_later(&info, &met.info)) {
            met.info = Arc::new(info);
            self.touched.insert(from);
        }
    }

    fn lost_its_mesh(&mut self, peer: PeerId) {
        if let Some(met) = self.met.get_mut(&peer).filter(|met| met.info.mesh.is_some()) {
            met.info = Arc::new(PeerInfo { mesh: None, replicas: None, ..(*met.info).clone() });
            self.touched.insert(peer);
        }
    }

    fn link_down(&mut self, peer: PeerId) {
        if let Some(met) = self.met.get_mut(&peer).filter(|met| met.linked) {
            met.linked = false;
            self.links -= 1;
            self.touched.insert(peer);
        }
    }

    pub(super) fn is_linked(&self, peer: PeerId) -> bool {
        self.met.get(&peer).is_some_and(|met| met.linked)
    }

    fn declared_dead(&mut self, reporter: PeerId, incarnation: u64) -> Vec<Action> {
        match self.met.get(&reporter).filter(|met| met.linked) {
            Some(_) if self.membership.has_injected(InjectedBug::DeafToDeath) => vec![],
            Some(met) => {
                let actions = self.swim.declared_dead(incarnation, Identity::of(&met.info));
                self.keep_incarnation();
                actions
            }
            None => vec![],
        }
    }

    fn outdated(&mut self, reporter: PeerId, incarnation: u64) -> Vec<Action> {
        match self.met.get(&reporter).filter(|met| met.linked) {
            Some(met) => {
                let actions = self.swim.outdated(incarnation, Identity::of(&met.info));
                self.keep_incarnation();
                actions
            }
            None => vec![],
        }
    }

    /// For the next start, which has to be a later one.
    fn keep_incarnation(&mut self) {
        let incarnation = self.swim.identity().incarnation;
        if incarnation > self.kept_incarnation {
            self.kept_incarnation = incarnation;
            let store = self.membership.ports.store.clone();
            self.membership.ports.spawner.blocking(Box::new(move || {
                if let Err(error) = incarnation::keep(&*store, incarnation) {
                    tracing::warn!(%error, "could not store the incarnation");
                }
            }));
        }
    }

    fn leave(&mut self) -> Vec<Action> {
        let incarnation = self.swim.identity().incarnation;
        for (peer, _) in self.met.iter().filter(|(_, met)| met.linked) {
            self.gossip(*peer, &Gossip::Leaving { incarnation });
        }
        let note = self.book.note(self.membership.ports.clock.now());
        self.write_book(note);
        self.swim.leave()
    }

    fn refused(&mut self, address: String, why: String) {
        // Private addresses repeat between sites, so an invite or another peer may name one of this peer's own.
        let (own, join) = (&self.swim.identity().addresses, &self.membership.config.join);
        let joins_only_itself = !join.is_empty() && join.iter().all(|address| own.contains(address));
        if own.contains(&address) && !joins_only_itself {
            return;
        }
        // It is retried every second, perhaps for days.
        if self.refusals.note(self.ticks, address.clone(), why.clone()) {
            tracing::warn!(%address, %why, "connection failed");
        }
        self.membership.refusals.set(self.refusals.len());
    }

    fn find(&mut self, address: String) {
        if self.found.len() < FOUND_MAX && !self.found.contains(&address) && !self.is_linked_at(&address) {
            self.membership.ports.transport.dial(address.clone());
            self.found.push(address);
        }
    }

    fn is_linked_at(&self, address: &str) -> bool {
        self.met.values().any(|met| met.linked && met.info.addresses.iter().any(|other| other == address))
    }

    pub(super) fn write_book(&self, note: Option<shoal_types::Result<Bytes>>) {
        let note = match note {
            Some(Ok(note)) => note,
            Some(Err(error)) => {
                tracing::error!(%error, "could not encode the address book");
                return;
            }
            None => return,
        };
        let store = self.membership.ports.store.clone();
        self.membership.ports.spawner.blocking(Box::new(move || {
            if let Err(error) = store.note_put(ADDRESSES_NOTE, &note) {
                tracing::warn!(%error, "could not store the address book");
            }
        }));
    }

    pub(super) fn gossip(&self, to: PeerId, gossip: &Gossip) {
        match gossip.encode() {
            Ok(frame) => self.membership.ports.transport.gossip(to, frame),
            Err(error) => tracing::error!(%error, "could not encode gossip"),
        }
    }

    fn fire_long_timers(&mut self) -> Vec<Action> {
        let (now, mut actions) = (self.membership.ports.clock.now(), Vec::new());
        while let Some(due) = self.long_timers.first_entry().filter(|first| *first.key() <= now) {
            // The wait for a tick does not mean that this peer is slow.
            actions.extend(due.remove().into_iter().flat_map(|timer| self.swim.timer(timer, Duration::ZERO)));
        }
        actions
    }

    fn perform(&mut self, myself: &ActorRef<MembersMsg>, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::Send { to, packet } => self.gossip(to, &Gossip::Swim(packet)),
                Action::NotifyDead { to, incarnation } => self.gossip(to, &Gossip::Dead { incarnation }),
                Action::NotifyStale { to, incarnation } => self.gossip(to, &Gossip::StaleIncarnation { incarnation }),
                Action::After { delay, timer } if delay > TIMER_TASK_MAX => {
                    self.long_timers.entry(self.membership.ports.clock.now() + delay).or_default().push(timer);
                }
                Action::After { delay, timer } => {
                    let (membership, myself) = (self.membership.clone(), myself.clone());
                    let since = membership.ports.clock.now() + delay;
                    self.membership.spawn("swim timer", async move {
                        membership.ports.clock.sleep(delay).await;
                        let _ = myself.cast(MembersMsg::Due { timer, since });
                    });
                }
                Action::RejectedUpdate { reporter, member, incarnation } => {
                    // Only once: a wrong clock stays wrong.
                    if self.disbelieved.replace((member, incarnation)) != Some((member, incarnation)) {
                        let (reporter, member) = (reporter.short(), member.short());
                        tracing::warn!(%reporter, %member, incarnation, "rejected an incarnation far in the future: check that peer's clock");
                    }
                }
                Action::Up(identity) => {
                    tracing::info!(peer = %identity.peer.short(), "alive");
                    self.membership.ports.transport.learn(identity.peer, &identity.addresses);
                    if let Some(before) = self.book.get(identity.peer) {
                        self.refusals.moved(self.ticks, before, &identity.addresses);
                    }
                    if self.met.get(&identity.peer).is_none_or(|met| !met.info.is_guest) {
                        self.book.enter(identity.peer, &identity.addresses);
                    }
                }
                Action::Down(identity) => {
                    tracing::warn!(peer = %identity.peer.short(), "dead");
                    self.membership.ports.transport.forget(identity.peer);
                    self.link_down(identity.peer);
                    // A member may return at the same addresses. A guest that returns dials by itself.
                    if self.met.get(&identity.peer).is_none_or(|met| !met.info.is_guest) {
                        self.membership.ports.transport.learn(identity.peer, &identity.addresses);
                    } else {
                        // If the same process returns, its machine is overloaded or sleeps, and may stall again.
                        self.swim.set_slow(identity.peer, true);
                    }
                }
            }
        }
    }

    /// Publishes all changes in the member table.
    fn publish(&mut self) {
        let mut touched = self.swim.take_changed();
        touched.append(&mut self.touched);
        for peer in &touched {
            self.relays.set_health(*peer, self.swim.get(*peer).map_or(Health::Dead, |(_, health)| health));
            self.sort_in(*peer);
            self.forget_if_former_guest(*peer);
        }
        let refusals = self.refusals.take_changed();
        if touched.is_empty() && refusals.is_none() {
            return;
        }
        let has_returned = self.note_majority();
        self.membership.members.change(|table| {
            let mut changed = refusals.is_some();
            if has_returned {
                table.returned_at = Some(self.membership.ports.clock.now());
            }
            for peer in touched {
                changed |= self.enter(table, peer);
            }
            if let Some(refusals) = refusals {
                table.refusals = refusals;
            }
            changed
        });
    }

    /// Returns whether this peer sees a majority of the members again, after it had lost that.
    fn note_majority(&mut self) -> bool {
        let Some(layout) = &self.layout.1 else { return false };
        let has_majority = 2 * self.absent.len() < layout.voters().len();
        let before = self.has_majority;
        self.has_majority = before.map(|_| has_majority).or(has_majority.then_some(true));
        has_majority && before == Some(false)
    }

    /// Forgets a guest once the failure detector has.
    fn forget_if_former_guest(&mut self, peer: PeerId) {
        if self.met.get(&peer).is_some_and(|met| !met.linked && met.info.is_guest) && self.swim.get(peer).is_none() {
            self.met.swap_remove(&peer);
            self.leaving.remove(&peer);
        }
    }

    /// Updates the entry of a peer; returns whether that changed it.
    fn enter(&self, table: &mut MemberTable, peer: PeerId) -> bool {
        let Some((identity, health)) = self.swim.get(peer) else {
            table.remember_absence(peer, |peer| self.layout.1.as_ref().is_some_and(|layout| layout.involves(peer)));
            return table.set(peer, None);
        };
        let gone = self.leaving.get(&peer).is_some_and(|incarnation| *incarnation >= identity.incarnation);
        let health = if gone { Health::Leaving } else { health };
        let met = self.met.get(&peer);
        let entry = |before: Option<&MemberEntry>| MemberEntry {
            addresses: identity.addresses.clone(),
            incarnation: identity.incarnation,
            info: met.map(|met| met.info.clone()),
            health,
            linked: met.is_some_and(|met| met.linked),
            since: match before {
                Some(before) if before.health == health => before.since,
                Some(_) | None => self.membership.ports.clock.now(),
            },
        };
        table.replace(peer, |before| Some(entry(before)))
    }
}

/// Whether a peer's description is newer than another one of the same peer.
fn is_later(info: &PeerInfo, than: &PeerInfo) -> bool {
    (info.incarnation, info.revision) > (than.incarnation, than.revision)
}
