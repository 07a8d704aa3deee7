//! The loop of a query: plans a micro-batch, logs it, runs it, and logs that it is done.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;
use shoal_engine::StreamRequest;
use shoal_spark_plan::{Plan, RelationId};
use shoal_types::Result;
use uuid::Uuid;

use super::checkpoint::{Checkpoint, PlannedBatch};
use super::context::{StreamContext, now_ms};
use super::handle::QueryHandle;
use super::plan_edits::{Place, call, kind_mut, long, pin_to_batch};
use super::progress::BatchReport;
use super::registry::EventKind;
use super::sink::{Sink, publish_staged};
use super::source::{SourcePosition, SourceSlice, SourceSpec, forget_deleted_files};
use super::state::StatefulStep;
use super::trigger::Trigger;
use super::watermark::EventTime;

/// Spark's defaults: the reports that a query keeps, and how often an idle one makes one.
const REPORTS_MAX: usize = 100;
const IDLE_REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// How often a query checks its key during a batch or a pause.
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct QueryRun {
    pub context: StreamContext,
    pub handle: Arc<QueryHandle>,
    pub trigger: Trigger,
    pub plan: Plan,
    pub root: RelationId,
    pub sources: Vec<(SourceSpec, Vec<Place>)>,
    pub event_times: Vec<EventTime>,
    pub states: Vec<StatefulStep>,
    pub sink: Sink,
    pub checkpoint: Checkpoint,
}

impl QueryRun {
    /// Runs until a bounded query is done, or a batch fails. It may be dropped at any point, as by a crash.
    pub(super) async fn run(self) -> Result<()> {
        let peer = self.context.runner.peer.clone();
        let key_removed = async {
            loop {
                tokio::time::sleep(KEY_CHECK_INTERVAL).await;
                peer.check_key_is_valid().await?;
            }
        };
        tokio::select! {
            outcome = self.run_batches() => outcome,
            outcome = key_removed => outcome,
        }
    }

    async fn run_batches(mut self) -> Result<()> {
        let (mut last_poll_ms, mut last_batch, mut last_report) = (None, Instant::now(), None::<Instant>);
        let title = self.context.title.clone();
        loop {
            self.context.runner.peer.check_key_is_valid().await?;
            self.handle.status.send_modify(|status| (status.polls, status.is_working) = (status.polls + 1, true));
            let mut report = BatchReport::begin(&self.checkpoint.entry, last_poll_ms);
            let batch = self.next_batch(self.trigger != Trigger::Once || last_poll_ms.is_none()).await?;
            let (began_ms, is_idle) = (*last_poll_ms.insert(report.began_ms), batch.is_none());
            if let Some(batch) = batch {
                self.handle
                    .status
                    .send_modify(|status| (status.message, status.has_data) = ("Processing new data", true));
                self.context.title = format!("{title} (batch {})", self.checkpoint.entry.batch);
                self.run_batch(batch, &mut report).await?;
                last_batch = Instant::now();
            }
            if !is_idle || last_report.is_none_or(|last| last.elapsed() >= IDLE_REPORT_INTERVAL) {
                self.report(report, is_idle);
                last_report = Some(Instant::now());
            }
            if is_idle && self.trigger.is_bounded() {
                return Ok(());
            }
            self.pause(began_ms, is_idle.then(|| last_batch.elapsed())).await;
        }
    }

    /// Returns the plan with these slices in the places of its sources. A source without one has no rows.
    pub(super) fn plan_of(&self, slices: &[Option<SourceSlice>]) -> Result<Plan> {
        let mut whole = self.plan.clone();
        for (at, (source, uses)) in self.sources.iter().enumerate() {
            for place in uses {
                let plan = place.plan_in(&mut whole)?;
                *kind_mut(plan, place.id)? = source.step(plan, slices.get(at).and_then(Option::as_ref))?;
            }
        }
        Ok(whole)
    }

