//! Finds the kept rows that a step of an interval join or of first rows needs, so that it costs what has changed.

use shoal_tables::table::IpcStreamFile;
use shoal_types::Result;

use super::key_index::KeyRows;
use crate::catalog::Catalog;
use crate::planner::live::facts::{StatefulFacts, WindowEnds};
use crate::planner::live::keep::DUE;

impl Catalog<'_> {
    /// Narrows runs to the rows that are due within `ends`, and the partners of those and of a new run.
    /// `None` if they are too many, or have no key.
    pub(super) async fn partners(
        &self,
        facts: &StatefulFacts,
        runs: &[IpcStreamFile],
        new: &[IpcStreamFile],
        ends: WindowEnds,
    ) -> Result<Option<Vec<IpcStreamFile>>> {
        if facts.key.is_empty() {
            return Ok(None);
        }
        let waiting = if facts.waits && ends.after < ends.until { runs } else { &[] };
        let Some(due) = self.narrow_to_range(waiting, DUE, ends).await? else { return Ok(None) };
        let partners = self.keys_in(&[new, &due].concat(), &facts.partner_key).await?;
        let Some((partners, own)) = partners.zip(self.keys_in(&due, &facts.key).await?) else { return Ok(None) };
        self.narrow(runs, &facts.key, &partners.and(own), KeyRows::All).await
    }
}
