//! The node that all services of a peer run on.

use std::future::Future;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, FutureExt, select};
use parking_lot::Mutex;
use shoal_messages::{Request, Response};
use shoal_ports::{Ports, TaskHandle};
use shoal_types::{Error, Layout, MeshSettings, PeerId, PeerInfo, RecoveryRecord, Result};

use crate::common::background::{BackgroundLoops, catch_blocking_panic};
use crate::common::client_load::ClientLoad;
use crate::common::cluster_map::ClusterMap;
use crate::common::config::PeerConfig;
use crate::common::disks::Disks;
use crate::common::distances::Distances;
use crate::common::member_table::MemberTable;
use crate::common::mesh_time::MeshClock;
use crate::common::meters::Meters;
use crate::common::rpc::RequestHandler;
use crate::common::shutdown::StopReason;
use crate::common::subscriber::Subscriber;
use crate::common::unreachable::UnreachableMembers;
use crate::common::watch::Watch;

/// What every service needs: its identity, configuration and ports, the RPC
/// client, and read-only views of the members and of the layout.
///
/// Each service holds its own state, and dereferences to the node it runs on.
pub struct Node {
    /// The id of this peer.
    pub me: PeerId,
    /// What it was started with.
    pub config: PeerConfig,
    /// When this peer started, by the monotonic clock.
    pub started: Duration,
    /// Its network, disk, engine, clock, randomness and tasks.
    pub ports: Ports,
    /// The clock in `ports`, whose wall time is the members' median.
    pub time: Arc<MeshClock>,
    /// Every other peer, as last seen. Written by `membership`.
    pub members: Watch<MemberTable>,
    /// The layout in force here, if any. Written by `layout`.
    pub layout: Watch<Option<Arc<ClusterMap>>>,
    /// The latest recovery from a disaster, if any. Written by `layout`.
    pub(crate) recovery_record: Watch<Option<Arc<RecoveryRecord>>>,
    /// The latest settings that this peer has learned, if any. Written by `layout`.
    pub(crate) settings: Watch<Option<MeshSettings>>,
    /// Whether clients wait. Background work gives way to them.
    pub client_load: ClientLoad,
    /// What the peer has done, for its metrics.
    pub meters: Meters,
    /// Services report here why the peer must stop.
    pub shutdown: Subscriber<StopReason>,
    /// Whose disks fail or hang.
    pub disks: Disks,
    /// The background loops, and how their rounds have ended.
    pub loops: BackgroundLoops,
    pub(super) distances: Distances,
    pub(crate) unreachable: Mutex<UnreachableMembers>,
    info: Mutex<Arc<PeerInfo>>,
    handler: OnceLock<Weak<dyn RequestHandler>>,
}

impl Node {
    /// A node without members or a layout.
    pub fn new(config: PeerConfig, mut ports: Ports) -> Self {
        let time = Arc::new(MeshClock::new(ports.clock));
        ports.clock = time.clone();
        Self {
            me: config.info.id,
            started: ports.clock.now(),
            ports,
            time,
            members: Watch::new(MemberTable::default()),
            layout: Watch::new(None),
            recovery_record: Watch::new(None),
            settings: Watch::new(None),
            client_load: ClientLoad::default(),
            meters: Meters::default(),
            shutdown: Subscriber::default(),
            disks: Disks::default(),
            loops: BackgroundLoops::default(),
            distances: Distances::default(),
            unreachable: Mutex::default(),
            info: Mutex::new(Arc::new(config.info.clone())),
            handler: OnceLock::new(),
            config,
        }
    }

    /// What this peer reports about itself now.
    pub fn info(&self) -> Arc<PeerInfo> {
        self.info.lock().clone()
    }

    /// Whether this peer is a guest. That changes only with a restart.
    pub fn is_guest(&self) -> bool {
        self.config.info.is_guest
    }

    /// Changes what this peer reports about itself. New links get it at once.
    pub(crate) fn change_info(&self, change: impl FnOnce(&mut PeerInfo)) {
        let mut info = self.info.lock();
        let mut changed = (**info).clone();
        change(&mut changed);
        if changed != **info {
            self.ports.transport.present(changed.clone());
            *info = Arc::new(changed);
        }
    }

    /// The error of an operation that this peer cannot do yet, or no longer.
    pub fn not_ready(&self, why: &str) -> Error {
        Error::NotReady { peer: self.me, why: why.into() }
    }

