//! Gathers the unions that a loop makes of a few local rows at a time.
//!
//! Each branch is a task that decodes the whole union, and gets a copy of each later filter. Both take time in the
//! square of the number of branches. A limit ends the stage, and no filter moves below it.

use datafusion::common::Result;
use datafusion::datasource::{MemTable, source_as_provider};
use datafusion::logical_expr::{LogicalPlan, lit};

use super::range::Range;
use crate::resolved::ResolvedRelation;

/// A union is gathered once it has so many nodes.
const NODES_MAX: usize = 32;

/// A longer range is worth tasks of its own.
const RANGE_ROWS_MAX: i128 = 10_000;

/// The largest limit that a stage can encode. A plan has far fewer local rows.
const ALL_ROWS: u32 = u32::MAX;

impl ResolvedRelation {
    pub(super) fn gathered_if_long(self) -> Result<Self> {
        if count_local_nodes(&self.plan).is_some_and(|nodes| nodes >= NODES_MAX) {
            self.slice(0, Some(ALL_ROWS.into()))
        } else {
            Ok(self)
        }
    }
}

/// Counts the nodes above the last limits. Returns `None` if some may have many rows.
fn count_local_nodes(plan: &LogicalPlan) -> Option<usize> {
    let (mut nodes, mut pending) = (0, vec![plan]);
    while let Some(node) = pending.pop() {
        nodes += 1;
        match node {
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::Union(_) => {
                pending.extend(node.inputs())
            }
            LogicalPlan::Values(_) | LogicalPlan::EmptyRelation(_) => {}
            // The first branch may be what was gathered before.
            LogicalPlan::Limit(limit)
                if pending.is_empty() && limit.fetch.as_deref() == Some(&lit(i64::from(ALL_ROWS))) => {}
            LogicalPlan::TableScan(scan) => {
                let table = source_as_provider(&scan.source).ok()?;
                let is_short = table.downcast_ref::<Range>().is_some_and(|range| range.rows <= RANGE_ROWS_MAX);
                (is_short || table.downcast_ref::<MemTable>().is_some()).then_some(())?;
            }
            _ => return None,
        }
    }
    Some(nodes)
}
