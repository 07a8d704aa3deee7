use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::TaskIo;
use shoal_types::{Error, InputPin, Result, TaskReport, TaskSpec, wire};

use super::attempt::{Disorder, ordered_frames};
use super::commit::{WrittenFile, commit, write_answer};
use super::cost::Meter;
use super::engine::Workshop;
use super::frames::{decode_answer, encode_file};
use super::outputs::Output;
use super::plan::{Fragment, Part, Split};
use super::rows::{Row, Table, fingerprint};

/// Producers from which a task fetches at the same time.
const FETCH_TOGETHER: usize = 4;

/// One task, about to run.
pub(super) struct TaskRun {
    pub(super) workshop: Arc<Workshop>,
    pub(super) task: TaskSpec,
    pub(super) io: Arc<dyn TaskIo>,
    pub(super) fragment: Arc<Fragment>,
}

impl TaskRun {
    /// Runs the task and keeps its output. The report has no time yet.
    pub(super) async fn run(self) -> Result<TaskReport> {
        let Self { workshop, task, fragment, .. } = &self;
        if task.buckets != fragment.buckets {
            let (asked, planned) = (task.buckets, fragment.buckets);
            return Err(Error::bug(format!("a task was asked for {asked} buckets, its stage has {planned}")));
        }
        let config = &workshop.config;
        let (clock, slowness) = (workshop.clock.clone(), workshop.slowness.clone());
        let mut meter = Meter::new(clock, slowness, config.bytes_scale, fragment.seconds_per_gb);
        let mut report = TaskReport::default();
        let mut rows = match &fragment.part {
            Part::Map { groups, splits } => self.map(*groups, splits, &mut meter, &mut report).await?,
            Part::Reduce => {
                let mut table = Table::default();
                let bucket = task.output.task.partition;
                self.read_inputs(bucket, &mut meter, &mut report, |rows| table.append(&rows)).await?;
                table.into_rows()
            }
            Part::Gather { .. } | Part::Write { .. } => {
                let mut all = Vec::new();
                let bucket = task.output.task.partition;
                self.read_inputs(bucket, &mut meter, &mut report, |rows| all.extend(rows)).await?;
                all.into_iter().map(|row| row.shifted(fragment.stamp.wrapping_neg())).collect()
            }
            Part::Commit { table, transaction } => self.commit(table, *transaction, &mut meter).await?,
            Part::Committed { rows } => write_answer(*rows),
            Part::KeptAnswer(frames) => decode_answer(frames)?,
        };
        meter.settle().await;
        if let Some(row) = rows.first_mut() {
            row.xor ^= workshop.flipped_bits.load(Relaxed);
        }

        report.fingerprint = fingerprint(&rows);
        let mut dealt = vec![Vec::new(); fragment.buckets as usize];
        for row in rows {
            dealt[(row.key % u64::from(fragment.buckets)) as usize].push(row);
        }
        report.rows = dealt.iter().map(|rows| rows.len() as u64).collect();
        report.bytes = report.rows.iter().map(|rows| rows * Row::BYTES as u64).collect();
        let buckets = match &fragment.part {
            Part::Write { table } => vec![vec![wire::encode(&self.write(table, dealt.concat()).await?)?]],
            Part::KeptAnswer(frames) => vec![frames.clone()],
            Part::Gather { ordered: true } | Part::Commit { .. } | Part::Committed { .. } => {
                dealt.into_iter().map(ordered_frames).collect()
            }
            Part::Map { .. } | Part::Reduce | Part::Gather { ordered: false } => {
                let mut disorder = Disorder::of(config.seed, workshop.peer, task.output);
                dealt.into_iter().map(|rows| disorder.frames(rows)).collect()
            }
        };
        workshop.outputs.put(task.output, Output { buckets });
        Ok(report)
    }

