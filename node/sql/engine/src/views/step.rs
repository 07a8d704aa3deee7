//! Computes what a view stores: the steps that take in new rows, and the merges of its runs.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use shoal_arrow::answer_reader::AnswerReader;
use shoal_ports::{Merge, Planning, Step, StepInput, StepIo, StepOutput};
use shoal_sql::HiddenColumns;
use shoal_types::{Block, Error, Live, Mark, Query, QuerySource, Result, Run, ViewMode};

use super::changes::step_with_changes;
use crate::catalog::Catalog;
use crate::front_end::{QueryDerivation, SqlQuery, TableRequest};
use crate::planner::live::blocks::RowsWriter;
use crate::planner::live::facts::{LiveFacts, WindowEnds};
use crate::planner::live::growth::TableGrowth;
use crate::planner::live::snapshot::{LiveLookup, LiveSnapshot, NewRows, WantedRows, expired, run_files};
use crate::planner::{PreparedQuery, Sink};
use crate::task::WorkerContext;

/// Work on fewer bytes is done in place, because a job would take longer to start.
const IN_PLACE_BYTES_MAX: u64 = 16 << 20;

/// A block ends when it has this many bytes.
const BLOCK_BYTES: usize = 12 << 20;

/// A step is a query of one table, which stands for the rows of its work.
const TABLE: &str = "step";
const QUERY: &str = "SELECT * FROM step";
const QUERY_IN_ORDER: &str = "SELECT * FROM step ORDER BY _append";

pub(crate) async fn step(worker: &WorkerContext, step: &Step, io: &dyn StepIo) -> Result<Option<StepOutput>> {
    let Step { name, view, inputs } = step;
    let Some(mode) = view.definition.mode else { return Ok(None) };
    if mode == ViewMode::Recomputed && !view.logs_changes() {
        // Its last sink has gone, and its log goes too.
        return Ok((!view.memo.is_empty()).then(StepOutput::default));
    }
    let stepper = Stepper::new(worker, io, name.as_str(), view)?;
    let (facts, catalog) = (&stepper.facts, Catalog::new(&worker.planner, &stepper.planning));
    let growth = catalog.growth(facts, &view.memo).await?;
    if view.logs_changes() {
        return Box::pin(step_with_changes(&stepper, &catalog, inputs, growth)).await;
    }
    if growth.memo == view.memo && inputs.iter().all(|input| input.from == input.to) {
        return Ok(None);
    }
    let time = |mark: fn(&StepInput) -> Mark| facts.time_at(&inputs.iter().map(mark).collect::<Vec<_>>());
    let ends = WindowEnds { after: time(|input| input.from), until: time(|input| input.to) };
    let mut snapshot = stepper.snapshot(&catalog, inputs, &growth).await?;
    let has_new_rows = snapshot.query.as_ref().is_some_and(|query| query.has_new_rows);
    let blocks = if has_new_rows { stepper.store(&snapshot, WantedRows::Keep).await? } else { Vec::new() };
    let mut stepped = StepOutput {
        replaces_runs: growth.starts_anew,
        watermark_us: ends.until.filter(|_| view.definition.watermark.is_some()).map(|now| facts.watermark_at(now)),
        memo: growth.memo,
        ..StepOutput::default()
    };
    match mode {
        ViewMode::Appended if facts.stateful.is_none() => stepped.output = blocks,
        _ => stepped.run.blocks = blocks,
    }
    if mode != ViewMode::Closing && facts.stateful.is_none() {
        return Ok(Some(stepped));
    }
    if has_new_rows && mode == ViewMode::Closing && facts.clocks.iter().any(|clock| !clock.is_arrival) {
        stepped.late_rows = stepper.count(&snapshot, WantedRows::CountLate).await?;
    }
    if facts.may_emit(mode, !stepped.run.blocks.is_empty(), ends) {
        snapshot.runs = run_files(name.as_str(), view.runs.iter().flat_map(|run| &run.blocks));
        let new = run_files(name.as_str(), &stepped.run.blocks);
        if let Some(stateful) = &facts.stateful {
            let partners = Box::pin(catalog.partners(stateful, &snapshot.runs, &new, ends)).await?;
            (snapshot.runs, snapshot.other_runs) = (partners.unwrap_or(snapshot.runs), new);
        } else {
            snapshot.runs.extend(new);
        }
        snapshot.ends = ends;
        stepped.output = stepper.store(&snapshot, WantedRows::Close).await?;
    }
    Ok(Some(stepped))
}

pub(crate) async fn merge(worker: &WorkerContext, merge: &Merge, io: &dyn StepIo) -> Result<Run> {
    let Merge { name, view, inputs, runs } = merge;
    let stepper = Stepper::new(worker, io, name.as_str(), view)?;
    let (facts, catalog) = (&stepper.facts, Catalog::new(&worker.planner, &stepper.planning));
    let at_end = |live: &Arc<Live>| StepInput { live: Arc::clone(live), from: live.log.end, to: live.log.end };
    let inputs: Vec<StepInput> = inputs.iter().map(at_end).collect();
    let growth = catalog.growth(facts, &view.memo).await?;
    let mut snapshot = stepper.snapshot(&catalog, &inputs, &growth).await?;
    let now = facts.time_at(&view.read);
    let is_closing = view.definition.mode == Some(ViewMode::Closing);
    snapshot.ends.after = match facts.stateful.as_ref().and_then(|stateful| stateful.arrival) {
        Some(input) => view.read.get(input).map(|mark| mark.at_us),
        None if is_closing => now,
        None => expired(&view.definition, now),
    };
    snapshot.runs = run_files(name.as_str(), runs.iter().flat_map(|run| &run.blocks));
    if snapshot.ends.after.is_some() && facts.has_sessions() {
        let others = view.runs.iter().filter(|run| !runs.contains(run));
        snapshot.other_runs = run_files(name.as_str(), others.flat_map(|run| &run.blocks));
    }
    Ok(Run { blocks: stepper.store(&snapshot, WantedRows::Merge).await? })
}

