//! The services of a peer, over ports that touch nothing.

mod deferred;
mod listing;
mod races;
mod stored_objects;
mod uploads;
mod versions;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use ractor::{Actor, call};
use shoal_cluster::common::config::PeerConfig;
use shoal_cluster::common::member_table::MemberEntry;
use shoal_cluster::common::node::Node;
use shoal_cluster::common::rpc::RequestHandler;
use shoal_cluster::consensus::Consensus;
use shoal_cluster::consensus::acceptor::{self, AcceptorActor};
use shoal_cluster::layout::Layouts;
use shoal_cluster::layout::manager::{self, LayoutManager, LayoutMsg};
use shoal_cluster::membership::Membership;
use shoal_messages::{Request, Response};
use shoal_mocks::{Network, info, ports};
use shoal_ports::Ports;
use shoal_types::{Error, Format, Health, Layout, Member, MeshId, PeerId, Result};
use tokio::sync::mpsc;

use crate::chunks::Chunks;
use crate::gc::Gc;
use crate::metadata::Metadata;
use crate::metadata::conditional_write::PutCondition;
use crate::objects::Objects;

pub(crate) struct Services {
    node: Arc<Node>,
    consensus: Arc<Consensus>,
    layouts: Arc<Layouts>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) chunks: Arc<Chunks>,
    pub(crate) gc: Arc<Gc>,
    pub(crate) objects: Arc<Objects>,
}

impl Services {
    pub(crate) fn new(config: PeerConfig, ports: Ports) -> Arc<Self> {
        let node = Arc::new(Node::new(config, ports));
        let consensus = Arc::new(Consensus::new(&node));
        let layouts = Arc::new(Layouts::new(&consensus, &Arc::new(Membership::new(&node))));
        let metadata = Arc::new(Metadata::new(&layouts, &consensus));
        let chunks = Arc::new(Chunks::new(&node));
        let gc = Arc::new(Gc::new(&layouts, &chunks));
        let objects = Arc::new(Objects::new(&consensus, &metadata, &chunks, &gc));
        let services = Arc::new(Self { node, consensus, layouts, metadata, chunks, gc, objects });
        let handler = Arc::downgrade(&services);
        services.node.set_handler(handler);
        services
    }
}

impl Deref for Services {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl RequestHandler for Services {
    fn handle(self: Arc<Self>, _: PeerId, request: Request) -> BoxFuture<'static, Result<Response>> {
        async move {
            match request {
                Request::Register { layout, key, op } => {
                    self.consensus.accept(layout, key, op).await.map(Response::Register)
                }
                Request::RegisterScan { layout, span, after, limit, detail } => {
                    self.metadata.scan_here(detail, self.me, layout, span, after, limit).await
                }
                Request::RenewChunkLease { chunks, copies } => {
                    self.chunks.claim(chunks, copies).await.map(Response::Has)
                }
                Request::ChunkHas { chunks } => {
                    self.chunks.has(chunks.into_iter().map(|chunk| (chunk, None)).collect()).await.map(Response::Has)
                }
                _ => Err(Error::bug("a peer by itself asks for registers and chunks only")),
            }
        }
        .boxed()
    }
}

pub(crate) fn config() -> PeerConfig {
    let mut config = PeerConfig::new(info(7));
    config.form = true;
    config
}

/// A peer that is a mesh by itself and has stored an object, `a/b`.
pub(crate) async fn alone() -> Arc<Services> {
    alone_with(|ports| ports).await
}

/// The same, with some other ports.
pub(crate) async fn alone_with(replace: impl FnOnce(Ports) -> Ports) -> Arc<Services> {
    let config = config();
    let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
    let services = Services::new(config, replace(ports(network)));
    let (registers, layouts) =
        (acceptor::AcceptorState::new(&services.consensus), manager::LayoutState::load(&services.layouts));
    services.consensus.actor.set(Actor::spawn(None, AcceptorActor, registers).await.unwrap().0);
    let (manager, _) = Actor::spawn(None, LayoutManager, layouts.await.unwrap()).await.unwrap();
    services.layouts.actor.set(manager.clone());
    call!(manager, LayoutMsg::Start).unwrap().unwrap();
    let body = stream::iter([Ok(Bytes::from("text"))]).boxed();
    let name = "a/b".parse().unwrap();
    services.objects.put(name, Format::Bytes.into(), PutCondition::Always.into(), body).await.unwrap();
    services
}

/// Makes a peer a member of a mesh with these others, and links them.
pub(crate) fn mesh(services: Arc<Services>, others: &[u8]) -> Arc<Services> {
    let infos = others.iter().map(|n| info(*n)).chain([config().info]);
    let mut members: Vec<Member> = infos
        .map(|info| Member {
            id: info.id,
            name: info.name,
            zone: info.zone,
            weight: info.weight,
            revision: 0,
            since: 1,
        })
        .collect();
    members.sort_by_key(|member| member.id);
    let mesh = MeshId::from_bytes([1; 16]);
    services.publish_layout(Some(Arc::new(Layout::settled(mesh, 1, members, 2))));
    link(&services, others);
    services
}

/// Has it have links to them.
pub(crate) fn link(services: &Services, others: &[u8]) {
    for info in others.iter().map(|n| info(*n)) {
        let entry = MemberEntry {
            addresses: [].into(),
            incarnation: 1,
            info: Some(Arc::new(info.clone())),
            health: Health::Alive,
            linked: true,
            since: Duration::ZERO,
        };
        services.members.change(|table| table.set(info.id, Some(entry)));
    }
}
