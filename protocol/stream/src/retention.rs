//! Old segments go.

use shoal_types::{Live, Segment};

/// Retention waits for a slow reader once more as long, and at least an hour. Then it goes on:
/// one broken view must not fill a source.
const READERS_WAIT_MS_MIN: u64 = 3_600_000;

/// Whether the oldest segment is past the retention, whatever its readers need.
pub fn has_expired(live: &Live, now_us: i64) -> bool {
    expired_until(live, u64::MAX, now_us).is_some()
}

/// The last append to drop, if the slowest reader has read up to `least_read`.
pub fn expired_until(live: &Live, least_read: u64, now_us: i64) -> Option<u64> {
    let retention_ms = live.definition.retention_ms?;
    let is_expired = |segment: &&Segment| {
        let age_ms = u64::try_from(now_us.saturating_sub(segment.end.at_us) / 1_000).unwrap_or(0);
        let wait_ms = if segment.end.append <= least_read { 0 } else { retention_ms.max(READERS_WAIT_MS_MIN) };
        age_ms >= retention_ms.saturating_add(wait_ms)
    };
    live.log.segments.iter().take_while(is_expired).last().map(|segment| segment.end.append)
}

/// Drops the segments that have no append after `until`. Returns whether there were any.
pub fn expire(live: &mut Live, until: u64) -> bool {
    let log = &mut live.log;
    let expired = log.segments.len() - log.after(until).len();
    let Some(last) = log.segments.drain(..expired).next_back() else { return false };
    log.start = last.end;
    true
}
