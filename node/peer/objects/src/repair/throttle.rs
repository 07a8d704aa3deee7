//! Repair gives way to clients.
//!
//! ```text
//!   no client waits   | chunk | chunk | chunk |      two at a time, one after the other
//!                     | chunk | chunk | chunk |
//!   a client waits    | chunk |· · · pause · · ·| chunk |· · · pause · · ·|
//! ```
//!
//! The pause follows from how long clients have waited during the transfer, or from the rate that an operator has set.
//!
//! Both sides do so, each by its own load: the sender, and the receiver, which admits
//! the next chunk only after the pause. The bytes are sent when the receiver is ready,
//! so that the line is free until then.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use shoal_types::{Error, Result};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::repair::Repair;

/// The pause after a chunk, as a multiple of its transfer time, if clients waited during all of that time. Repair then
/// uses so little of the disk, the link and the cores that they hardly notice. Beside light clients it is 1.
const REST_TIMES: u32 = 4;

/// The longest pause, after a chunk over a slow link or to a slow peer.
const REST_MAX: Duration = Duration::from_secs(2);

/// Chunks that are sent at once, and as many that are received. Client puts have slots
/// of their own (`Bounds::inbound_chunks`).
const AT_ONCE: u32 = 2;

/// How long a receiver keeps a sender waiting for a slot before it reports that it is
/// busy. One chunk is always admitted, so repair never stops.
const TURN_WAIT_MAX: Duration = Duration::from_secs(10);

/// When the sender should try again.
const RETRY_AFTER_MS: u64 = 2_000;

/// Slots for chunks that repair moves: two at once, and one while a client waits for
/// this peer.
pub(crate) struct RecoveryThrottle {
    bringing: Semaphore,
    taking: Semaphore,
}

impl Default for RecoveryThrottle {
    fn default() -> Self {
        let turns = || Semaphore::new(AT_ONCE as usize);
        Self { bringing: turns(), taking: turns() }
    }
}

/// A slot for moving one chunk.
pub(crate) struct RecoveryPermit<'a> {
    repair: &'a Arc<Repair>,
    began: Duration,
    /// How long clients had waited in total when the transfer began.
    occupied_before: Duration,
    _turn: SemaphorePermit<'a>,
}

impl<'a> RecoveryPermit<'a> {
    /// A slot to send a chunk to another peer.
    pub(crate) async fn bring(repair: &'a Arc<Repair>) -> Result<Self> {
        Self::begin(repair, &repair.throttle.bringing).await
    }

    /// A slot to receive a chunk from another peer.
    ///
    /// # Errors
    /// [`Error::Busy`] if all slots were taken for long.
    pub(crate) async fn take(repair: &'a Arc<Repair>) -> Result<Self> {
        let begun = std::pin::pin!(Self::begin(repair, &repair.throttle.taking));
        match select(begun, repair.ports.clock.sleep(TURN_WAIT_MAX)).await {
            Either::Left((begun, _)) => begun,
            Either::Right(_) => Err(Error::Busy { peer: repair.me, retry_after_ms: RETRY_AFTER_MS }),
        }
    }

    async fn begin(repair: &'a Arc<Repair>, turns: &'a Semaphore) -> Result<Self> {
        let is_busy = || repair.client_load.is_busy(repair.ports.clock.now());
        let turn = loop {
            let is_alone = is_busy();
            let turn = turns.acquire_many(if is_alone { AT_ONCE } else { 1 }).await;
            let turn = turn.map_err(|_| repair.not_ready("it is stopping"))?;
            // A client may have come meanwhile.
            if is_alone || !is_busy() {
                break turn;
            }
        };
        let began = repair.ports.clock.now();
        Ok(Self { repair, began, occupied_before: repair.client_load.occupied_time(began), _turn: turn })
    }

    /// Waits for the pause after the transfer of so many bytes, then frees the slot.
    pub(crate) async fn rest(self, bytes: u64) {
        let (repair, now) = (self.repair, self.repair.ports.clock.now());
        let rate = repair.layout().and_then(|layout| repair.settings_of(layout.mesh).peer_repair_rate());
        let budget = match rate {
            _ if !repair.client_load.is_busy(now) => Budget::Unlimited,
            Some(bytes_per_second) => Budget::Rate { bytes, bytes_per_second },
            None => Budget::Load { waited: repair.client_load.occupied_time(now).saturating_sub(self.occupied_before) },
        };
        let rest = rest(now.saturating_sub(self.began), budget);
        if !rest.is_zero() {
            repair.ports.clock.sleep(rest).await;
        }
    }
}

/// What limits the transfer of a chunk.
enum Budget {
    /// No client uses this peer.
    Unlimited,
    Rate {
        bytes: u64,
        bytes_per_second: u64,
    },
    /// Clients have waited for so long during the transfer.
    Load {
        waited: Duration,
    },
}

/// The pause after a chunk that `took` so long.
fn rest(took: Duration, budget: Budget) -> Duration {
    match budget {
        Budget::Unlimited => Duration::ZERO,
        Budget::Rate { bytes, bytes_per_second } => {
            Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64).saturating_sub(took)
        }
        Budget::Load { waited } => (took + waited * (REST_TIMES - 1)).min(REST_MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_rests_for_others_only_and_never_for_long() {
        let took = Duration::from_millis(100);
        assert_eq!(rest(took, Budget::Unlimited), Duration::ZERO);
        assert_eq!(rest(took, Budget::Load { waited: took }), took * REST_TIMES);
        assert_eq!(rest(took * 100, Budget::Load { waited: took * 100 }), REST_MAX);
    }

    #[test]
    fn repair_has_half_of_the_time_beside_light_clients() {
        let took = Duration::from_millis(100);
        assert_eq!(rest(took, Budget::Load { waited: Duration::ZERO }), took);
        assert_eq!(rest(took, Budget::Load { waited: took / 10 }), Duration::from_millis(130));
    }

    #[test]
    fn a_rate_leaves_the_rest_of_a_chunks_time() {
        let budget = || Budget::Rate { bytes: 8 << 20, bytes_per_second: 16 << 20 };
        assert_eq!(rest(Duration::from_millis(100), budget()), Duration::from_millis(400));
        assert_eq!(rest(Duration::from_secs(1), budget()), Duration::ZERO);
    }
}
