//! Joins segments and merges runs. Neither changes a row, so both run beside appends and steps.

use std::sync::Arc;

use futures::future::try_join_all;
use shoal_ports::{Merge, Rows};
use shoal_types::{Error, Live, LiveKind, ObjectName, Result, Segment};

use crate::streams::Streams;
use crate::streams::step::StepContext;

impl Streams {
    /// Compacts until nothing is due, or another peer was faster.
    pub(super) async fn compact(self: &Arc<Self>, name: &ObjectName, mut live: Arc<Live>) -> Result<()> {
        loop {
            live = self.archive_requests(name, &live).await?.unwrap_or(live);
            live = self.clean(name, &live).await?.unwrap_or(live);
            let joined = self.join(name, &live).await?;
            let merged = self.merge(name, joined.as_ref().unwrap_or(&live)).await?;
            let Some(compacted) = merged.or(joined) else { return Ok(()) };
            live = compacted;
        }
    }

    /// Joins the segments that are due, and returns the new value.
    pub(super) async fn join(&self, name: &ObjectName, live: &Live) -> Result<Option<Arc<Live>>> {
        let Some(segments) = shoal_stream::next_join(live) else { return Ok(None) };
        let rows = self.rows_of(live, segments, 0).await?;
        if rows.count != segments.iter().map(|segment| segment.block.rows).sum::<u64>() {
            return Err(Error::bug(format!("joining segments of '{name}' would change their number of rows")));
        }
        let (block, unlisted) = self.store_rows(name, rows).await?;
        self.update(name, live.id, &[unlisted], |found| Ok(shoal_stream::commit_join(found, segments, &block))).await
    }

    /// The rows of one or more segments that came after an append, with the hidden columns.
    pub(super) async fn rows_of(&self, live: &Live, segments: &[Segment], after: u64) -> Result<Rows> {
        let stamped: Vec<_> = segments.iter().map(|segment| self.stamped(live, segment, after)).collect();
        self.concat(try_join_all(stamped).await?).await
    }

    async fn stamped(&self, live: &Live, segment: &Segment, after: u64) -> Result<Rows> {
        let content = self.load(&segment.block.content).await?;
        let rows = self.engine()?.stamp(segment, content, after).await?;
        match live.definition.kind {
            LiveKind::Source => self.engine()?.with_columns(&live.definition, rows).await,
            _ => Ok(rows),
        }
    }

    /// Merges the runs that are due, and returns the new value.
    async fn merge(self: &Arc<Self>, name: &ObjectName, view: &Arc<Live>) -> Result<Option<Arc<Live>>> {
        let Some(runs) = shoal_stream::next_merge(view) else { return Ok(None) };
        let inputs = self.read_inputs(name, view).await?;
        let workspace = StepContext::new(self, name, view, &inputs);
        let merge = Merge { name: name.clone(), view: view.clone(), inputs, runs: runs.to_vec() };
        let run = self.engine()?.merge(merge, workspace.clone()).await?;
        let stored = workspace.take_stored();
        self.update(name, view.id, &stored, |found| Ok(shoal_stream::commit_merge(found, runs, &run))).await
    }
}
