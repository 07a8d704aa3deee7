//! Finds out whether this peer can run shipped code. See `docs/design/shipping.md`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, FutureExt, Shared, select};
use parking_lot::Mutex;
use shoal_cluster::common::background;
use shoal_objects::gc::holds::Hold;
use shoal_ports::TaskIo;
use shoal_types::{Error, Fitness, Result, Shipment};

use crate::jobs::worker::TaskRunner;
use crate::jobs::worker::io::WorkerIo;

/// How long a question waits for the outcome before it is answered with [`Fitness::Preparing`].
const ANSWER_WAIT: Duration = Duration::from_secs(1);

/// The hosting process connects its workers within this time of the peer's start, if it has any.
const HOST_WAIT: Duration = Duration::from_secs(10);

/// How long an outcome is remembered for a caller that is between two questions.
const OUTCOME_KEPT: Duration = Duration::from_secs(2);

/// How long the chunks of a program's latest build are kept, so that its next run need not upload them.
const CHUNKS_KEPT: Duration = Duration::from_secs(300);

/// The most programs whose chunks are kept for that purpose.
const PROGRAMS_KEPT_MAX: usize = 8;

/// Runs shipped code on a peer whose owner allows programs.
pub trait ShipmentHost: Send + Sync {
    /// Fetches the executable and starts it once. The error is the reason why this peer cannot run it.
    fn prepare(&self, shipment: Arc<Shipment>, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>>;
}

type Preparation = Shared<oneshot::Receiver<Result<()>>>;

/// The shipments about which this peer has been asked recently.
#[derive(Default)]
pub(crate) struct HostedShipments {
    host: OnceLock<Arc<dyn ShipmentHost>>,
    preparations: Mutex<BTreeMap<String, Preparation>>,
    kept: Mutex<VecDeque<KeptChunks>>,
}

struct KeptChunks {
    program: String,
    until: Duration,
    _hold: Hold,
}

impl TaskRunner {
    pub(crate) fn host_shipments(&self, host: Arc<dyn ShipmentHost>) {
        self.hosted_shipments.host.get_or_init(|| host);
    }

    /// Answers [`shoal_messages::Request::RunsPrograms`]. A peer that denies it refuses every shipment unseen.
    pub(crate) fn runs_programs(&self) -> bool {
        self.node.ports.compute.runs_programs() || self.hosted_shipments.host.get().is_some()
    }

    /// Answers [`shoal_messages::Request::ShipmentFitness`].
    pub(crate) async fn shipment_fitness_here(self: &Arc<Self>, shipment: &Arc<Shipment>) -> Fitness {
        let Some(host) = self.hosted_shipments.host.get() else {
            return Fitness::Unfit(match self.node.ports.compute.runs_programs() {
                true if self.node.ports.clock.now() < self.node.started + HOST_WAIT => {
                    self.node.not_ready("it is starting")
                }
                true => Error::invalid("it is embedded in another program", "add a peer with: shoal up --allow-exec"),
                false => Error::invalid("it was started without --allow-exec", "start it with: shoal up --allow-exec"),
            });
        };
        let preparation = self
            .hosted_shipments
            .preparations
            .lock()
            .entry(shipment.id.clone())
            .or_insert_with(|| self.prepare_shipment(host.clone(), shipment.clone()))
            .clone();
        match select(preparation, self.node.ports.clock.sleep(ANSWER_WAIT)).await {
            Either::Left((Ok(Ok(())), _)) => Fitness::Ready { processes: None },
            Either::Left((Ok(Err(error)), _)) => Fitness::Unfit(error),
            Either::Left((Err(oneshot::Canceled), _)) => Fitness::Unfit(self.node.not_ready("it is stopping")),
            Either::Right(_) => Fitness::Preparing,
        }
    }

    pub(crate) fn hold_shipment(&self, shipment: &Shipment) -> Hold {
        self.gc.holds.hold(shipment.chunks().map(|chunk| chunk.id).collect())
    }

    /// Starts a preparation, which goes on when its caller gives up.
    fn prepare_shipment(self: &Arc<Self>, host: Arc<dyn ShipmentHost>, shipment: Arc<Shipment>) -> Preparation {
        let (sender, receiver) = oneshot::channel();
        let runner = self.clone();
        self.node.spawn("shipment", async move {
            let clock = &runner.node.ports.clock;
            runner.keep_shipment(&shipment);
            let prepared = host.prepare(shipment.clone(), Arc::new(WorkerIo::new(runner.clone())));
            let _ = sender.send(background::catch_panic(prepared).await.and_then(|outcome| outcome));
            clock.sleep(OUTCOME_KEPT).await;
            runner.hosted_shipments.preparations.lock().remove(&shipment.id);
            clock.sleep(CHUNKS_KEPT).await;
            runner.hosted_shipments.kept.lock().retain(|kept| kept.until > clock.now());
        });
        receiver.shared()
    }

    /// Keeps the chunks of a shipment in the place of those of the program's previous build.
    fn keep_shipment(&self, shipment: &Shipment) {
        let until = self.node.ports.clock.now() + CHUNKS_KEPT;
        let latest = KeptChunks { program: shipment.program.clone(), until, _hold: self.hold_shipment(shipment) };
        let mut kept = self.hosted_shipments.kept.lock();
        kept.retain(|earlier| earlier.program != latest.program);
        kept.push_front(latest);
        kept.truncate(PROGRAMS_KEPT_MAX);
    }
}
