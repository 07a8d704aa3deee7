//! Checks for `shoal doctor`: whether other members can reach this peer, and how their
//! clocks differ.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use shoal_messages::{ExamineReply, FlowHeader, Request, Response};
use shoal_ports::Flow;
use shoal_types::{Error, ErrorCode, PeerId, PeerInfo, Result};

use crate::services::Services;

/// Members asked at once.
const ASKED_AT_ONCE: usize = 32;

/// Several packets of any usual network.
const ECHO_KIB: usize = 16;

/// Less than opening a flow may take, and enough for 128 kbit/s.
const ECHO_TIME_MAX: Duration = Duration::from_millis(4_500);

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
    /// Has every live member examine this peer. Takes some seconds at most.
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
                        let ahead = i128::from(examined.wall_ms) - i128::from(services.time.machine_ms());
                        let (took, ahead) =
                            (clock.now().saturating_sub(began), i64::try_from(ahead).unwrap_or(i64::MAX));
                        services.try_long_packets(peer).await.map(|()| (examined, took, ahead))
                    }
                    Ok(_) => Err(services.unexpected("an examination")),
                    Err(error) => Err(error),
                };
                Examination { peer, name: info.name.clone(), version: info.version.clone(), outcome }
            }
        });
        asked.buffered(ASKED_AT_ONCE).collect().await
    }

    /// Sends several full packets each way, on the link for data: one that is lost holds up all behind it.
    async fn try_long_packets(&self, peer: PeerId) -> Result<()> {
        let echo = async {
            let header = FlowHeader::Echo { padding: vec![0; ECHO_KIB << 10].into() }.encode()?;
            let Flow { writer, mut reader } = self.ports.transport.open(peer, header).await?;
            writer.finish().await?;
            while reader.next().await?.is_some() {}
            Ok(())
        };
        match self.timeout("an echo", ECHO_TIME_MAX, echo).await {
            Err(Error::Timeout { .. }) => {
                Err(Error::invalid(format!("short messages pass, but one of {ECHO_KIB} KiB does not"), "")
                    .with_code(ErrorCode::LongPacketsLost))
            }
            Ok(()) | Err(_) => Ok(()),
        }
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
        Ok(ExamineReply { wall_ms: self.time.machine_ms(), unreachable })
    }
}
