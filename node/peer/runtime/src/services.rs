//! All services of a peer: one for each module from `consensus` to `transfers`.

mod faces;

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use ractor::ActorCell;
use shoal_cluster::common::config::PeerConfig;
use shoal_cluster::common::node::Node;
use shoal_cluster::consensus::Consensus;
use shoal_cluster::layout::Layouts;
use shoal_cluster::membership::Membership;
use shoal_cluster::relay::Relays;
use shoal_messages::Capabilities;
use shoal_objects::chunks::Chunks;
use shoal_objects::gc::Gc;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_objects::repair::Repair;
use shoal_ports::Ports;
use shoal_types::ProcessUsage;

use crate::actors::named::NamedActors;
use crate::actors::user::UserActors;
use crate::capabilities::KnownCapabilities;
use crate::jobs::{JobServices, Jobs};
use crate::keys::Keys;
use crate::remote::RemoteBlocks;
use crate::result_cache::answers::KeptAnswers;
use crate::result_cache::results::KeptResults;
use crate::services::faces::KnownFaces;
use crate::streams::Streams;
use crate::transfers::Transfers;

/// Each service knows only those that it uses. This is for `admin` and `node`,
/// which use them all.
pub(crate) struct Services {
    pub(crate) node: Arc<Node>,
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) relays: Arc<Relays>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) layouts: Arc<Layouts>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) chunks: Arc<Chunks>,
    pub(crate) gc: Arc<Gc>,
    pub(crate) repair: Arc<Repair>,
    pub(crate) objects: Arc<Objects>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) capabilities: Arc<KnownCapabilities>,
    pub(crate) remote_blocks: Arc<RemoteBlocks>,
    pub(crate) kept_answers: Arc<KeptAnswers>,
    pub(crate) kept_results: Arc<KeptResults>,
    pub(crate) jobs: Arc<Jobs>,
    pub(crate) named_actors: Arc<NamedActors>,
    pub(crate) user_actors: Arc<UserActors>,
    pub(crate) streams: Arc<Streams>,
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) faces: KnownFaces,
    /// Set by the host. A simulated peer has no process of its own.
    pub(crate) process_meter: OnceLock<Box<dyn Fn() -> ProcessUsage + Send + Sync>>,
}

impl Services {
    #[cfg(test)]
    pub(crate) fn new(config: PeerConfig, ports: Ports) -> Arc<Self> {
        Self::with_capabilities(config, ports, Capabilities::stock())
    }

    pub(crate) fn with_capabilities(config: PeerConfig, mut ports: Ports, capabilities: Capabilities) -> Arc<Self> {
        let relays = Relays::install(&config, &mut ports);
        let node = Arc::new(Node::new(config, ports));
        let consensus = Arc::new(Consensus::new(&node));
        let membership = Arc::new(Membership::new(&node));
        let layouts = Arc::new(Layouts::new(&consensus, &membership));
        let metadata = Arc::new(Metadata::new(&layouts, &consensus));
        let chunks = Arc::new(Chunks::new(&node));
        let gc = Arc::new(Gc::new(&layouts, &chunks));
        let repair = Arc::new(Repair::new(&layouts, &metadata, &chunks));
        let objects = Arc::new(Objects::new(&consensus, &metadata, &chunks, &gc));
        let keys = Arc::new(Keys::new(&metadata, &objects));
        let capabilities = Arc::new(KnownCapabilities::new(&node, capabilities));
        let remote_blocks = Arc::new(RemoteBlocks::new(&node, &capabilities));
        let kept_answers = Arc::new(KeptAnswers::new(&node, &capabilities));
        let kept_results = Arc::new(KeptResults::new(&metadata, &objects, &kept_answers));
        let jobs = Arc::new(Jobs::new(&JobServices {
            metadata: &metadata,
            gc: &gc,
            chunks: &chunks,
            objects: &objects,
            keys: &keys,
            capabilities: &capabilities,
            remote_blocks: &remote_blocks,
            kept_answers: &kept_answers,
            kept_results: &kept_results,
        }));
        let named_actors = Arc::new(NamedActors::new(&metadata, &gc, &objects, &jobs));
        let user_actors = Arc::new(UserActors::new(&jobs));
        let streams = Streams::new(&metadata, &gc, &objects, &jobs);
        let transfers = Arc::new(Transfers::new(&node, &metadata, &objects));
        let faces = KnownFaces::default();
        let services = Self {
            node,
            consensus,
            relays,
            membership,
            layouts,
            metadata,
            chunks,
            gc,
            repair,
            objects,
            keys,
            capabilities,
            remote_blocks,
            kept_answers,
            kept_results,
            jobs,
            named_actors,
            user_actors,
            streams,
            transfers,
            faces,
            process_meter: OnceLock::new(),
        };
        let services = Arc::new(services);
        let handler = Arc::downgrade(&services);
        services.node.set_handler(handler);
        services
    }

    /// The actors of the services, in the order in which they are stopped.
    pub(crate) fn actors(&self) -> Vec<ActorCell> {
        let layouts = self.layouts.actor.get().map(|actor| actor.get_cell());
        let members = self.membership.actor.get().map(|actor| actor.get_cell());
        let worker = self.jobs.runner.actor.get().map(|actor| actor.get_cell());
        let registers = self.consensus.actor.get().map(|actor| actor.get_cell());
        [layouts, members, worker, registers].into_iter().flatten().collect()
    }
}

impl Deref for Services {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
