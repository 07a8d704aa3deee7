//! Deletes old versions when their bucket's time is over.
//!
//! The first acceptor of a name does it. It uses the mesh time.

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::layout::stability;
use shoal_types::{BucketName, RegisterKind, RegisterPlace, RegisterSpan, Result};

use crate::metadata::Metadata;
use crate::metadata::versions::NoncurrentVersion;

/// Versions looked at in one step.
const PAGE: usize = 500;

impl Metadata {
    /// Deletes expired versions for as long as the peer lives.
    pub async fn run_lifecycle(self: Arc<Self>) {
        loop {
            let layout = self.layouts.next_round().await;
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
                    None => *now_ms.insert(self.checked_expiry_ms().await?),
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
}
