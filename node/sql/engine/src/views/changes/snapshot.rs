//! Fixes which segments of a log of changes a query reads.

use shoal_ports::StepInput;
use shoal_sql::HiddenColumns;
use shoal_types::{Error, Live, LiveKind, Result};

use crate::catalog::Catalog;
use crate::front_end::TableRequest;
use crate::planner::live::change_log::key_columns;
use crate::planner::live::snapshot::{LiveSnapshot, WantedRows};
use crate::views::key_index::KeyRows;

impl LiveSnapshot {
    /// What `changes(name, after, until)` reads.
    pub(crate) fn of_changes(request: &TableRequest, name: &str, live: Option<&Live>) -> Result<Self> {
        let has_log = |live: &&Live| {
            live.logs_changes() || live.definition.kind == LiveKind::Source && live.definition.has_primary_key()
        };
        let (Some(live), Some((after, up_to))) = (live.filter(has_log), request.changes) else {
            let why = if live.is_some() { "keeps no log of changes" } else { "is no source or view that you may read" };
            let what = format!("{} {why}", request.reference.patterns.concat());
            return Err(Error::invalid(what, "name a source with a PRIMARY KEY, or a view whose changes feed a sink"));
        };
        live.log.require_deletes_after(name, after)?;
        let log = Self::of_log(request, name, live, HiddenColumns { after, up_to, ..request.hidden });
        Ok(Self { work: WantedRows::LastChanges { until: up_to }, ..log })
    }
}

impl Catalog<'_> {
    /// The new segments of an input, behind the rows that their keys had before.
    pub(crate) async fn signed_rows(
        &self,
        request: &TableRequest,
        name: &str,
        input: &StepInput,
    ) -> Result<LiveSnapshot> {
        let (live, since) = (&input.live, input.from.append);
        let wanted = HiddenColumns { after: 0, up_to: Some(input.to.append), ..request.hidden };
        let mut log = LiveSnapshot::of_log(request, name, live, wanted);
        if since >= input.to.append {
            log.segments.clear();
        }
        let read = log.segments.len().min(live.log.segments.len() - live.log.after(since).len());
        let ((old, new), key) = (log.segments.split_at(read), key_columns(&live.definition));
        if !old.is_empty()
            && let Some(keys) = self.keys_in(new, &key).await?
            && let Some(old) = self.narrow(old, &key, &keys, KeyRows::Last).await?
        {
            log.segments.splice(..read, old);
        }
        Ok(LiveSnapshot { work: WantedRows::Signed { since }, ..log })
    }
}
