//! Scans Parquet files through a cache of decoded columns.
//!
//! ```text
//! ColumnScanExec ─▶ access (row groups, and pages, that a filter cannot rule out)
//!      │
//!      └─ a whole row group ─▶ each column from the cache, the others by DataFusion's reader
//!         some of its pages ─▶ all columns by DataFusion's reader
//! ```
//!
//! A scan returns the same batches whatever the cache holds. The file and the filter alone decide which rows are read,
//! and each row group starts a new batch.

mod access;
mod cache;
mod key_range;
mod scan;

use std::sync::Arc;

use datafusion::common::Result as DfResult;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::physical_plan::ExecutionPlan;

pub use cache::ColumnCache;
pub use key_range::{KeyRange, has_range, narrowed};

use self::scan::ColumnScanExec;
use crate::snapshot::SnapshotStore;

/// Rewrites a plan's Parquet scans to look for columns in the cache first.
pub fn with_cached_columns(
    plan: Arc<dyn ExecutionPlan>,
    cache: &Arc<ColumnCache>,
    store: &Arc<SnapshotStore>,
) -> DfResult<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| match ColumnScanExec::of(&node, cache, store)? {
        Some(scan) => Ok(Transformed::yes(Arc::new(scan) as Arc<dyn ExecutionPlan>)),
        None => Ok(Transformed::no(node)),
    })
    .data()
}
