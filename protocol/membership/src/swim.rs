mod hearsay;
mod local_health;
mod push_pull;
mod watch;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::num::{NonZeroU8, NonZeroUsize};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use bytes::Bytes;
use foca::{Config, Foca, Member, NoCustomBroadcast, Notification, PeriodicParams, State};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use shoal_types::{Health, PeerId, PeerMap};

use crate::Identity;
use crate::codec::ObservingCodec;
use crate::digest::Digest;
use crate::incarnation_limit::{IncarnationLimit, RejectedUpdate};
use crate::packet::Packet;
use crate::updates::{self, IdentityRef, Verdict};
use hearsay::Suspects;
use local_health::LocalHealth;
pub(crate) use watch::Call;
use watch::Watch;

/// How many others a member passes each update to. A member receives it as many times on
/// average, and not at all with a probability of e^-10. With a thousand members, one death in
/// twenty is missed by somebody until the next comparison, which runs often while members join
/// and leave.
const TRANSMISSIONS: u8 = 10;

/// The timing and bounds of the failure detector.
#[derive(Debug, Clone)]
pub struct SwimConfig {
    /// How many others watch each member, or all if there are fewer. With more, a death is
    /// found although some of them die with it. 2–5.
    pub watchers: usize,
    /// Each watcher probes a member once per period. Shorter finds deaths sooner and costs more
    /// messages. 0.2–5 s.
    pub watch_period: Duration,
    /// How long a watched member may take to answer once others have been asked too, which
    /// happens at the watcher's next probe. A death is suspected within a period, a probe and
    /// this; longer spares slow peers. 0.3–5 s.
    pub watch_patience: Duration,
    /// Once per period a random member is probed as well. That finds members that die together
    /// with all their watchers. 1–10 s.
    pub probe_period: Duration,
    /// How long a direct answer to that may take before others are asked. Below half the
    /// period.
    pub probe_rtt: Duration,
    /// How long a suspected member has to refute that. Longer spares slow peers, shorter finds
    /// deaths sooner. 2–30 s.
    pub suspect_to_down: Duration,
    /// After this a dead member is forgotten. Minutes to days.
    pub forget_down_after: Duration,
    /// The average time between two comparisons with a random member, so that no lost update
    /// stays lost. They run eight times as often while members join and leave. Each costs about
    /// 1 KiB. 5–60 s.
    pub compare_period: Duration,
    /// The longest gossip packet, in bytes. Large packets make mass joins
    /// fast: with 1,400 bytes a thousand took minutes, with these two seconds.
    pub packet_bytes_max: usize,
    /// The most members, including dead ones that are not forgotten yet. Beyond it no new
    /// member is accepted. Well above the largest mesh; each costs some hundred bytes.
    /// 1,000–1,000,000.
    pub members_max: usize,
}

impl Default for SwimConfig {
    fn default() -> Self {
        Self {
            watchers: 3,
            watch_period: Duration::from_millis(1200),
            watch_patience: Duration::from_millis(700),
            probe_period: Duration::from_millis(2000),
            probe_rtt: Duration::from_millis(800),
            suspect_to_down: Duration::from_secs(4),
            forget_down_after: Duration::from_secs(24 * 3600),
            compare_period: Duration::from_secs(10),
            packet_bytes_max: 60_000,
            members_max: 50_000,
        }
    }
}

/// A timer to pass to [`Swim::timer`] when it is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Timer {
    /// Of the failure detector.
    Swim(foca::Timer<Identity>),
    /// The next comparison with another member.
    Compare,
    /// The next probe of a watched member.
    Watch,
    /// A member that has not answered this probe becomes suspected.
    Verdict { number: u64 },
    /// A member that is still suspected is declared dead.
    Suspicion { member: Member<Identity>, as_of: u64 },
    /// A timer that was delayed, because this peer is slow.
    Again(Box<Timer>),
}

impl Timer {
    /// The member that it declares dead, if any.
    fn condemned(&self) -> Option<PeerId> {
        match self {
            Self::Suspicion { member, .. } => Some(member.id().peer),
            Self::Swim(foca::Timer::ChangeSuspectToDown { member_id, .. }) => Some(member_id.peer),
            Self::Swim(_) | Self::Compare | Self::Watch | Self::Verdict { .. } | Self::Again(_) => None,
        }
    }

