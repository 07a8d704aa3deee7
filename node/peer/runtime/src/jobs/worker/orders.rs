//! Runs the tasks that a coordinator sends on one flow, and reports each as it ends.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use futures::channel::oneshot;
use futures::{FutureExt, StreamExt, stream};
use parking_lot::Mutex;
use shoal_messages::{OrdersHeader, TaskOrder};
use shoal_ports::Flow;
use shoal_types::{OutputId, PeerId, Result};

use super::{Assignment, TaskResult, WorkerMsg};
use crate::jobs::exchange::batches;
use crate::jobs::worker::TaskRunner;

/// The most reports that are sent together.
const REPORTS_MAX: usize = 256;

/// For each attempt that the coordinator waits for, what cancels it. Dropping that leaves it to a successor.
type Stops = Mutex<BTreeMap<OutputId, oneshot::Sender<()>>>;

/// Counts a task of another peer's coordinator until it is dropped.
struct ForeignTask<'a>(&'a AtomicU32);

impl<'a> ForeignTask<'a> {
    fn new(count: &'a AtomicU32) -> Self {
        count.fetch_add(1, Relaxed);
        Self(count)
    }
}

impl Drop for ForeignTask<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl TaskRunner {
    pub(crate) async fn serve_orders(&self, from: PeerId, header: OrdersHeader, flow: Flow) -> Result<()> {
        let (OrdersHeader { terms, job_terms, first }, Flow { mut writer, reader }) = (header, flow);
        let (job_terms, stops, (halt, halted)) = (Arc::new(job_terms), Stops::default(), oneshot::channel::<()>());
        let obey = |order: Option<TaskOrder>| match order {
            Some(TaskOrder::Start(spec)) => {
                let (output, job_terms, (stop, stopped)) = (spec.output, job_terms.clone(), oneshot::channel());
                stops.lock().insert(output, stop);
                let run = move |report| {
                    WorkerMsg::Run(Box::new(Assignment { spec: *spec, terms, job_terms, fragment: None, report }))
                };
                let counted = ForeignTask::new(&self.foreign_tasks);
                Some(self.order_task(output, run, async { stopped.await.is_ok() }).map(move |result| {
                    drop(counted);
                    (output, result)
                }))
            }
            Some(TaskOrder::Cancel(output)) => {
                // The task may have ended this moment.
                let _ = stops.lock().remove(&output).map(|stop| stop.send(()));
                None
            }
            None => {
                stops.lock().clear();
                None
            }
        };
        let is_own = |order: &TaskOrder| !matches!(order, TaskOrder::Start(spec) if spec.coordinator != from);
        let orders = stream::iter([Ok(TaskOrder::Start(Box::new(first)))]).chain(batches::receive(reader));
        let orders = orders.map(|order| order.ok().filter(is_own)).take_while(|order| ready(order.is_some()));
        let attempts = orders.take_until(halted).chain(stream::iter([None])).filter_map(|order| ready(obey(order)));
        // The worker refuses what it cannot queue, so the attempts are bounded.
        let (mut ended, mut halt) =
            (attempts.buffer_unordered(usize::MAX).ready_chunks(REPORTS_MAX).boxed(), Some(halt));
        while let Some(ended) = ended.next().await {
            let is_told = match awaited_reports(ended, &stops).filter(|_| halt.is_some()) {
                Some(reports) => batches::send(&mut writer, reports).await.is_ok(),
                None => false,
            };
            halt.take_if(|_| !is_told);
        }
        writer.finish().await
    }
}

/// The results that the coordinator still waits for. `None` if the worker has dropped the job.
fn awaited_reports(
    ended: Vec<(OutputId, Option<Result<TaskResult>>)>,
    stops: &Stops,
) -> Option<Vec<(OutputId, Result<TaskResult>)>> {
    let (mut stops, mut reports) = (stops.lock(), Vec::new());
    for (output, result) in ended {
        // A cancelled attempt may have been ordered again since.
        if stops.get(&output).is_some_and(oneshot::Sender::is_canceled) {
            stops.remove(&output);
            reports.push((output, result?));
        }
    }
    Some(reports)
}
