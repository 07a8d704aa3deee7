//! Tells apart plans with the same steps that were made under other settings, such as another time zone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use shoal_spark_plan::{Query, Settings, ViewSettings};
use shoal_types::{Result, wire};

use super::Fingerprint;

/// The settings under which a plan was cached, and when.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CacheOrigin {
    settings: ViewSettings,
    /// Clients number their DataFrames as they make them.
    newest_frame: i64,
}

/// Those of a session's caches.
#[derive(Default)]
pub(crate) struct CacheOrigins(pub(super) BTreeMap<Fingerprint, CacheOrigin>);

impl CacheOrigin {
    pub(super) fn of(query: &Query) -> Self {
        let newest_frame = query.plan.client_ids.iter().copied().max().unwrap_or(i64::MAX);
        Self { settings: ViewSettings::of(&query.settings), newest_frame }
    }
}

impl CacheOrigins {
    /// Returns the fingerprint of `steps` in a DataFrame. The one that was cached keeps its cache under any settings.
    pub(super) fn key(&self, steps: Fingerprint, frame: Option<i64>, settings: &Settings) -> Result<Fingerprint> {
        let settings = ViewSettings::of(settings);
        let own: Fingerprint = blake3::keyed_hash(&steps, &wire::encode(&settings)?).into();
        let is_apart = match self.0.get(&steps) {
            Some(cached) => cached.settings != settings && frame > Some(cached.newest_frame),
            None => self.0.contains_key(&own),
        };
        Ok(if is_apart { own } else { steps })
    }
}
