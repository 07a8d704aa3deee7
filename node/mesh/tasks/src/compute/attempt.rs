//! One attempt at one task: it reads its input, runs the user's function on a thread, and keeps the output.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::channel::oneshot;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::TaskIo;
use shoal_types::{Error, Fingerprint, Manifest, OutputId, PeerId, ProgramOutput, Result, TaskReport, TaskSpec, wire};

use super::Shared;
use crate::Chunk;
use crate::body::{TaskInput, call_user};
use crate::cancellation::CancelOnDrop;
use crate::chunk::LINE_BYTES_MAX;
use crate::encoding::decode;
use crate::fragment::{Content, Fragment, Piece, Sink, Step, answer_header};
use crate::output::Output;
use crate::run::{FrameStore, Run, RunReader};
use crate::task::TaskIdentity;

/// Chunks that one task reads at the same time, and peers from which it fetches.
const READS_AT_ONCE: usize = 8;

/// The most outputs in one request to their holder.
const OUTPUTS_PER_FETCH: usize = 4_096;

/// The buckets of an output, and its report.
type Finished = (Vec<Run>, TaskReport);

struct Attempt {
    shared: Arc<Shared>,
    spec: TaskSpec,
    depth: u8,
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
    let (began, id) = (shared.config.clock.now(), spec.output);
    let (Fragment { task, step, sink, depth, .. }, part) = Fragment::decode(&fragment, id.task.partition)?;
    let store = shared.outputs.store_of(id.task.job, shared.new_store())?;
    let mut attempt = Attempt { shared: shared.clone(), spec, depth, io, store, traffic: TaskReport::default() };
    let is_publication = matches!(step, Step::Publish(_));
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
            attempt.compute(&task, TaskInput::Runs(runs, scratch), &sink).await?
        }
        Step::Publish(output) => attempt.publish(output).await?,
    };
    match sink {
        Sink::Answer => buckets[0].prepend(answer_header(&task, is_publication)),
        // One reader sees one attempt, so a repeat with other values does no harm.
        Sink::NextStage | Sink::Folder(_) if buckets.len() == 1 => report.fingerprint = Fingerprint::default(),
        Sink::NextStage | Sink::Folder(_) => {}
    }
    shared.outputs.keep(id, buckets, &attempt.store)?;
    let elapsed_ms = shared.config.clock.now().saturating_sub(began).as_millis() as u64;
    Ok(TaskReport {
        rows: report.rows,
        bytes: report.bytes,
        fingerprint: report.fingerprint,
        elapsed_ms,
        ..attempt.traffic
    })
}

impl Shared {
    /// A store with a file of its own.
    fn new_store(&self) -> FrameStore {
        FrameStore::new(self.budget.clone(), self.config.spill_dir.clone())
    }
}

impl Attempt {
    async fn compute(&self, task: &TaskIdentity, input: TaskInput, sink: &Sink) -> Result<Finished> {
        match sink {
            Sink::Folder(output) => self.store_results(task, input, output).await,
            Sink::NextStage | Sink::Answer => self.call(task, input, self.store.clone(), false).await,
        }
    }

