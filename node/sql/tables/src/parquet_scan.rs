//! Scans Parquet files through a cache of decoded columns.
//!
//! ```text
//! ColumnScanExec ─▶ access (row groups, and pages, that a filter cannot rule out)
//!      │
//!      ├─ a whole row group ─▶ each column from the cache, the others by decode (or DataFusion's reader, to cast them)
//!      │  some of its pages ─▶ all columns by DataFusion's reader
//!      │
//!      └─ compact batches ─▶ filter ─▶ deferred columns ─▶ the rows that are left, in the table's types
//! ```
//!
//! A scan returns the same batches whatever the cache holds. The file and the filter alone decide which rows are read,
//! and each row group starts a new batch before the filter.

mod access;
mod cache;
mod coded_keys;
mod compact;
mod condition;
mod decode;
mod deferred;
mod exec;
mod filter;
mod guarded;
mod key_range;
mod old_calendar;
mod row_group;
mod scan;
mod selection;
mod substring;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use shoal_arrow::walk::Walk;

pub use cache::ColumnCache;
pub use coded_keys::with_coded_keys;
pub use key_range::{KeyRange, has_range, narrowed};

use self::exec::ColumnScanExec;
use self::guarded::GuardedScanExec;
use crate::snapshot::SnapshotStore;

/// Rewrites a plan's Parquet scans to look for columns in the cache first, and to do the work of filters above them.
pub fn with_cached_columns(
    plan: Arc<dyn ExecutionPlan>,
    cache: &Arc<ColumnCache>,
    store: &Arc<SnapshotStore>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        let scan = match node.downcast_ref::<FilterExec>() {
            Some(filter) => filter.input().downcast_ref::<ColumnScanExec>().and_then(|scan| scan.with_filter(filter)),
            None => ColumnScanExec::of(&node, cache, store)?,
        };
        Ok(match (scan, GuardedScanExec::of(&node)) {
            (Some(scan), _) => Transformed::yes(Arc::new(scan) as Arc<dyn ExecutionPlan>),
            (None, Some(guarded)) => Transformed::yes(Arc::new(guarded) as _),
            (None, None) => Transformed::no(node),
        })
    })
    .data()
}
