//! Finds out whether a store honours conditional puts. One that ignores them loses commits without an error.

use bytes::Bytes;
use shoal_types::{Error, Result, shown_url};

use super::{KEPT_MAX, Stores};
use crate::location::{Location, Service};

/// Returns a new hidden name in the folder of `url`.
pub(crate) fn probe_beside(url: &str) -> String {
    let folder = url.rsplit_once('/').map_or(url, |(folder, _)| folder);
    format!("{folder}/.shoal-probe-{:016x}", rand::random::<u64>())
}

impl Stores {
    /// Puts `probe` twice if it is absent, and removes it. A bucket that refuses the second put is not tried again.
    pub(crate) async fn check_create(&self, probe: &Location) -> Result<()> {
        let target = self.target(probe).await?;
        let checked = || self.checked.lock();
        if probe.service == Service::Hdfs || checked().contains(&target) {
            return Ok(());
        }
        let put = || self.create(probe, Bytes::from_static(b"probe"));
        put().await?;
        let is_replaced = put().await;
        // It is hidden, so it may stay where the credentials delete nothing.
        let _ = self.delete(probe).await;
        if is_replaced? {
            return Err(Error::invalid(
                format!(
                    "the store of '{}' ignores If-None-Match, so one commit could replace another; nothing was changed",
                    shown_url(&probe.base)
                ),
                "keep the table in the mesh or in a store with conditional puts; COPY … TO writes plain files here",
            ));
        }
        let mut checked = checked();
        if checked.len() >= KEPT_MAX {
            checked.clear();
        }
        checked.insert(target);
        Ok(())
    }
}
