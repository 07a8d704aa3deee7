use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_cluster::common::rpc;
use shoal_ports::Flow;
use shoal_types::{FlowHeader, PeerId, Result, TaskReport, TaskSpec, wire};

use crate::jobs::Jobs;
use crate::jobs::worker::{TaskResult, WorkerMsg};

impl Jobs {
    /// Runs a task on a peer, perhaps this one. `None` if it was cancelled.
    pub(super) async fn run_task_at(
        &self,
        peer: PeerId,
        spec: TaskSpec,
        fragment: Bytes,
        runs_programs: bool,
        cancelled: oneshot::Receiver<()>,
    ) -> Option<Result<TaskResult>> {
        let work = std::pin::pin!(async {
            if peer == self.me {
                let (report, result) = oneshot::channel();
                let worker = self.actor.require(self)?.clone();
                worker
                    .cast(WorkerMsg::RunHere { spec, fragment, report })
                    .map_err(|_| self.not_ready("its worker has stopped"))?;
                return result.await.map_err(|_| self.not_ready("its worker has stopped"))?;
            }
            let header = wire::encode(&FlowHeader::TaskRun(spec))?;
            // The writer stays open: its end would cancel the task.
            let Flow { writer, mut reader } = self.ports.transport.open(peer, header).await?;
            let result = async {
                let report = rpc::first_frame::<TaskReport>(&mut reader, peer).await?;
                let programs = if runs_programs { reader.next().await? } else { None };
                Ok(TaskResult { report, programs: programs.map(|frame| wire::decode(&frame)).transpose()? })
            };
            let result = result.await;
            // The worker waits for this end; if it is gone, that is fine.
            let _ = writer.finish().await;
            result
        });
        match select(work, cancelled).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }
}
