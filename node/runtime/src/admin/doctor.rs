//! Checks for `shoal doctor`: whether other members can reach this peer, and how their
//! clocks differ.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use shoal_types::{Error, ExamineReply, PeerId, PeerInfo, Request, Response, Result};

use crate::services::Services;

/// Members asked at once.
const ASKED_AT_ONCE: usize = 32;

/// The result of one member's examination of this peer.
#[derive(Debug, Clone)]
pub struct Examination {
    pub peer: PeerId,
    /// Its name.
    pub name: String,
    /// The version of its binary.
    pub version: String,
    /// Its answer, the time it took, and by how many ms its wall clock is ahead of this
    /// peer's, give or take that time.
    pub outcome: Result<(ExamineReply, Duration, i64)>,
}

impl Services {
    /// Has every live member examine this peer. Takes as long as a call between peers may.
    pub(crate) async fn examine(self: &Arc<Self>) -> Vec<Examination> {
        let addresses: Vec<String> =
            self.ports.transport.addresses().into_iter().take(PeerInfo::ADDRESSES_MAX).collect();
        let members: Vec<(PeerId, Arc<PeerInfo>)> = self
            .members
            .look(|table| table.live().filter_map(|(peer, entry)| Some((peer, entry.info.clone()?))).collect());
        let asked = stream::iter(members).map(|(peer, info)| {
            let (services, addresses) = (self.clone(), addresses.clone());
            async move {
                let clock = services.ports.clock.clone();
                let began = clock.now();
                let outcome = match services.call(peer, Request::Examine { addresses }).await {
                    Ok(Response::Examined(examined)) => {
                        let ahead = i128::from(examined.wall_ms) - i128::from(clock.wall_ms());
                        Ok((examined, clock.now().saturating_sub(began), i64::try_from(ahead).unwrap_or(i64::MAX)))
                    }
                    Ok(_) => Err(services.unexpected("an examination")),
                    Err(error) => Err(error),
                };
                Examination { peer, name: info.name.clone(), version: info.version.clone(), outcome }
            }
        });
        asked.buffered(ASKED_AT_ONCE).collect().await
    }

    /// Checks whether a peer can be reached at these addresses.
    pub(crate) async fn examine_peer(&self, addresses: Vec<String>) -> Result<ExamineReply> {
        if addresses.len() > PeerInfo::ADDRESSES_MAX {
            return Err(Error::BadFrame { what: format!("{} addresses of one peer", addresses.len()) });
        }
        let knocked = join_all(addresses.into_iter().map(|address| async move {
            let outcome = self.ports.transport.knock(address.clone()).await;
            outcome.err().map(|why| (address, why.to_string()))
        }));
        let unreachable = knocked.await.into_iter().flatten().collect();
        Ok(ExamineReply { wall_ms: self.ports.clock.wall_ms(), unreachable })
    }
}
