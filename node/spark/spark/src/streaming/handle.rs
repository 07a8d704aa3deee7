//! A run of a query as its clients see it: its status, and what they can wait for.

use std::collections::VecDeque;

use serde_json::{Value as Json, json};
use shoal_spark_plan::spark_error;
use shoal_types::{Error, ErrorCode, Result};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::exception;
use crate::messages::streaming::{NextBatch, QueryId, QueryInstance};

pub(super) struct QueryHandle {
    pub id: QueryId,
    pub name: Option<String>,
    /// Whether its batches go to the client, without which it cannot go on.
    pub needs_client: bool,
    pub stopping: CancellationToken,
    /// Ends the pause of an idle query.
    pub wake: Notify,
    pub status: watch::Sender<RunStatus>,
}

#[derive(Default)]
pub(super) struct RunStatus {
    pub message: &'static str,
    pub has_data: bool,
    pub is_working: bool,
    /// How many polls have begun, and the last of them that found nothing to do.
    pub polls: u64,
    pub idle_poll: u64,
    /// As JSON, the latest last.
    pub progress: VecDeque<String>,
    /// What `explain` plans.
    pub sample: Option<shoal_spark_plan::Query>,
    /// The batch that waits for Python, and then its error, which is empty if all went well.
    offer: Option<Json>,
    reply: Option<String>,
    pub end: Option<Result<()>>,
}

impl QueryHandle {
    pub(super) fn new(id: QueryId, name: Option<String>, needs_client: bool) -> Self {
        let status = watch::Sender::new(RunStatus { message: "Initializing sources", ..RunStatus::default() });
        Self { id, name, needs_client, stopping: CancellationToken::new(), wake: Notify::new(), status }
    }

    pub(super) fn instance(&self) -> QueryInstance {
        QueryInstance { id: Some(self.id.clone()), name: self.name.clone(), started_event: None }
    }

    /// Adds the query's ids and name to an object.
    pub(super) fn event(&self, mut details: Json) -> Json {
        (details["id"], details["runId"]) = (json!(self.id.id), json!(self.id.run_id));
        details["name"] = json!(self.name);
        details
    }

    pub(super) fn is_active(&self) -> bool {
        self.status.borrow().end.is_none()
    }

    pub(super) fn failure(&self, cause: &Error) -> Error {
        let (QueryId { id, run_id }, cause) = (&self.id, exception::message(cause));
        spark_error(
            "STREAM_FAILED",
            format_args!("Query [id = {id}, runId = {run_id}] terminated with exception: {cause}"),
        )
    }

    /// Waits until a test holds or the query has ended. Returns the error with which it has.
    pub(super) async fn wait_for(&self, test: impl Fn(&RunStatus) -> bool) -> Result<()> {
        let mut status = self.status.subscribe();
        let status = status.wait_for(|status| status.end.is_some() || test(status)).await;
        status.map_err(|_| Error::Cancelled)?.end.clone().unwrap_or(Ok(()))
    }

    pub(super) async fn stop(&self) {
        self.stopping.cancel();
        // Stopping a query that has failed is no error.
        let _ = self.wait_for(|_| false).await;
    }

    pub(super) async fn process_all_available(&self) -> Result<()> {
        let begun = self.status.borrow().polls;
        self.wake.notify_one();
        self.wait_for(|status| status.idle_poll > begun).await
    }

    /// Waits until Python has taken a batch, which has an `id`, and is done with it.
    pub(super) async fn hand_over(&self, batch: Json) -> Result<()> {
        self.status.send_modify(|status| (status.offer, status.reply) = (Some(batch), None));
        self.wait_for(|status| status.reply.is_some()).await?;
        match self.status.borrow().reply.as_deref() {
            None | Some("") => Ok(()),
            Some(error) => {
                let what = format!("An error occurred in the function of foreachBatch: {error}");
                Err(spark_error("FOREACH_BATCH_USER_FUNCTION_ERROR", what).with_code(ErrorCode::TaskFailed))
            }
        }
    }

    /// Takes Python's report, and returns its next batch as JSON: `null` once the query has ended.
    pub(super) async fn next_batch(&self, report: NextBatch) -> String {
        self.status.send_modify(|status| {
            if status.offer.take_if(|offer| offer["id"] == report.done).is_some() {
                status.reply = Some(report.error);
            }
        });
        // The program learns of a failure from the query.
        let _ = self.wait_for(|status| status.offer.is_some()).await;
        let status = self.status.borrow();
        json!(status.offer.as_ref().filter(|_| status.end.is_none())).to_string()
    }
}
