//! Sends a request to a peer with the engine. `submission/engine_requests.rs` answers it.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{Either, select};
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_cluster::common::node::Node;
use shoal_messages::{Capability, FlowHeader};
use shoal_ports::{ByteStream, Flow, FlowReader};
use shoal_types::{Caller, Error, JobOptions, PeerId, QuerySource, Result, TaskId};

use crate::capabilities::KnownCapabilities;
use crate::flow_messages;
use crate::jobs::LIVENESS_INTERVAL;

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum EngineRequest {
    Rows { source: QuerySource, title: String, options: JobOptions },
    Files { url: String },
    PlanScan { source: QuerySource, caller: Caller },
    Scan { task: TaskId, fragment: Bytes },
}

pub(super) fn no_engine() -> Error {
    Error::invalid(
        "SQL, tables and URLs need the query engine, and no live peer of this release has it",
        "add a peer of the same release with: shoal up --invite",
    )
}

/// Has another peer run a scan for a task here. The partitions begin with different peers.
pub(super) async fn scan_at_engine(
    capabilities: &KnownCapabilities,
    node: &Arc<Node>,
    task: TaskId,
    fragment: Bytes,
) -> Result<ByteStream> {
    let request = EngineRequest::Scan { task, fragment };
    let peers = Vec::from_iter(capabilities.peers_with(&Capability::engine()).into_keys());
    let mut failure = no_engine();
    for peer in peers.iter().cycle().skip(task.partition as usize).take(peers.len()) {
        match request_from(node, *peer, &request).await {
            Err(error) => failure = error,
            blocks => return blocks,
        }
    }
    Err(failure)
}

/// Sends a request to another peer, and returns the pieces of its answer. They fail when that peer is lost.
pub(super) async fn request_from(node: &Arc<Node>, peer: PeerId, request: &EngineRequest) -> Result<ByteStream> {
    let open = node.ports.transport.open(peer, FlowHeader::Engine.encode()?);
    let mut flow = node.timeout("reaching the engine", node.config.timing.call, open).await?;
    flow_messages::send(&mut flow.writer, request).await?;
    let next = move |(mut flow, node): (Flow, Arc<Node>)| async move {
        let Some(piece) = receive_piece(&node, peer, &mut flow.reader).await? else {
            // The answer is whole, whatever becomes of the flow.
            drop(flow.writer.finish().await);
            return Ok(None);
        };
        Ok(Some((piece, (flow, node))))
    };
    Ok(stream::try_unfold((flow, node.clone()), next).boxed())
}

async fn receive_piece(node: &Node, peer: PeerId, reader: &mut Box<dyn FlowReader>) -> Result<Option<Bytes>> {
    let lost = |why: &str| Error::Unreachable { peer, why: why.into() };
    let mut piece = pin!(flow_messages::receive::<Result<Option<Bytes>>>(reader));
    while node.is_live(peer) {
        if let Either::Left((piece, _)) = select(&mut piece, node.ports.clock.sleep(LIVENESS_INTERVAL)).await {
            return piece?.ok_or_else(|| lost("it ended its answer early"))?;
        }
    }
    Err(lost("it has stopped answering"))
}