/// Runs the queries of one step or merge.
pub(crate) struct Stepper<'a> {
    worker: &'a WorkerContext,
    io: &'a dyn StepIo,
    planning: Arc<dyn Planning>,
    pub name: &'a str,
    pub view: &'a Live,
    pub facts: LiveFacts,
    /// What is learned about the types of the view's tables is learned of this text.
    statement: QuerySource,
}

impl<'a> Stepper<'a> {
    pub(super) fn new(worker: &'a WorkerContext, io: &'a dyn StepIo, name: &'a str, view: &'a Live) -> Result<Self> {
        let (facts, statement) = (LiveFacts::of(&view.definition)?, QuerySource::sql(&view.definition.statement));
        Ok(Self { worker, io, planning: io.planning(), name, view, facts, statement })
    }

    pub(super) async fn snapshot(
        &self,
        catalog: &Catalog<'_>,
        inputs: &[StepInput],
        growth: &TableGrowth,
    ) -> Result<LiveSnapshot> {
        let lookup = LiveLookup::new(self.worker.planner.corrections.of(&self.statement));
        let new = NewRows { inputs, growth, with_tails: false };
        let query = Box::pin(catalog.view_query(self.view, &self.facts, &new, &lookup)).await?;
        let reference = TableRequest::new(TABLE, Vec::new()).reference;
        Ok(LiveSnapshot { query: Some(query), ..LiveSnapshot::new(reference, self.name, self.view, WantedRows::Keep) })
    }

    /// All of the name's own log.
    pub(super) fn own_log(&self) -> LiveSnapshot {
        LiveSnapshot::of_log(&TableRequest::new(TABLE, Vec::new()), self.name, self.view, HiddenColumns::default())
    }

    /// Stores the rows of some work, in as many blocks as they need.
    pub(super) async fn store(&self, snapshot: &LiveSnapshot, work: WantedRows) -> Result<Vec<Block>> {
        self.store_batches(Box::pin(self.run(snapshot, work)).await?).await
    }

    pub(super) async fn store_batches(&self, mut batches: BoxStream<'_, Result<RecordBatch>>) -> Result<Vec<Block>> {
        let (mut blocks, mut open) = (Vec::new(), None);
        while let Some(batch) = batches.try_next().await.map_err(|error| self.learn(error))? {
            if batch.num_rows() == 0 {
                continue;
            }
            let mut writer = open.take().map_or_else(|| RowsWriter::new(batch.schema_ref()), Ok)?;
            writer.push(batch)?;
            match writer.bytes() < BLOCK_BYTES {
                true => open = Some(writer),
                false => blocks.push(self.io.store(writer.finish()?).await?),
            }
        }
        if let Some(writer) = open {
            blocks.push(self.io.store(writer.finish()?).await?);
        }
        Ok(blocks)
    }

    async fn count(&self, snapshot: &LiveSnapshot, work: WantedRows) -> Result<u64> {
        let (mut batches, mut rows) = (Box::pin(self.run(snapshot, work)).await?, 0);
        while let Some(batch) = batches.try_next().await.map_err(|error| self.learn(error))? {
            rows += batch.num_rows() as u64;
        }
        Ok(rows)
    }

    pub(super) async fn run(
        &self,
        snapshot: &LiveSnapshot,
        work: WantedRows,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let text = if matches!(work, WantedRows::Cleaned { .. }) { QUERY_IN_ORDER } else { QUERY };
        let (source, derivation) = (QuerySource::sql(text), QueryDerivation::default());
        let (parsed, _) = SqlQuery::derive(&source, &derivation)?;
        let live = vec![LiveSnapshot { work, ..snapshot.clone() }];
        let query =
            PreparedQuery { source, derivation, parsed, tables: Vec::new(), live, views: Vec::new(), now_us: 0 };
        let bytes: u64 = query.snapshots().map(|file| file.bytes).sum();
        let planner = &self.worker.planner;
        if bytes <= IN_PLACE_BYTES_MAX.min(planner.config.shuffle_bytes_target) {
            return self.worker.run_in_place(&query, &self.planning).await;
        }
        let job = planner.plan_job(&query, Query::TASK_MEMORY_BYTES, &self.planning, Sink::Answer).await?.job;
        let mut reader = AnswerReader::new();
        Ok(self.io.run(job).try_filter_map(move |frame| std::future::ready(reader.push(frame))).boxed())
    }

    /// Lets the next try plan with the types that a scan has found.
    fn learn(&self, error: Error) -> Error {
        if let Error::WrongGuess { notes, .. } = &error
            && let Err(error) = self.worker.planner.corrections.learn(&self.statement, notes)
        {
            tracing::warn!(%error, "what a step found out is not understood");
        }
        error.for_users()
    }
}