    /// Whether it accuses a member that has not answered in time.
    fn blames(&self) -> bool {
        match self {
            Self::Verdict { .. } | Self::Suspicion { .. } => true,
            Self::Swim(timer) => {
                matches!(timer, foca::Timer::ProbeRandomMember(_) | foca::Timer::ChangeSuspectToDown { .. })
            }
            Self::Compare | Self::Watch | Self::Again(_) => false,
        }
    }
}

/// What the owner of a [`Swim`] must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Send the packet; it may be lost.
    Send { to: PeerId, packet: Bytes },
    /// Call [`Swim::timer`] with it after the delay.
    After { delay: Duration, timer: Timer },
    /// A member is alive: its addresses are worth remembering.
    Up(Identity),
    /// A member was declared dead, or is shutting down.
    Down(Identity),
    /// A peer that was declared dead still sends. Notify it, so that it calls
    /// [`Swim::declared_dead`] and returns as a later incarnation.
    NotifyDead { to: PeerId, incarnation: u64 },
    /// A peer uses an earlier incarnation than the one known, for example because its clock was
    /// set back, and is ignored. Notify it, so that it calls [`Swim::outdated`] and becomes a
    /// later one.
    NotifyStale { to: PeerId, incarnation: u64 },
    /// An update about a member, perhaps this peer, was ignored: its incarnation is beyond
    /// [`AHEAD_MS_MAX`](crate::AHEAD_MS_MAX), or there is no room for it. For people: a clock
    /// or a peer is wrong.
    RejectedUpdate { reporter: PeerId, member: PeerId, incarnation: u64 },
}

/// A member as this peer sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberView {
    pub identity: Identity,
    pub health: Health,
}

/// The failure detector of one peer.
pub struct Swim {
    foca: FocaState,
    /// The members that foca encodes: every changed one.
    told: Receiver<Member<Identity>>,
    /// All members that foca knows, by peer.
    known: PeerMap<Member<Identity>>,
    /// Of the live ones.
    digest: Digest,
    /// This peer as it was last encoded.
    us: Member<Identity>,
    watch: Watch,
    suspects: Suspects,
    local_health: LocalHealth,
    suspect_to_down: Duration,
    /// Selects members for comparisons and relays.
    random: SmallRng,
    compare_period: Duration,
    /// Whether a member has joined or left since the last comparison.
    has_changed: bool,
    /// Whether the timer for the next comparison is running.
    is_comparing: bool,
    packet_bytes_max: usize,
    members_max: usize,
    incarnation_limit: IncarnationLimit,
    /// Whether foca is part of a cluster. If not, any packet may bring it back.
    is_active: bool,
    changed: BTreeSet<PeerId>,
}

impl Swim {
    /// `seed` makes the choice of probes repeatable. Until the first call of
    /// [`Swim::set_wall_clock`], the wall clock counts as the start of this incarnation.
    pub fn new(identity: Identity, config: &SwimConfig, seed: u64) -> Self {
        let incarnation_limit = IncarnationLimit::at(identity.incarnation);
        let (tell, told) = mpsc::channel();
        Self {
            us: Member::alive(identity.clone()),
            watch: Watch::new(config),
            suspects: Suspects::default(),
            local_health: LocalHealth::default(),
            suspect_to_down: config.suspect_to_down,
            foca: Foca::new(identity, foca_config(config), SmallRng::seed_from_u64(seed), ObservingCodec(tell)),
            told,
            known: PeerMap::default(),
            digest: Digest::new(),
            random: SmallRng::seed_from_u64(!seed),
            compare_period: config.compare_period,
            has_changed: false,
            is_comparing: false,
            packet_bytes_max: config.packet_bytes_max,
            members_max: config.members_max,
            incarnation_limit,
            is_active: false,
            changed: BTreeSet::new(),
        }
    }

    pub fn identity(&self) -> &Identity {
        self.foca.identity()
    }

    /// Sets the time by the wall clock, in ms since the epoch. Incarnations are accepted up to
    /// [`AHEAD_MS_MAX`](crate::AHEAD_MS_MAX) after it. Call it now and then, however the clock
    /// jumps.
    pub fn set_wall_clock(&mut self, wall_ms: u64) {
        self.incarnation_limit = IncarnationLimit::at(wall_ms);
    }

