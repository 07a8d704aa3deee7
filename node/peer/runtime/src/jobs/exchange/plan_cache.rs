//! Fetches the fragments that tasks need, and keeps them for later tasks and for other peers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use shoal_cluster::common::rpc;
use shoal_messages::FlowHeader;
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, FragmentId, PeerId, Result, TaskSpec, wire};
use tokio::sync::Mutex as Turns;

use crate::jobs::exchange::Exchange;

/// The longest plan fragment that a worker takes, in bytes.
const FRAGMENT_BYTES_MAX: u32 = 128 << 20;

/// In the place of a length: the next frame names the peer that has the fragment, or is fetching it.
const REFERRAL: u32 = u32::MAX;

/// Fragments that are kept for later tasks.
const FRAGMENTS_MAX: usize = 128;

/// The bytes of all kept fragments. A fragment is large if it carries rows that a client has sent.
const KEPT_BYTES_MAX: usize = 2 * FRAGMENT_BYTES_MAX as usize;

/// Plan fragments by id. Each is fetched once, however many tasks need it at once.
#[derive(Default)]
pub(crate) struct PlanCache {
    inner: Mutex<PlanCacheState>,
}

#[derive(Default)]
struct PlanCacheState {
    kept: BTreeMap<FragmentId, Bytes>,
    /// Those that are kept, the oldest first.
    order: VecDeque<FragmentId>,
    /// Fragments that are being fetched. The holder of the lock fetches.
    wanted: BTreeMap<FragmentId, Arc<Turns<()>>>,
}

impl PlanCache {
    pub(crate) async fn get(&self, exchange: &Arc<Exchange>, spec: &TaskSpec) -> Result<Bytes> {
        if let Some(bytes) = self.kept(spec.fragment) {
            return Ok(bytes);
        }
        let wanting = self.want(spec.fragment);
        // Tasks wait in order. If one fails or is cancelled, the next one fetches from
        // its own coordinator: two jobs may share a plan.
        let turn = wanting.turns.lock().await;
        if let Some(bytes) = self.kept(spec.fragment) {
            return Ok(bytes);
        }
        let bytes = exchange.fetch_fragment(spec).await?;
        self.keep(spec.fragment, &bytes);
        drop(turn);
        Ok(bytes)
    }

    /// A fragment for another peer. Waits if a task here is fetching it.
    pub(crate) async fn once_fetched(&self, id: FragmentId) -> Option<Bytes> {
        let wanting = self.want(id);
        let _turn = wanting.turns.lock().await;
        self.kept(id)
    }

    fn kept(&self, id: FragmentId) -> Option<Bytes> {
        self.inner.lock().kept.get(&id).cloned()
    }

    fn want(&self, id: FragmentId) -> FragmentInterest<'_> {
        let turns = self.inner.lock().wanted.entry(id).or_default().clone();
        FragmentInterest { fragments: self, id, turns }
    }

    fn keep(&self, id: FragmentId, bytes: &Bytes) {
        let PlanCacheState { kept, order, .. } = &mut *self.inner.lock();
        if kept.insert(id, bytes.clone()).is_none() {
            order.push_back(id);
            while (order.len() > FRAGMENTS_MAX || kept.values().map(Bytes::len).sum::<usize>() > KEPT_BYTES_MAX)
                && let Some(oldest) = order.pop_front()
            {
                kept.remove(&oldest);
            }
        }
    }
}

/// A task that wants a fragment, for as long as it does.
struct FragmentInterest<'a> {
    fragments: &'a PlanCache,
    id: FragmentId,
    turns: Arc<Turns<()>>,
}

impl Drop for FragmentInterest<'_> {
    fn drop(&mut self) {
        let wanted = &mut self.fragments.inner.lock().wanted;
        // Copies are made under the lock only: with two, this is the last task.
        if Arc::strong_count(&self.turns) <= 2 {
            wanted.remove(&self.id);
        }
    }
}

/// A peer's answer to a request for a fragment.
enum FragmentReply {
    Fragment(Bytes),
    Referral(PeerId),
}

/// Tells a peer to fetch a fragment from `source`.
pub(crate) async fn refer(mut writer: Box<dyn FlowWriter>, source: PeerId) -> Result<()> {
    for frame in [wire::named::encode(&Ok::<_, Error>(REFERRAL))?, wire::named::encode(&Ok::<_, Error>(source))?] {
        writer.send(frame).await?;
    }
    writer.finish().await
}

impl Exchange {
    async fn fetch_fragment(&self, spec: &TaskSpec) -> Result<Bytes> {
        let source = match self.ask_for_fragment(spec.coordinator, spec).await? {
            FragmentReply::Fragment(bytes) => return Ok(bytes),
            FragmentReply::Referral(source) => source,
        };
        if let Ok(FragmentReply::Fragment(bytes)) = self.ask_for_fragment(source, spec).await {
            return Ok(bytes);
        }
        match self.ask_for_fragment(spec.coordinator, spec).await? {
            FragmentReply::Fragment(bytes) => Ok(bytes),
            // The job was planned again in between.
            FragmentReply::Referral(_) => Err(Error::Cancelled),
        }
    }

