//! Keeps the mesh's settings the same on all peers.
//!
//! They decide what happens while members are away, when a name may have no quorum. So each peer has them on its
//! disk. A change reads and writes a majority of the voters, and anti-entropy reaches the peers that were away.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, stream};
use shoal_messages::{Request, Response};
use shoal_ports::Store;
use shoal_types::{Error, Layout, MeshId, MeshSettings, PeerId, Result};

use crate::common::ServiceFuture;
use crate::common::node::Node;
use crate::layout::Layouts;
use crate::layout::manager::LayoutMsg;

/// The note with the settings, once they were changed.
const NOTE: &str = "settings";

/// Peers asked at once.
const ASKED_AT_ONCE: usize = 32;

pub(super) fn read(store: &dyn Store) -> Result<Option<MeshSettings>> {
    store.note_get(NOTE)?.map(|note| shoal_stored::decode(&note)).transpose()
}

impl Node {
    /// The settings of a mesh, as far as this peer knows them.
    pub fn settings_of(&self, mesh: MeshId) -> MeshSettings {
        let known = self.settings.look(Clone::clone).filter(|settings| settings.mesh() == mesh);
        known.unwrap_or_else(|| MeshSettings::initial(mesh))
    }
}

impl Layouts {
    /// The latest settings that any live peer knows.
    pub fn latest_settings(&self) -> ServiceFuture<'_, Result<MeshSettings>> {
        Box::pin(async move {
            let mesh = self.require_layout()?.mesh;
            self.exchange_settings(mesh, self.live_peers()).await;
            Ok(self.settings_of(mesh))
        })
    }

    /// Sets the repair delay, the rate of repair between sites, or both, on all live peers.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a bad value; [`Error::NoQuorum`] without
    /// a majority of the voters. If that is lost midway, the change may take effect all the same.
    pub fn change_settings(
        &self,
        repair_delay_s: Option<u64>,
        site_repair_rate: Option<u64>,
    ) -> ServiceFuture<'_, Result<MeshSettings>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            self.exchange_with_majority(&layout).await?;
            let mut settings = self.settings_of(layout.mesh);
            if let Some(seconds) = repair_delay_s {
                settings = settings.with_repair_delay(seconds)?;
            }
            if let Some(rate) = site_repair_rate {
                settings = settings.with_site_repair_rate(rate)?;
            }
            self.learn_settings(settings).await?;
            self.exchange_with_majority(&layout).await?;
            Ok(self.settings_of(layout.mesh))
        })
    }

    /// Turns [`MeshSettings::auto_vacuum`] on or off, on all live peers.
    pub fn set_auto_vacuum(&self, is_on: bool) -> ServiceFuture<'_, Result<MeshSettings>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            self.exchange_with_majority(&layout).await?;
            self.learn_settings(self.settings_of(layout.mesh).with_auto_vacuum(is_on)).await?;
            self.exchange_with_majority(&layout).await?;
            Ok(self.settings_of(layout.mesh))
        })
    }

    /// Sets [`MeshSettings::peer_repair_rate`] on all live peers.
    pub fn set_peer_repair_rate(&self, bytes_per_second: u64) -> ServiceFuture<'_, Result<MeshSettings>> {
        Box::pin(async move {
            let layout = self.require_layout()?;
            self.exchange_with_majority(&layout).await?;
            self.learn_settings(self.settings_of(layout.mesh).with_peer_repair_rate(bytes_per_second)?).await?;
            self.exchange_with_majority(&layout).await?;
            Ok(self.settings_of(layout.mesh))
        })
    }

    /// Keeps the settings of another peer if they are later. Returns those that hold here.
    pub async fn learn_settings(&self, theirs: MeshSettings) -> Result<MeshSettings> {
        let mesh = self.require_layout()?.mesh;
        if theirs.mesh() != mesh {
            return Err(self.not_ready("those are settings of another mesh"));
        }
        let _turn = self.settings_lock.lock().await;
        if theirs > self.settings_of(mesh) {
            let (store, note) = (self.ports.store.clone(), shoal_stored::encode(&theirs)?);
            self.blocking(move || store.note_put(NOTE, &note)).await?;
            let (repair_delay_s, site_repair_rate) = (theirs.repair_delay().as_secs(), theirs.site_repair_rate());
            tracing::info!(repair_delay_s, site_repair_rate, "settings changed");
            self.publish_settings(Some(theirs));
            self.actor.cast(LayoutMsg::Reconsider);
        }
        Ok(self.settings_of(mesh))
    }

    pub(super) fn publish_settings(&self, settings: Option<MeshSettings>) {
        self.settings.change(|known| {
            *known = settings;
            true
        });
    }

    /// Compares the settings with those of a random peer, if they were ever changed.
    pub(super) fn gossip_settings(self: &Arc<Self>, mesh: MeshId) {
        if self.settings_of(mesh) == MeshSettings::initial(mesh) {
            return;
        }
        let peers = self.live_peers();
        let Some(at) = self.random().checked_rem(peers.len() as u64) else { return };
        let (layouts, peer) = (self.clone(), peers[at as usize]);
        self.spawn("settings gossip", async move {
            layouts.exchange_settings(mesh, vec![peer]).await;
        });
    }

    fn live_peers(&self) -> Vec<PeerId> {
        self.members
            .look(|table| table.live().filter(|(_, entry)| entry.info.is_some()).map(|(peer, _)| peer).collect())
    }

    async fn exchange_with_majority(&self, layout: &Layout) -> Result<()> {
        let knowing = self.exchange_settings(layout.mesh, self.live_peers()).await;
        let voters = layout.voters();
        let answered = voters.iter().filter(|voter| voter.id == self.me || knowing.contains(&voter.id)).count();
        let (answered, needed) = (answered as u32, voters.len() as u32 / 2 + 1);
        if answered < needed {
            return Err(Error::NoQuorum { what: "the settings of the mesh".into(), answered, needed });
        }
        Ok(())
    }

    /// Sends the settings to peers and learns theirs. Returns the peers that have answered.
    async fn exchange_settings(&self, mesh: MeshId, peers: Vec<PeerId>) -> BTreeSet<PeerId> {
        let exchange = |peer: PeerId| async move {
            match self.call(peer, Request::SettingsLearn(self.settings_of(mesh))).await {
                Ok(Response::Settings(theirs)) => self.learn_settings(theirs).await.is_ok().then_some(peer),
                Ok(_) | Err(_) => None,
            }
        };
        stream::iter(peers).map(exchange).buffer_unordered(ASKED_AT_ONCE).filter_map(std::future::ready).collect().await
    }
}
