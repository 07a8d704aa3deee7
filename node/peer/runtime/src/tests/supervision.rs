//! A peer whose ports panic.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use shoal_messages::{Capabilities, FlowHeader, OrdersHeader};
use shoal_mocks::{Compute, Frames, Network, PANIC, Tasks, WAIT, ports};
use shoal_ports::{Clock, Inbound, Ports, Spawner, TaskHandle};
use shoal_types::{Error, FragmentId, JobId, OutputId, PeerId, Query, StageId, TaskId, TaskSpec};
use tokio::sync::mpsc;

use crate::tests::{config, peer};
use crate::{Peer, StopReason};

tokio::task_local! {
    static TASK: &'static str;
}

/// Lets ports see the name of the task that calls them.
#[derive(Default)]
struct NamingSpawner(Tasks);

impl Spawner for NamingSpawner {
    fn spawn(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        self.0.spawn(name, TASK.scope(name, task).boxed())
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.0.blocking(work);
    }
}

/// Panics at the first sleep of a loop in each of its first runs, and shortens that loop's other sleeps.
struct PanickingClock {
    real: Arc<dyn Clock>,
    victim: &'static str,
    /// Those of the loop alternate with the pauses before its restarts.
    sleeps: Mutex<Vec<Duration>>,
}

const PANICS: usize = 8;

impl Clock for PanickingClock {
    fn now(&self) -> Duration {
        self.real.now()
    }

    fn wall_ms(&self) -> u64 {
        self.real.wall_ms()
    }

    fn sleep(&self, delay: Duration) -> BoxFuture<'static, ()> {
        if !TASK.try_with(|name| *name == self.victim).unwrap_or(false) {
            return self.real.sleep(delay);
        }
        let mut sleeps = self.sleeps.lock();
        sleeps.push(delay);
        assert!(sleeps.len() > 2 * PANICS || sleeps.len().is_multiple_of(2), "{PANIC}");
        self.real.sleep(Duration::from_millis(5))
    }
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    for _ in 0..3_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("waited in vain for {what}");
}

#[tokio::test]
async fn a_loop_that_panics_restarts_with_backoff_and_shows_its_last_error_and_success() {
    for victim in ["replicate", "surplus", "collect", "history", "forget", "compare", "disk", "standby", "actor waker"]
    {
        let (events, inbound) = mpsc::channel(8);
        let ports = ports(Arc::new(Network::new(config().info.id, events)));
        let clock = Arc::new(PanickingClock { real: ports.clock.clone(), victim, sleeps: Mutex::default() });
        let ports = Ports { clock: clock.clone(), spawner: Arc::new(NamingSpawner::default()), ..ports };
        let peer = Peer::start(Capabilities::stock(), config(), ports, inbound).await.unwrap();
        peer.host_named_actors(None);
        let status = || peer.background_loops().into_iter().find(|status| status.name == victim).unwrap();
        until(victim, || status().panics == PANICS as u64 && status().failures_in_a_row == 0).await;
        assert!(status().last_success_ms.is_some() && status().last_error.is_some(), "{:?}", status());
        let pauses: Vec<u64> = clock.sleeps.lock().iter().skip(1).step_by(2).map(Duration::as_secs).collect();
        assert_eq!(pauses[..PANICS], [1, 2, 4, 8, 16, 32, 60, 60], "{victim}");
        peer.stop().await;
        assert_eq!(peer.stopped().await, StopReason::Asked);
    }
}

#[tokio::test]
async fn a_panic_of_an_essential_loop_stops_the_peer_with_its_name() {
    let (peer, ..) = peer().await;
    peer.spawn_essential("vital", async { panic!("{PANIC}") });
    let reason = peer.stopped().await;
    assert!(matches!(&reason, StopReason::Failed(why) if why.contains("'vital'") && why.contains(PANIC)), "{reason:?}");
}

#[tokio::test]
async fn a_panic_of_blocking_work_is_reported_as_a_bug() {
    let (peer, ..) = peer().await;
    assert!(matches!(peer.services.blocking::<()>(|| panic!("{PANIC}")).await, Err(Error::Bug { .. })));
}

#[tokio::test]
async fn a_panic_while_a_job_is_planned_fails_that_job() {
    let (peer, ..) = peer().await;
    let updates = peer.query(Query::new(PANIC)).await.unwrap().updates.collect::<Vec<_>>();
    assert!(tokio::time::timeout(Duration::from_secs(60), updates).await.unwrap().pop().unwrap().is_err());
    until("the end of the job", || peer.services.jobs.coordinators().is_empty()).await;
}

#[tokio::test]
async fn a_task_that_panics_frees_its_slot() {
    let (events, inbound) = mpsc::channel(8);
    let network = Arc::new(Network::new(config().info.id, events));
    let compute = Arc::new(Compute::default());
    let ports = Ports { compute: compute.clone(), ..ports(network.clone()) };
    let _peer = Peer::start(Capabilities::stock(), config(), ports, inbound).await.unwrap();
    let coordinator = PeerId::from_bytes([9; 32]);
    for (partition, fragment) in (0..).zip([PANIC, PANIC, WAIT, WAIT]) {
        network.has_fragment(&Bytes::from(fragment));
        let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition };
        let first = TaskSpec {
            output: OutputId { task, attempt: 0 },
            coordinator,
            fragment: FragmentId::of(fragment.as_bytes()),
            buckets: 1,
            inputs: vec![],
            memory_bytes: 1,
        };
        let header = FlowHeader::Orders(Box::new(OrdersHeader {
            terms: Default::default(),
            job_terms: Default::default(),
            first,
        }))
        .encode()
        .unwrap();
        network.comes(Inbound::Open { from: coordinator, header, flow: Frames::flow([]) }).await;
        until("the start of a task", || compute.begun() > partition as usize).await;
    }
    assert_eq!(compute.running(), 2, "both slots are in use again");
}