    /// Runs the user's code on a thread.
    async fn call(&self, task: &TaskIdentity, input: TaskInput, store: FrameStore, is_json: bool) -> Result<Finished> {
        let (body, name, buckets) = (self.shared.config.tasks.body_of(task)?, task.name.clone(), self.spec.buckets);
        let (cancel, (done, result)) = (CancelOnDrop::default(), oneshot::channel());
        let work = cancel.watch(self.depth, move || {
            let run = || {
                let mut output = Output::new(&store, buckets, is_json);
                body.run(&name, input, &mut output)?;
                output.finish()
            };
            // A user's type may also panic when it is compared, serialized or dropped.
            call_user(&name, &"on one of its values", || Ok(run()))?
        });
        // The result of a cancelled task has no receiver.
        self.shared.config.threads.start(Box::new(move || drop(done.send(work())))).await?;
        result.await.map_err(|_| Error::Cancelled)?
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
        let bucket = self.spec.output.task.partition;
        let (mut runs, mut by_holder) = (BTreeMap::new(), BTreeMap::<PeerId, Vec<OutputId>>::new());
        for pin in self.spec.inputs.iter().flatten() {
            if self.io.is_local(pin) {
                runs.insert(pin.output.task.partition, self.shared.outputs.bucket(pin.output, bucket, pin.holder)?);
            } else {
                by_holder.entry(pin.holder).or_default().push(pin.output);
            }
        }
        let requests =
            by_holder.iter().flat_map(|(holder, all)| all.chunks(OUTPUTS_PER_FETCH).map(|some| (*holder, some)));
        let fetches: Vec<_> = requests.map(|(holder, outputs)| self.fetch_from(holder, outputs, scratch)).collect();
        let fetched: Vec<_> = stream::iter(fetches).buffered(READS_AT_ONCE).try_collect().await?;
        for (some, bytes) in fetched {
            runs.extend(some);
            self.traffic.fetched_bytes += bytes;
        }
        Ok(runs.into_values().collect())
    }

    /// The runs of some outputs of another peer by their partitions, and their bytes.
    async fn fetch_from(
        &self,
        holder: PeerId,
        outputs: &[OutputId],
        scratch: &FrameStore,
    ) -> Result<(Vec<(u32, Run)>, u64)> {
        let mut frames = self.io.fetch_several(holder, outputs.to_vec(), self.spec.output.task.partition).await?;
        let (mut runs, mut run, mut bytes) = (Vec::new(), Run::default(), 0);
        while let Some(frame) = frames.try_next().await? {
            bytes += frame.len() as u64;
            match frame.is_empty() {
                true => runs.push(std::mem::take(&mut run)),
                false => run.push(frame, scratch, &self.shared.config.spawner).await?,
            }
        }
        runs.push(run);
        Ok((outputs.iter().map(|output| output.task.partition).zip(runs).collect(), bytes))
    }

    /// Stores the results as an object without a name. The task's output is its name-to-be and its manifest.
    async fn store_results(&self, task: &TaskIdentity, input: TaskInput, to: &ProgramOutput) -> Result<Finished> {
        let (mut lines, counts) = self.call(task, input, self.shared.new_store(), true).await?;
        let id = self.spec.output.task;
        let mut stored = Vec::new();
        // A folder without results has one empty object.
        if counts.fingerprint.rows > 0 || id.partition == 0 {
            let name = format!("part-{:05}.{}", id.partition, to.ending);
            let body = lines.remove(0).into_frames(self.shared.config.spawner.clone());
            stored.push((name.clone(), self.io.store(id.job, to.folder.clone(), name, body).await?));
        }
        let (buckets, _) = self.output_of(stored).await?;
        Ok((buckets, counts))
    }

    /// Gives all stored objects their names, as one. The task's output is these names.
    async fn publish(&mut self, to: ProgramOutput) -> Result<Finished> {
        let runs = self.fetch_runs(&self.shared.new_store()).await?;
        let read = move || {
            let mut objects: Vec<(String, Manifest)> = Vec::new();
            for mut reader in runs.into_iter().map(RunReader::new) {
                objects.extend(reader.next(decode)?);
            }
            Result::Ok(objects)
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
        Content::Inline(bytes) => ((bytes, true), None),
        Content::Stored { chunk, next } => (io.read_chunk(chunk.id, None).await?, next),
    };
    let next_bytes = match next {
        Some(next) => io.read_chunk(next.id, Some((0, next.bytes.min(LINE_BYTES_MAX)))).await?.0,
        None => Bytes::new(),
    };
    Ok((Chunk { object, format, offset, object_bytes, bytes, next_bytes, realigned: OnceLock::new() }, is_local))
}
