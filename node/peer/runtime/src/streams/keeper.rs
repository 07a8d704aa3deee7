//! The keeper of one live name: it looks at the value, does what is due, and waits for a hint.
//!
//! Each peer in rank runs one. It holds nothing that the register does not, so any of them can go on.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::select;
use shoal_cluster::common::background;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_stream::{Append, KeeperFailover, PATIENCE, is_quiet_since};
use shoal_types::{Error, ErrorClass, Etag, Live, LiveKind, Mark, ObjectName, Result, ViewMode};

use crate::streams::Streams;
use crate::streams::hints::POLL;
use crate::streams::registry::{KeeperHandle, TaskGuard, marker_of};
use crate::streams::retention::Retention;
use crate::streams::view_time::ViewTime;

/// The least time between two looks, unless output is awaited: hints come with every append.
const PACE: Duration = Duration::from_millis(50);

/// The longest pause after a failure that may pass, and after any other.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
const ERROR_PAUSE_MAX: Duration = Duration::from_secs(10);

/// A failure that may pass is recorded once it has come so often in a row.
const FAILURES_UNTOLD: u32 = 3;

pub(super) struct Keeper {
    streams: Arc<Streams>,
    name: ObjectName,
    kept: Arc<KeeperHandle>,
    duties: Option<Duties>,
    /// While only the marker is there: since when, and which version of it.
    abandoned: Option<(Duration, Etag)>,
    failures: u32,
}

/// What a keeper has observed of one live name, and runs for it.
#[derive(Default)]
struct Duties {
    id: u64,
    failover: KeeperFailover,
    /// The last append, and when it was first seen.
    quiet: Option<(Mark, Duration)>,
    time: ViewTime,
    /// When a move was first seen.
    moving_since: Option<Duration>,
    retention: Retention,
    /// It runs beside the steps, and drops the sender when it is done.
    compaction: Option<(TaskGuard, oneshot::Receiver<()>)>,
    _connector: Option<TaskGuard>,
    /// For [`InjectedBug::StepsFromMemory`] alone.
    remembered: Option<Arc<Live>>,
}

/// When a keeper looks again.
enum NextCheck {
    Now,
    /// At a hint, but no sooner than this.
    AtHint(Duration),
    Never,
}

impl Keeper {
    pub(super) fn new(streams: Arc<Streams>, name: ObjectName, kept: Arc<KeeperHandle>) -> Self {
        Self { streams, name, kept, duties: None, abandoned: None, failures: 0 }
    }

    /// Ends when the name is gone, or this peer is no longer in rank for it.
    pub(super) async fn run(mut self) {
        let (streams, kept) = (self.streams.clone(), self.kept.clone());
        while let Some(rank) = streams.rank(&self.name) {
            let (hints, members) = (kept.version.version(), streams.members.version());
            let next = background::record_round(self.look(rank, hints).await);
            self.failures = if next.is_ok() { 0 } else { self.failures.saturating_add(1) };
            match next {
                Ok(NextCheck::Now) => {}
                Ok(NextCheck::Never) => return,
                Ok(NextCheck::AtHint(pace)) => {
                    if !pace.is_zero() {
                        streams.ports.clock.sleep(pace).await;
                    }
                    let poll = streams.ports.clock.sleep(if rank == 0 { POLL } else { PATIENCE / 2 } - pace);
                    select(select(pin!(kept.version.after(hints)), pin!(streams.members.after(members))), poll).await;
                }
                Err(error) => {
                    tracing::debug!(%error, name = %self.name, "a keeper has failed, and tries again");
                    let longest = if error.class() == ErrorClass::Retry { RETRY_PAUSE_MAX } else { ERROR_PAUSE_MAX };
                    streams.ports.clock.sleep((PACE * (1 << self.failures.min(10))).min(longest)).await;
                }
            }
        }
    }

