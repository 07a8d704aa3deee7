//! What the engine does for tables outside any statement.

use std::sync::Arc;

use futures::future::BoxFuture;
use shoal_types::{JobPlan, Result};

use crate::{Planning, TableDelivery};

/// The engine's part in the background work on Delta tables.
pub trait TableCompute: Send + Sync {
    /// Like [`Compute::plan_delivery`](crate::Compute::plan_delivery), for a sink that has had its table.
    ///
    /// # Errors
    /// [`Error::NotFound`](shoal_types::Error::NotFound) if the table is gone. It is not created again.
    fn plan_later_delivery(
        &self,
        delivery: TableDelivery,
        planning: Arc<dyn Planning>,
    ) -> BoxFuture<'static, Result<JobPlan>>;

    /// Deletes the dropped tables that have expired, of this folder and of those beside it.
    fn purge_expired(&self, table: String, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<()>>;
}
