//! Reads the log of a source or of an append-only view, in order.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::{self, BoxStream};
use shoal_budget::{Account, Charge, FREE_BYTES, Purpose};
use shoal_ports::Rows;
use shoal_types::{Error, Live, LiveDefinition, LiveKind, Mark, ObjectName, Result, Segment, StopCause};

use crate::streams::{STOPPED, Streams};

/// About so many bytes are read at once, and one segment at least.
const BATCH_BYTES_MAX: u64 = 8 << 20;

/// The same for a tail that has no memory for read-ahead.
const SMALL_BATCH_BYTES_MAX: u64 = 64 << 10;

/// The memory that reading a batch takes, as a multiple of its stored bytes.
const DECODED_TIMES: u64 = 3;

/// The rows of whole appends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRows {
    /// Where they end: the next rows come after `end.append`.
    pub end: Mark,
    /// With the hidden columns `_at`, `_append` and `_watermark`. Without rows it has no bytes.
    pub rows: Rows,
}

impl Streams {
    /// The next rows after an append; `None` if that is the last one.
    pub(super) async fn rows_after(&self, live: &Live, after: u64) -> Result<Option<LogRows>> {
        self.rows_within(live, after, BATCH_BYTES_MAX).await
    }

    async fn rows_within(&self, live: &Live, after: u64, bytes_max: u64) -> Result<Option<LogRows>> {
        if live.log.end.append <= after {
            return Ok(None);
        }
        let (end, segments) = next_batch(live, after, bytes_max);
        let rows = if segments.is_empty() { Rows::default() } else { self.rows_of(live, segments, after).await? };
        Ok(Some(LogRows { end, rows }))
    }

    /// Refuses to wait behind the end of a view that has stopped, or has read all of one that has.
    async fn require_running(&self, name: &ObjectName, live: Arc<Live>) -> Result<()> {
        let mut open = vec![(name.clone(), live)];
        while let Some((name, view)) = open.pop() {
            if let Some((error, cause)) = view.error.as_deref().zip(view.stop_cause) {
                let why = error.trim_start_matches(STOPPED);
                let hint = match cause {
                    StopCause::EndedKey => "",
                    StopCause::Failure => {
                        "if a row makes its query fail, create it again with a guard such as TRY_CAST or nullif"
                    }
                };
                return Err(Error::invalid(format!("the {} '{name}' has stopped: {why}", view.definition.kind), hint));
            }
            for (input, read) in view.definition.inputs.iter().zip(&view.read) {
                let found = self.read(&input.name).await?;
                let found = found.filter(|found| found.id == input.id && found.log.end.append <= read.append);
                open.extend(found.map(|found| (input.name.clone(), found)));
            }
        }
        Ok(())
    }

    /// The rows after an append, or all that are kept: up to the present end, or for ever if it `follows`.
    /// Behind the last rows of a view that has stopped comes its error.
    pub(crate) fn tail(
        self: &Arc<Self>,
        name: ObjectName,
        live: Arc<Live>,
        after: Option<u64>,
        follows: bool,
        memory: Account,
    ) -> Result<BoxStream<'static, Result<LogRows>>> {
        require_log(&name, &live)?;
        let after = after.unwrap_or(live.trimmed().append);
        require_kept(&name, &live, after)?;
        live.log.require_deletes_after(name.as_str(), after)?;
        let last = if follows { u64::MAX } else { live.log.end.append };
        let tail = Tail {
            streams: self.clone(),
            name,
            id: live.id,
            definition: live.definition.clone(),
            after,
            last,
            start: live.log.start.append,
            read: Some(live),
            memory,
        };
        Ok(stream::try_unfold(tail, Tail::next).boxed())
    }
}

struct Tail {
    streams: Arc<Streams>,
    name: ObjectName,
    id: u64,
    /// All its rows have these columns, though a source may get more.
    definition: LiveDefinition,
    after: u64,
    last: u64,
    /// The start of the log at first. Of deletes that had gone by then, it has not given the rows either.
    start: u64,
    /// A value that has just been read.
    read: Option<Arc<Live>>,
    memory: Account,
}

