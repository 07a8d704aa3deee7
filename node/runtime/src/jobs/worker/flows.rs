//! A task between its coordinator and the worker: who waits for it, and what it means when they stop.

use std::future::Future;
use std::sync::Arc;

use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, JobTerms, OutputId, PeerId, Result, TaskSpec, TaskTerms, wire};

use super::{Assignment, ResultSender, TaskResult, WorkerMsg};
use crate::jobs::Jobs;

impl Jobs {
    /// Runs a task for a coordinator on another peer.
    pub(crate) async fn serve_task(
        &self,
        from: PeerId,
        spec: TaskSpec,
        terms: TaskTerms,
        job_terms: Arc<JobTerms>,
        flow: Flow,
    ) -> Result<()> {
        if spec.coordinator != from {
            let refusal = Error::BadFrame { what: "a task in another coordinator's name".into() };
            return self.report(flow, Err(refusal)).await;
        }
        let output = spec.output;
        let order =
            move |report| WorkerMsg::Run(Box::new(Assignment { spec, terms, job_terms, fragment: None, report }));
        self.serve_order(output, order, flow).await
    }

    /// Tells a new coordinator how a task ends that an earlier one has started.
    pub(crate) async fn serve_await(&self, output: OutputId, epoch: u32, flow: Flow) -> Result<()> {
        self.serve_order(output, move |report| WorkerMsg::Await { output, epoch, report }, flow).await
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

    async fn serve_order(
        &self,
        output: OutputId,
        order: impl FnOnce(ResultSender) -> WorkerMsg,
        mut flow: Flow,
    ) -> Result<()> {
        // The coordinator sends nothing more. It ends the flow to cancel, and breaks it by dying.
        let result = self.order_task(output, order, async { flow.reader.next().await.is_ok() }).await;
        match result {
            Some(result) => self.report(flow, result).await,
            None => Ok(()),
        }
    }

    async fn report(&self, Flow { writer, reader }: Flow, result: Result<TaskResult>) -> Result<()> {
        tell(writer, result).await?;
        self.drain(reader).await;
        Ok(())
    }
}

async fn tell(mut writer: Box<dyn FlowWriter>, result: Result<TaskResult>) -> Result<()> {
    writer.send(wire::encode(&result.as_ref().map(|result| &result.report))?).await?;
    if let Ok(TaskResult { programs: Some(programs), .. }) = &result {
        writer.send(wire::encode(programs)?).await?;
    }
    writer.finish().await
}