    /// Whether an incarnation is accepted at the present time.
    pub fn accepts_incarnation(&self, incarnation: u64) -> bool {
        self.incarnation_limit.allows(incarnation)
    }

    /// Announces this peer to another and asks for its members. The answer may be lost:
    /// announce again until it is a member.
    pub fn announce(&mut self, to: Identity) -> Vec<Action> {
        self.act(|foca, actions| foca.announce(to, actions))
    }

    /// Handles a packet from another peer. An invalid one is ignored.
    pub fn packet(&mut self, from: PeerId, packet: &[u8]) -> Vec<Action> {
        let (mut actions, sender) = match Packet::from_bytes(packet) {
            Some(Packet::Swim(packet)) => self.swim_packet(from, packet),
            Some(Packet::Digest(digest)) => (self.compared(from, digest), None),
            Some(Packet::Members { buckets, members, asks }) => (self.listed(from, buckets, members, asks), None),
            Some(Packet::Ping(call)) => (self.pinged(from, call), None),
            Some(Packet::Pong(call)) => (self.ponged(call), None),
            Some(Packet::Relay { peer, call }) => (self.asked_to_relay(from, peer, call), None),
            None => (Vec::new(), None),
        };
        // Foca can notify them itself, but would also notify peers that have refuted the
        // suspicion, and healthy ones would renew their identity.
        if let Some(dead) = self.known.get(&from).filter(|member| member.state() == State::Down) {
            actions.push(Action::NotifyDead { to: from, incarnation: dead.id().incarnation });
        } else if let Some((_, spoken)) = sender.filter(|(peer, _)| *peer == from)
            && let Some(known) = self.known.get(&from).filter(|known| spoken < known.id().incarnation)
        {
            actions.push(Action::NotifyStale { to: from, incarnation: known.id().incarnation });
        }
        actions
    }

    /// The actions after a packet of foca, with its sender and that one's incarnation.
    fn swim_packet(&mut self, from: PeerId, packet: &[u8]) -> (Vec<Action>, Option<(PeerId, u64)>) {
        let hearsay = RefCell::new(Vec::new());
        let news = updates::filter(packet, |heard| match self.judge(heard) {
            Verdict::New if self.is_hearsay(from, heard) => {
                hearsay.borrow_mut().push(heard.id().peer);
                Verdict::Known
            }
            verdict => verdict,
        });
        // Before the packet counts: it may bring a later incarnation, of which nothing was said.
        let checks: Vec<Action> = hearsay.into_inner().into_iter().flat_map(|peer| self.check_hearsay(peer)).collect();
        let mut actions = match news.changes_nothing && self.is_active {
            true => Vec::new(),
            false => self.act(|foca, actions| foca.handle_data(&news.packet, actions)),
        };
        actions.extend(checks);
        actions.extend(news.rejected.map(|rejected| reject(from, rejected)));
        (actions, news.sender)
    }

    fn judge(&self, heard: &Member<IdentityRef<'_>>) -> Verdict {
        if !self.incarnation_limit.allows_member(heard.id()) {
            return Verdict::Invalid;
        }
        match self.known.get(&heard.id().peer) {
            Some(known) if updates::is_known(known, heard) => Verdict::Known,
            None if self.known.len() >= self.members_max => Verdict::Invalid,
            Some(_) | None => Verdict::New,
        }
    }

    /// `reporter` declared this incarnation of ours dead. If it is the present one, this peer
    /// becomes a later one and announces itself.
    pub fn declared_dead(&mut self, incarnation: u64, reporter: Identity) -> Vec<Action> {
        match self.identity().incarnation {
            ours if incarnation < ours => Vec::new(),
            ours if incarnation == ours => self.renew_beyond(incarnation, reporter),
            _ => self.renew_if_believed(incarnation, reporter),
        }
    }

    /// `reporter` knows this incarnation of ours. If it is later than the present one, this
    /// peer becomes an even later one and announces itself.
    pub fn outdated(&mut self, incarnation: u64, reporter: Identity) -> Vec<Action> {
        match self.identity().incarnation {
            ours if incarnation <= ours => Vec::new(),
            _ => self.renew_if_believed(incarnation, reporter),
        }
    }

