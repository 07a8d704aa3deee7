//! Reduces contention between peers that write the same register.
//!
//! Concurrent proposals reject each other, and the last winner tends to win again. A
//! rejected peer therefore asks the first reachable acceptor for a slot before it
//! retries, and does so from the start while it meets others there. Conditional writes
//! never wait: by the time of their slot the condition would be outdated.
//!
//! Slots only improve fairness and are bounded in time; safety rests on ballots.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{Either, select};
use parking_lot::Mutex;
use shoal_messages::{FlowHeader, RegisterSlot};
use shoal_ports::{Flow, FlowReader, FlowWriter};
use shoal_types::{Error, PeerId, RegisterKey, Result, wire};
use tokio::sync::Mutex as AsyncMutex;

use crate::common::rpc::send_error;
use crate::consensus::Consensus;

/// The longest a peer may hold its slot.
pub(super) const SLOT_TIME: Duration = Duration::from_secs(1);

/// How often the queue's owner confirms to waiting peers that it is there.
const CONFIRM_EVERY: Duration = Duration::from_millis(500);

/// An owner that is silent for longer has lost the queue.
const CONFIRM_WITHIN: Duration = Duration::from_secs(1);

/// For how long a silent owner is not asked again.
const SKIPPED_FOR: Duration = Duration::from_secs(5);

/// How long a register counts as contended after another writer was seen.
const CONTENDED_FOR: Duration = Duration::from_secs(2);

/// Contended registers that are remembered.
const REMEMBERED_MAX: usize = 4_096;

/// Slots and waiting peers that this peer serves, in total and for each peer; and slots
/// that it requests at once. Each is a flow.
const PLACES_MAX: usize = 512;
const PLACES_OF_ONE_MAX: usize = 32;
const REQUESTS_MAX: usize = 32;

/// The queues that this peer serves, and what it knows of contended registers.
#[derive(Default)]
pub(crate) struct ContentionManager(Mutex<ContentionState>);

#[derive(Default)]
struct ContentionState {
    queues: BTreeMap<RegisterKey, Queue>,
    /// The places of each peer in them.
    places: BTreeMap<PeerId, usize>,
    /// Until when a register counts as contended, by the monotonic clock.
    contended: BTreeMap<RegisterKey, Duration>,
    /// Owners that were silent, and until when they are not asked.
    silent: BTreeMap<PeerId, Duration>,
    /// Slots being requested from others.
    requests: usize,
}

#[derive(Default)]
struct Queue {
    places: usize,
    /// Held by the peer whose slot it is; first come, first served.
    slot: Arc<AsyncMutex<()>>,
}

