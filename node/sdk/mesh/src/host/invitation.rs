//! Finds out to which mesh an invite leads, before a start changes anything in the directory.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use shoal_messages::{Request, Response};
use shoal_net::{NetConfig, Secret};
use shoal_ports::{Inbound, Transport};
use shoal_runtime::{is_remembered_secret, ready_invited, remembered_layout};
use shoal_types::{Error, MeshId, PeerId, Result, SecretText};
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, timeout_at};

use super::invite::Invite;
use super::{OsRng, PeerStore, this_machine};
use crate::joining::JOIN_TIME_MAX;

/// The time from one dial of the invite's addresses to the next.
const DIAL_PAUSE: Duration = Duration::from_millis(500);

/// How long a peer that has been in a mesh with this secret looks: its inviter may be gone for good.
///
/// It covers a handshake and a call, so that a slow inviter is not taken for an absent one. Failed dials end the
/// search earlier.
const RETURN_TIME_MAX: Duration = Duration::from_secs(8);

const CALL_TIME_MAX: Duration = Duration::from_secs(3);

/// A start with an invite.
pub struct Invitation {
    /// With the secret that the start uses.
    pub invite: Invite,
    /// The ports at which the peer is to listen.
    pub own_ports: Vec<u16>,
    pub patience: Patience,
}

/// How long a start looks for the mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// Twenty seconds.
    Bounded,
    /// Until it is stopped.
    Endless,
}

impl Invitation {
    /// Makes the store ready for the invite's mesh. Also returns whether the peer only goes back to its own.
    ///
    /// # Errors
    /// If the mesh is not reached, or the directory belongs to another. Nothing is changed then.
    pub async fn accept(&self, own: PeerStore) -> Result<(PeerStore, bool)> {
        let ours = remembered_layout(&*own.store)?;
        let knows_secret = own.dir().stored_secret()?.as_ref() == Some(&self.invite.secret)
            || is_remembered_secret(&*own.store, &SecretText::new(&self.invite.secret))?;
        let may_return = knows_secret
            && ours.as_ref().is_some_and(|ours| ours.version > 1 || !ours.involves(own.peer) || self.is_own());
        let theirs = match self.patience {
            _ if may_return => self.find_mesh(RETURN_TIME_MAX, true).await.ok(),
            Patience::Bounded => Some(self.find_mesh(JOIN_TIME_MAX, false).await?),
            // Without a mesh it takes no data, and its status tells what it looks for.
            Patience::Endless if ours.is_none() => None,
            Patience::Endless => loop {
                match self.find_mesh(JOIN_TIME_MAX, false).await {
                    Ok(mesh) => break Some(mesh),
                    Err(error) => tracing::warn!(%error, "the peer starts once it finds the mesh of its invite"),
                }
            },
        };
        match theirs {
            // Machines from one image would otherwise join as one peer.
            Some(theirs) if ready_invited(&*own.store, own.peer, theirs)? => Ok((own.renewed()?, false)),
            Some(_) | None => Ok((own, may_return)),
        }
    }

    /// Whether the invite names the address at which this peer is to listen.
    fn is_own(&self) -> bool {
        let sockets = self.invite.addresses.iter().filter_map(|address| address.parse::<SocketAddr>().ok());
        // Every machine has loopback and the bridges of containers, which come last.
        sockets.take(1).any(|it| self.own_ports.contains(&it.port()) && TcpListener::bind((it.ip(), 0)).is_ok())
    }

    /// Asks a peer at the invite's addresses for its layout, as a guest that nobody hears of again.
    async fn find_mesh(&self, limit: Duration, ends_when_refused: bool) -> Result<MeshId> {
        let identity = OsRng::key()?;
        let info = this_machine(shoal_net::peer_id(&identity)).into_guest();
        let (transport, mut inbound) =
            shoal_net::start(NetConfig::new(identity, Secret::from_text(&self.invite.secret)?, info)).await?;
        let mut causes = BTreeMap::new();
        let search = self.search(&*transport, &mut inbound, &mut causes, ends_when_refused);
        let found = timeout_at(Instant::now() + limit, search).await;
        transport.close().await;
        found.ok().flatten().ok_or_else(|| {
            let causes = self.invite.addresses.iter().filter_map(|address| causes.get(address)).take(2);
            let causes: String = causes.map(|why| format!("; {why}")).collect();
            let addresses = self.invite.addresses.join(", ");
            Error::invalid(
                format!("the mesh at {addresses} was not joined within {} s{causes}", limit.as_secs()),
                "nothing was changed here; take a new invite from a peer that runs, and see that its port is open",
            )
        })
    }

    async fn search(
        &self,
        transport: &dyn Transport,
        inbound: &mut Receiver<Inbound>,
        causes: &mut BTreeMap<String, String>,
        ends_when_refused: bool,
    ) -> Option<MeshId> {
        let mut linked = None;
        loop {
            self.invite.addresses.iter().for_each(|address| transport.dial(address.clone()));
            let next_dial = Instant::now() + DIAL_PAUSE;
            while let Ok(event) = timeout_at(next_dial, inbound.recv()).await {
                match event? {
                    Inbound::Up { peer, .. } => {
                        linked = Some(peer);
                        break;
                    }
                    Inbound::Refused { address, why } => drop(causes.insert(address, why)),
                    _ => {}
                }
                if ends_when_refused && self.invite.addresses.iter().all(|address| causes.contains_key(address)) {
                    return None;
                }
            }
            if let Some(peer) = linked
                && let Ok(mesh) = mesh_of(transport, peer).await
                && (mesh.is_some() || ends_when_refused)
            {
                return mesh;
            }
        }
    }
}

/// Returns `None` if the peer is in no mesh yet.
async fn mesh_of(transport: &dyn Transport, peer: PeerId) -> Result<Option<MeshId>> {
    let answer = transport.call(peer, Request::LayoutGet.encode()?, CALL_TIME_MAX).await?;
    match Response::decode(&answer)? {
        Response::Layout(layout) => Ok(layout.map(|layout| layout.mesh)),
        _ => Ok(None),
    }
}