impl Tail {
    async fn next(mut self) -> Result<Option<(LogRows, Self)>> {
        let mut waited_at = None;
        while self.after < self.last {
            // The reader may be slow, and the segments of an earlier value gone.
            let live = match self.read.take() {
                Some(live) => Some(live),
                None => self.streams.read(&self.name).await?.filter(|live| live.id == self.id),
            };
            let dropped = || Error::not_found(format!("'{}' was dropped or moved", self.name), "");
            let live = live.ok_or_else(dropped)?;
            require_kept(&self.name, &live, self.after)?;
            if let Some((column, _)) = self.definition.columns.iter().find(|it| !live.definition.columns.contains(it)) {
                let what = format!("the column {column} of '{}' was dropped, renamed or widened", self.name);
                return Err(Error::invalid(what, format!("read on after {}", self.after)));
            }
            if live.log.start.append > self.start {
                live.log.require_deletes_after(self.name.as_str(), self.after)?;
            }
            let (bytes_max, mut charge) = self.charge_batch(&live)?;
            let Some(next) = self.streams.rows_within(&live, self.after, bytes_max).await? else {
                // While rows flow, the inputs are not read.
                if waited_at.replace(live.version) == Some(live.version) {
                    self.streams.require_running(&self.name, live.clone()).await?;
                }
                self.streams.wait(&self.name, live.version).await;
                continue;
            };
            self.after = next.end.append;
            self.read = (self.after >= self.last).then_some(live);
            if next.rows.count > 0 {
                let rows = self.streams.engine()?.with_columns(&self.definition, next.rows).await?;
                charge.force(rows.bytes.len().saturating_sub(FREE_BYTES));
                let rows = Rows { bytes: charge.attach(rows.bytes), ..rows };
                return Ok(Some((LogRows { rows, end: next.end }, self)));
            }
        }
        if let Some(live) = self.read.take().filter(|live| live.log.end.append <= self.after) {
            self.streams.require_running(&self.name, live).await?;
        }
        Ok(None)
    }

    /// Chooses the size of the next batch, and charges the memory for reading it.
    fn charge_batch(&self, live: &Live) -> Result<(u64, Charge)> {
        let needed = |bytes_max| {
            let stored: u64 = next_batch(live, self.after, bytes_max).1.iter().map(|it| it.block.content.bytes).sum();
            usize::try_from(DECODED_TIMES * stored).unwrap_or(usize::MAX).saturating_sub(FREE_BYTES)
        };
        match self.memory.for_purpose(Purpose::ReadAhead).try_charge(needed(BATCH_BYTES_MAX)) {
            Some(charge) => Ok((BATCH_BYTES_MAX, charge)),
            // A longer segment cannot be read in parts, and must not be too large for every attempt.
            None => {
                let bytes = needed(SMALL_BATCH_BYTES_MAX).min((DECODED_TIMES * BATCH_BYTES_MAX) as usize);
                Ok((SMALL_BATCH_BYTES_MAX, self.memory.charge(bytes)?))
            }
        }
    }
}

/// The end and the segments of the batch after an append.
fn next_batch(live: &Live, after: u64, bytes_max: u64) -> (Mark, &[Segment]) {
    let (end, later) = (shoal_stream::read_until(&live.log, after, bytes_max), live.log.after(after));
    (end, &later[..later.partition_point(|segment| segment.end.append <= end.append)])
}

/// Refuses a name whose rows are no log.
pub(super) fn require_log(name: &ObjectName, live: &Live) -> Result<()> {
    match live.definition.kind {
        _ if live.definition.is_append_only() || live.logs_changes() => Ok(()),
        LiveKind::Source => Ok(()),
        LiveKind::Sink => Err(Error::invalid(format!("'{name}' is a sink, and keeps no rows"), "read what it reads")),
        LiveKind::View => Err(Error::invalid(
            format!("the rows of the materialized view '{name}' change, so it cannot be read as a stream"),
            "read it with SELECT, or shoal sql --watch; a view with EMIT ON WINDOW CLOSE is a stream",
        )),
    }
}

fn require_kept(name: &ObjectName, live: &Live, after: u64) -> Result<()> {
    let (start, end) = (live.trimmed().append, live.log.end.append);
    match after {
        _ if after < start => Err(Error::invalid(
            format!("retention has dropped the appends of '{name}' up to {start}, and those after {after} are wanted"),
            format!("read on after {start}"),
        )),
        _ if after > end => Err(Error::invalid(
            format!("'{name}' has {end} appends, and those after {after} are wanted"),
            "if it was dropped and created again, read it from its beginning",
        )),
        _ => Ok(()),
    }
}
