use std::collections::BTreeMap;

use arrow::array::{AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Int64Type, Schema};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use parking_lot::Mutex;
use shoal_ports::TaskIo;
use shoal_types::{ChunkId, JobId, OutputId, PeerId, Result, StageId, TaskId};
use tempfile::TempDir;

use super::*;
use crate::exchange::{BucketWriter, SpillDir, TaskOutputs, bucket_sizes, output_frames};

const BUCKETS: i64 = 3;

/// All other peers. They count the flows that they are asked for.
struct Holders {
    outputs: TaskOutputs,
    flows: Mutex<BTreeMap<PeerId, usize>>,
}

impl TaskIo for Holders {
    fn read_chunk(&self, chunk: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        async move { Err(Error::ChunkLost { chunk }) }.boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        self.fetch_several(pin.holder, vec![pin.output], bucket)
    }

    fn fetch_several(
        &self,
        holder: PeerId,
        ids: Vec<OutputId>,
        bucket: u32,
    ) -> BoxFuture<'static, Result<FrameStream>> {
        *self.flows.lock().entry(holder).or_default() += 1;
        let mut frames = Vec::new();
        for (at, id) in ids.into_iter().enumerate() {
            frames.extend((at > 0).then(|| Ok(Bytes::new())));
            match self.outputs.get(id, &OutputSelection::of_number(bucket)) {
                Some((output, buckets)) => frames.extend(output_frames(&output, buckets, None).unwrap()),
                None => frames.push(Err(Error::OutputLost { output: id, holder })),
            }
        }
        async move { Ok(stream::iter(frames).boxed()) }.boxed()
    }

    fn is_local(&self, pin: &InputPin) -> bool {
        pin.holder == peer(0)
    }
}

fn peer(number: u32) -> PeerId {
    PeerId::from_bytes([number as u8; 32])
}

fn pin(partition: u32, peers: u32) -> InputPin {
    let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition };
    InputPin { output: OutputId { task, attempt: 0 }, holder: peer(partition % peers) }
}

fn schema() -> SchemaRef {
    Arc::new(Schema::new(vec![Field::new("n", DataType::Int64, false)]))
}

/// A consumer whose producers ran on all peers in turn. Each bucket holds its number among all buckets.
fn consumer(producers: u32, peers: u32, memory_bytes: u64) -> (Arc<TaskInputs>, Arc<Holders>, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let spill_dir = Arc::new(SpillDir::new(dir.path().join("outputs"), peer(0)).unwrap());
    let holders = Arc::new(Holders { outputs: TaskOutputs::new(u64::MAX), flows: Mutex::default() });
    let (outputs, roomy) = (Arc::new(TaskOutputs::new(memory_bytes)), Arc::new(TaskOutputs::new(u64::MAX)));
    let mut pins = Vec::new();
    for partition in 0..producers {
        let mut writer = BucketWriter::new(schema(), BUCKETS as usize, Arc::clone(&roomy), Arc::clone(&spill_dir));
        for bucket in 0..BUCKETS {
            let number = Int64Array::from(vec![i64::from(partition) * BUCKETS + bucket]);
            writer.push(bucket as usize, RecordBatch::try_new(schema(), vec![Arc::new(number)]).unwrap()).unwrap();
        }
        let pin = pin(partition, peers);
        let holder = if holders.is_local(&pin) { &*outputs } else { &holders.outputs };
        holder.put(pin.output, writer.finish().unwrap().0);
        pins.push(pin);
    }
    let (io, threads) = (Arc::clone(&holders) as _, tokio::runtime::Handle::current());
    let fetcher = Fetcher { io, outputs, spill_dir, threads, fetched_bytes: Arc::default() };
    (Arc::new(TaskInputs::new(vec![pins], fetcher)), holders, dir)
}

async fn numbers(batches: BatchStream) -> DfResult<Vec<i64>> {
    let batches: Vec<RecordBatch> = batches.try_collect().await?;
    Ok(batches.iter().flat_map(|batch| batch.column(0).as_primitive::<Int64Type>().values().to_vec()).collect())
}

fn flows_of(holders: &Holders) -> Vec<usize> {
    std::mem::take(&mut *holders.flows.lock()).into_values().collect()
}

#[tokio::test]
async fn thousands_of_producers_are_read_in_order_with_one_flow_from_each_peer() {
    for (peers, memory_bytes) in [(3, u64::MAX), (200, u64::MAX), (200, 0)] {
        let (inputs, holders, _dir) = consumer(2000, peers, memory_bytes);
        let read = numbers(inputs.in_order(&inputs.pins[0], OutputSelection::Buckets(1..3), &schema())).await.unwrap();
        assert_eq!(read, (0..2000 * BUCKETS).filter(|number| number % BUCKETS > 0).collect::<Vec<_>>());
        assert_eq!(flows_of(&holders), vec![1; peers as usize - 1]);
    }
}

#[tokio::test]
async fn a_wide_merge_reads_its_producers_in_any_order_with_one_flow_from_each_peer() {
    let (inputs, holders, _dir) = consumer(100, 3, 0);
    for (producer, rows) in inputs.side_by_side(&inputs.pins[0], 2, &schema()).unwrap().into_iter().enumerate().rev() {
        assert_eq!(numbers(rows).await.unwrap(), [producer as i64 * BUCKETS + 2]);
    }
    assert_eq!(flows_of(&holders), [1, 1]);
}

