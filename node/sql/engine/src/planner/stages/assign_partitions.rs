//! Assigns buckets and file ranges to the partitions of a stage.
//!
//! ```text
//! before                           after
//! UnionExec: 6 partitions          UnionExec
//!   scan: 2 partitions               scan                           tasks 0 and 1 read its file ranges
//!   ExchangeReadExec: 4 partitions   ExchangeReadExec: offset 2     tasks 2 to 5 read buckets 2 to 5 of 6
//! ```

use std::sync::Arc;

use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::Distribution;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::union::UnionExec;
use shoal_exec::exchange::ExchangeReadExec;
use shoal_tables::delta_scan::DeltaScanExec;
use shoal_tables::scan::RecordScanExec;
use shoal_types::{StageId, StageInput};

use crate::operators::partition_counts::partitions;

/// A byte range of a file snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileRange {
    pub key: String,
    pub start: u64,
    pub end: u64,
}

/// A stage's plan, with the inputs and file ranges that its partitions read.
pub(super) struct AssignedStage {
    pub plan: Arc<dyn ExecutionPlan>,
    pub inputs: Vec<StageInput>,
    pub reads: Vec<Vec<FileRange>>,
    /// For each producer: the bucket of the reader's first partition, and the number of buckets.
    pub producer_buckets: Vec<(StageId, usize, usize)>,
}

/// The partitions of the stage that run a node.
#[derive(Clone, Copy)]
enum PartitionAssignment {
    /// Partition `offset + p` of the stage runs the node's partition `p`.
    At(usize),
    /// Every partition of the stage runs the node's only partition.
    Everywhere,
}

/// Assigns every leaf to partitions of the stage. A node's partition numbers differ from the stage's only below a
/// union, whose branches are numbered consecutively.
pub(super) fn assign_leaves(plan: &Arc<dyn ExecutionPlan>) -> Result<AssignedStage, String> {
    let total = partitions(plan);
    let mut assigner =
        LeafAssigner { total, inputs: Vec::new(), reads: vec![Vec::new(); total], producer_buckets: Vec::new() };
    let plan = assigner.node(plan, PartitionAssignment::At(0))?;
    Ok(AssignedStage {
        plan,
        inputs: assigner.inputs,
        reads: assigner.reads,
        producer_buckets: assigner.producer_buckets,
    })
}

struct LeafAssigner {
    total: usize,
    inputs: Vec<StageInput>,
    reads: Vec<Vec<FileRange>>,
    producer_buckets: Vec<(StageId, usize, usize)>,
}

impl LeafAssigner {
    fn node(
        &mut self,
        plan: &Arc<dyn ExecutionPlan>,
        assignment: PartitionAssignment,
    ) -> Result<Arc<dyn ExecutionPlan>, String> {
        if let Some(reader) = plan.downcast_ref::<ExchangeReadExec>() {
            return self.reader(reader, assignment);
        }
        if plan.children().is_empty() {
            self.scan(plan, assignment)?;
            return Ok(Arc::clone(plan));
        }
        let union = plan.downcast_ref::<UnionExec>().is_some();
        let whole = read_whole(plan.as_ref());
        let mut children = Vec::new();
        let mut before = 0;
        for (child, whole) in plan.children().into_iter().zip(whole) {
            let assignment = match assignment {
                PartitionAssignment::Everywhere => PartitionAssignment::Everywhere,
                PartitionAssignment::At(_) if whole && self.total > 1 => PartitionAssignment::Everywhere,
                PartitionAssignment::At(offset) if union => PartitionAssignment::At(offset + before),
                PartitionAssignment::At(offset) => {
                    if partitions(child) != partitions(plan) && !whole {
                        return Err(format!("{} has other partitions than its input", plan.name()));
                    }
                    PartitionAssignment::At(offset)
                }
            };
            before += partitions(child);
            children.push(self.node(child, assignment)?);
        }
        replace_children_if_necessary(Arc::clone(plan), children).map_err(|error| error.strip_backtrace())
    }