/// A slot. It ends when this is dropped, or after [`SLOT_TIME`].
pub struct Slot(#[expect(dead_code, reason = "it is held")] HeldSlot);

#[expect(dead_code, reason = "they are held")]
enum HeldSlot {
    Here(oneshot::Sender<()>),
    /// Another peer owns the queue: it sees the flow end.
    There(Box<dyn FlowWriter>, Box<dyn FlowReader>, SlotRequest),
}

/// A place in a queue here. The last one to leave removes the queue.
struct QueuePlace {
    consensus: Arc<Consensus>,
    key: RegisterKey,
    of: PeerId,
    slot: Arc<AsyncMutex<()>>,
}

impl QueuePlace {
    fn new(consensus: &Arc<Consensus>, key: &RegisterKey, of: PeerId) -> Result<Self> {
        let mut state = consensus.contention.0.lock();
        let (all, of_one) = (state.places.values().sum::<usize>(), state.places.get(&of).copied().unwrap_or_default());
        if all >= PLACES_MAX || of_one >= PLACES_OF_ONE_MAX {
            return Err(Error::Busy { peer: consensus.me, retry_after_ms: 100 });
        }
        *state.places.entry(of).or_default() += 1;
        let queue = state.queues.entry(key.clone()).or_default();
        queue.places += 1;
        Ok(Self { consensus: consensus.clone(), key: key.clone(), of, slot: queue.slot.clone() })
    }
}

impl Drop for QueuePlace {
    fn drop(&mut self) {
        let state = &mut *self.consensus.contention.0.lock();
        if let Some(queue) = state.queues.get_mut(&self.key) {
            queue.places -= 1;
            if queue.places == 0 {
                state.queues.remove(&self.key);
            }
        }
        if let Some(places) = state.places.get_mut(&self.of) {
            *places -= 1;
            if *places == 0 {
                state.places.remove(&self.of);
            }
        }
    }
}

/// One of [`REQUESTS_MAX`].
struct SlotRequest(Arc<Consensus>);

impl SlotRequest {
    fn new(consensus: &Arc<Consensus>) -> Option<Self> {
        let mut state = consensus.contention.0.lock();
        let has_room = state.requests < REQUESTS_MAX;
        state.requests += usize::from(has_room);
        has_room.then(|| Self(consensus.clone()))
    }
}

impl Drop for SlotRequest {
    fn drop(&mut self) {
        self.0.contention.0.lock().requests -= 1;
    }
}

impl Consensus {
    /// Notes that other peers write a register now.
    pub fn note_contended(&self, key: &RegisterKey) {
        let (mut state, now) = (self.contention.0.lock(), self.ports.clock.now());
        if !state.contended.contains_key(key) && state.contended.len() >= REMEMBERED_MAX {
            state.contended.retain(|_, until| now < *until);
            if state.contended.len() >= REMEMBERED_MAX {
                return;
            }
        }
        state.contended.insert(key.clone(), now + CONTENDED_FOR);
    }

    fn is_contended(&self, key: &RegisterKey) -> bool {
        self.contention.0.lock().contended.get(key).is_some_and(|until| self.ports.clock.now() < *until)
    }

    /// A slot, if the register was contended lately. `None` if it was not, or if none
    /// is granted within a quarter of an operation's time limit.
    pub async fn slot_if_contended(self: &Arc<Self>, key: &RegisterKey) -> Option<Slot> {
        if self.is_contended(key) { self.wait_for_slot(key).await } else { None }
    }

    /// A slot for a proposal that was rejected.
    pub(super) async fn slot_after_conflict(self: &Arc<Self>, key: &RegisterKey) -> Option<Slot> {
        self.note_contended(key);
        self.wait_for_slot(key).await
    }

    async fn wait_for_slot(self: &Arc<Self>, key: &RegisterKey) -> Option<Slot> {
        let slot = self.timeout("a slot", self.operation_limit() / 4, self.request_slot(key)).await;
        slot.inspect_err(|error| {
            tracing::debug!(%error, %key, "no slot for a contended register");
            // The next operation need not wait in vain, too.
            self.contention.0.lock().contended.remove(key);
        })
        .ok()
    }

    /// Requests a slot from the first acceptor that answers.
    async fn request_slot(self: &Arc<Self>, key: &RegisterKey) -> Result<Slot> {
        loop {
            let owner = self.queue_owner(key)?;
            let taken = if owner == self.me { self.local_slot(key).await } else { self.remote_slot(owner, key).await };
            match taken {
                Err(error) if self.is_silent(owner) => {
                    tracing::debug!(%error, %key, "the queue's owner is silent, asking the next one")
                }
                taken => return taken,
            }
        }
    }

    async fn local_slot(self: &Arc<Self>, key: &RegisterKey) -> Result<Slot> {
        let place = QueuePlace::new(self, key, self.me)?;
        let slot = match place.slot.clone().try_lock_owned() {
            Ok(slot) => slot,
            Err(_) => {
                self.note_contended(key);
                place.slot.clone().lock_owned().await
            }
        };
        let (ends, ended) = oneshot::channel();
        let consensus = self.clone();
        self.spawn("a slot", async move {
            let _held = (slot, place);
            let _ = consensus.timeout("a slot", SLOT_TIME, async { Ok(ended.await) }).await;
        });
        Ok(Slot(HeldSlot::Here(ends)))
    }

    async fn remote_slot(self: &Arc<Self>, owner: PeerId, key: &RegisterKey) -> Result<Slot> {
        let busy = || Error::Busy { peer: self.me, retry_after_ms: 100 };
        let request = SlotRequest::new(self).ok_or_else(busy)?;
        let granted = async {
            let header = FlowHeader::RegisterSlot { key: key.clone() }.encode()?;
            let flow = self.timeout("a place in a queue", CONFIRM_WITHIN, self.ports.transport.open(owner, header));
            let Flow { writer, mut reader } = flow.await?;
            while self.timeout("a slot", CONFIRM_WITHIN, self.receive_slot(&mut reader)).await? == RegisterSlot::Waits {
                self.note_contended(key);
            }
            Ok((writer, reader))
        };
        let granted = granted.await;
        if let Err(Error::Timeout { .. } | Error::Unreachable { .. }) = granted {
            let (mut state, now) = (self.contention.0.lock(), self.ports.clock.now());
            state.silent.retain(|_, until| now < *until);
            state.silent.insert(owner, now + SKIPPED_FOR);
        }
        let (writer, reader) = granted?;
        Ok(Slot(HeldSlot::There(writer, reader, request)))
    }

    async fn receive_slot(&self, reader: &mut Box<dyn FlowReader>) -> Result<RegisterSlot> {
        let frame = reader.next().await?.ok_or_else(|| self.unexpected("a slot"))?;
        wire::named::decode::<Result<RegisterSlot>>(&frame)?
    }

    fn is_silent(&self, peer: PeerId) -> bool {
        self.contention.0.lock().silent.get(&peer).is_some_and(|until| self.ports.clock.now() < *until)
    }

    /// The peer that owns the queue of a register. All peers that see the same members
    /// agree on it.
    fn queue_owner(&self, key: &RegisterKey) -> Result<PeerId> {
        let placed_by = key.placed_by().ok_or_else(|| Error::bug("a layout has no queue"))?;
        let acceptors = self.require_layout()?.acceptors(placed_by).current;
        let live = acceptors.into_iter().find(|peer| self.is_live(*peer) && !self.is_silent(*peer));
        live.ok_or_else(|| Error::NoQuorum { what: format!("'{key}'"), answered: 0, needed: 1 })
    }

    /// Grants a slot to a peer, and waits until it ends.
    pub async fn serve_slot(self: &Arc<Self>, from: PeerId, key: RegisterKey, flow: Flow) -> Result<()> {
        let Flow { mut writer, mut reader } = flow;
        let no_queue = || Error::BadFrame { what: format!("a slot at {key}") };
        let place = match key.placed_by().ok_or_else(no_queue).and_then(|_| QueuePlace::new(self, &key, from)) {
            Ok(place) => place,
            Err(error) => return send_error(writer, error).await,
        };
        let mut ended = reader.next();
        let _slot = match place.slot.clone().try_lock_owned() {
            Ok(slot) => slot,
            Err(_) => {
                let mut slot = std::pin::pin!(place.slot.clone().lock_owned());
                loop {
                    self.timeout("a report to a waiting peer", CONFIRM_EVERY, report(&mut writer, RegisterSlot::Waits))
                        .await?;
                    let next = select(&mut slot, self.ports.clock.sleep(CONFIRM_EVERY));
                    match select(next, ended).await {
                        Either::Left((Either::Left((slot, _)), waiting)) => {
                            ended = waiting;
                            break slot;
                        }
                        Either::Left((Either::Right(_), waiting)) => ended = waiting,
                        // A peer that gives up leaves the queue.
                        Either::Right(_) => return Ok(()),
                    }
                }
            }
        };
        let all_of_it = async {
            report(&mut writer, RegisterSlot::Begins).await?;
            ended.await
        };
        // It may also end because the peer is gone or too slow.
        let _ = self.timeout("a slot", SLOT_TIME, all_of_it).await;
        Ok(())
    }
}

async fn report(writer: &mut Box<dyn FlowWriter>, state: RegisterSlot) -> Result<()> {
    writer.send(wire::named::encode(&Ok::<_, Error>(state))?).await
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Network, info, ports};

    use super::*;
    use crate::common::config::PeerConfig;
    use crate::common::node::Node;

    #[tokio::test]
    async fn a_queue_goes_with_the_last_peer_in_it_and_no_peer_takes_all_places() {
        let config = PeerConfig::new(info(7));
        let network = Arc::new(Network::new(config.info.id, tokio::sync::mpsc::channel(1).0));
        let consensus = Arc::new(Consensus::new(&Arc::new(Node::new(config, ports(network)))));
        let (key, other) = (RegisterKey::Object("b/k".parse().unwrap()), PeerId::from_bytes([1; 32]));
        let queues = || {
            let state = consensus.contention.0.lock();
            (state.queues.len(), state.places.len())
        };
        let first = QueuePlace::new(&consensus, &key, consensus.me).unwrap();
        let slot = first.slot.clone().try_lock_owned().unwrap();
        let second = QueuePlace::new(&consensus, &key, other).unwrap();
        assert!(second.slot.clone().try_lock_owned().is_err(), "it is the first one's slot");
        assert_eq!(queues(), (1, 2));
        drop((slot, first));
        assert!(second.slot.clone().try_lock_owned().is_ok());
        let all: Vec<QueuePlace> =
            (1..PLACES_OF_ONE_MAX).map(|_| QueuePlace::new(&consensus, &key, other).unwrap()).collect();
        assert!(
            matches!(QueuePlace::new(&consensus, &key, other), Err(Error::Busy { .. })),
            "one peer cannot take all places"
        );
        drop((second, all));
        assert_eq!(queues(), (0, 0));
    }
}