    async fn look(&mut self, rank: usize, hints: u64) -> Result<NextCheck> {
        let (streams, name) = (self.streams.clone(), self.name.clone());
        let live = streams.read(&name).await?;
        let (version, is_unhinted) =
            (live.as_ref().map_or(0, |live| live.version), self.kept.version.version() == hints);
        self.kept.version.change(|known| {
            // A hint may have been about an earlier name of this name.
            let now = if is_unhinted { version } else { version.max(*known) };
            std::mem::replace(known, now) < now
        });
        *self.kept.failing.lock() = live.clone().filter(|live| shoal_stream::error_of(&name, live).is_some());
        let Some(live) = live else {
            self.duties = None;
            return self.clear_marker().await;
        };
        self.abandoned = None;
        let duties = match &mut self.duties {
            Some(duties) if duties.id == live.id => duties,
            other => other.insert(Duties {
                id: live.id,
                _connector: super::pipe::start(&streams, &name, &live),
                ..Duties::default()
            }),
        };
        let next = duties.perform(&streams, &name, &live, rank).await;
        if let Err(error) = &next
            && live.definition.kind == LiveKind::View
            && (error.class() != ErrorClass::Retry || self.failures >= FAILURES_UNTOLD)
        {
            streams.report(&name, &live, Some(error), has_stopped(error, self.failures)).await;
        }
        next
    }