    /// Beyond the limit, no other member would accept the new incarnation.
    fn renew_if_believed(&mut self, incarnation: u64, reporter: Identity) -> Vec<Action> {
        match self.accepts_incarnation(incarnation) {
            true => self.renew_beyond(incarnation, reporter),
            false => vec![reject(reporter.peer, RejectedUpdate { member: self.identity().peer, incarnation })],
        }
    }

    fn renew_beyond(&mut self, incarnation: u64, reporter: Identity) -> Vec<Action> {
        let renewed = Identity { incarnation: incarnation.saturating_add(1), ..self.foca.identity().clone() };
        self.watch.forget_probes();
        let mut actions = self.act(|foca, actions| foca.change_identity(renewed, actions));
        self.is_active = false;
        actions.extend(self.announce(reporter));
        actions
    }

    /// Handles a timer that came `late`. While this peer is late itself, it accuses no member:
    /// others have as much more time.
    pub fn timer(&mut self, timer: Timer, late: Duration) -> Vec<Action> {
        self.local_health.note(late);
        let extension = timer.condemned().and_then(|peer| self.suspicion_extension(peer));
        match self.local_health.grace().filter(|_| timer.blames()).max(extension) {
            Some(delay) => vec![Action::After { delay, timer: Timer::Again(Box::new(timer)) }],
            None => self.due(timer),
        }
    }

    fn due(&mut self, timer: Timer) -> Vec<Action> {
        match timer {
            Timer::Swim(timer) => self.swim_timer(timer),
            Timer::Compare => self.compare(),
            Timer::Watch => self.watch(),
            Timer::Verdict { number } => self.verdict(number),
            Timer::Suspicion { member, as_of } => self.suspicion(member, as_of),
            Timer::Again(timer) => self.due(*timer),
        }
    }

    fn swim_timer(&mut self, timer: foca::Timer<Identity>) -> Vec<Action> {
        let forgotten = match &timer {
            foca::Timer::RemoveDown(identity) => Some(identity.clone()),
            _ => None,
        };
        let actions = self.act(|foca, actions| foca.handle_timer(timer, actions));
        if let Some(identity) = forgotten
            && self.known.get(&identity.peer).is_some_and(|member| is_forgotten(member, &identity))
        {
            // It did not count for the digest.
            self.known.swap_remove(&identity.peer);
            self.set_slow(identity.peer, false);
            self.changed.insert(identity.peer);
        }
        actions
    }

    /// Announces that this peer is shutting down. Do not use this value afterwards.
    pub fn leave(&mut self) -> Vec<Action> {
        // Each member needs this peer's own word.
        let packet = watch::only(&Member::new(self.identity().clone(), self.us.incarnation(), State::Down));
        let members = self.known.iter().filter(|(_, member)| member.state() != State::Down);
        let mut actions: Vec<Action> =
            members.map(|(to, _)| Action::Send { to: *to, packet: packet.clone() }).collect();
        actions.extend(self.act(|foca, actions| foca.leave_cluster(actions)));
        actions
    }

    /// Injects a bug, for the simulator to find: every report of a death counts.
    pub fn believe_all_deaths(&mut self) {
        self.suspects.believes_all = true;
    }

    /// Peers that have joined, left, or changed in health, incarnation or addresses since the
    /// last call.
    pub fn take_changed(&mut self) -> BTreeSet<PeerId> {
        std::mem::take(&mut self.changed)
    }

    /// A present or former member and its health.
    pub fn get(&self, peer: PeerId) -> Option<(&Identity, Health)> {
        self.known.get(&peer).map(|member| (member.id(), health(member)))
    }

    /// Whether a peer is known and not dead.
    pub fn is_member(&self, peer: PeerId) -> bool {
        self.get(peer).is_some_and(|(_, health)| health != Health::Dead)
    }

    /// All members but this one, the dead included, in any order.
    pub fn iter(&self) -> impl Iterator<Item = (&Identity, Health)> {
        self.known.values().map(|member| (member.id(), health(member)))
    }

    /// Like [`Swim::iter`], as owned values.
    pub fn members(&self) -> Vec<MemberView> {
        self.iter().map(|(identity, health)| MemberView { identity: identity.clone(), health }).collect()
    }

