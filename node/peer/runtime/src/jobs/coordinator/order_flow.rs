//! Gives another peer its tasks on one flow, which lasts while it has any.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::future::{Either, select};
use futures::{FutureExt, StreamExt, TryStreamExt};
use ractor::ActorRef;
use shoal_messages::{FlowHeader, OrdersHeader, TaskOrder};
use shoal_ports::Flow;
use shoal_types::{Error, OutputId, PeerId, Result};

use super::CoordinatorMsg;
use super::run::AttemptOutcome;
use crate::jobs::Jobs;
use crate::jobs::exchange::batches;
use crate::jobs::worker::TaskResult;

/// The coordinator's end. If it is dropped, attempts that were not cancelled go on for a successor.
pub(super) struct OrderFlow(UnboundedSender<TaskOrder>);

/// Passes orders to the peer, and their outcomes to the coordinator.
struct Courier {
    peer: PeerId,
    coordinator: ActorRef<CoordinatorMsg>,
    orders: UnboundedReceiver<TaskOrder>,
    /// The attempts that the coordinator waits for.
    awaited: BTreeSet<OutputId>,
    has_reached: bool,
}

impl OrderFlow {
    pub(super) fn open(
        jobs: &Arc<Jobs>,
        peer: PeerId,
        header: OrdersHeader,
        coordinator: ActorRef<CoordinatorMsg>,
    ) -> Self {
        let ((sender, orders), awaited) = (mpsc::unbounded(), BTreeSet::from([header.first.output]));
        let (mut courier, own) = (Courier { peer, coordinator, orders, awaited, has_reached: false }, jobs.clone());
        jobs.spawn("task orders", async move {
            if let Err(error) = courier.run(&own, header).await {
                courier.fail_all(&error);
            }
        });
        Self(sender)
    }

    /// Returns the order if the flow has failed.
    pub(super) fn send(&self, order: TaskOrder) -> Option<TaskOrder> {
        self.0.unbounded_send(order).err().map(mpsc::TrySendError::into_inner)
    }
}

impl Courier {
    async fn run(&mut self, jobs: &Jobs, header: OrdersHeader) -> Result<()> {
        let (mut opening, mut unsent) =
            (jobs.ports.transport.open(self.peer, FlowHeader::Orders(Box::new(header)).encode()?), Vec::new());
        let Flow { mut writer, reader } = loop {
            match select(&mut opening, self.orders.next()).await {
                Either::Left((flow, _)) => break flow?,
                Either::Right((Some(order), _)) => unsent.push(self.note(order)),
                Either::Right((None, _)) => return Ok(()),
            }
        };
        self.has_reached = true;
        let mut reports = batches::receive::<(OutputId, Result<TaskResult>)>(reader);
        loop {
            batches::send(&mut writer, std::mem::take(&mut unsent)).await?;
            match select(self.orders.next(), reports.try_next()).await {
                Either::Left((Some(order), _)) => {
                    unsent.push(self.note(order));
                    while let Some(order) = self.orders.next().now_or_never().flatten() {
                        unsent.push(self.note(order));
                    }
                }
                Either::Left((None, _)) => break,
                Either::Right((report, _)) => {
                    let ended = || Error::Unreachable { peer: self.peer, why: "it has left its tasks".into() };
                    let (output, result) = report?.ok_or_else(ended)?;
                    if self.awaited.remove(&output) {
                        self.tell(output, result, true);
                    }
                }
            }
        }
        if self.awaited.is_empty() && writer.finish().await.is_ok() {
            // Dropped before its end, the flow would be reset.
            let _ = jobs
                .timeout("the end of a flow", jobs.config.timing.call, reports.try_for_each(async |_| Ok(())))
                .await;
        }
        Ok(())
    }

    fn note(&mut self, order: TaskOrder) -> TaskOrder {
        match &order {
            TaskOrder::Start(spec) => self.awaited.insert(spec.output),
            TaskOrder::Cancel(output) => self.awaited.remove(output),
        };
        order
    }

    fn fail_all(mut self, error: &Error) {
        self.orders.close();
        let sent = self.awaited.clone();
        while let Some(order) = self.orders.next().now_or_never().flatten() {
            self.note(order);
        }
        for output in &self.awaited {
            self.tell(*output, Err(error.clone()), self.has_reached && sent.contains(output));
        }
    }

    fn tell(&self, output: OutputId, result: Result<TaskResult>, has_reached: bool) {
        let outcome = AttemptOutcome { result, has_reached };
        // The job may be over.
        let _ = self.coordinator.cast(CoordinatorMsg::Ended { output, peer: self.peer, outcome });
    }
}
