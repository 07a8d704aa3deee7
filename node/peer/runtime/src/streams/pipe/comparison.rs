//! Passes on only the differences when a mirror's table is copied over its rows.

use shoal_ports::{Fetch, Intake, KnownRows, Offsets};
use shoal_types::Result;

use super::Pipe;
use super::replica::{has_notes, is_mirror};
use crate::streams::step::StepContext;

/// It lasts until the source is no longer behind.
pub(super) struct Comparison {
    pub known: KnownRows,
    /// If the source starts anew: its last append before the copy.
    stale: Option<u64>,
}

impl Pipe {
    /// Begins a comparison with the first fetch of a copy, and ends it where the rows that it knows no longer count.
    pub(super) async fn compare_from(&self, fetch: &Fetch, running: Option<Comparison>) -> Result<Option<Comparison>> {
        if !is_mirror(&self.live.definition) || fetch.starts_anew || !has_notes(&fetch.notes) {
            return Ok(None);
        }
        let starts_anew = !has_notes(&self.live.position.offsets);
        if running.is_some() || self.live.log.end.rows == 0 || !(starts_anew || fetch.repeats_rows) {
            return Ok(running);
        }
        // A copy that this pipe has taken over must overwrite each row that is to stay.
        if self.has_stale_rows() {
            return Ok(None);
        }
        let workspace = StepContext::new(&self.streams, &self.name, &self.live, &[]);
        let known = self.streams.engine()?.known_rows(&self.name, self.live.clone(), workspace).await?;
        Ok(known.map(|known| Comparison { known, stale: starts_anew.then_some(self.live.log.end.append) }))
    }

    pub(super) async fn keep_differences(&self, comparison: &Comparison, intake: &mut Intake) -> Result<()> {
        if intake.rows.count > 0 {
            intake.rows =
                self.streams.engine()?.differences(&comparison.known, std::mem::take(&mut intake.rows)).await?;
        }
        Ok(())
    }
}

impl Comparison {
    /// Returns the append up to which rows are stale, when the copy ends.
    ///
    /// Only this pipe knows which rows have come again. So until then the position has no notes, and another starts anew.
    pub(super) fn track_stale_rows(&self, next: &mut Offsets, behind: u64) -> Option<u64> {
        if self.stale.is_some() && behind > 0 {
            next.retain(|key, _| !key.starts_with(Fetch::NOTE));
        }
        self.stale.filter(|_| behind == 0)
    }
}
