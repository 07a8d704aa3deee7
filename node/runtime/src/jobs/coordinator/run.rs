//! Runs one attempt on a peer, and waits for its end.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_cluster::common::rpc;
use shoal_ports::Flow;
use shoal_types::{
    Error, FlowHeader, JobTerms, OutputId, PeerId, Result, StandbyNote, TaskReport, TaskSpec, TaskTerms, wire,
};

use crate::jobs::Jobs;
use crate::jobs::worker::{Assignment, TaskResult, WorkerMsg};

pub(super) enum TaskOrder {
    /// A task that runs on the coordinator is first noted at a `witness`: it may kill the coordinator.
    Start {
        spec: Box<TaskSpec>,
        terms: TaskTerms,
        job_terms: Arc<JobTerms>,
        fragment: Bytes,
        witness: Option<Box<(PeerId, StandbyNote)>>,
    },
    /// An earlier coordinator has started it.
    Await { epoch: u32 },
}

/// How an attempt has ended.
pub(crate) struct AttemptOutcome {
    pub(super) result: Result<TaskResult>,
    /// Whether the order may have come to the peer.
    pub(super) has_reached: bool,
}

impl Jobs {
    /// Gives a peer an order, perhaps this one. `None` if `stop` came first: a value cancels the
    /// attempt, and a dropped sender leaves it to a successor.
    pub(super) async fn run_task_at(
        &self,
        peer: PeerId,
        output: OutputId,
        order: TaskOrder,
        stop: oneshot::Receiver<()>,
    ) -> Option<AttemptOutcome> {
        let is_adopted = matches!(order, TaskOrder::Await { .. });
        let mut outcome = match peer == self.me {
            true => AttemptOutcome { result: self.run_here(output, order, stop).await?, has_reached: true },
            false => self.run_there(peer, output, order, stop).await?,
        };
        if is_adopted && matches!(outcome.result, Err(Error::Cancelled)) {
            // It has asked its former coordinator for its fragment.
            outcome.result = Err(Error::OutputLost { output, holder: peer });
        }
        Some(outcome)
    }

    async fn run_here(
        &self,
        output: OutputId,
        order: TaskOrder,
        stop: oneshot::Receiver<()>,
    ) -> Option<Result<TaskResult>> {
        if let TaskOrder::Start { witness: Some(witness), .. } = &order {
            let (standby, note) = &**witness;
            self.send_note(*standby, note.clone()).await;
        }
        let message = |report| match order {
            TaskOrder::Start { spec, terms, job_terms, fragment, .. } => {
                WorkerMsg::Run(Box::new(Assignment { spec: *spec, terms, job_terms, fragment: Some(fragment), report }))
            }
            TaskOrder::Await { epoch } => WorkerMsg::Await { output, epoch, report },
        };
        self.order_task(output, message, async { stop.await.is_ok() }).await
    }

    async fn run_there(
        &self,
        peer: PeerId,
        output: OutputId,
        order: TaskOrder,
        mut stop: oneshot::Receiver<()>,
    ) -> Option<AttemptOutcome> {
        let header = match order {
            TaskOrder::Start { spec, terms, job_terms, .. } if !job_terms.is_empty() => {
                FlowHeader::TaskStartWith { spec: *spec, terms, job_terms: Box::new(Arc::unwrap_or_clone(job_terms)) }
            }
            TaskOrder::Start { spec, terms, .. } => FlowHeader::TaskStart { spec: *spec, terms },
            TaskOrder::Await { epoch } => FlowHeader::TaskAwait { output, epoch },
        };
        let open = pin!(async { self.ports.transport.open(peer, wire::encode(&header)?).await });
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
