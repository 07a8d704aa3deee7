//! The state of live names, for users.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::Fetch;
use shoal_stream::FeedState;
use shoal_types::{Caller, KeyName, Live, LiveKind, LiveStatus, ObjectName, Result, shown_url};

use crate::streams::Streams;
use crate::streams::ownership::{HIDDEN_STATEMENT, owner_of, sees_definition, shown_error};
use crate::streams::pipe::connector_folder;

/// Names that are read at the same time.
const READ_AT_ONCE: usize = 16;

/// Watermarks of a view's inputs that are closer than this count as abreast.
const TOLD_SKEW_SECONDS: i64 = 10;

/// The rows that count as the newest of a log. In a log of changes, most may be overwritten.
const NEWEST_ROWS: u64 = 100;
const NEWEST_CHANGES: u64 = 100_000;

type Values = BTreeMap<ObjectName, Arc<Live>>;

/// The state of a live name, with all that tells why it may stand still.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveReport {
    pub status: LiveStatus,
    /// The key that it works for.
    pub owner: Option<KeyName>,
    /// The records that a connector has set aside since the source was created, and why the last one was.
    pub set_aside: u64,
    pub set_aside_reason: Option<String>,
    /// The values that a connector has left out because no column has their field, by the field's name.
    pub unknown_fields: BTreeMap<String, u64>,
    /// The input that holds it up, and how, in words.
    pub waits_for: Option<String>,
    /// The newest hundred rows of its log came after this append.
    pub newest_after: u64,
    /// How much of its log a database kept for this source, when that last could ask.
    pub retained_bytes: Option<u64>,
}

impl Streams {
    pub(crate) async fn status_of(&self, caller: &Caller, name: &ObjectName) -> Result<LiveReport> {
        let live = self.require(name).await?;
        let inputs = self.read_all(inputs_for(caller, &live)).await?;
        Ok(self.describe(caller, name, &live, &inputs))
    }

    /// Of all names in the caller's buckets, in order. Costs a listing, and two reads of each name at most.
    pub(crate) async fn statuses(&self, caller: &Caller) -> Result<Vec<LiveReport>> {
        self.statuses_of(caller, self.marked().await?).await
    }

    /// Like [`Streams::statuses`], for metrics. It rarely lists, and may miss a name that was just created elsewhere.
    pub(crate) async fn monitored_statuses(&self, caller: &Caller) -> Result<Vec<LiveReport>> {
        self.statuses_of(caller, self.recently_marked().await?).await
    }

    async fn statuses_of(&self, caller: &Caller, mut names: Vec<ObjectName>) -> Result<Vec<LiveReport>> {
        names.retain(|name| caller.may_read(name.as_str()));
        let all = self.read_all(names).await?;
        // Inputs are read after their readers, so they are at least as new.
        let inputs = all.values().flat_map(|live| inputs_for(caller, live)).collect();
        let inputs = self.read_all(inputs).await?;
        Ok(all.iter().map(|(name, live)| self.describe(caller, name, live, &inputs)).collect())
    }

    pub(super) async fn read_all(&self, mut names: Vec<ObjectName>) -> Result<Values> {
        names.sort();
        names.dedup();
        let reads: Vec<_> = names.iter().map(|name| self.read(name)).collect();
        let values: Vec<Option<Arc<Live>>> = stream::iter(reads).buffered(READ_AT_ONCE).try_collect().await?;
        Ok(names.iter().cloned().zip(values).filter_map(|(name, live)| Some((name, live?))).collect())
    }