    /// The layout in force here, if any.
    pub fn layout(&self) -> Option<Arc<ClusterMap>> {
        self.layout.look(Clone::clone)
    }

    /// The layout in force here.
    ///
    /// # Errors
    /// [`Error::NotReady`] without one.
    pub fn require_layout(&self) -> Result<Arc<ClusterMap>> {
        self.layout().ok_or_else(|| self.not_ready("it has not found its mesh yet"))
    }

    /// Puts a layout in force here, or none.
    pub fn publish_layout(&self, layout: Option<Arc<Layout>>) {
        let layout = layout.map(|layout| Arc::new(ClusterMap::new(layout)));
        self.time.note_layout(self.me, layout.as_ref().map(|map| map.layout().as_ref()));
        if !self.is_guest() {
            self.change_info(|info| {
                info.mesh = layout.as_ref().map(|layout| layout.mesh);
                info.replicas = layout.as_ref().map_or(self.config.info.replicas, |layout| Some(layout.replicas));
            });
        }
        self.layout.change(|current| {
            *current = layout;
            true
        });
    }

    /// Whether a peer is reachable now; this one always is. To ask about many,
    /// look at the member table once.
    pub fn is_live(&self, peer: PeerId) -> bool {
        peer == self.me || self.members.look(|table| table.is_live(peer))
    }

    /// Whether this peer was cut off until a moment ago. If so, members that seem dead may be alive.
    pub fn has_just_returned(&self) -> bool {
        /// By then it has dialled every member again.
        const RELINKED_WITHIN: Duration = Duration::from_secs(8);
        self.members.look(|table| table.returned_at).is_some_and(|at| self.ports.clock.now() < at + RELINKED_WITHIN)
    }

    /// Runs a task that ends with the peer.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) -> TaskHandle {
        self.ports.spawner.spawn(name, task.boxed())
    }

    /// Runs `work`, which may block on the disk, on a thread for that. A panic becomes [`Error::Bug`].
    pub async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
        match self.ports.spawner.run_blocking(move || catch_blocking_panic(work)?).await {
            Some(result) => result,
            None => Err(self.not_ready("it is stopping")),
        }
    }

    /// The result of `work`, or [`Error::Timeout`] after `limit`.
    pub async fn timeout<T>(&self, what: &str, limit: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
        let work = std::pin::pin!(work);
        match select(work, self.ports.clock.sleep(limit)).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => {
                let ms = u64::try_from(limit.as_millis()).unwrap_or(u64::MAX);
                Err(Error::Timeout { what: what.into(), ms })
            }
        }
    }

    /// Has calls of this peer to itself answered by `handler`.
    pub fn set_handler(&self, handler: Weak<dyn RequestHandler>) {
        // A node has one set of services, which registers once.
        let _ = self.handler.set(handler);
    }

    /// Calls a peer. A call to this one is answered without the network.
    pub async fn call(&self, to: PeerId, request: Request) -> Result<Response> {
        self.call_within(to, request, self.config.timing.call).await
    }

    /// Like [`Node::call`], with another time limit.
    pub async fn call_within(&self, to: PeerId, request: Request, limit: Duration) -> Result<Response> {
        if to != self.me {
            return self.call_frame_within(to, request.encode()?, limit).await;
        }
        let handler = self.handler.get().and_then(Weak::upgrade).ok_or_else(|| self.not_ready("it is stopping"))?;
        handler.handle(self.me, request).await
    }

    /// Calls another peer with an encoded request, which may go to many.
    pub async fn call_frame(&self, to: PeerId, frame: Bytes) -> Result<Response> {
        self.call_frame_within(to, frame, self.config.timing.call).await
    }

    /// Like [`Node::call_frame`], with another time limit.
    pub async fn call_frame_within(&self, to: PeerId, frame: Bytes, limit: Duration) -> Result<Response> {
        self.require_not_given_up(to)?;
        let began = self.ports.clock.now();
        let answer = self.ports.transport.call(to, frame, limit).await?;
        self.note_call(to, began);
        Response::decode(&answer)
    }

    /// The error for an answer that does not fit the request.
    pub fn unexpected(&self, what: &str) -> Error {
        Error::BadFrame { what: format!("an answer of another kind to {what}") }
    }

    /// A random number, by the port for that.
    pub fn random(&self) -> u64 {
        self.ports.rng.next_u64()
    }
}