    async fn map(&self, groups: u64, splits: &[Split], meter: &mut Meter, report: &mut TaskReport) -> Result<Vec<Row>> {
        let partition = self.task.output.task.partition;
        let bytes = match splits.get(partition as usize) {
            Some(Split::Chunk(chunk)) => {
                let (bytes, here) = self.io.read_chunk(*chunk, None).await?;
                let counter = if here { &mut report.scanned_local_bytes } else { &mut report.scanned_remote_bytes };
                *counter += bytes.len() as u64;
                bytes
            }
            Some(Split::Inline(bytes)) => bytes.clone(),
            None => {
                let count = splits.len();
                return Err(Error::bug(format!("task {partition} of a stage of {count} was asked for")));
            }
        };
        meter.charge(bytes.len()).await;
        let mut table = Table::default();
        table.add(&bytes, groups);
        Ok(table.into_rows().into_iter().map(|row| row.shifted(self.fragment.stamp)).collect())
    }

    /// Stores rows as a file, whose name no other attempt uses.
    async fn write(&self, table: &str, rows: Vec<Row>) -> Result<WrittenFile> {
        let output = self.task.output;
        let name = format!("part-{:016x}-{}-{}", self.fragment.stamp, output.task.partition, output.attempt);
        let body = stream::iter([Ok(encode_file(&rows))]).boxed();
        let content = self.io.store(output.task.job, table.to_owned(), name.clone(), body).await?;
        Ok(WrittenFile { name, content, rows: rows.len() as u64 })
    }

    /// Commits the files of the writing tasks. Its time passes afterwards: a death then finds the entry
    /// in the log and the task unfinished.
    async fn commit(&self, table: &str, transaction: u64, meter: &mut Meter) -> Result<Vec<Row>> {
        let mut files: Vec<WrittenFile> = Vec::new();
        for pin in self.pins()? {
            files.push(wire::decode(&self.read_frames(*pin, 0).await?.concat())?);
        }
        let store = self.io.table_store().ok_or_else(|| Error::bug("a peer without a store of tables"))?;
        commit(&*store, self.task.output.task.job, table, transaction, &files).await?;
        let rows: u64 = files.iter().map(|file| file.rows).sum();
        meter.charge(rows as usize * Row::BYTES).await;
        Ok(write_answer(rows))
    }

    fn pins(&self) -> Result<&[InputPin]> {
        match self.task.inputs.as_slice() {
            [pins] => Ok(pins),
            inputs => Err(Error::bug(format!("a task with one input was given pins for {}", inputs.len()))),
        }
    }

    /// Reads one bucket of every pinned output, in the order of the pins, a
    /// few at a time, and takes the time that it costs in between: so a
    /// producer may die while its reader is at work.
    async fn read_inputs(
        &self,
        bucket: u32,
        meter: &mut Meter,
        report: &mut TaskReport,
        mut take: impl FnMut(Vec<Row>),
    ) -> Result<()> {
        for pins in self.pins()?.chunks(FETCH_TOGETHER) {
            for (rows, fetched_bytes) in try_join_all(pins.iter().map(|pin| self.read_bucket(*pin, bucket))).await? {
                report.fetched_bytes += fetched_bytes;
                meter.charge(rows.len() * Row::BYTES).await;
                take(rows);
            }
        }
        Ok(())
    }

    /// The rows of one bucket, and how many bytes of them came from another peer.
    async fn read_bucket(&self, pin: InputPin, bucket: u32) -> Result<(Vec<Row>, u64)> {
        let frames = self.read_frames(pin, bucket).await?;
        let fetched_bytes: usize = if self.io.is_local(&pin) { 0 } else { frames.iter().map(Bytes::len).sum() };
        Ok((decode_answer(&frames)?, fetched_bytes as u64))
    }

    async fn read_frames(&self, pin: InputPin, bucket: u32) -> Result<Vec<Bytes>> {
        if self.io.is_local(&pin) {
            let lost = Error::OutputLost { output: pin.output, holder: pin.holder };
            return self.workshop.outputs.get(pin.output).ok_or(lost)?.bucket(bucket);
        }
        let frames = self.io.fetch(pin, bucket).await?;
        frames.try_collect().await
    }
}
