//! Gives a task only its own branch of a wide union. Decoding or binding all in each task takes time in the square of
//! their number.
//!
//! ```text
//! the stage               for task 7
//! UnionExec               UnionExec
//!   500 scans               EmptyExec: 7 partitions
//!                           scan
//!                           EmptyExec: 492 partitions
//! ```

use std::iter::successors;
use std::sync::Arc;

use datafusion::common::{Result as DfResult, internal_err};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::union::UnionExec;
use serde::{Deserialize, Serialize};
use shoal_arrow::schema_codec::{decode_schema, encode_schema};

use crate::operators::partition_counts::partitions;

const BRANCHES_MIN: usize = 8;

/// The only node of a stage that has several inputs.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct WideUnion {
    schema: Vec<u8>,
    branch_partitions: Vec<usize>,
}

impl WideUnion {
    /// Finds the union, if each task reads one partition of it. Joins are left alone: tasks share their tables by their
    /// place in the plan.
    pub(in crate::planner) fn of(stage: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        let union = chain(stage).last().filter(|node| node.is::<UnionExec>())?;
        let branches = union.children();
        let fits = branches.len() >= BRANCHES_MIN
            && chain(stage).all(|node| partitions(node) == partitions(union))
            && chain(stage).all(|node| node.required_input_ordering().iter().all(Option::is_none))
            && branches.iter().all(|branch| chain(branch).all(|node| node.children().len() <= 1));
        let schema = fits.then(|| encode_schema(&union.schema()).ok())??;
        Some(Self { schema, branch_partitions: branches.into_iter().map(partitions).collect() })
    }

    /// Returns a decoded stage without the branches of other partitions.
    pub(crate) fn prune(&self, node: &Arc<dyn ExecutionPlan>, partition: usize) -> DfResult<Arc<dyn ExecutionPlan>> {
        match node.children()[..] {
            [input] => replace_children_if_necessary(Arc::clone(node), vec![self.prune(input, partition)?]),
            ref branches => self.decode(partition, branches, |branch| Ok(Arc::clone(branch))),
        }
    }

    /// Builds the union with the branch that has `partition`, and placeholders for the others.
    pub(super) fn decode<B>(
        &self,
        partition: usize,
        branches: &[B],
        decode: impl FnOnce(&B) -> DfResult<Arc<dyn ExecutionPlan>>,
    ) -> DfResult<Arc<dyn ExecutionPlan>> {
        let schema = decode_schema(&self.schema)?;
        let placeholder =
            |count| (count > 0).then(|| Arc::new(EmptyExec::new(Arc::clone(&schema)).with_partitions(count)) as _);
        let (mut before, total) = (0, self.branch_partitions.iter().sum::<usize>());
        for (branch, count) in branches.iter().zip(&self.branch_partitions) {
            if partition < before + count {
                let inputs = [placeholder(before), Some(decode(branch)?), placeholder(total - before - count)];
                return UnionExec::try_new(inputs.into_iter().flatten().collect());
            }
            before += count;
        }
        internal_err!("a union has no partition {partition}")
    }
}

/// The nodes from `top` down to the first that has no input, or several.
fn chain(top: &Arc<dyn ExecutionPlan>) -> impl Iterator<Item = &Arc<dyn ExecutionPlan>> {
    successors(Some(top), |node| match node.children()[..] {
        [input] => Some(input),
        _ => None,
    })
}
