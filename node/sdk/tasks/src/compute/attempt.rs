//! One attempt at one task: it reads its input, runs the user's function on a thread, and keeps the output.

mod pipeline;
mod stored;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::channel::oneshot;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::TaskIo;
use shoal_types::{
    Error, Fingerprint, InputPin, Manifest, OutputId, PeerId, ProgramOutput, Result, TaskReport, TaskSpec, wire,
};

use super::shipped::ShippedAttempt;
use super::{Finished, Shared};
use crate::Chunk;
use crate::body::{TaskInput, call_user};
use crate::builds::run_under;
use crate::cancellation::CancelOnDrop;
use crate::chunk::LINE_BYTES_MAX;
use crate::encoding::decode;
use crate::fragment::{Content, Fragment, Piece, Sink, Step, TaskScope, answer_header};
use crate::offer::run_with_gpus;
use crate::output::Output;
use crate::pipeline::files::is_compressed;
use crate::pipeline::step::{PipelineInput, PipelineStep};
use crate::run::{FrameStore, Run, RunReader};
use crate::task::TaskIdentity;

/// Chunks that one task reads at the same time, and peers from which it fetches.
const READS_AT_ONCE: usize = 8;

/// The most outputs in one request to their holder.
const OUTPUTS_PER_FETCH: usize = 4_096;

/// What one task needs of its stage's fragment.
pub(super) struct Assignment {
    /// The fragment without any parts.
    pub(super) fragment: Fragment,
    pub(super) part: Bytes,
    /// The arguments of a pipeline.
    pub(super) arguments: Bytes,
}

struct Attempt {
    shared: Arc<Shared>,
    spec: TaskSpec,
    scope: TaskScope,
    io: Arc<dyn TaskIo>,
    /// Where the output goes.
    store: FrameStore,
    /// The bytes that it has read.
    traffic: TaskReport,
}

pub(super) async fn run(
    shared: Arc<Shared>,
    spec: TaskSpec,
    fragment: Bytes,
    io: Arc<dyn TaskIo>,
) -> Result<TaskReport> {
    let id = spec.output;
    let mut assignment = Assignment::decode(&fragment, id.task.partition)?;
    let builds = &assignment.fragment.scope.builds;
    shared.config.tasks.build.check_admitted(builds, shared.config.peer)?;
    let store = shared.outputs.store_of(id.task.job, shared.new_store())?;
    if let Some(shipment) = builds.shipment().cloned()
        && let Some(workers) = shared.workers.get().cloned()
        && assignment.fragment.step.calls_user_code()
    {
        return workers.run(shipment, ShippedAttempt { shared, spec, assignment, store, io }).await;
    }
    let milli_gpus = io.terms().needs.milli_gpus;
    if milli_gpus > 0 && assignment.fragment.step.has_needs() {
        let share = shared.resources().claim(milli_gpus, &shared.config.clock).await;
        assignment.fragment.scope.gpus = Some(Arc::new(share));
    }
    let (buckets, report) = execute(&shared, spec, assignment, store.clone(), io).await?;
    shared.outputs.keep(id, buckets, &store)?;
    Ok(report)
}

/// Runs a task in this process, and writes its output to `store`.
pub(super) async fn execute(
    shared: &Arc<Shared>,
    spec: TaskSpec,
    assignment: Assignment,
    store: FrameStore,
    io: Arc<dyn TaskIo>,
) -> Result<Finished> {
    let began = shared.config.clock.now();
    let id = spec.output;
    let Assignment { fragment: Fragment { task, step, sink, scope, .. }, part, arguments } = assignment;
    let mut attempt = Attempt { shared: shared.clone(), spec, scope, io, store, traffic: TaskReport::default() };
    let is_publication = step.gives_names();
    let has_one_reader = !matches!(step, Step::Pipeline(_) | Step::Sample { .. });
    let (mut buckets, mut report) = match step {
        Step::Call { values_per_task } => {
            let first = values_per_task * u64::from(id.task.partition);
            attempt.compute(&task, TaskInput::Values(part, first), &sink).await?
        }
        Step::Map => {
            let chunks = attempt.read_chunks(wire::decode(&part)?).await?;
            attempt.compute(&task, TaskInput::Chunks(chunks), &sink).await?
        }
        Step::Reduce => {
            let scratch = shared.new_store();
            let runs = attempt.fetch_runs(&scratch).await?;
            attempt.compute(&task, TaskInput::Runs { runs, bounds: Vec::new(), scratch }, &sink).await?
        }
        Step::CallStored { values_per_task } => {
            let first = values_per_task * u64::from(id.task.partition);
            let records = attempt.read_values(wire::decode(&part)?).await?;
            attempt.compute(&task, TaskInput::Values(records, first), &sink).await?
        }
        Step::Sample { ranges } => attempt.sample_keys(&task, ranges).await?,
        Step::ReduceIntoRanges => attempt.reduce_into_ranges(&task).await?,
        Step::Concatenate => attempt.concatenate(&sink).await?,
        Step::Publish(output) => attempt.publish(output).await?,
        Step::Pipeline(PipelineStep { destination, action }) => {
            attempt.run_pipeline(&task, PipelineInput { arguments, destination }, action, part).await?
        }
    };
    match sink {
        Sink::Answer => buckets[0].prepend(answer_header(&task, is_publication)),
        // One reader sees one attempt, so a repeat with other values does no harm.
        Sink::NextStage | Sink::Folder(_) if has_one_reader && buckets.len() == 1 => {
            report.fingerprint = Fingerprint::default()
        }
        Sink::NextStage | Sink::Folder(_) | Sink::Lines { .. } => {}
    }
    let elapsed_ms = shared.config.clock.now().saturating_sub(began).as_millis() as u64;
    let TaskReport { rows, bytes, fingerprint, .. } = report;
    Ok((buckets, TaskReport { rows, bytes, fingerprint, elapsed_ms, ..attempt.traffic }))
}

