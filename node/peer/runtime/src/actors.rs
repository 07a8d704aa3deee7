//! Hosts the actors of users: durable ones with a name, and processes that last as long as a connection.

pub(crate) mod error_kind;
pub(crate) mod named;
pub(crate) mod user;

use shoal_cluster::common::node::Node;
use shoal_types::PeerId;

fn host_name(node: &Node, peer: PeerId) -> String {
    if peer == node.me {
        return node.info().name.clone();
    }
    let name = node.members.look(|table| {
        let (_, entry) = table.live().find(|(live, _)| *live == peer)?;
        Some(entry.info.as_ref()?.name.clone())
    });
    name.unwrap_or_else(|| peer.to_string())
}