    fn act(&mut self, run: impl FnOnce(&mut FocaState, &mut Actions) -> Result<(), foca::Error>) -> Vec<Action> {
        let mut actions = Actions { list: Vec::new(), is_active: self.is_active };
        // Errors mean invalid packets and late probes. Foca has handled them, and SWIM
        // tolerates both.
        let _ = run(&mut self.foca, &mut actions);
        self.is_active = actions.is_active;
        while let Ok(member) = self.told.try_recv() {
            let (peer, us) = (member.id().peer, self.foca.identity());
            if peer == us.peer {
                if member.id() == us && member.state() == State::Alive {
                    self.us = member;
                }
            } else if self.known.get(&peer) != Some(&member) {
                actions.list.extend(self.note_suspicion(&member));
                self.digest.toggle(&member);
                let lives = member.state() != State::Down;
                let before = self.known.insert(peer, member);
                if let Some(before) = &before {
                    self.digest.toggle(before);
                }
                if before.is_some_and(|before| before.state() != State::Down) != lives {
                    self.watch.is_outdated = true;
                    self.has_changed = true;
                }
                self.changed.insert(peer);
            }
        }
        // If a dead incarnation replaces a dead one, no member has joined.
        actions.list.retain(|action| match action {
            Action::Up(identity) => self.is_member(identity.peer),
            Action::Down(_)
            | Action::Send { .. }
            | Action::After { .. }
            | Action::NotifyDead { .. }
            | Action::NotifyStale { .. }
            | Action::RejectedUpdate { .. } => true,
        });
        self.keep_comparing(&mut actions.list);
        self.keep_watching(&mut actions.list);
        actions.list
    }
}

type FocaState = Foca<Identity, ObservingCodec, SmallRng, NoCustomBroadcast>;

fn health(member: &Member<Identity>) -> Health {
    match member.state() {
        State::Alive => Health::Alive,
        State::Suspect => Health::Suspected,
        State::Down => Health::Dead,
    }
}

fn reject(reporter: PeerId, RejectedUpdate { member, incarnation }: RejectedUpdate) -> Action {
    Action::RejectedUpdate { reporter, member, incarnation }
}

/// Whether foca forgets a member when the time of this dead incarnation is over.
fn is_forgotten(member: &Member<Identity>, dead: &Identity) -> bool {
    member.id() == dead && member.state() == State::Down
}

struct Actions {
    list: Vec<Action>,
    is_active: bool,
}

impl foca::Runtime<Identity> for &mut Actions {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        match notification {
            Notification::MemberUp(member) => self.list.push(Action::Up(member.clone())),
            Notification::Rename(_, member) => self.list.push(Action::Up(member.clone())),
            Notification::MemberDown(member) => self.list.push(Action::Down(member.clone())),
            Notification::Active => self.is_active = true,
            Notification::Idle | Notification::Defunct | Notification::Rejoin(_) => self.is_active = false,
        }
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.list.push(Action::Send { to: to.peer, packet: Packet::Swim(data).to_bytes() });
    }

    fn submit_after(&mut self, event: foca::Timer<Identity>, after: Duration) {
        self.list.push(Action::After { delay: after, timer: Timer::Swim(event) });
    }
}

fn foca_config(config: &SwimConfig) -> Config {
    let one = NonZeroUsize::MIN;
    let three = NonZeroUsize::MIN.saturating_add(2);
    Config {
        probe_period: config.probe_period,
        probe_rtt: config.probe_rtt,
        num_indirect_probes: three,
        max_transmissions: NonZeroU8::MIN.saturating_add(TRANSMISSIONS - 1),
        suspect_to_down_after: config.suspect_to_down,
        remove_down_after: Some(config.forget_down_after),
        max_packet_size: NonZeroUsize::new(config.packet_bytes_max).unwrap_or(one),
        // `Swim::packet` notifies them.
        notify_down_members: false,
        // `push_pull` sends only what differs, instead of all members.
        periodic_announce: None,
        periodic_announce_to_down_members: Some(PeriodicParams {
            frequency: Duration::from_secs(15),
            num_members: three,
        }),
        periodic_gossip: Some(PeriodicParams { frequency: Duration::from_millis(200), num_members: three }),
    }
}

#[cfg(test)]
mod tests;