    /// Removes the marker of a name that has been absent for longer than a creation takes.
    async fn clear_marker(&mut self) -> Result<NextCheck> {
        let (streams, marker) = (&self.streams, marker_of(&self.name)?);
        let Some(found) = streams.metadata.read(&marker).await? else { return Ok(NextCheck::Never) };
        let now = streams.ports.clock.now();
        match &self.abandoned {
            Some((since, etag)) if *etag == found.etag && now >= *since + streams.config.timing.name * 6 => {
                match streams.metadata.remove(&marker, &PutCondition::IfMatch(found.etag).into(), true).await {
                    Ok(_) | Err(Error::Conflict { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            Some((_, etag)) if *etag == found.etag => {}
            _ => self.abandoned = Some((now, found.etag)),
        }
        Ok(NextCheck::AtHint(PACE))
    }
}

impl Duties {
    async fn perform(
        &mut self,
        streams: &Arc<Streams>,
        name: &ObjectName,
        live: &Arc<Live>,
        rank: usize,
    ) -> Result<NextCheck> {
        // What is due by the clock, a peer does the later the lower it is in rank.
        let (now, delay) = (streams.ports.clock.now(), PATIENCE * rank as u32);
        self.moving_since = live.moving_to.is_some().then(|| self.moving_since.unwrap_or(now));
        if let Some(since) = self.moving_since {
            if now >= since + PATIENCE + delay {
                streams.finish_move(name, live).await?;
            }
            return Ok(NextCheck::AtHint(PACE));
        }
        self.retention.apply(streams, name, live, delay).await?;
        if live.definition.kind == LiveKind::View {
            // Merges read the view's tables too.
            streams.check_owner(live).await?;
        }
        if rank == 0 {
            self.compact(streams, name, live);
        }
        match (live.definition.kind, live.definition.mode) {
            (LiveKind::Source, _) => self.end_idleness(streams, name, live, delay).await?,
            (LiveKind::Sink, _) | (_, None) => {}
            (_, Some(ViewMode::Recomputed)) if !has_changes(live) => {}
            (LiveKind::View, Some(_)) => return self.maintain(streams, name, live, rank).await,
        }
        Ok(NextCheck::AtHint(PACE))
    }

    /// Makes a step of a view, if one is due and it is this peer's turn.
    async fn maintain(
        &mut self,
        streams: &Arc<Streams>,
        name: &ObjectName,
        view: &Arc<Live>,
        rank: usize,
    ) -> Result<NextCheck> {
        let inputs = streams.read_inputs(name, view).await?;
        let has_work = inputs.iter().zip(&view.read).any(|(input, read)| input.log.end.append > read.append);
        let now = streams.ports.clock.now();
        if !self.failover.is_mine(rank, progress(view), has_work, now) {
            if streams.has_injected(InjectedBug::StepsFromMemory) {
                self.remembered.get_or_insert_with(|| view.clone());
            }
            return Ok(NextCheck::AtHint(PACE));
        }
        self.compact(streams, name, view);
        let is_due = shoal_stream::is_step_due(view, inputs.iter().map(|input| &input.log), self.failover.waited(now));
        let floors = self.time.advance(streams, view, &inputs).await?;
        if (is_due || !floors.is_empty() || view.definition.follows_tables || has_changes(view))
            && let Some(stepped) =
                streams.step(name, &self.remembered.take().unwrap_or_else(|| view.clone()), inputs, &floors).await?
        {
            self.failover.moved(progress(&stepped));
            // Such a step runs the whole query, and takes in all that there is.
            let is_whole = view.definition.mode == Some(ViewMode::Recomputed);
            let took = streams.ports.clock.now().saturating_sub(now);
            return Ok(if is_whole { NextCheck::AtHint(took.min(POLL)) } else { NextCheck::Now });
        }
        if !has_work {
            streams.report(name, view, None, false).await;
        }
        Ok(NextCheck::AtHint(if view.definition.is_append_only() { Duration::ZERO } else { PACE }))
    }

    /// Starts to join segments and merge runs, if that is due and not under way.
    fn compact(&mut self, streams: &Arc<Streams>, name: &ObjectName, live: &Arc<Live>) {
        self.compaction.take_if(|(_, done)| done.now_or_never().is_some());
        let segments = shoal_stream::next_join(live).or_else(|| shoal_stream::next_cleaning(live, u64::MAX));
        let is_due = segments.is_some()
            || shoal_stream::next_merge(live).is_some()
            || shoal_stream::next_archiving(live).is_some();
        if self.compaction.is_some() || !is_due {
            return;
        }
        let (compacting, name, live, (running, done)) =
            (streams.clone(), name.clone(), live.clone(), oneshot::channel());
        let task = streams.spawn("compaction", async move {
            if let Err(error) = compacting.compact(&name, live).await {
                tracing::warn!(%error, %name, "segments could not be joined, or runs merged");
                compacting.ports.clock.sleep(ERROR_PAUSE_MAX).await;
            }
            drop(running);
        });
        self.compaction = Some((TaskGuard(task), done));
    }

    /// Moves the time of a source on when nothing has come for long. A connector does that itself:
    /// a broker that is away must not close windows.
    async fn end_idleness(
        &mut self,
        streams: &Arc<Streams>,
        name: &ObjectName,
        source: &Live,
        delay: Duration,
    ) -> Result<()> {
        let (definition, last, now) = (&source.definition, source.log.end, streams.ports.clock.now());
        let since = self.quiet.filter(|(mark, _)| is_quiet_since(source, *mark)).map_or(now, |(_, since)| since);
        self.quiet = Some((last, since));
        let is_awaited = !source.readers.is_empty() && source.log.end.rows > 0 && definition.connector().is_none();
        let idle = now.saturating_sub(since);
        if !is_awaited || shoal_stream::idle_after(definition).is_none_or(|after| idle.saturating_sub(delay) < after) {
            return Ok(());
        }
        let append = Append { idle_us: i64::try_from(idle.as_micros()).unwrap_or(i64::MAX), ..Append::default() };
        let added = streams.update(name, source.id, &[], |found| {
            let is_idle = is_quiet_since(found, last);
            streams.add_append(name, found, &append).map(|()| is_idle)
        });
        if let Some(source) = added.await? {
            self.quiet = Some((source.log.end, now));
            streams.announce(name, &source);
        }
        Ok(())
    }
}

/// Whether an error will stay, after so many failures before it. Bad data may be a wrong guess at the types of a
/// file, from which the next tries learn.
fn has_stopped(error: &Error, failures: u32) -> bool {
    match error {
        Error::Conflict { .. } | Error::Cancelled => false,
        Error::BadData { .. } | Error::OutOfMemory { .. } => failures >= FAILURES_UNTOLD,
        _ => error.class() != ErrorClass::Retry && failures > 0,
    }
}

/// Whether a view logs its changes, or has yet to drop that log. Its inputs' marks do not tell when that is due.
fn has_changes(view: &Live) -> bool {
    view.logs_changes() || view.definition.has_primary_key() && !view.log.segments.is_empty()
}

fn progress(view: &Live) -> u64 {
    view.read.iter().fold(0, |sum, mark| sum.wrapping_add(mark.append))
}