#[tokio::test]
async fn spilled_outputs_with_thousands_of_buckets_hold_no_memory_and_give_the_same_rows_and_sizes() {
    const WIDE: usize = 4096;
    let numbers_of = |bucket: usize| vec![bucket as i64; bucket % 3];
    for memory_bytes in [u64::MAX, 0] {
        let (inputs, holders, _dir) = consumer(0, 2, memory_bytes);
        let (Fetcher { outputs, spill_dir, .. }, mut pins) = (&inputs.fetcher, Vec::new());
        for (partition, holder) in [(0, &**outputs), (1, &holders.outputs)] {
            let mut writer = BucketWriter::new(schema(), WIDE, Arc::clone(outputs), Arc::clone(spill_dir));
            for bucket in 0..WIDE {
                let column = Arc::new(Int64Array::from(numbers_of(bucket)));
                writer.push(bucket, RecordBatch::try_new(schema(), vec![column]).unwrap()).unwrap();
            }
            let output = writer.finish().unwrap().0;
            assert_eq!(output.buckets.is_empty() && output.memory.bytes() == 0, memory_bytes == 0);
            pins.push(pin(partition, 2));
            holder.put(pin(partition, 2).output, output);
        }
        let inputs = Arc::new(TaskInputs::new(vec![pins], inputs.fetcher.clone()));
        for buckets in [0..1, 5..6, 7..300, 4090..4096] {
            let expected: Vec<_> = buckets.clone().flat_map(|bucket| numbers_of(bucket as usize)).collect();
            let read = inputs.in_order(&inputs.pins[0], OutputSelection::Buckets(buckets), &schema());
            assert_eq!(numbers(read).await.unwrap(), expected.repeat(2));
        }
        let sizes: Vec<_> = (0..WIDE).map(|bucket| numbers_of(bucket).len() as u64 * 2 * 16).collect();
        assert_eq!(bucket_sizes(&inputs, 0, WIDE).await.unwrap(), sizes);
    }
}

#[tokio::test]
async fn a_packed_output_is_small_and_gives_the_same_batches_from_memory_a_disk_and_another_peer() {
    let rows = RecordBatch::try_new(schema(), vec![Arc::new(Int64Array::from_iter_values(0..10_000))]).unwrap();
    for (memory_bytes, partition) in [(u64::MAX, 0), (u64::MAX, 1), (0, 0), (0, 1)] {
        let (inputs, holders, _dir) = consumer(0, 2, memory_bytes);
        let (Fetcher { outputs, spill_dir, .. }, pin) = (&inputs.fetcher, pin(partition, 2));
        let mut writer = BucketWriter::new(schema(), 1, Arc::clone(outputs), Arc::clone(spill_dir)).for_exchange();
        (0..4).for_each(|piece| writer.push(0, rows.slice(piece * 2_500, 2_500)).unwrap());
        let (output, _, bytes) = writer.finish().unwrap();
        assert_eq!((bytes, output.memory.bytes() / 1_000), (vec![80_000], memory_bytes.min(10)));
        [&**outputs, &holders.outputs][partition as usize].put(pin.output, output);
        let read: Vec<_> = inputs.in_order(&[pin], OutputSelection::bucket(0), &schema()).try_collect().await.unwrap();
        assert_eq!(read, [rows.slice(0, 8_192), rows.slice(8_192, 1_808)]);
    }
}

#[tokio::test]
async fn a_lost_output_is_named_with_and_without_a_spool() {
    for peers in [3, 20] {
        let (inputs, _, _dir) = consumer(60, peers, u64::MAX);
        let mut pins = inputs.pins[0].clone();
        pins[31].output.attempt = 1;
        let error = numbers(inputs.in_order(&pins, OutputSelection::bucket(0), &schema())).await.unwrap_err();
        let error = shoal_arrow::error::execution_error(error, "the test");
        assert_eq!(error, Error::OutputLost { output: pins[31].output, holder: pins[31].holder });
    }
}

/// Holders of 20 MiB each, behind a relay with room for so many flows.
struct BehindRelay(Arc<tokio::sync::Semaphore>);

impl TaskIo for BehindRelay {
    fn read_chunk(&self, chunk: ChunkId, _: Option<(u32, u32)>) -> BoxFuture<'static, Result<(Bytes, bool)>> {
        async move { Err(Error::ChunkLost { chunk }) }.boxed()
    }

    fn fetch(&self, pin: InputPin, bucket: u32) -> BoxFuture<'static, Result<FrameStream>> {
        self.fetch_several(pin.holder, vec![pin.output], bucket)
    }

    fn fetch_several(&self, _: PeerId, _: Vec<OutputId>, _: u32) -> BoxFuture<'static, Result<FrameStream>> {
        let frames = stream::repeat(Ok(Bytes::from(vec![1; 1 << 20]))).take(20);
        Arc::clone(&self.0)
            .acquire_owned()
            .map(|room| Ok(frames.inspect(move |_| assert!(room.is_ok())).boxed()))
            .boxed()
    }

    fn is_local(&self, _: &InputPin) -> bool {
        false
    }
}

/// An open flow waited for the reader, which waited for a flow without room.
#[tokio::test]
async fn a_reader_gets_all_outputs_through_a_relay_with_room_for_one_flow() {
    for memory_bytes in [u64::MAX, 0] {
        let (inputs, _, _dir) = consumer(0, 3, memory_bytes);
        let io = Arc::new(BehindRelay(Arc::new(tokio::sync::Semaphore::new(1))));
        let fetcher = Fetcher { io, ..inputs.fetcher.clone() };
        // The consumer of this bucket begins with the second holder.
        for frames in fetcher.start(&[pin(1, 3), pin(2, 3)], 1, ReadOrder::OneByOne, &inputs.opening) {
            let read =
                tokio::time::timeout(std::time::Duration::from_secs(60), frames.unwrap().try_collect::<Vec<_>>());
            assert_eq!(read.await.expect("a deadlock").unwrap().len(), 20);
        }
    }
}