    fn describe(&self, caller: &Caller, name: &ObjectName, live: &Live, inputs: &Values) -> LiveReport {
        let inputs: Vec<_> =
            live.definition.inputs.iter().map(|input| inputs.get(&input.name).map(Arc::as_ref)).collect();
        let mut status = shoal_stream::status(name, live, &inputs, self.wall_us());
        status.error = status.error.or_else(|| self.unrecorded_error(name, live));
        status.keeper = self.keepers(name).first().copied();
        status.readers.retain(|reader| caller.may_read(reader.as_str()));
        // The sign alone is MQTT's filter for all topics.
        status.position.retain(|key, _| key.strip_prefix(Fetch::NOTE).is_none_or(str::is_empty));
        let feed = FeedState::of(live);
        let mut unknown_fields = feed.fields(live).unknown;
        let FeedState { set_aside, reason: mut set_aside_reason, .. } = feed;
        let mut waits_for = self.waits_for(live, &inputs);
        if !sees_definition(caller, live) {
            (set_aside_reason, waits_for) = (None, None);
            unknown_fields.clear();
            status.inputs.retain(|input| caller.may_read(input.name.as_str()));
            (status.statement, status.why_recomputed) = (HIDDEN_STATEMENT.into(), None);
            // An input that was not read counts as dropped, so only the recorded error tells anything.
            status.error = live.error.clone().map(|error| shown_error(caller, live, error));
            // A position names topics, and the watermark of a view is a value of its input's rows.
            status.position.clear();
            if status.kind != LiveKind::Source {
                (status.columns, status.watermark_us) = (Vec::new(), None);
            }
        }
        let owner = owner_of(live).map(|key| key.name.clone());
        let (newest_after, retained_bytes) =
            (newest_after(live), live.position.offsets.get(Fetch::RETAINED_BYTES).copied());
        LiveReport {
            status,
            owner,
            set_aside,
            set_aside_reason,
            unknown_fields,
            waits_for,
            newest_after,
            retained_bytes,
        }
    }

    /// Names a folder that has had no file, an input that fails, or one whose watermark keeps windows open.
    fn waits_for(&self, live: &Live, inputs: &[Option<&Live>]) -> Option<String> {
        if live.definition.kind == LiveKind::Source {
            let has_had_none = live.position.memo.is_none() && FeedState::of(live).behind == 0;
            let folder = connector_folder(&live.definition).filter(|_| has_had_none)?;
            return Some(format!("the first file in '{}/'", shown_url(&folder)));
        }
        let named = |at: usize, how: &str| format!("'{}', {how}", live.definition.inputs[at].name);
        let fails = |input: &Live| input.error.is_some() || FeedState::of(input).error("").is_some();
        if let Some(at) = inputs.iter().position(|input| input.is_some_and(fails)) {
            return Some(named(at, "which has an error"));
        }
        let clocks = self.engine().ok()?.clocks(&live.definition).ok().filter(|_| live.definition.is_append_only())?;
        let watermarks = clocks.by_watermark.iter().filter_map(|at| Some((live.read.get(*at)?.watermark_us, *at)));
        let ((least_us, at), (greatest_us, _)) = (watermarks.clone().min()?, watermarks.max()?);
        let seconds =
            |from: i64, to: i64| Some(to.saturating_sub(from) / 1_000_000).filter(|it| *it >= TOLD_SKEW_SECONDS);
        let how = if least_us.is_none() && greatest_us.is_some() {
            "which has had no rows".to_owned()
        } else if let Some(behind) = least_us.zip(greatest_us).and_then(|(least, greatest)| seconds(least, greatest)) {
            format!("whose watermark is {behind} s behind")
        } else if let Some(ahead) = least_us.filter(|_| live.late_rows > 0).and_then(|us| seconds(self.wall_us(), us)) {
            format!("whose watermark is {ahead} s ahead of the clock, so that rows of the present are late")
        } else {
            self.waits_for(inputs.get(at).copied().flatten()?, &[]).map(|_| "which waits too".to_owned())?
        };
        Some(named(at, &how))
    }
}

fn newest_after(live: &Live) -> u64 {
    let (wanted, mut rows) = (if live.definition.has_primary_key() { NEWEST_CHANGES } else { NEWEST_ROWS }, 0);
    let oldest = live.log.segments.iter().rfind(|segment| {
        rows += segment.block.rows;
        rows >= wanted
    });
    oldest.map_or(0, |segment| segment.before.append)
}

/// The inputs of a live name in the caller's buckets.
fn inputs_for(caller: &Caller, live: &Live) -> Vec<ObjectName> {
    let names = live.definition.inputs.iter().map(|input| &input.name);
    names.filter(|name| caller.may_read(name.as_str())).cloned().collect()
}
