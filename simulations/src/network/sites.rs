//! The lines between sites. Each site has one to the main site, which all of its hosts share.

use std::time::Duration;

use crate::report::SiteTraffic;
use crate::scenario::Site;

/// A longer packet waits for all before it. A shorter one passes between their segments, and waits for the queue only.
const SMALL_BYTES_MAX: u64 = 64 << 10;

#[derive(Default)]
pub(crate) struct SiteLines(Vec<SiteLine>);

struct SiteLine {
    site: Site,
    outward: Lane,
    inward: Lane,
}

/// One direction of a line.
#[derive(Default)]
struct Lane {
    free_at: Duration,
    bytes: u64,
}

impl Lane {
    /// Carries a packet that is sent `now`. Returns how long that takes, without the latency.
    fn carry(&mut self, site: &Site, bytes: u64, now: Duration) -> Duration {
        let takes = Duration::from_secs_f64(bytes as f64 / site.bandwidth.0 as f64);
        let backlog = self.free_at.saturating_sub(now);
        self.free_at = now + backlog + takes;
        self.bytes += bytes;
        takes + if bytes > SMALL_BYTES_MAX { backlog } else { backlog.min(site.queue.0) }
    }
}

impl SiteLines {
    pub(crate) fn new(sites: &[Site]) -> Self {
        let line = |site: &Site| SiteLine { site: site.clone(), outward: Lane::default(), inward: Lane::default() };
        Self(sites.iter().map(line).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Carries a packet between two zones. Returns how long that takes; `None` within one site.
    pub(super) fn cross(&mut self, from: &String, to: &String, bytes: u64, now: Duration) -> Option<Duration> {
        let (mut latency, mut slowest) = (Duration::ZERO, None);
        for SiteLine { site, outward, inward } in &mut self.0 {
            let lane = match (site.zones.contains(from), site.zones.contains(to)) {
                (true, false) => outward,
                (false, true) => inward,
                (true, true) | (false, false) => continue,
            };
            latency += site.latency.0;
            slowest = slowest.max(Some(lane.carry(site, bytes, now)));
        }
        Some(latency + slowest?)
    }

    /// What each line has carried since the last call.
    pub(crate) fn take_traffic(&mut self) -> Vec<SiteTraffic> {
        let take = |line: &mut SiteLine| SiteTraffic {
            zones: line.site.zones.clone(),
            sent_bytes: std::mem::take(&mut line.outward.bytes),
            received_bytes: std::mem::take(&mut line.inward.bytes),
        };
        self.0.iter_mut().map(take).collect()
    }
}
