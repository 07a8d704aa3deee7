//! The way to each peer, and the searches for relays.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use shoal_types::{Health, PeerId, PeerInfo, PeerMap};

use crate::RelayedPair;
use crate::neighbours::Neighbours;

/// How long a dial has before a relay is looked for. It doubles with each of the first failed searches.
const HEAD_START: Duration = Duration::from_millis(500);
const DOUBLINGS_MAX: u32 = 3;

/// The same after a direct link broke. If the peer has died, it is suspected by then, and no search begins.
const HEAD_START_AFTER_BREAK: Duration = Duration::from_secs(3);

/// Members that a first search asks. This doubles likewise. A search that replaces a relay asks the most at once.
const MEMBERS_ASKED: usize = 4;

/// Searches under way. More wait.
const SEARCHES_MAX: usize = 64;

/// A relayed peer is dialled again after the age of its route, within these bounds.
const REDIAL_MIN: Duration = Duration::from_secs(1);
const REDIAL_MAX: Duration = Duration::from_secs(60);

/// Relayed peers that are dialled in one tick.
const REDIALS_PER_TICK: usize = 4;

/// How a message gets to a peer now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// By the transport below, which dials if it has no link.
    Direct,
    /// Likewise. But the peer is new and may be behind a NAT: if the dial fails, a relay is worth waiting for.
    Undecided,
    Relayed(PeerId),
    /// Its relay is lost, and another is being looked for.
    Rerouting,
}

/// What the owner of [`Routes`] must do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Report the peer as linked. This is repeated when a new link or route tells more of it.
    Up { peer: PeerId, info: Arc<PeerInfo> },
    /// Report that there is neither a link nor a route.
    Down { peer: PeerId },
    /// Greet the peer through each of these, and pass the first answer to [`Routes::search_ended`].
    Search { peer: PeerId, search: u64, candidates: Vec<PeerId> },
    /// Tell a relay whether it is used for that peer.
    Use { relay: PeerId, peer: PeerId, is_used: bool },
    /// Try a direct link again.
    Dial { peer: PeerId },
}

/// The links and routes of one peer.
pub struct Routes {
    neighbours: Neighbours,
    unlinked: PeerMap<UnlinkedPeer>,
    /// Timers. One counts only if its peer still has that time.
    searches_due: BTreeSet<(Duration, PeerId)>,
    redials_due: BTreeSet<(Duration, PeerId)>,
    searches_running: usize,
    last_search: u64,
    actions: Vec<Action>,
}

/// A peer without a direct link that is alive, has a route, or is being looked for.
struct UnlinkedPeer {
    health: Health,
    was_direct: bool,
    failures: u32,
    search: Search,
    route: Option<Box<Route>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    Idle,
    Due(Duration),
    Running(u64),
}

struct Route {
    /// `None` while another is being looked for.
    relay: Option<PeerId>,
    info: Arc<PeerInfo>,
    since: Duration,
    redial_at: Duration,
    /// The last search of the other end that has arrived here.
    their_search: Option<u64>,
}

impl UnlinkedPeer {
    const fn new(health: Health) -> Self {
        Self { health, was_direct: false, failures: 0, search: Search::Idle, route: None }
    }

    fn relay(&self) -> Option<PeerId> {
        self.route.as_ref()?.relay
    }
}

impl Routes {
    /// `seed` must differ between the starts of a peer: its searches are numbered from there.
    pub fn new(seed: u64) -> Self {
        Self {
            neighbours: Neighbours::default(),
            unlinked: PeerMap::default(),
            searches_due: BTreeSet::new(),
            redials_due: BTreeSet::new(),
            searches_running: 0,
            last_search: seed,
            actions: Vec::new(),
        }
    }

