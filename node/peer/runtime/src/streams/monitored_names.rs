//! Remembers which live names there are, so that a scrape of the metrics lists nothing.
//!
//! A peer that creates or drops a name tells all others, which then list again. If that hint is lost, a new name is
//! missing from a peer's metrics for a few minutes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_types::{ObjectName, Result};

use crate::streams::Streams;

/// How long a list is used without a hint.
const AGE_MAX: Duration = Duration::from_mins(5);

/// The last list of live names.
#[derive(Default)]
pub(super) struct MonitoredNames(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// Counts the hints, so that a listing that overlaps one is not kept.
    hints: u64,
    listed: Option<(Duration, Arc<[ObjectName]>)>,
}

impl MonitoredNames {
    pub(super) fn invalidate(&self) {
        let known = &mut *self.0.lock();
        (known.hints, known.listed) = (known.hints + 1, None);
    }
}

impl Streams {
    /// Like [`Streams::marked`], from the last listing unless a name has come or gone since.
    pub(super) async fn recently_marked(&self) -> Result<Vec<ObjectName>> {
        let (hints, listed) = {
            let known = self.monitored.0.lock();
            (known.hints, known.listed.clone())
        };
        let now = self.ports.clock.now();
        if let Some((_, names)) = listed.filter(|(at, _)| now < *at + AGE_MAX) {
            return Ok(names.to_vec());
        }
        let names = self.marked().await?;
        let known = &mut *self.monitored.0.lock();
        if known.hints == hints {
            known.listed = Some((now, names.as_slice().into()));
        }
        Ok(names)
    }
}