    fn reader(
        &mut self,
        reader: &ExchangeReadExec,
        assignment: PartitionAssignment,
    ) -> Result<Arc<dyn ExecutionPlan>, String> {
        let mut reader = reader.clone();
        reader.input = self.inputs.len();
        match assignment {
            PartitionAssignment::Everywhere if reader.partitions() != 1 => {
                return Err("a broadcast of several partitions".into());
            }
            PartitionAssignment::Everywhere => {
                reader.broadcast = true;
                self.inputs.push(StageInput::Broadcast(reader.producer));
                self.producer_buckets.push((reader.producer, 0, 1));
            }
            PartitionAssignment::At(offset) if offset + reader.partitions() > self.total => {
                return Err("an exchange with more partitions than its stage".into());
            }
            PartitionAssignment::At(_) if reader.share.is_some() => {
                self.inputs.push(StageInput::Broadcast(reader.producer));
                self.producer_buckets.push((reader.producer, 0, 1));
            }
            PartitionAssignment::At(offset) => {
                reader.offset = offset;
                self.inputs.push(StageInput::Partitioned(reader.producer));
                self.producer_buckets.push((reader.producer, offset, self.total));
            }
        }
        Ok(Arc::new(reader))
    }

    fn scan(&mut self, leaf: &Arc<dyn ExecutionPlan>, assignment: PartitionAssignment) -> Result<(), String> {
        let groups = file_ranges(leaf.as_ref());
        if groups.is_empty() {
            return Ok(());
        }
        let PartitionAssignment::At(offset) = assignment else {
            return Err("a scan that every task would repeat".into());
        };
        for (at, group) in groups.into_iter().enumerate() {
            let Some(reads) = self.reads.get_mut(offset + at) else {
                return Err("a scan with more partitions than its stage".into());
            };
            reads.extend(group);
        }
        Ok(())
    }
}

/// Returns the file ranges that each partition of a leaf reads.
pub(crate) fn file_ranges(leaf: &dyn ExecutionPlan) -> Vec<Vec<FileRange>> {
    if let Some(scan) = leaf.downcast_ref::<RecordScanExec>() {
        let scan = &scan.scan;
        let range = |slice: &shoal_tables::scan::ScanSlice| {
            let key = scan.files.get(slice.file as usize).map(|file| file.key.clone()).unwrap_or_default();
            FileRange { key, start: slice.start, end: slice.end }
        };
        return scan.partitions.iter().map(|slices| slices.iter().map(range).collect()).collect();
    }
    if let Some(DeltaScanExec { scan, .. }) = leaf.downcast_ref() {
        let range = |slice: &shoal_tables::scan::ScanSlice| {
            let key = scan.files.get(slice.file as usize).map(|file| file.key.clone()).unwrap_or_default();
            FileRange { key, start: slice.start, end: slice.end }
        };
        return scan.partitions.iter().map(|slices| slices.iter().map(range).collect()).collect();
    }
    let Some(source) = leaf.downcast_ref::<DataSourceExec>() else { return Vec::new() };
    let Some(config) = source.data_source().downcast_ref::<FileScanConfig>() else { return Vec::new() };
    let range = |file: &datafusion::datasource::listing::PartitionedFile| {
        let (start, end) = file.range();
        FileRange { key: file.path().to_string(), start, end }
    };
    config.file_groups.iter().map(|group| group.iter().map(range).collect()).collect()
}

/// Returns, for each input, whether every partition of the node reads all of it.
pub(super) fn read_whole(node: &dyn ExecutionPlan) -> Vec<bool> {
    let count = node.children().len();
    if count < 2 {
        return vec![false; count];
    }
    let requirements = node.input_distribution_requirements();
    requirements.per_child_distributions().map(|wanted| matches!(wanted, Distribution::SinglePartition)).collect()
}
