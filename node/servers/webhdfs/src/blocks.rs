//! Block locations: a file's chunks, and the peers that own them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use shoal_types::{MemberStatus, PeerId};

use crate::exception::Exception;
use crate::file_system::FileSystem;
use crate::path::Path;

/// A peer as a DataNode.
#[derive(Clone)]
struct DataNode {
    host: String,
    port: u16,
    /// Its zone, as a path.
    rack: String,
}

struct LocatedBlock {
    offset: u64,
    bytes: u64,
    nodes: Vec<DataNode>,
}

impl FileSystem {
    pub(crate) async fn block_locations(&self, path: &Path, range: (u64, u64)) -> Result<Value, Exception> {
        let describe = |block: &LocatedBlock| {
            let each = |text: fn(&DataNode) -> String| block.nodes.iter().map(text).collect::<Vec<_>>();
            json!({
                "offset": block.offset,
                "length": block.bytes,
                "hosts": each(|node| node.host.clone()),
                "names": each(|node| format!("{}:{}", node.host, node.port)),
                "topologyPaths": each(|node| format!("{}/{}:{}", node.rack, node.host, node.port)),
                "storageTypes": each(|_| "DISK".to_owned()),
                "cachedHosts": [],
                "corrupt": false,
            })
        };
        let blocks: Vec<Value> = self.locate(path, range).await?.1.iter().map(describe).collect();
        Ok(json!({ "BlockLocations": { "BlockLocation": blocks } }))
    }

    /// The same in the NameNode's own form, of which clients use hosts, racks and ranges.
    pub(crate) async fn located_blocks(&self, path: &Path, range: (u64, u64)) -> Result<Value, Exception> {
        let data_node = |node: &DataNode| {
            json!({
                "ipAddr": node.host,
                "hostName": node.host,
                "xferPort": node.port,
                "infoPort": 0,
                "ipcPort": 0,
                "networkLocation": node.rack,
            })
        };
        let describe = |block: &LocatedBlock| {
            json!({
                "block": { "blockPoolId": "shoal", "blockId": block.offset, "numBytes": block.bytes, "generationStamp": 0 },
                "startOffset": block.offset,
                "locations": block.nodes.iter().map(data_node).collect::<Vec<_>>(),
                "cachedLocations": [],
                "isCorrupt": false,
            })
        };
        let (file_bytes, blocks) = self.locate(path, range).await?;
        let located = json!({
            "fileLength": file_bytes,
            "locatedBlocks": blocks.iter().map(describe).collect::<Vec<_>>(),
            "isLastBlockComplete": true,
            "isUnderConstruction": false,
        });
        Ok(json!({ "LocatedBlocks": located }))
    }

    /// The length of a file, and its blocks that a range (offset, length) touches.
    async fn locate(&self, path: &Path, (offset, length): (u64, u64)) -> Result<(u64, Vec<LocatedBlock>), Exception> {
        let file = self.require_file(path).await?;
        let members = self.peer.status().await?.members;
        let nodes: BTreeMap<PeerId, DataNode> = members.iter().filter_map(|it| Some((it.id, node_of(it)?))).collect();
        let end = offset.saturating_add(length.max(1));
        let blocks = self.peer.locate(&file).await?.into_iter();
        let blocks = blocks.filter(|block| block.offset < end && block.offset + block.bytes > offset).map(|block| {
            let nodes = block.owners.iter().filter_map(|owner| nodes.get(owner).cloned()).collect();
            LocatedBlock { offset: block.offset, bytes: block.bytes, nodes }
        });
        Ok((file.manifest.bytes, blocks.collect()))
    }
}

/// A member at the address where its peers reach it.
fn node_of(member: &MemberStatus) -> Option<DataNode> {
    let (host, port) = member.info.addresses.first()?.rsplit_once(':')?;
    // Hadoop wants all racks at one depth.
    let rack = format!("/{}", member.info.zone.replace('/', "-"));
    Some(DataNode { host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().ok()?, rack })
}
