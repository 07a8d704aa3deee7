//! Runs a stage without inputs for a Rust task, which takes the rows as they come.

use std::sync::Arc;

use arrow::array::RecordBatch;
use bytes::Bytes;
use futures::channel::mpsc::Sender;
use futures::{SinkExt, TryStreamExt};
use shoal_arrow::error::execution_error;
use shoal_exec::operators::plain_batches;
use shoal_formats::columns::encode_block;
use shoal_types::{Error, Result};

use super::{JoinBuilds, TaskRunner};
use crate::planner::{FragmentBody, StageFragment};

impl TaskRunner {
    pub(crate) async fn send_blocks(self, part: &FragmentBody, mut blocks: Sender<Bytes>) -> Result<()> {
        let FragmentBody::Stage(stage) = part else { return Err(Error::bug("a scan is not a stage")) };
        // This peer may never learn of the job's end, so the task leaves nothing for the others.
        let bound = self.bind_stage(&StageFragment { is_shared: false, ..stage.clone() }).await?;
        let failed = |error| execution_error(error, &bound.reads);
        let schema = self.output_schema(&bound);
        let plan = self.with_own_operators(Arc::clone(&bound.plan), JoinBuilds::Own, &bound.context).await;
        let rows = plan.and_then(|plan| plan.execute(bound.partition, Arc::clone(&bound.context)));
        let mut rows = rows.map_err(failed)?;
        while let Some(batch) = rows.try_next().await.map_err(failed)? {
            for batch in plain_batches(batch, &schema).map_err(|error| failed(error.into()))? {
                blocks.send(to_block(&batch)?).await.map_err(|_| Error::Cancelled)?;
            }
            tokio::task::consume_budget().await;
        }
        if bound.account.is_refused() { Err(self.worker.budget.exceeded()) } else { Ok(()) }
    }
}

pub(crate) fn to_block(batch: &RecordBatch) -> Result<Bytes> {
    let block = encode_block(batch).map_err(|error| Error::invalid(error.to_string(), "cast the column to VARCHAR"));
    block.map(Bytes::from)
}
