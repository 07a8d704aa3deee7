//! `foreachBatch`: Python fetches each batch as a DataFrame of the session, and reports when it is done.
//!
//! That is a thread of the program if it uses Shoal's package. Otherwise it is a process that the peer starts.

use serde_json::json;
use shoal_spark_plan::{Plan, RelationId, RelationKind};
use shoal_types::Result;
use uuid::Uuid;

use super::worker::{Worker, allowed_programs};
use crate::messages::streaming::PickledFunction;
use crate::session::Session;
use crate::streaming::context::StreamContext;
use crate::streaming::handle::QueryHandle;

pub(in crate::streaming) struct ForeachBatchSink {
    /// `None` if the program runs it.
    function: Option<PickledFunction>,
    worker: Option<Worker>,
}

/// The DataFrame of a batch, which the session has until this is dropped.
struct BatchFrame<'a> {
    session: &'a Session,
    id: String,
    label: String,
}

impl ForeachBatchSink {
    pub(super) fn new(function: PickledFunction, is_in_client: bool) -> Self {
        Self { function: (!is_in_client).then_some(function), worker: None }
    }

    pub(super) fn is_in_client(&self) -> bool {
        self.function.is_none()
    }

    pub(super) fn check_allowed(&self, context: &StreamContext) -> Result<()> {
        if self.is_in_client() { Ok(()) } else { allowed_programs(context).map(drop) }
    }

    pub(super) async fn add_batch(
        &mut self,
        context: &StreamContext,
        query: &QueryHandle,
        batch: u64,
        plan: Plan,
        root: RelationId,
    ) -> Result<()> {
        let session = &*context.runner.session;
        let bytes = context.query(&plan, root).to_source()?.bytes.len();
        let label = session.operations.streams.batch_views.open();
        let frame = BatchFrame { session, id: Uuid::new_v4().to_string(), label: label.clone() };
        let rows = session.hold(RelationKind::View { name: vec![label], plan: plan.into(), root }, bytes)?;
        session.state().checkpoints.insert(frame.id.clone(), rows);
        let done = query.hand_over(json!({ "id": frame.id, "batch": batch }));
        let Some(function) = &self.function else { return done.await };
        let worker = match &mut self.worker {
            Some(worker) => worker,
            none => none.insert(Worker::start(context, query, function).await?),
        };
        tokio::select! {
            biased;
            outcome = done => outcome,
            error = worker.failure() => Err(error),
        }
    }
}

impl Drop for BatchFrame<'_> {
    fn drop(&mut self) {
        self.session.state().checkpoints.remove(&self.id);
        self.session.operations.streams.batch_views.close(&self.label);
    }
}
