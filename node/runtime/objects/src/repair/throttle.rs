//! Repair gives way to clients.
//!
//! ```text
//!   no client waits   | chunk | chunk | chunk |      two at a time, one after the other
//!                     | chunk | chunk | chunk |
//!   a client waits    | chunk |· · · pause · · ·| chunk |· · · pause · · ·|
//! ```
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

/// The pause after a chunk, as a multiple of its transfer time: repair then uses so
/// little of the disk, the link and the cores that clients hardly notice.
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
        Ok(Self { repair, began: repair.ports.clock.now(), _turn: turn })
    }

    /// Waits for the pause after the transfer, then frees the slot.
    pub(crate) async fn rest(self) {
        let clock = &self.repair.ports.clock;
        let now = clock.now();
        let rest = rest(now.saturating_sub(self.began), self.repair.client_load.is_busy(now));
        if !rest.is_zero() {
            clock.sleep(rest).await;
        }
    }
}

/// The pause after a chunk that `took` so long.
fn rest(took: Duration, somebody_waits: bool) -> Duration {
    if somebody_waits { (took * REST_TIMES).min(REST_MAX) } else { Duration::ZERO }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repair_rests_for_others_only_and_never_for_long() {
        let took = Duration::from_millis(100);
        assert_eq!(rest(took, false), Duration::ZERO);
        assert_eq!(rest(took, true), took * REST_TIMES);
        assert_eq!(rest(took * 100, true), REST_MAX);
    }
}
