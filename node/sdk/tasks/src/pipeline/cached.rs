//! Cached datasets as the source and the destination of a pipeline.

use std::marker::PhantomData;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result, wire};

use super::context::TaskContext;
use super::destination::Destination;
use super::graph::Origin;
use super::source::{PlanContext, SourcePart, SourceSpec};
use crate::encoding::decode;
use crate::handles::{Block, Cached, CachedPartition, EncodedRows, StoredValue, even_shares};
use crate::output::Output;
use crate::request::JobInput;
use crate::run::{Run, RunReader};
use crate::{Dataset, Pipeline, Rows, Sources, TaskRequest, Value};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CachedSource {
    index: Arc<StoredValue>,
}

/// Stores each partition as blocks. The job's answer lists them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CacheSink;

/// Some rows of a block.
type Slice = (Block, Range<usize>);

impl Sources {
    /// The rows of a cached dataset, in their order and with the partitions in which they were cached.
    ///
    /// Each peer keeps decoded rows in memory as far as they fit, and clones them for each job. With
    /// [`Sources::partitions`] the rows are split evenly instead, which needs no shuffle.
    #[track_caller]
    pub fn cached<T: Value + Clone + Sync>(&self, cached: &Cached<T>) -> Dataset<T> {
        let spec = SourceSpec::Cached(CachedSource { index: cached.index.clone() });
        Dataset::of_parts("cached", Origin::Source { spec, partitions: self.partitions }, Arc::new(read_partition))
    }
}

impl CachedSource {
    /// Whether the rows are pairs that were cached in the partitions of their keys.
    pub(super) async fn is_partitioned_by_key(&self, context: &PlanContext) -> Result<bool> {
        Ok(context.peer.handles.read_index(&self.index).await?.is_partitioned_by_key)
    }

    pub(crate) async fn plan(&self, context: &PlanContext, partitions: Option<u32>) -> Result<Vec<SourcePart>> {
        let index = context.peer.handles.read_index(&self.index).await?;
        let shares = match partitions {
            Some(count) => even_shares(index.partition_rows.iter().sum(), count.into()),
            None => index.partition_rows.clone(),
        };
        let mut blocks = index.blocks.iter().peekable();
        let mut start = 0;
        let mut parts = Vec::new();
        for mut missing in shares {
            let mut slices = Vec::new();
            let mut chunks = Vec::new();
            let mut bytes = 0;
            while missing > 0 {
                let block = *blocks.peek().ok_or_else(|| Error::bug("a cached dataset has too few blocks"))?;
                let rows = missing.min((block.rows - start) as u64);
                slices.push((block, start..start + rows as usize));
                chunks.extend(block.stored.blob.chunks().iter().map(|chunk| chunk.id));
                bytes += block.stored.blob.bytes() * rows / block.rows as u64;
                missing -= rows;
                start += rows as usize;
                if start == block.rows {
                    blocks.next();
                    start = 0;
                }
            }
            parts.push(SourcePart { description: wire::encode(&slices)?, chunks, bytes });
        }
        Ok(parts)
    }
}

/// Reads one partition, with one block in memory at a time.
fn read_partition<T: Value + Clone + Sync>(task: &Rc<TaskContext>, part: &[u8]) -> Result<Rows<T>> {
    let store = task.peer.handles.clone();
    let read = move |(block, positions): Slice| {
        let rows = block.read_blocking::<T>(&store)?;
        Ok(positions.map(move |position| rows[position].clone()))
    };
    Ok(Rows::flattened(task, wire::decode::<Vec<Slice>>(part)?.into_iter().map(read)))
}

impl CacheSink {
    pub(crate) fn write<T: Value>(&self, rows: Rows<T>, task: &Rc<TaskContext>, receipts: &mut Output) -> Result<()> {
        let mut rows = rows.fuse();
        let mut partition = CachedPartition::default();
        while let Some(encoded) = EncodedRows::take(&mut rows)? {
            task.check()?;
            let store = task.peer.handles.clone();
            partition.append(task.wait(async move { encoded.write(&store).await })?);
        }
        receipts.push(&partition)?;
        task.peer.keep_for_job(task.id.job, partition.lease)
    }

    pub(crate) fn commit(&self, receipts: Vec<Run>, task: &Rc<TaskContext>, answer: &mut Output) -> Result<()> {
        let is_partitioned_by_key = wire::decode(&task.part)?;
        for mut reader in receipts.into_iter().map(RunReader::new) {
            while let Some(mut partition) = reader.next(decode::<CachedPartition>)? {
                partition.is_partitioned_by_key = is_partitioned_by_key;
                answer.push(&partition)?;
            }
        }
        Ok(())
    }
}

impl TaskRequest<CachedPartition> {
    /// A request that caches the rows of a pipeline.
    #[doc(hidden)]
    pub fn caching<A: Value, T: Value>(pipeline: Pipeline<A, T>, arguments: A) -> Result<Self> {
        let TaskRequest { head, mut input, .. } = TaskRequest::new(pipeline, arguments)?;
        if let JobInput::Pipeline(input) = &mut input {
            input.destination = Destination::Cache(CacheSink);
        }
        Ok(Self { head, input, results: PhantomData })
    }
}
