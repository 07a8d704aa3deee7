//! A task between its coordinator and the worker: who waits for it, and what it means when they stop.

use std::future::Future;

use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{OutputId, Result, wire};

use super::{ResultSender, TaskResult, WorkerMsg};
use crate::jobs::worker::TaskRunner;

impl TaskRunner {
    /// Tells a new coordinator how a task ends that an earlier one has started.
    pub(crate) async fn serve_await(&self, output: OutputId, epoch: u32, mut flow: Flow) -> Result<()> {
        let order = move |report| WorkerMsg::Await { output, epoch, report };
        // The coordinator sends nothing more. It ends the flow to cancel, and breaks it by dying.
        let stop = async { flow.reader.next().await.is_ok() };
        let Some(result) = self.order_task(output, order, stop).await else { return Ok(()) };
        tell(flow.writer, result).await?;
        self.node.drain(flow.reader).await;
        Ok(())
    }

    /// Gives the worker an order, and waits for the task. `None` if the worker drops the task, or if
    /// `stop` comes first: `true` cancels the task, and `false` lets it run on for a successor.
    pub(crate) async fn order_task(
        &self,
        output: OutputId,
        order: impl FnOnce(ResultSender) -> WorkerMsg,
        stop: impl Future<Output = bool>,
    ) -> Option<Result<TaskResult>> {
        let (report, result) = oneshot::channel();
        self.actor.cast(order(report));
        let is_cancelled = match select(result, std::pin::pin!(stop)).await {
            Either::Left((result, _)) => return result.ok(),
            Either::Right((is_cancelled, result)) => {
                // The worker tells by this that nobody waits.
                drop(result);
                is_cancelled
            }
        };
        self.actor.cast(WorkerMsg::Abandoned { output, is_cancelled });
        None
    }
}

async fn tell(mut writer: Box<dyn FlowWriter>, result: Result<TaskResult>) -> Result<()> {
    writer.send(wire::named::encode(&result.as_ref().map(|result| &result.report))?).await?;
    if let Ok(TaskResult { programs: Some(programs), .. }) = &result {
        writer.send(wire::encode(programs)?).await?;
    }
    writer.finish().await
}
