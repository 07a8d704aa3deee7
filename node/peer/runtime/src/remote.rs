//! Reads blocks of remote files through the peers that cache them: see `docs/design/remote.md`.

mod block_owners;
mod cache;
mod read;

use std::ops::Deref;
use std::sync::Arc;

use shoal_cluster::common::node::Node;
use shoal_ports::RemoteStores;
use shoal_types::{Error, Result, shown_url};

use self::block_owners::BlockOwners;
use self::cache::RangeCache;
pub use self::cache::RemoteCacheUsage;
pub(crate) use self::read::concat;
use crate::capabilities::KnownCapabilities;

/// This peer's cache of remote files, and the owners of all blocks.
pub(crate) struct RemoteBlocks {
    node: Arc<Node>,
    capabilities: Arc<KnownCapabilities>,
    pub(crate) cache: RangeCache,
    block_owners: BlockOwners,
}

impl RemoteBlocks {
    pub(crate) fn new(node: &Arc<Node>, capabilities: &Arc<KnownCapabilities>) -> Self {
        Self {
            node: node.clone(),
            capabilities: capabilities.clone(),
            cache: RangeCache::default(),
            block_owners: BlockOwners::default(),
        }
    }

    /// The port for a URL that this peer's owner allows.
    pub(crate) fn remote_stores(&self, url: &str) -> Result<Arc<dyn RemoteStores>> {
        let unreachable = || Error::invalid(format!("this peer reaches no other stores: '{}'", shown_url(url)), "");
        let stores = self.ports.compute.remote().ok_or_else(unreachable)?;
        stores.check(url)?;
        Ok(stores)
    }
}

impl Deref for RemoteBlocks {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