    async fn ask_for_fragment(&self, peer: PeerId, spec: &TaskSpec) -> Result<FragmentReply> {
        let work = async {
            let header = FlowHeader::FragmentGet { job: spec.output.task.job, fragment: spec.fragment };
            let Flow { writer, mut reader } = self.node.ports.transport.open(peer, header.encode()?).await?;
            writer.finish().await?;
            let bytes = match rpc::first_frame::<u32>(&mut reader, peer).await? {
                REFERRAL => return rpc::first_frame(&mut reader, peer).await.map(FragmentReply::Referral),
                length @ ..=FRAGMENT_BYTES_MAX => rpc::read_exactly(&mut reader, length).await?,
                length => return Err(Error::BadFrame { what: format!("a plan fragment of {length} bytes") }),
            };
            if FragmentId::of(&bytes) != spec.fragment {
                return Err(Error::BadFrame { what: "a plan fragment that is not what its name says".into() });
            }
            Ok(FragmentReply::Fragment(bytes))
        };
        self.node.timeout("fetching a plan", self.node.config.timing.chunk, work).await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::future::BoxFuture;
    use shoal_mocks::{Network, ports};
    use shoal_types::{JobId, OutputId, PeerId, StageId, TaskId};
    use tokio::sync::mpsc;

    use super::*;
    use crate::services::Services;
    use crate::tests::config;

    const PLAN: Bytes = Bytes::from_static(b"plan");

    /// Tasks of a stage that have just arrived, and the coordinator that is asked for
    /// their plan.
    struct Stage {
        network: Arc<Network>,
        services: Arc<Services>,
        fragments: Arc<PlanCache>,
    }

    impl Stage {
        fn new() -> Self {
            let config = config();
            let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
            let services = Services::new(config, ports(network.clone()));
            Self { network, services, fragments: Arc::default() }
        }

        /// A task, up to where it has to wait.
        fn begin(&self, partition: u32) -> BoxFuture<'static, Result<Bytes>> {
            let job = JobId::from_bytes([1; 10]);
            let spec = TaskSpec {
                output: OutputId { task: TaskId { job, stage: StageId(0), partition }, attempt: 0 },
                coordinator: PeerId::from_bytes([9; 32]),
                fragment: FragmentId::of(&PLAN),
                buckets: 1,
                inputs: vec![],
                memory_bytes: 1,
            };
            let (services, fragments) = (self.services.clone(), self.fragments.clone());
            let mut task = async move { fragments.get(&services.jobs.exchange, &spec).await }.boxed();
            assert!((&mut task).now_or_never().is_none(), "it has to wait");
            task
        }

        fn wanted(&self) -> usize {
            self.fragments.inner.lock().wanted.len()
        }
    }

    #[tokio::test]
    async fn a_fragment_that_many_tasks_want_at_once_is_fetched_once() {
        let stage = Stage::new();
        stage.network.opens_when_told();
        let [first, second, third] = [0, 1, 2].map(|partition| stage.begin(partition));
        assert_eq!(stage.network.opened(), 1);
        stage.network.has_fragment(&PLAN);
        let (first, second, third) = futures::join!(first, second, third);
        assert_eq!((first.unwrap(), second.unwrap(), third.unwrap()), (PLAN, PLAN, PLAN));
        assert_eq!((stage.network.opened(), stage.wanted()), (1, 0));
    }

    #[tokio::test]
    async fn when_one_that_fetches_fails_or_is_cancelled_the_next_does() {
        let stage = Stage::new();
        stage.network.opens_when_told();
        let [first, second, third] = [0, 1, 2].map(|partition| stage.begin(partition));
        stage.network.opens_nothing();
        assert!(first.await.is_err());
        stage.network.opens_when_told();
        let mut second = second;
        assert!((&mut second).now_or_never().is_none());
        assert_eq!(stage.network.opened(), 2);
        drop(second);
        stage.network.has_fragment(&PLAN);
        assert_eq!(third.await.unwrap(), PLAN);
        assert_eq!((stage.network.opened(), stage.wanted()), (3, 0));
    }

    #[tokio::test]
    async fn another_peer_waits_for_a_fragment_that_is_on_its_way_and_for_no_other() {
        let stage = Stage::new();
        stage.network.opens_when_told();
        let passed_on = || stage.fragments.once_fetched(FragmentId::of(&PLAN)).boxed();
        assert_eq!(passed_on().now_or_never(), Some(None));
        let task = stage.begin(0);
        let mut waiting = passed_on();
        assert!((&mut waiting).now_or_never().is_none());
        stage.network.has_fragment(&PLAN);
        assert_eq!(futures::join!(task, waiting), (Ok(PLAN), Some(PLAN)));
        assert_eq!(stage.wanted(), 0);
    }

    #[tokio::test]
    async fn tasks_that_are_cancelled_leave_nothing_behind() {
        let stage = Stage::new();
        stage.network.opens_when_told();
        let tasks = [0, 1, 2].map(|partition| stage.begin(partition));
        assert_eq!(stage.wanted(), 1);
        drop(tasks);
        assert_eq!(stage.wanted(), 0);
    }
}