    /// Returns the batch that an earlier run has left, or logs a new one. One without rows only closes windows.
    async fn next_batch(&mut self, may_have_no_rows: bool) -> Result<Option<PlannedBatch>> {
        let Self { context, checkpoint, .. } = self;
        if let (Some(batch), Some(folder)) = (&mut checkpoint.entry.pending, &checkpoint.folder) {
            for source in batch.slices.iter_mut().zip(&mut checkpoint.entry.positions) {
                match source {
                    (Some(SourceSlice::Records { data, rows }), _) => {
                        *rows =
                            context.ask(StreamRequest::GetData { folder: folder.clone(), name: data.clone() }).await?;
                    }
                    (Some(SourceSlice::Files(names)), SourcePosition::Files { seen, .. }) => {
                        forget_deleted_files(context, names, seen).await?;
                    }
                    _ => {}
                }
            }
            checkpoint.save(context).await?;
            return Ok(checkpoint.entry.pending.clone());
        }
        let mut slices = Vec::new();
        for (at, (source, _)) in self.sources.iter_mut().enumerate() {
            let mut slice = source.poll(context, &mut checkpoint.entry.positions[at]).await?;
            if let (Some(SourceSlice::Records { data, rows }), Some(folder)) = (&mut slice, checkpoint.folder.clone()) {
                *data = checkpoint.data_name("records", at);
                context.ask::<()>(StreamRequest::PutData { folder, name: data.clone(), content: rows.clone() }).await?;
            }
            slices.push(slice);
        }
        let closes = may_have_no_rows
            && checkpoint.entry.watermarks.closing > checkpoint.entry.watermarks.late
            && self.states.iter().any(StatefulStep::follows_watermark)
            && !context.is_set_to("noDataMicroBatches.enabled", "false");
        if closes || slices.iter().any(Option::is_some) {
            let seed = Uuid::new_v4().as_u64_pair().0 as i64;
            checkpoint.entry.pending = Some(PlannedBatch { time_ms: now_ms(), seed, slices });
            checkpoint.save(context).await?;
        }
        Ok(checkpoint.entry.pending.clone())
    }

    async fn run_batch(&mut self, batch: PlannedBatch, report: &mut BatchReport) -> Result<()> {
        let mut plan = self.plan_of(&batch.slices)?;
        let Self { context, checkpoint, .. } = self;
        pin_to_batch(&mut plan, batch.time_ms, batch.seed, |name| context.settings.functions.contains_key(name))?;
        for (at, (source, _)) in self.sources.iter().enumerate() {
            let Some(Some(slice)) = batch.slices.get(at) else { continue };
            let mut alone = Plan::default();
            let input = source.step(&mut alone, Some(slice)).and_then(|step| alone.add(step))?;
            report.input_rows[at] = context.totals(&alone, input, [call("count", [long(1)])]).await?[0].unwrap_or(0);
        }
        for (at, state) in self.states.iter_mut().enumerate() {
            report.states.push(state.advance(context, &mut plan, checkpoint, at).await?);
        }
        let watermarks = &mut checkpoint.entry.watermarks;
        for (event_time, watermark) in self.event_times.iter().zip(&mut watermarks.each) {
            if let Some(times @ [.., latest]) = event_time.measure(context, &mut plan).await? {
                *watermark = (*watermark).max(latest.saturating_sub(event_time.delay_ms));
                report.note_event_times(times);
            }
        }
        let each = watermarks.each.iter().copied();
        let reached = if context.is_set_to("multipleWatermarkPolicy", "max") { each.max() } else { each.min() };
        (watermarks.late, watermarks.closing) = (watermarks.closing, watermarks.closing.max(reached.unwrap_or(0)));

        self.sink.add_batch(context, &self.handle, checkpoint, plan, self.root).await?;
        (checkpoint.entry.batch, checkpoint.entry.pending) = (checkpoint.entry.batch + 1, None);
        checkpoint.save(context).await?;
        publish_staged(context, checkpoint).await
    }

    fn report(&self, report: BatchReport, is_idle: bool) {
        let progress = self.handle.event(report.finish(&self.checkpoint.entry.positions, self.sink.description()));
        self.handle.status.send_modify(|status| {
            status.progress.push_back(progress.to_string());
            status.progress.drain(..status.progress.len().saturating_sub(REPORTS_MAX));
        });
        let streams = &self.context.runner.session.operations.streams;
        match is_idle {
            true => streams.post(EventKind::Idle, &self.handle.event(json!({ "timestamp": progress["timestamp"] }))),
            false => streams.post(EventKind::Progress, &json!({ "progress": progress })),
        }
    }

    async fn pause(&self, began_ms: i64, idle_time: Option<Duration>) {
        let has_interval = matches!(self.trigger, Trigger::Every { .. });
        self.handle.status.send_modify(|status| {
            status.message = if has_interval { "Waiting for next trigger" } else { "Waiting for data to arrive" };
            (status.is_working, status.has_data) = (false, idle_time.is_none());
            status.idle_poll = idle_time.map_or(status.idle_poll, |_| status.polls);
        });
        let pause = self.trigger.pause(began_ms, idle_time);
        if has_interval {
            tokio::time::sleep(pause).await;
        } else {
            let _ = tokio::time::timeout(pause, self.handle.wake.notified()).await;
        }
    }
}
