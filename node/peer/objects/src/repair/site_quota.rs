//! Holds all repair between sites to the mesh's rate.
//!
//! Senders ask the token bucket of the oldest live member. It stores nothing, so any member can take over.

use std::time::Duration;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_messages::{Request, Response};

use crate::repair::Repair;

/// The unused time that the bucket saves up. It makes up for the round trips of the senders.
const BURST: Duration = Duration::from_secs(1);

/// A sender asks again after so long at most: the rate or the members may have changed.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A token bucket that may go into debt by one chunk, so that a chunk of any length passes.
#[derive(Default)]
pub(super) struct TokenBucket {
    bytes: f64,
    filled_at: Duration,
}

impl TokenBucket {
    /// Takes `bytes` and returns 0, or returns the milliseconds until the debt is paid.
    fn take(&mut self, bytes: u32, bytes_per_second: u64, now: Duration) -> u32 {
        let (rate, passed) = (bytes_per_second as f64, now.saturating_sub(self.filled_at));
        self.bytes = (self.bytes + rate * passed.as_secs_f64()).min(rate * BURST.as_secs_f64());
        self.filled_at = now;
        if self.bytes < 0.0 {
            return (-self.bytes / rate * 1e3).ceil() as u32;
        }
        self.bytes -= f64::from(bytes);
        0
    }
}

impl Repair {
    /// Answers [`Request::RepairQuota`]: 0, or the milliseconds after which to ask again.
    pub fn grant_quota(&self, bytes: u32) -> u32 {
        self.site_rate().map_or(0, |rate| self.site_quota.lock().take(bytes, rate, self.ports.clock.now()))
    }

    /// The mesh's limit, in bytes per second.
    pub(super) fn site_rate(&self) -> Option<u64> {
        self.settings_of(self.layout()?.mesh).site_repair_rate()
    }

    /// Asks to send so many bytes to another site. Returns `None` if granted, or else when to ask again.
    pub(super) async fn request_quota(&self, layout: &ClusterMap, bytes: u64) -> Option<Duration> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        // A newcomer may not have learned the rate yet.
        let live = layout.members.iter().filter(|member| self.is_live(member.id));
        let oldest = live.min_by_key(|member| member.since).map_or(self.me, |member| member.id);
        let pause_ms = match self.call(oldest, Request::RepairQuota { bytes }).await {
            Ok(Response::RetryAfter(ms)) => ms,
            // Repair must not depend on one member: this peer then keeps to the rate by itself.
            Ok(_) | Err(_) => self.grant_quota(bytes),
        };
        (pause_ms > 0).then(|| Duration::from_millis(pause_ms.into()).min(PAUSE_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_chunk_passes_and_is_paid_for_at_the_rate_that_holds_then() {
        let (mut bucket, at) = (TokenBucket::default(), Duration::from_secs);
        assert_eq!(bucket.take(11_000, 1_000, at(3_600)), 0);
        assert_eq!(bucket.take(1, 1_000, at(3_602)), 8_000, "an idle hour saves up one second");
        assert_eq!(bucket.take(1, 8_000, at(3_603)), 0);
    }
}
