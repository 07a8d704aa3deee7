//! Tells a client at which other peers it can go on.

use std::net::SocketAddr;

use shoal_types::Result;

use super::CallerService;

/// The setting under which a client asks.
pub(super) const OTHER_PEERS: &str = "spark.shoal.otherPeers";

impl CallerService {
    /// Returns their addresses, separated by commas. Loopback counts only for the peers of this machine.
    pub(super) async fn other_peers(&self) -> Result<String> {
        let (members, faces) = (self.peer.status().await?.members, self.peer.faces().await);
        let machine = members.iter().find(|member| member.is_self).map(|member| member.info.machine);
        let urls = members.iter().filter(|member| !member.is_self).filter_map(|member| {
            let url = faces.get(&member.id)?.get("spark")?;
            let is_local = url.split('/').nth(2)?.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
            (!is_local || machine == Some(member.info.machine)).then_some(url.as_str())
        });
        Ok(Vec::from_iter(urls).join(","))
    }
}
