//! Deletes old versions when their bucket's time is over.
//!
//! The first acceptor of a name does it, while all members are reachable. It uses the
//! median of some members' wall clocks. More than half of them must answer: one clock
//! that is years ahead must not delete a history.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::layout::stability;
use shoal_types::{BucketName, PeerId, RegisterKind, RegisterPlace, RegisterSpan, Request, Response, Result};

use crate::metadata::Metadata;
use crate::metadata::versions::NoncurrentVersion;

/// Versions looked at in one step.
const PAGE: usize = 500;

/// Members whose clocks are asked.
const CLOCKS: usize = 9;

impl Metadata {
    /// Deletes expired versions for as long as the peer lives.
    pub async fn run_lifecycle(self: Arc<Self>) {
        loop {
            let layout = self.layouts.next_stable_round().await;
            let removed = self.expire_versions(&layout).await;
            stability::log(removed, "deleted expired versions", "not all versions could be checked for expiry");
        }
    }

    /// Looks at all versions here; returns how many were deleted. One that fails does
    /// not stop the others, and the last error is returned at the end.
    async fn expire_versions(&self, layout: &ClusterMap) -> Result<usize> {
        let (mut after, mut count, mut now_ms) = (None::<RegisterPlace>, 0, None);
        // Each bucket is asked for once: a bucket without a quorum takes long to fail.
        let (mut failed, mut untold) = (None, BTreeSet::<BucketName>::new());
        loop {
            let (store, from) = (self.ports.store.clone(), after.take());
            let span = RegisterSpan::all(RegisterKind::Version);
            let page = self.blocking(move || store.register_scan(&span, from.as_ref(), PAGE)).await?;
            let Some(last) = page.last().and_then(|entry| entry.key.place()) else {
                return failed.map_or(Ok(count), Err);
            };
            after = Some(last);
            let is_mine =
                |version: &NoncurrentVersion| layout.acceptors(version.name.as_str()).current.first() == Some(&self.me);
            for entry in page {
                let version = match NoncurrentVersion::of(entry.key, entry.value.as_ref()) {
                    Ok(version) => version.filter(is_mine),
                    Err(error) => {
                        failed = Some(error);
                        None
                    }
                };
                let Some(version) = version.filter(|version| !untold.contains(&version.name.bucket_name())) else {
                    continue;
                };
                let now_ms = match now_ms {
                    Some(now_ms) => now_ms,
                    None => *now_ms.insert(self.median_clock(layout).await?),
                };
                let bucket = version.name.bucket_name();
                let settings = match self.bucket_settings(&bucket).await {
                    Ok(settings) => settings,
                    Err(error) => {
                        failed = Some(error);
                        untold.insert(bucket);
                        continue;
                    }
                };
                let is_over =
                    |replaced_ms: u64| replaced_ms.saturating_add(settings.history_s.saturating_mul(1_000)) <= now_ms;
                if is_over(version.replaced_ms) {
                    match self.remove_version(&version, is_over).await {
                        Ok(went) => count += usize::from(went),
                        Err(error) => failed = Some(error),
                    }
                }
            }
        }
    }

    /// The median of some members' wall clocks, including this peer's.
    pub async fn median_clock(&self, layout: &ClusterMap) -> Result<u64> {
        let mut others: Vec<PeerId> = layout.everyone().into_iter().filter(|peer| *peer != self.me).collect();
        while others.len() >= CLOCKS {
            let one = (self.random() % others.len() as u64) as usize;
            others.swap_remove(one);
        }
        let asked = others.iter().map(|peer| self.call(*peer, Request::Examine { addresses: Vec::new() }));
        let mut clocks = vec![self.ports.clock.wall_ms()];
        for answer in join_all(asked).await {
            match answer {
                Ok(Response::Examined(examined)) => clocks.push(examined.wall_ms),
                Ok(_) => return Err(self.unexpected("what time it is")),
                Err(error) => tracing::debug!(%error, "a member's clock is unknown"),
            }
        }
        median(clocks, others.len() + 1).ok_or_else(|| self.not_ready("too few members say what time it is"))
    }
}

/// The lower median, if more than a half of those `asked` have answered.
fn median(mut clocks: Vec<u64>, asked: usize) -> Option<u64> {
    clocks.sort_unstable();
    let middle = clocks.len().checked_sub(1)? / 2;
    (clocks.len() * 2 > asked).then(|| clocks[middle])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_years_ahead_does_not_say_what_time_it_is() {
        assert_eq!(median(vec![u64::MAX, 10, 12], 3), Some(12));
        assert_eq!(median(vec![u64::MAX, 10], 3), Some(10));
        assert_eq!(median(vec![u64::MAX], 3), None);
        assert_eq!(median(vec![7], 1), Some(7));
        assert_eq!(median(vec![5, 6], 4), None, "no more than a half");
    }
}
