//! The live names of the test mesh, and the work of their keepers, done when a test asks for it.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use futures::stream::{self, StreamExt, TryStreamExt};
use shoal_ports::{
    Cleaning, FrameStream, Intake, LiveCompute, LiveStore, Merge, Planning, Records, Rows, Step, StepInput, StepIo,
    StepOutput,
};
use shoal_stream::{Append, StepResult, commit_append, commit_cleaning, commit_join, commit_merge, commit_step};
use shoal_types::{Block, Format, JobPlan, Live, LiveDefinition, LiveKind, LiveRef, Mark, ObjectName, Query, Result};

use super::{Asker, CUTS, Mesh};

/// Each append is this much later than the one before.
const APPEND_US: i64 = 400_000;

pub(super) struct LiveNames(pub Arc<Mesh>);

impl LiveStore for LiveNames {
    fn find(&self, name: &str) -> BoxFuture<'static, Result<Option<Arc<Live>>>> {
        ready(Ok(self.0.live.lock().unwrap().get(name).cloned())).boxed()
    }

    fn create(&self, name: &str, definition: LiveDefinition) -> BoxFuture<'static, Result<bool>> {
        let (live, mut names) = (Live::new(self.0.odd(), definition), self.0.live.lock().unwrap());
        for input in &live.definition.inputs {
            let reader = LiveRef { name: ObjectName::new(name).unwrap(), id: live.id };
            Arc::make_mut(names.get_mut(input.name.as_str()).unwrap()).readers.push(reader);
        }
        ready(Ok(!names.contains_key(name) && names.insert(name.into(), live.into()).is_none())).boxed()
    }

    fn append(&self, name: &str, rows: Intake, _: Option<Arc<Live>>) -> BoxFuture<'static, Result<u64>> {
        ready(Ok(self.0.commit(name, rows))).boxed()
    }

    fn remove(&self, name: &str, _: LiveKind, _: bool) -> BoxFuture<'static, Result<bool>> {
        ready(Ok(self.0.live.lock().unwrap().remove(name).is_some())).boxed()
    }
}

impl StepIo for LiveNames {
    fn planning(&self) -> Arc<dyn Planning> {
        Arc::new(Asker(Arc::clone(&self.0)))
    }

    fn run(&self, plan: JobPlan) -> FrameStream {
        let answer = stream::once(self.0.run(plan, Query::TASK_MEMORY_BYTES));
        answer.map_ok(|answer| stream::iter(answer.frames).map(Ok)).try_flatten().boxed()
    }

    fn store(&self, rows: Rows) -> BoxFuture<'static, Result<Block>> {
        ready(Ok(self.0.block(rows))).boxed()
    }
}

impl Mesh {
    pub(crate) fn live(&self, name: &str) -> Arc<Live> {
        Arc::clone(&self.live.lock().unwrap()[name])
    }

    /// Appends JSON lines to a source.
    pub(crate) async fn append(&self, name: &str, lines: String) {
        let records = Records::Pushed { format: Format::Json, bytes: lines.into() };
        let intake = self.engines[0].intake(&ObjectName::new(name).unwrap(), &self.live(name).definition, records);
        let mut intake = intake.await.unwrap();
        if let Some(key) = self.live(name).definition.primary_key() {
            intake.rows = self.engines[0].last_changes(key, intake.rows).await.unwrap();
        }
        self.commit(name, intake);
    }

    /// Cleans all of a log of changes.
    pub(crate) async fn clean(self: &Arc<Self>, name: &str) {
        let live = self.live(name);
        let cleaning = Cleaning::new(ObjectName::new(name).unwrap(), Arc::clone(&live), live.log.segments.len());
        let blocks = self.engines[0].clean(cleaning, Arc::new(LiveNames(Arc::clone(self)))).await.unwrap();
        assert_eq!(self.change(name, |now| commit_cleaning(now, &live, &blocks)), !blocks.is_empty());
    }

    /// Lets a view take in all that waits.
    pub(crate) async fn step(self: &Arc<Self>, name: &str) {
        let view = self.live(name);
        let input = |(live, from): (Arc<Live>, &Mark)| StepInput { from: *from, to: live.log.end, live };
        let inputs: Vec<StepInput> = self.inputs(&view).into_iter().zip(&view.read).map(input).collect();
        let read = inputs.iter().map(|input| input.to).collect();
        let step = Step { name: ObjectName::new(name).unwrap(), view: Arc::clone(&view), inputs };
        let stepped = self.engines[0].step(step, Arc::new(LiveNames(Arc::clone(self)))).await;
        let Some(stepped) = stepped.unwrap_or_else(|error| panic!("a step of {name}: {error}")) else { return };
        let StepOutput { run, replaces_runs, output, watermark_us, late_rows, memo } = stepped;
        let result = StepResult { read, raised: Vec::new(), run, replaces_runs, output, watermark_us, late_rows, memo };
        assert!(self.change(name, |now| commit_step(name, now, &view, &result, 0).unwrap()));
    }

    pub(crate) async fn merge_runs(self: &Arc<Self>, name: &str, runs: Range<usize>) {
        let view = self.live(name);
        let (inputs, runs) = (self.inputs(&view), view.runs[runs].to_vec());
        let merge = Merge { name: ObjectName::new(name).unwrap(), view, inputs, runs: runs.clone() };
        let merged = self.engines[0].merge(merge, Arc::new(LiveNames(Arc::clone(self)))).await;
        let merged = merged.unwrap_or_else(|error| panic!("a merge of {name}: {error}"));
        assert!(self.change(name, |view| commit_merge(view, &runs, &merged)));
    }

    pub(crate) async fn join_segments(&self, name: &str, segments: Range<usize>) {
        let (segments, mut streams) = (self.live(name).log.segments[segments].to_vec(), Vec::new());
        for segment in &segments {
            let content = &segment.block.content;
            let chunks: Vec<Bytes> = content.chunks.iter().map(|chunk| self.read(chunk.id, None).unwrap()).collect();
            let bytes = content.inline.clone().unwrap_or_else(|| chunks.concat().into());
            streams.push(self.engines[0].stamp(segment, bytes, 0).await.unwrap());
        }
        let block = self.block(self.engines[0].concat(streams).await.unwrap());
        assert!(self.change(name, |live| commit_join(live, &segments, &block)));
    }

    fn inputs(&self, view: &Live) -> Vec<Arc<Live>> {
        view.definition.inputs.iter().map(|input| self.live(input.name.as_str())).collect()
    }

    fn block(&self, rows: Rows) -> Block {
        Block { rows: rows.count, content: self.store("plain", rows.bytes, CUTS) }
    }

    fn commit(&self, name: &str, intake: Intake) -> u64 {
        let append = Append { block: Some(self.block(intake.rows)), latest_us: intake.latest_us, ..Append::default() };
        self.change(name, |source| {
            let now_us = source.log.end.at_us + APPEND_US;
            commit_append(name, source, &append, now_us).unwrap();
            source.log.end.append
        })
    }

    pub(crate) fn change<T>(&self, name: &str, change: impl FnOnce(&mut Live) -> T) -> T {
        change(Arc::make_mut(self.live.lock().unwrap().get_mut(name).unwrap()))
    }
}