    /// The actions that follow from all calls since the last one, in their order.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    pub fn way(&self, peer: PeerId) -> Way {
        match self.unlinked.get(&peer) {
            Some(UnlinkedPeer { route: Some(route), .. }) => route.relay.map_or(Way::Rerouting, Way::Relayed),
            Some(UnlinkedPeer { health: Health::Alive, was_direct: false, failures: 0, .. }) => Way::Undecided,
            Some(_) | None => Way::Direct,
        }
    }

    /// Whether this peer can forward to that one.
    pub fn can_forward(&self, to: PeerId) -> bool {
        self.neighbours.contains(to)
    }

    /// The routes of this peer, which is `me`.
    pub fn pairs(&self, me: PeerId) -> impl Iterator<Item = RelayedPair> {
        self.unlinked.iter().filter_map(move |(peer, unlinked)| {
            let route = unlinked.route.as_ref()?;
            Some(RelayedPair { from: me, to: *peer, relay: route.relay?, since: route.since })
        })
    }

    /// The way of a message that is sent now. If the peer is dialled for it, a search follows the dial's head start.
    pub fn send(&mut self, peer: PeerId, now: impl FnOnce() -> Duration) -> Way {
        if let Some(UnlinkedPeer { health: Health::Alive, search: Search::Idle, route: None, was_direct, failures }) =
            self.unlinked.get(&peer)
        {
            let doubled = HEAD_START * (1 << DOUBLINGS_MAX.min(*failures));
            self.search_at(peer, now() + if *was_direct { HEAD_START_AFTER_BREAK } else { doubled });
        }
        self.way(peer)
    }

    /// A direct link has opened. It replaces a route.
    pub fn link_up(&mut self, peer: PeerId, info: Arc<PeerInfo>) {
        self.end_route_if_restarted(peer, &info);
        self.set_relay(peer, None);
        let health = self.unlinked.swap_remove(&peer).map_or(Health::Dead, |unlinked| unlinked.health);
        // While a peer joins, every member is unlinked for a moment.
        if self.unlinked.len() < self.unlinked.capacity() / 8 {
            self.unlinked.shrink_to(2 * self.unlinked.len());
        }
        self.neighbours.insert(peer, &info, health);
        self.actions.push(Action::Up { peer, info });
    }

    /// A direct link has closed. The peers behind it stay linked while other relays are asked.
    pub fn link_down(&mut self, peer: PeerId, now: Duration) {
        let Some(health) = self.neighbours.remove(peer) else { return };
        self.actions.push(Action::Down { peer });
        self.unlinked.insert(peer, UnlinkedPeer { was_direct: true, ..UnlinkedPeer::new(health) });
        self.drop_if_unwanted(peer);
        for behind in self.peers_behind(peer) {
            self.route_lost(behind, peer, now);
        }
    }

    /// A relay does not reach a peer any more.
    pub fn route_lost(&mut self, peer: PeerId, relay: PeerId, now: Duration) {
        if self.way(peer) == Way::Relayed(relay) {
            self.set_relay(peer, None);
            self.search_now(peer, now);
        }
    }

    /// A route may be broken. It stays in use until a search finds one that works.
    pub fn check_route(&mut self, peer: PeerId, now: Duration) {
        if matches!(self.way(peer), Way::Relayed(_)) {
            self.search_now(peer, now);
        }
    }

    /// The failure detector's view of a peer. One that it does not know counts as dead.
    pub fn set_health(&mut self, peer: PeerId, health: Health, now: Duration) {
        let (before, affected) = match self.neighbours.set_health(peer, health) {
            Some(before) if health == Health::Suspected => (before, self.peers_behind(peer)),
            Some(_) => return,
            None => {
                let unlinked = self.unlinked.entry(peer).or_insert(UnlinkedPeer::new(health));
                (std::mem::replace(&mut unlinked.health, health), vec![peer])
            }
        };
        if health == Health::Suspected && before != health {
            affected.into_iter().for_each(|peer| self.check_route(peer, now));
        }
        self.drop_if_unwanted(peer);
    }

    /// Ends the route to a peer, and any search for it.
    pub fn forget(&mut self, peer: PeerId) {
        self.end_route(peer);
        self.unlinked.swap_remove(&peer);
    }

    /// A peer's greeting has come through a relay. The first one of each search decides.
    pub fn greeted(&mut self, info: Arc<PeerInfo>, relay: PeerId, search: u64, now: Duration) {
        let peer = info.id;
        if self.route_mut(peer).is_none_or(|route| route.their_search != Some(search)) {
            self.adopt(info, relay, now);
        }
        if let Some(route) = self.route_mut(peer) {
            route.their_search = Some(search);
        }
    }

    /// A message has come through a relay. If its sender has a route and this peer has none, it looks for one.
    pub fn received(&mut self, from: PeerId, relay: PeerId, now: Duration) {
        if !self.neighbours.contains(from) && self.route_mut(from).is_none() {
            self.neighbours.prove(relay);
            self.unlinked.entry(from).or_insert(UnlinkedPeer::new(Health::Dead));
            self.search_now(from, now);
        }
    }

    /// The outcome of an [`Action::Search`]: the relay through which the peer has answered first.
    pub fn search_ended(&mut self, peer: PeerId, search: u64, found: Option<(PeerId, Arc<PeerInfo>)>, now: Duration) {
        self.searches_running -= 1;
        if let Some(unlinked) = self.unlinked.get_mut(&peer).filter(|it| it.search == Search::Running(search)) {
            unlinked.search = Search::Idle;
            unlinked.failures = unlinked.failures.saturating_add(1);
            match found {
                Some((relay, info)) if self.neighbours.contains(relay) => self.adopt(info, relay, now),
                // That relay is gone already, and others may not be.
                Some(_) => return self.search_now(peer, now),
                None => {}
            }
            if self.way(peer) == Way::Rerouting {
                self.end_route(peer);
            }
            self.drop_if_unwanted(peer);
        }
        self.start_searches(now);
    }

    /// Starts the searches and dials that are due. Call it a few times a second.
    pub fn tick(&mut self, now: Duration) {
        self.start_searches(now);
        for _ in 0..REDIALS_PER_TICK {
            let Some((at, peer)) = pop_due(&mut self.redials_due, now) else { break };
            if let Some(route) = self.route_mut(peer).filter(|route| route.redial_at == at) {
                let next = now + now.saturating_sub(route.since).clamp(REDIAL_MIN, REDIAL_MAX);
                route.redial_at = next;
                self.redials_due.insert((next, peer));
                self.actions.push(Action::Dial { peer });
            }
        }
    }

    fn adopt(&mut self, info: Arc<PeerInfo>, relay: PeerId, now: Duration) {
        let peer = info.id;
        let is_stale = self.route_mut(peer).is_some_and(|route| info.incarnation < route.info.incarnation);
        if is_stale || self.neighbours.contains(peer) || !self.neighbours.contains(relay) {
            return;
        }
        self.end_route_if_restarted(peer, &info);
        let unlinked = self.unlinked.entry(peer).or_insert(UnlinkedPeer::new(Health::Dead));
        (unlinked.failures, unlinked.was_direct, unlinked.search) = (0, false, Search::Idle);
        if unlinked.route.as_ref().is_none_or(|route| route.info != info) {
            self.actions.push(Action::Up { peer, info: info.clone() });
        }
        match &mut unlinked.route {
            Some(route) => route.info = info,
            None => {
                let redial_at = now + REDIAL_MIN;
                unlinked.route = Some(Box::new(Route { relay: None, info, since: now, redial_at, their_search: None }));
                self.redials_due.insert((redial_at, peer));
            }
        }
        self.neighbours.prove(relay);
        self.set_relay(peer, Some(relay));
    }

    fn set_relay(&mut self, peer: PeerId, relay: Option<PeerId>) {
        let Some(route) = self.route_mut(peer) else { return };
        let before = std::mem::replace(&mut route.relay, relay);
        let released = before.filter(|before| Some(*before) != relay && self.neighbours.contains(*before));
        self.actions.extend(released.map(|relay| Action::Use { relay, peer, is_used: false }));
        self.actions.extend(relay.map(|relay| Action::Use { relay, peer, is_used: true }));
    }

    fn end_route(&mut self, peer: PeerId) {
        self.set_relay(peer, None);
        if self.unlinked.get_mut(&peer).and_then(|unlinked| unlinked.route.take()).is_some() {
            self.actions.push(Action::Down { peer });
        }
    }

    fn end_route_if_restarted(&mut self, peer: PeerId, info: &PeerInfo) {
        if self.route_mut(peer).is_some_and(|route| route.info.incarnation != info.incarnation) {
            self.end_route(peer);
        }
    }

    fn drop_if_unwanted(&mut self, peer: PeerId) {
        if let Some(UnlinkedPeer { health: Health::Dead, search: Search::Idle, route: None, .. }) =
            self.unlinked.get(&peer)
        {
            self.unlinked.swap_remove(&peer);
        }
    }

    fn search_now(&mut self, peer: PeerId, now: Duration) {
        self.search_at(peer, Duration::ZERO);
        self.start_searches(now);
    }

    fn search_at(&mut self, peer: PeerId, at: Duration) {
        if let Some(unlinked) = self.unlinked.get_mut(&peer).filter(|it| !matches!(it.search, Search::Running(_))) {
            unlinked.search = Search::Due(at);
            self.searches_due.insert((at, peer));
        }
    }

    fn start_searches(&mut self, now: Duration) {
        while self.searches_running < SEARCHES_MAX
            && let Some((at, peer)) = pop_due(&mut self.searches_due, now)
        {
            let Some(unlinked) = self.unlinked.get_mut(&peer).filter(|it| it.search == Search::Due(at)) else {
                continue;
            };
            // The peer was alive when it was dialled. Its death is the likelier reason why that failed.
            if !at.is_zero() && unlinked.health != Health::Alive {
                unlinked.search = Search::Idle;
                self.drop_if_unwanted(peer);
                continue;
            }
            self.last_search = self.last_search.wrapping_add(1);
            self.searches_running += 1;
            let search = self.last_search;
            unlinked.search = Search::Running(search);
            let doublings = if unlinked.route.is_some() { DOUBLINGS_MAX } else { unlinked.failures.min(DOUBLINGS_MAX) };
            let draw = usize::from(u16::from_le_bytes([peer.as_bytes()[0], peer.as_bytes()[1]]));
            let candidates = self.neighbours.candidates(MEMBERS_ASKED << doublings, unlinked.failures, draw);
            self.actions.push(Action::Search { peer, search, candidates });
        }
    }

    fn route_mut(&mut self, peer: PeerId) -> Option<&mut Route> {
        self.unlinked.get_mut(&peer)?.route.as_deref_mut()
    }

    fn peers_behind(&self, relay: PeerId) -> Vec<PeerId> {
        self.unlinked.iter().filter(|(_, it)| it.relay() == Some(relay)).map(|(peer, _)| *peer).collect()
    }
}

fn pop_due(timers: &mut BTreeSet<(Duration, PeerId)>, now: Duration) -> Option<(Duration, PeerId)> {
    timers.first().filter(|(at, _)| *at <= now)?;
    timers.pop_first()
}
