//! Lets a far proposer finish its round before an acceptor promises another one.
//!
//! Near writers would otherwise overtake it between its two phases, every time. This only delays messages, so
//! safety does not depend on it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures::future::select;
use shoal_types::{LayoutId, PeerId, RegisterKey, RegisterOp, RegisterReply, Result};

use crate::common::watch::Watch;
use crate::consensus::Consensus;

/// A register is reserved for so many of its writer's shortest round trips: a full line makes them longer.
const RESERVED_ROUND_TRIPS: u32 = 4;
const RESERVED_MAX: Duration = Duration::from_secs(1);

/// Near rounds that have begun get one in so many parts of the far writer's round trip to end.
const HEAD_START_PARTS: u32 = 10;

/// Registers that are reserved at once.
const RESERVATIONS_MAX: usize = 1_024;

/// The reserved registers, each with its writer and the end of its reservation.
pub(crate) struct Reservations(Watch<BTreeMap<RegisterKey, (PeerId, Duration)>>);

impl Default for Reservations {
    fn default() -> Self {
        Self(Watch::new(BTreeMap::new()))
    }
}

impl Consensus {
    /// Like [`Consensus::accept`], in turn with far writers.
    pub async fn accept_from(
        &self,
        from: PeerId,
        layout: LayoutId,
        key: RegisterKey,
        op: RegisterOp,
    ) -> Result<RegisterReply> {
        if matches!(op, RegisterOp::Prepare { .. }) {
            self.await_turn(from, &key).await;
        }
        let reserved = (matches!(op, RegisterOp::Accept { .. }) && self.is_far(from)).then(|| key.clone());
        let reply = self.accept(layout, key, op).await;
        if let Some(key) = reserved {
            self.end_reservation(from, &key);
        }
        reply
    }

    /// Waits for another writer's reservation, for half the time limit of a call at most. Then a far writer gets one.
    async fn await_turn(&self, from: PeerId, key: &RegisterKey) {
        let (reservations, clock) = (&self.reservations.0, &self.ports.clock);
        let deadline = clock.now() + self.config.timing.call / 2;
        loop {
            let (seen, now) = (reservations.version(), clock.now());
            let other = reservations.look(|all| all.get(key).copied()).filter(|(writer, _)| *writer != from);
            let Some(until) = other.map(|(_, until)| until.min(deadline)).filter(|until| now < *until) else { break };
            self.note_contended(key);
            select(pin!(reservations.after(seen)), clock.sleep(until - now)).await;
        }
        let Some(round_trip) = self.far_round_trip(from) else { return };
        let now = clock.now();
        reservations.change(|all| {
            all.retain(|_, (_, until)| now < *until);
            if all.len() < RESERVATIONS_MAX {
                all.insert(key.clone(), (from, now + (round_trip * RESERVED_ROUND_TRIPS).min(RESERVED_MAX)));
            }
            // Nobody waits for a reservation to begin.
            false
        });
        clock.sleep(round_trip / HEAD_START_PARTS).await;
    }

    /// Ends a writer's reservation, once its value is accepted or refused.
    fn end_reservation(&self, from: PeerId, key: &RegisterKey) {
        self.reservations
            .0
            .change(|all| all.get(key).is_some_and(|(writer, _)| *writer == from) && all.remove(key).is_some());
    }
}