impl Assignment {
    fn decode(bytes: &Bytes, partition: u32) -> Result<Self> {
        let (fragment, part) = Fragment::decode(bytes, partition)?;
        let arguments = match fragment.step {
            Step::Pipeline(_) => Fragment::decode(bytes, fragment.parts.saturating_sub(1))?.1,
            _ => Bytes::new(),
        };
        Ok(Self { fragment: Fragment { parts: 0, ..fragment }, part, arguments })
    }
}

impl Shared {
    /// A store with a file of its own.
    pub(crate) fn new_store(&self) -> FrameStore {
        FrameStore::new(self.budget.clone(), self.config.spill_dir.clone())
    }

    /// Runs work that calls the user's code on a thread. Dropping the future cancels it.
    pub(crate) async fn run_on_thread<T: Send + 'static>(
        &self,
        task: &TaskIdentity,
        scope: &TaskScope,
        run: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let name = task.name.clone();
        let cancel = CancelOnDrop::default();
        let (done, result) = oneshot::channel();
        // A user's type may also panic when it is compared, serialized or dropped.
        let call = move || call_user(&name, &"on one of its values", || Ok(run()))?;
        let (builds, gpus) = (scope.builds.clone(), scope.gpus.clone());
        let work = cancel.watch(scope.depth, move || run_with_gpus(gpus, || run_under(builds, call)));
        // The result of a cancelled task has no receiver.
        self.config.threads.start(Box::new(move || drop(done.send(work())))).await?;
        result.await.map_err(|_| Error::Cancelled)?
    }
}

impl Attempt {
    async fn compute(&self, task: &TaskIdentity, input: TaskInput, sink: &Sink) -> Result<Finished> {
        match sink {
            Sink::Lines { tasks } => self.write_lines(task, input, *tasks).await,
            Sink::Folder(output) => self.store_results(task, input, output).await,
            Sink::NextStage | Sink::Answer => self.call(task, input, self.store.clone(), false).await,
        }
    }

    /// Runs the user's code on a thread.
    async fn call(&self, task: &TaskIdentity, input: TaskInput, store: FrameStore, is_json: bool) -> Result<Finished> {
        let (body, name, buckets) = (self.shared.config.tasks.body_of(task)?, task.name.clone(), self.spec.buckets);
        let run = move || {
            let mut output = Output::new(&store, buckets, is_json);
            body.run(&name, input, &mut output)?;
            output.finish()
        };
        self.shared.run_on_thread(task, &self.scope, run).await
    }

    async fn read_chunks(&mut self, pieces: Vec<Piece>) -> Result<Vec<Chunk>> {
        let reads: Vec<_> = pieces.into_iter().map(|piece| read_chunk(self.io.clone(), piece)).collect();
        let chunks: Vec<(Chunk, bool)> = stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
        for (chunk, is_local) in &chunks {
            let TaskReport { scanned_local_bytes: local, scanned_remote_bytes: remote, .. } = &mut self.traffic;
            *(if *is_local { local } else { remote }) += chunk.bytes.len() as u64;
        }
        Ok(chunks.into_iter().map(|(chunk, _)| chunk).collect())
    }

    /// This task's bucket of each output of the stage before, in the order of their partitions.
    async fn fetch_runs(&mut self, scratch: &FrameStore) -> Result<Vec<Run>> {
        self.fetch_inputs(0..self.spec.inputs.len(), self.spec.output.task.partition, scratch).await
    }

    /// One bucket of each output of some input stages, in the order of the stages and of their partitions.
    async fn fetch_inputs(&mut self, inputs: Range<usize>, bucket: u32, scratch: &FrameStore) -> Result<Vec<Run>> {
        self.fetch_pins(self.pins(inputs)?, bucket, scratch).await
    }

    fn pins(&self, inputs: Range<usize>) -> Result<Vec<InputPin>> {
        Ok(self.spec.inputs.get(inputs).ok_or_else(|| Error::bug("a task lacks an input"))?.concat())
    }

