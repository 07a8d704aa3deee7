//! The watermark of a source with several partitions: that of the slowest one that is not idle.

use std::collections::BTreeMap;
use std::time::Duration;

use shoal_types::LiveDefinition;

/// A partition with nothing to read holds the watermark for so long, unless the source is idle sooner.
const PARTITION_IDLE: Duration = Duration::from_secs(10);

/// What one reader has seen of a broker's partitions. The next reader starts without it, and
/// holds the watermark until it knows as much.
#[derive(Debug, Clone)]
pub struct Partitions {
    /// `None` for a source without a watermark.
    delay_us: Option<i64>,
    idle: Duration,
    seen: BTreeMap<String, Partition>,
}

#[derive(Debug, Clone)]
struct Partition {
    latest_us: Option<i64>,
    is_active: bool,
    active_at: Duration,
}

impl Partition {
    fn holds(&self, idle: Duration, now: Duration) -> bool {
        self.is_active || now.saturating_sub(self.active_at) < idle
    }
}

impl Partitions {
    pub fn new(source: &LiveDefinition) -> Self {
        let idle = match source.idle_ms {
            0 => Duration::MAX,
            ms => Duration::from_millis(ms).min(PARTITION_IDLE),
        };
        Self { delay_us: source.watermark.as_ref().map(|rule| rule.delay_us), idle, seen: BTreeMap::new() }
    }

    /// Notes one fetch. A partition `is_active` if it has brought rows, or the broker has more.
    pub fn observe(&mut self, partition: &str, latest_us: Option<i64>, is_active: bool, now: Duration) {
        // After a pause of all, the first rows of a batch must not pass those on their way to other partitions.
        if is_active && !self.seen.values().any(|it| it.holds(self.idle, now)) {
            self.seen.values_mut().for_each(|it| it.active_at = now);
        }
        let new = Partition { latest_us, is_active, active_at: now };
        let seen = self.seen.entry(partition.to_owned()).or_insert(new);
        seen.latest_us = seen.latest_us.max(latest_us);
        seen.is_active = is_active;
        if is_active {
            seen.active_at = now;
        }
    }

    /// The value for [`Append::watermark_max_us`](crate::Append::watermark_max_us).
    pub fn watermark_max_us(&self, now: Duration) -> Option<i64> {
        let delay_us = self.delay_us.filter(|_| self.seen.len() > 1)?;
        let holding = self.seen.values().filter(|it| it.holds(self.idle, now));
        holding.map(|it| it.latest_us.map_or(i64::MIN, |latest| latest.saturating_sub(delay_us))).min()
    }
}

#[cfg(test)]
mod tests {
    use shoal_types::{LiveKind, WatermarkRule};

    use super::*;

    #[test]
    fn the_slowest_partition_holds_the_watermark_until_it_has_been_empty_for_long() {
        let watermark = Some(WatermarkRule { column: "at".into(), delay_us: 5 });
        let mut partitions =
            Partitions::new(&LiveDefinition { watermark, ..LiveDefinition::new(LiveKind::Source, "") });
        let mut fetch = |second: u64, slow_us: Option<i64>, is_behind: bool| {
            let now = Duration::from_secs(second);
            partitions.observe("fast", Some(900), true, now);
            partitions.observe("slow", slow_us, is_behind, now);
            partitions.watermark_max_us(now)
        };
        assert_eq!(fetch(0, None, true), Some(i64::MIN));
        assert_eq!(fetch(1, Some(100), true), Some(95));
        assert_eq!(fetch(500, None, true), Some(95));
        assert_eq!(fetch(509, None, false), Some(95));
        assert_eq!(fetch(510, None, false), Some(895));
        assert_eq!(fetch(511, Some(300), true), Some(295));

        let at = Duration::from_secs;
        partitions.observe("fast", None, false, at(512));
        partitions.observe("slow", None, false, at(512));
        partitions.observe("fast", Some(2_000), true, at(600));
        assert_eq!(partitions.watermark_max_us(at(609)), Some(295), "a pause of all makes none idle");
        assert_eq!(partitions.watermark_max_us(at(610)), Some(1_995));
    }
}
