//! A stage that has been cut from a plan, and is not yet encoded.

use std::sync::Arc;

use datafusion::physical_expr::Partitioning;
use datafusion::physical_plan::ExecutionPlan;
use shoal_types::StageInput;

use super::assign_partitions::FileRange;
use super::balancing::Balancing;
use super::fragment::JoinKeys;
use crate::operators::partition_counts::partitions;

/// A stage before it is encoded.
pub(crate) struct StageDraft {
    pub plan: Arc<dyn ExecutionPlan>,
    /// How rows are partitioned into buckets. With `None`, all go into one.
    pub partitioning: Option<Partitioning>,
    pub join_keys: JoinKeys,
    pub balancing: Option<Balancing>,
    pub reports_sizes: bool,
    pub inputs: Vec<StageInput>,
    /// The files that each partition reads: key and byte range.
    pub reads: Vec<Vec<FileRange>>,
    /// The bucket of the consumer's first partition, and the number of buckets.
    pub bucket_offset: usize,
    pub buckets: usize,
}

impl StageDraft {
    pub(crate) fn scanned_bytes(&self) -> u64 {
        self.reads.iter().flatten().map(|read| read.end.saturating_sub(read.start)).fold(0, u64::saturating_add)
    }

    /// Formats the stage's operators, one on each line.
    pub(crate) fn display(&self) -> String {
        let plan = datafusion::physical_plan::displayable(self.plan.as_ref()).indent(false);
        let plan = match &self.balancing {
            Some(balancing) => format!("{}\n{plan}", balancing.display(&self.inputs)),
            None => plan.to_string(),
        };
        match self.join_keys {
            JoinKeys::FilteredBy(input) => {
                format!("Bloom filter: keys of stage {}\n{plan}", self.inputs[input].stage())
            }
            JoinKeys::Unused | JoinKeys::Published => plan,
        }
    }

    pub(super) fn partitions(&self) -> usize {
        partitions(&self.plan)
    }
}