    async fn fetch_pins(&mut self, pins: Vec<InputPin>, bucket: u32, scratch: &FrameStore) -> Result<Vec<Run>> {
        let (mut runs, mut by_holder) = (BTreeMap::new(), BTreeMap::<PeerId, Vec<OutputId>>::new());
        for pin in &pins {
            if self.io.is_local(pin) {
                runs.insert(pin.output, self.shared.outputs.bucket(pin.output, bucket, pin.holder)?);
            } else {
                by_holder.entry(pin.holder).or_default().push(pin.output);
            }
        }
        let requests =
            by_holder.iter().flat_map(|(holder, all)| all.chunks(OUTPUTS_PER_FETCH).map(|some| (*holder, some)));
        let fetches: Vec<_> =
            requests.map(|(holder, outputs)| self.fetch_from(holder, outputs, bucket, scratch)).collect();
        let fetched: Vec<_> = stream::iter(fetches).buffered(READS_AT_ONCE).try_collect().await?;
        for (some, bytes) in fetched {
            runs.extend(some);
            self.traffic.fetched_bytes += bytes;
        }
        let missing = |pin: &InputPin| Error::OutputLost { output: pin.output, holder: pin.holder };
        pins.iter().map(|pin| runs.remove(&pin.output).ok_or_else(|| missing(pin))).collect()
    }

    /// The runs of some outputs of another peer, and their bytes.
    async fn fetch_from(
        &self,
        holder: PeerId,
        outputs: &[OutputId],
        bucket: u32,
        scratch: &FrameStore,
    ) -> Result<(Vec<(OutputId, Run)>, u64)> {
        let mut frames = self.io.fetch_several(holder, outputs.to_vec(), bucket).await?;
        let (mut runs, mut run, mut bytes) = (Vec::new(), Run::default(), 0);
        while let Some(frame) = frames.try_next().await? {
            bytes += frame.len() as u64;
            match frame.is_empty() {
                true => runs.push(std::mem::take(&mut run)),
                false => run.push(frame, scratch, &self.shared.config.spawner).await?,
            }
        }
        runs.push(run);
        // What a worker reads from its own peer does not cross the network.
        let bytes = if holder == self.shared.config.peer { 0 } else { bytes };
        Ok((outputs.iter().copied().zip(runs).collect(), bytes))
    }

    /// Stores the results as an object without a name. The task's output is its name-to-be and its manifest.
    async fn store_results(&self, task: &TaskIdentity, input: TaskInput, to: &ProgramOutput) -> Result<Finished> {
        let (mut lines, counts) = self.call(task, input, self.shared.new_store(), true).await?;
        let (buckets, _) = self.store_lines(lines.remove(0), to).await?;
        Ok((buckets, counts))
    }

    async fn store_lines(&self, lines: Run, to: &ProgramOutput) -> Result<Finished> {
        let id = self.spec.output.task;
        let mut stored = Vec::new();
        // A folder without results has one empty object.
        if !lines.is_empty() || id.partition == 0 {
            let name = format!("part-{:05}.{}", id.partition, to.ending);
            let body = lines.into_frames(self.shared.config.spawner.clone());
            stored.push((name.clone(), self.io.store(id.job, to.folder.clone(), name, body).await?));
        }
        self.output_of(stored).await
    }

    /// Gives all stored objects their names, as one. The task's output is these names.
    async fn publish(&mut self, to: ProgramOutput) -> Result<Finished> {
        let runs = self.fetch_runs(&self.shared.new_store()).await?;
        let read = move || {
            let mut objects: Vec<(String, Manifest)> = Vec::new();
            for mut reader in runs.into_iter().map(RunReader::new) {
                objects.extend(reader.next(decode)?);
            }
            Result::<_>::Ok(objects)
        };
        let objects = self.shared.config.spawner.run_blocking(read).await.ok_or(Error::Cancelled)??;
        let names = objects.iter().map(|(name, _)| format!("{}/{name}", to.folder.trim_end_matches('/'))).collect();
        self.io.publish(self.spec.output.task.job, to, objects).await?;
        self.output_of::<String>(names).await
    }

    async fn output_of<T: crate::Value>(&self, values: Vec<T>) -> Result<Finished> {
        let mut output = Output::new(&self.store, 1, false);
        let write = move || values.iter().try_for_each(|value| output.push(value)).and_then(|()| output.finish());
        self.shared.config.spawner.run_blocking(write).await.ok_or(Error::Cancelled)?
    }
}

/// Reads a chunk, and tells whether it was on this peer.
async fn read_chunk(io: Arc<dyn TaskIo>, piece: Piece) -> Result<(Chunk, bool)> {
    let Piece { object, format, offset, object_bytes, content } = piece;
    let ((bytes, is_local), next) = match content {
        Content::Inline(bytes) => ((bytes, true), Vec::new()),
        Content::Stored { chunk, next } => (io.read_chunk(chunk.id, None).await?, next),
    };
    let mut next_bytes = Vec::new();
    for next in next {
        let range = (!is_compressed(format)).then_some((0, next.bytes.min(LINE_BYTES_MAX)));
        next_bytes.extend_from_slice(&io.read_chunk(next.id, range).await?.0);
    }
    let next_bytes = next_bytes.into();
    Ok((Chunk { object, format, offset, object_bytes, bytes, next_bytes, realigned: OnceLock::new() }, is_local))
}
