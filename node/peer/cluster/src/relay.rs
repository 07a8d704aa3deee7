//! A transport on which peers that cannot dial each other talk through a third: see `docs/design/relays.md`.
//!
//! [`Relays`] wraps the host's transport. To all other services a relayed peer is linked like any other.

mod forward;
mod receive;
mod send;

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::FutureExt;
use parking_lot::Mutex;
use shoal_messages::Gossip;
use shoal_ports::{Clock, Inbound, Ports, Spawner, Transport};
pub use shoal_relay::RelayedPair;
use shoal_relay::{Action, Envelope, RelayUsers, Routes};
use shoal_types::{Health, PeerId, PeerInfo, PeerMap, wire};
use tokio::sync::{Notify, Semaphore};

use crate::common::config::PeerConfig;
use crate::relay::forward::Forwarding;

/// [`Inbound::Up`] and [`Inbound::Down`] of links and routes. Read them before the transport's next event; each
/// event or search adds two at most.
pub type LinkEvents = mpsc::UnboundedReceiver<Inbound>;

/// The routes of this peer, and its work as a relay for others.
pub struct Relays {
    this: Weak<Self>,
    direct: Arc<dyn Transport>,
    clock: Arc<dyn Clock>,
    spawner: Arc<dyn Spawner>,
    /// The time limit of a greeting.
    call_limit: Duration,
    /// What this peer reports about itself.
    info: Mutex<PeerInfo>,
    routes: Mutex<Routes>,
    routes_changed: Notify,
    link_events: mpsc::UnboundedSender<Inbound>,
    unread_link_events: Mutex<Option<LinkEvents>>,
    /// Room for the calls to each relayed peer.
    call_rooms: Mutex<PeerMap<Arc<Semaphore>>>,
    users: Mutex<RelayUsers>,
    forwarding: Forwarding,
}

impl Relays {
    /// Replaces the transport of `ports`. Its events must then pass [`Relays::receive`].
    pub fn install(config: &PeerConfig, ports: &mut Ports) -> Arc<Self> {
        let (link_events, receiver) = mpsc::unbounded();
        let seed = config.info.id.as_bytes().iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
        let relays = Arc::new_cyclic(|this| Self {
            this: this.clone(),
            direct: ports.transport.clone(),
            clock: ports.clock.clone(),
            spawner: ports.spawner.clone(),
            call_limit: config.timing.call,
            info: Mutex::new(config.info.clone()),
            routes: Mutex::new(Routes::new(seed ^ config.info.incarnation.rotate_left(32))),
            routes_changed: Notify::new(),
            link_events,
            unread_link_events: Mutex::new(Some(receiver)),
            call_rooms: Mutex::default(),
            users: Mutex::default(),
            forwarding: Forwarding::new(&config.bounds),
        });
        ports.transport = relays.clone();
        relays
    }

    /// Only the first call gets them.
    pub fn take_link_events(&self) -> Option<LinkEvents> {
        self.unread_link_events.lock().take()
    }

    /// The peers that this one reaches through a relay.
    pub fn own_pairs(&self) -> Vec<RelayedPair> {
        self.routes.lock().pairs(self.local()).collect()
    }

    /// The pairs that talk through this peer.
    pub fn served_pairs(&self) -> Vec<RelayedPair> {
        self.users.lock().pairs(self.local()).collect()
    }

    pub(crate) fn set_health(&self, peer: PeerId, health: Health) {
        self.change(|routes, now| routes.set_health(peer, health, now));
    }

    pub(crate) fn tick(&self) {
        self.change(Routes::tick);
    }

    /// Gives the routes an event, and performs what follows. The lock keeps the actions of two events in order.
    fn change(&self, event: impl FnOnce(&mut Routes, Duration)) {
        let mut routes = self.routes.lock();
        event(&mut routes, self.clock.now());
        routes.take_actions().into_iter().for_each(|action| self.perform(action));
        drop(routes);
        self.routes_changed.notify_waiters();
    }

    fn perform(&self, action: Action) {
        // Without a receiver the peer has stopped.
        let report = |event| drop(self.link_events.unbounded_send(event));
        match action {
            Action::Up { peer, info } => report(Inbound::Up { peer, info }),
            Action::Down { peer } => {
                self.call_rooms.lock().swap_remove(&peer);
                report(Inbound::Down { peer });
            }
            Action::Search { peer, search, candidates } => {
                if let Some(relays) = self.this.upgrade() {
                    self.spawner.spawn("relay search", relays.search(peer, search, candidates).boxed());
                }
            }
            Action::Use { relay, peer, is_used } => {
                if is_used {
                    tracing::info!(peer = %peer.short(), relay = %relay.short(), "relayed");
                }
                self.gossip_in(relay, &Envelope::Use { peer, is_used }, &[]);
            }
            Action::Dial { peer } => {
                // Any frame makes the transport dial. Every release ignores this one.
                if let Ok(frame) = Gossip::Swim(Bytes::new()).encode() {
                    self.direct.gossip(peer, frame);
                }
            }
        }
    }

    /// Sends gossip in an envelope to a linked peer.
    fn gossip_in(&self, to: PeerId, envelope: &Envelope, content: &[u8]) {
        match envelope.wrap(content) {
            Ok(frame) if frame.len() <= wire::GOSSIP_BYTES_MAX => self.direct.gossip(to, frame),
            Ok(_) | Err(_) => tracing::warn!(bytes = content.len(), "a gossip frame is too long for a relay"),
        }
    }

    fn own_info(&self) -> PeerInfo {
        let addresses = self.addresses();
        PeerInfo { id: self.local(), addresses, ..self.info.lock().clone() }
    }
}
