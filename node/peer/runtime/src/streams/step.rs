//! One step of a view: the engine computes, and one compare-and-set commits.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::try_join_all;
use parking_lot::Mutex;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_objects::gc::holds::Hold;
use shoal_objects::objects::streams::UnlistedBlock;
use shoal_ports::{BoxFuture, FrameStream, Planning, Rows, Step, StepInput, StepIo, StepOutput};
use shoal_stream::StepResult;
use shoal_types::{Block, JobPlan, Live, Log, ObjectName, Result, ViewMode};

use crate::jobs::tables::Tables;
use crate::streams::Streams;
use crate::streams::view_time::WatermarkFloors;

/// A step takes about so many bytes of each input, so that a view that catches up commits often.
const STEP_BYTES_MAX: u64 = 32 << 20;

/// What the engine may ask during one step or merge. It plans with the rights of the view's owner, within its reach.
pub(super) struct StepContext {
    streams: Arc<Streams>,
    name: ObjectName,
    tables: Arc<Tables>,
    stored: Arc<Mutex<Vec<UnlistedBlock>>>,
    _read: Hold,
}

impl Streams {
    /// All inputs of a view. The view was read before, so they are at least as new as its marks.
    pub(super) async fn read_inputs(&self, name: &ObjectName, view: &Live) -> Result<Vec<Arc<Live>>> {
        try_join_all((0..view.definition.inputs.len()).map(|at| self.read_input(name, view, at))).await
    }

    /// Takes the next appends into a view. `None` if there was nothing, or another peer was faster.
    pub(super) async fn step(
        self: &Arc<Self>,
        name: &ObjectName,
        view: &Arc<Live>,
        inputs: Vec<Arc<Live>>,
        floors: &WatermarkFloors,
    ) -> Result<Option<Arc<Live>>> {
        let workspace = StepContext::new(self, name, view, &inputs);
        let bytes_max = if view.definition.mode == Some(ViewMode::Recomputed) { u64::MAX } else { STEP_BYTES_MAX };
        let last_rows = |log: &Log| log.segments.last().map_or(log.start, |segment| segment.end).append;
        let raised = floors.keys().map(|at| (*at, last_rows(&inputs[*at].log))).collect();
        let inputs: Vec<StepInput> = (inputs.into_iter().zip(&view.read).enumerate())
            .map(|(at, (live, from))| {
                // The row on which a step has failed may be overwritten in any later append.
                let may_be_mended = view.error.is_some() && live.definition.has_primary_key();
                let bytes_max = if may_be_mended { u64::MAX } else { bytes_max };
                let mut to = shoal_stream::read_until(&live.log, from.append, bytes_max);
                to.watermark_us = to.watermark_us.max(from.watermark_us).max(floors.get(&at).copied());
                let first = live.log.after(from.append).first();
                let border = first.filter(|_| self.has_injected(InjectedBug::ReadsByBorders)).map(|it| it.before);
                StepInput { live, from: border.filter(|it| it.append < from.append).unwrap_or(*from), to }
            })
            .collect();
        let read = inputs.iter().map(|input| input.to).collect();
        let step = Step { name: name.clone(), view: view.clone(), inputs };
        let Some(stepped) = self.engine()?.step(step, workspace.clone()).await? else { return Ok(None) };
        let StepOutput { run, replaces_runs, output, watermark_us, late_rows, memo } = stepped;
        let result = StepResult { read, raised, run, replaces_runs, output, watermark_us, late_rows, memo };
        let committed = self.commit_step(name, view, &result, &workspace.take_stored()).await?;
        if let Some(view) = &committed {
            self.appended(name, view).await;
        }
        Ok(committed)
    }

    async fn commit_step(
        &self,
        name: &ObjectName,
        before: &Live,
        result: &StepResult,
        stored: &[UnlistedBlock],
    ) -> Result<Option<Arc<Live>>> {
        let is_split = self.has_injected(InjectedBug::StepsInTwoWrites);
        let commit = |view: &mut Live| -> Result<bool> {
            if self.has_injected(InjectedBug::StepsFromMemory) {
                view.read.clone_from(&before.read);
            }
            let is_made = shoal_stream::commit_step(name.as_str(), view, before, result, self.wall_us())?;
            if is_split {
                view.read.clone_from(&before.read);
            }
            Ok(is_made)
        };
        let committed = self.update(name, before.id, stored, commit).await?;
        if is_split && committed.is_some() {
            let advance = |view: &mut Live| Ok(std::mem::replace(&mut view.read, result.read.clone()) == before.read);
            return self.update(name, before.id, &[], advance).await;
        }
        Ok(committed)
    }
}

impl StepContext {
    pub(super) fn new(streams: &Arc<Streams>, name: &ObjectName, view: &Live, inputs: &[Arc<Live>]) -> Arc<Self> {
        let mut blocks: Vec<_> = view.runs.iter().flat_map(|run| &run.blocks).collect();
        for (input, read) in inputs.iter().zip(&view.read) {
            // A change takes back an earlier row.
            let is_whole = input.definition.has_primary_key() || view.definition.mode == Some(ViewMode::Recomputed);
            blocks.extend(input.log.after(if is_whole { 0 } else { read.append }).iter().map(|it| &it.block));
        }
        if view.definition.has_primary_key() {
            blocks.extend(view.log.segments.iter().map(|segment| &segment.block));
        }
        let chunks = blocks.into_iter().flat_map(|block| &block.content.chunks).map(|chunk| chunk.id).collect();
        Arc::new(Self {
            streams: streams.clone(),
            name: name.clone(),
            tables: streams.tables_for(format!("a step of '{name}'"), view),
            stored: Arc::default(),
            _read: streams.gc.holds.hold(chunks),
        })
    }

    /// All that the engine has stored.
    pub(super) fn take_stored(&self) -> Vec<UnlistedBlock> {
        std::mem::take(&mut self.stored.lock())
    }
}

impl StepIo for StepContext {
    fn planning(&self) -> Arc<dyn Planning> {
        self.tables.clone()
    }

    fn run(&self, plan: JobPlan) -> FrameStream {
        self.tables.run(plan)
    }

    fn store(&self, rows: Rows) -> BoxFuture<'static, Result<Block>> {
        let (streams, name, stored) = (self.streams.clone(), self.name.clone(), self.stored.clone());
        async move {
            let (block, unlisted) = streams.store_rows(&name, rows).await?;
            stored.lock().push(unlisted);
            Ok(block)
        }
        .boxed()
    }
}
