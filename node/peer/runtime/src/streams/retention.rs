//! Drops the segments that are past a log's retention, once its readers have them.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::{Live, LiveRef, ObjectName, Result, ViewMode};

use crate::streams::Streams;
use crate::streams::hints::POLL;

/// What a keeper remembers from one look at the retention to the next.
#[derive(Default)]
pub(super) struct Retention {
    looked_at: Option<Duration>,
    /// Readers that are listed and do not exist, and since when. One may be about to be created.
    absent: BTreeMap<LiveRef, Duration>,
    aged: AgedAppends,
}

/// Tells by the monotonic clock which appends are old. Retention passes a reader only on those, so that a wall
/// clock that jumps ahead cannot take rows from a reader that keeps up.
#[derive(Default)]
struct AgedAppends {
    /// The last append that was seen at least [`Self::AGE`] ago.
    until: u64,
    /// The next value of `until`, and when it was seen.
    next: Option<(u64, Duration)>,
}

impl AgedAppends {
    /// An append counts as old after at most twice this: the hour that retention waits for a reader anyway.
    const AGE: Duration = Duration::from_secs(30 * 60);

    fn observe(&mut self, last_append: u64, now: Duration) {
        let (append, seen_at) = *self.next.get_or_insert((last_append, now));
        if now >= seen_at + Self::AGE {
            *self = Self { until: append, next: Some((last_append, now)) };
        }
    }
}

impl Retention {
    /// Drops what had expired `delay` ago.
    pub(super) async fn apply(
        &mut self,
        streams: &Streams,
        name: &ObjectName,
        live: &Live,
        delay: Duration,
    ) -> Result<()> {
        let now = streams.ports.clock.now();
        self.aged.observe(live.log.end.append, now);
        let expiry_us = i64::try_from(streams.time.expiry_ms()).unwrap_or(i64::MAX).saturating_mul(1_000);
        let now_us = expiry_us.saturating_sub(delay.as_micros() as i64);
        if !shoal_stream::has_expired(live, now_us) || self.looked_at.is_some_and(|at| now < at + POLL) {
            return Ok(());
        }
        self.looked_at = Some(now);
        let (mut least_read, mut absent, mut gone) = (u64::MAX, BTreeMap::new(), Vec::new());
        for reader in &live.readers {
            match streams.read(&reader.name).await?.filter(|found| found.id == reader.id) {
                Some(found) if found.definition.mode == Some(ViewMode::Recomputed) => {}
                Some(found) => {
                    let marks = found.definition.inputs.iter().zip(&found.read);
                    let ours = marks.filter(|(input, _)| input.name == *name && input.id == live.id);
                    least_read = ours.fold(least_read, |least, (_, mark)| least.min(mark.append));
                }
                None => {
                    let since = self.absent.get(reader).copied().unwrap_or(now);
                    absent.insert(reader.clone(), since);
                    match now >= since + streams.config.timing.name * 12 {
                        true => gone.push(reader),
                        false => least_read = 0,
                    }
                }
            }
        }
        self.absent = absent;
        let Some(until) = shoal_stream::expired_until(live, least_read, now_us) else { return Ok(()) };
        let until = until.min(least_read.max(self.aged.until));
        let expired = streams.update(name, live.id, &[], |found| {
            // A reader that has come meanwhile starts at the oldest segment.
            let are_known = found.readers == live.readers;
            found.readers.retain(|reader| !gone.contains(&reader));
            Ok(are_known && shoal_stream::expire(found, until))
        });
        expired.await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_is_old_after_half_an_hour_at_the_earliest_and_an_hour_at_the_latest() {
        let mut aged = AgedAppends::default();
        // An append a minute, to a log that had 1,000 when the keeper began.
        for minute in 0..200 {
            let last = 1_000 + minute;
            aged.observe(last, Duration::from_secs(60 * minute));
            let expected = if minute < 30 { 0..=0 } else { last - 60..=last - 30 };
            assert!(expected.contains(&aged.until), "minute {minute}: {}", aged.until);
        }
    }
}
