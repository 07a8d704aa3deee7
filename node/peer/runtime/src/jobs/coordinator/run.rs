//! Runs one attempt on this peer, or waits for one that an earlier coordinator has started.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_cluster::common::rpc;
use shoal_messages::{FlowHeader, TaskOrder};
use shoal_ports::Flow;
use shoal_types::{Error, JobTerms, OutputId, PeerId, Result, StandbyNote, TaskReport, TaskSpec, TaskTerms, wire};

use super::order_flow::OrderFlow;
use crate::jobs::Jobs;
use crate::jobs::worker::{Assignment, TaskResult, WorkerMsg};

/// An attempt that the coordinator waits for. Dropping it leaves the attempt to a successor.
pub(super) enum RunningAttempt {
    /// Sending cancels it.
    Awaited(oneshot::Sender<()>),
    Ordered(Arc<OrderFlow>, OutputId),
}

impl RunningAttempt {
    pub(super) fn cancel(self) {
        // The attempt may have ended this moment.
        match self {
            Self::Awaited(stop) => _ = stop.send(()),
            Self::Ordered(flow, output) => _ = flow.send(TaskOrder::Cancel(output)),
        }
    }
}

/// A task for the coordinator's own peer.
pub(super) struct OwnTask {
    pub(super) spec: TaskSpec,
    pub(super) terms: TaskTerms,
    pub(super) job_terms: Arc<JobTerms>,
    pub(super) fragment: Bytes,
    /// The task is first noted there: it may kill the coordinator.
    pub(super) witness: Option<(PeerId, StandbyNote)>,
}

/// How an attempt has ended.
pub(crate) struct AttemptOutcome {
    pub(super) result: Result<TaskResult>,
    /// Whether the order may have come to the peer.
    pub(super) has_reached: bool,
}

impl Jobs {
    /// `None` if `stop` came first: a value cancels the attempt, and a dropped sender leaves it to a successor.
    pub(super) async fn run_here(&self, task: OwnTask, stop: oneshot::Receiver<()>) -> Option<AttemptOutcome> {
        let OwnTask { spec, terms, job_terms, fragment, witness } = task;
        if let Some((standby, note)) = witness {
            self.send_note(standby, note).await;
        }
        let (output, fragment) = (spec.output, Some(fragment));
        let order = |report| WorkerMsg::Run(Box::new(Assignment { spec, terms, job_terms, fragment, report }));
        let result = self.runner.order_task(output, order, async { stop.await.is_ok() }).await?;
        Some(AttemptOutcome { result, has_reached: true })
    }

    /// The same for an attempt that runs already, perhaps on this peer.
    pub(super) async fn await_at(
        &self,
        peer: PeerId,
        output: OutputId,
        epoch: u32,
        stop: oneshot::Receiver<()>,
    ) -> Option<AttemptOutcome> {
        let mut outcome = if peer == self.me {
            let order = |report| WorkerMsg::Await { output, epoch, report };
            let result = self.runner.order_task(output, order, async { stop.await.is_ok() }).await?;
            AttemptOutcome { result, has_reached: true }
        } else {
            self.await_there(peer, FlowHeader::TaskAwait { output, epoch }, stop).await?
        };
        if matches!(outcome.result, Err(Error::Cancelled)) {
            // It has asked its former coordinator for its fragment.
            outcome.result = Err(Error::OutputLost { output, holder: peer });
        }
        Some(outcome)
    }

    async fn await_there(
        &self,
        peer: PeerId,
        header: FlowHeader,
        mut stop: oneshot::Receiver<()>,
    ) -> Option<AttemptOutcome> {
        let open = pin!(async { self.ports.transport.open(peer, header.encode()?).await });
        let Flow { writer, mut reader } = match select(open, &mut stop).await {
            Either::Left((Ok(flow), _)) => flow,
            Either::Left((Err(error), _)) => return Some(AttemptOutcome { result: Err(error), has_reached: false }),
            Either::Right(_) => return None,
        };
        let result = {
            let read = pin!(async {
                let report = rpc::first_frame::<TaskReport>(&mut reader, peer).await?;
                let programs = reader.next().await?;
                Ok(TaskResult { report, programs: programs.map(|frame| wire::decode(&frame)).transpose()? })
            });
            match select(read, stop).await {
                Either::Left((result, _)) => Some(result),
                Either::Right((Ok(()), _)) => None,
                Either::Right((Err(_), _)) => return None,
            }
        };
        // This end cancels a task that still runs. If the worker is gone, that is fine.
        let _ = writer.finish().await;
        if result.is_none() {
            self.drain(reader).await;
        }
        result.map(|result| AttemptOutcome { result, has_reached: true })
    }
}
