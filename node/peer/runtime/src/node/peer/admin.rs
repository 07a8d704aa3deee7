//! What operators see and do.

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use shoal_cluster::common::gauge::Gauge;
use shoal_cluster::common::meters::Meters;
use shoal_messages::{PeerMetrics, Request};
use shoal_objects::repair::scrub::on_demand::ScrubUpdate;
use shoal_types::{
    ClusterRecoveryStats, Error, MeshSettings, PeerCondition, PeerId, RecoveryStats, Result, RoleChange, Status,
};

use super::Peer;
use crate::admin::disaster::{RecoveryCommand, RecoveryUpdate};
use crate::admin::doctor::Examination;
use crate::admin::health::CheckupUpdate;

impl Peer {
    /// The mesh as this peer sees it. Asks no other peer.
    pub async fn status(&self) -> Result<Status> {
        self.services.status(&self.caller).await
    }

    /// The progress of repair on all peers together; `here` is that of this peer's
    /// status, so that both agree. `None` if no peer sends anything. Takes a second at
    /// most.
    pub async fn moving(&self, here: Option<RecoveryStats>) -> Result<Option<ClusterRecoveryStats>> {
        self.services.cluster_recovery(here).await
    }

    /// Changes the role of a member: its zone or weight, or that it leaves. Returns
    /// once that member has stored it; the layout follows. A peer that has handed over
    /// all data stops as [`StopReason::Left`](crate::StopReason::Left).
    ///
    /// # Errors
    /// [`Error::Invalid`] for an impossible role, or if no other member could take over
    /// the data; [`Error::Unreachable`] if the member is.
    pub async fn change_role(&self, member: PeerId, change: RoleChange) -> Result<()> {
        self.check_admin(&format!("change the role of peer {}", member.short()))?;
        let leaves = change.leaves == Some(true);
        match self.services.call(member, Request::RoleChange(change)).await {
            Err(Error::Unreachable { peer, why }) if leaves => {
                let why = format!("{why}; if it is lost for good: shoal leave --lost {}", peer.short());
                Err(Error::Unreachable { peer, why })
            }
            answer => answer.map(drop),
        }
    }

    /// Removes a dead member from the layout, also if the mesh then bears fewer failures. Returns at once; the layout
    /// follows. If the member comes back, it joins anew. On a guest, use [`Peer::remove_lost_member`].
    ///
    /// # Errors
    /// [`Error::Invalid`] unless it is dead or stopped; [`Error::NoQuorum`] if only [`Peer::recover`] helps.
    pub fn remove_lost(&self, member: PeerId) -> Result<()> {
        self.check_admin(&format!("remove peer {}", member.short()))?;
        self.services.layouts.remove_lost(member)
    }

    /// Like [`Peer::remove_lost`], but it also works on a guest, which delegates the removal to members.
    ///
    /// # Errors
    /// Those of [`Peer::remove_lost`].
    pub fn remove_lost_member(&self, member: PeerId) -> BoxFuture<'_, Result<()>> {
        async move {
            self.check_admin(&format!("remove peer {}", member.short()))?;
            self.services.remove_lost_member(member).await
        }
        .boxed()
    }

    /// The settings of the mesh. Asks all live peers.
    pub async fn settings(&self) -> Result<MeshSettings> {
        self.check_admin("see the settings of the mesh")?;
        self.services.layouts.latest_settings().await
    }

    /// Sets for how many seconds a member may be away before its data moves. Returns once the live peers have it.
    ///
    /// # Errors
    /// [`Error::Invalid`] for too long a delay; [`Error::NoQuorum`].
    pub async fn set_repair_delay(&self, seconds: u64) -> Result<MeshSettings> {
        self.check_admin("change the settings of the mesh")?;
        self.services.layouts.change_settings(Some(seconds), None).await
    }

    /// Limits all repair between sites together to so many bytes per second; 0 lifts the limit.
    ///
    /// # Errors
    /// [`Error::Invalid`] for too low a rate; [`Error::NoQuorum`].
    pub async fn set_site_repair_rate(&self, bytes_per_second: u64) -> Result<MeshSettings> {
        self.check_admin("change the settings of the mesh")?;
        self.services.layouts.change_settings(None, Some(bytes_per_second)).await
    }

    /// Sets [`MeshSettings::peer_repair_rate`]; 0 restores the default.
    ///
    /// # Errors
    /// [`Error::Invalid`] for too low a rate; [`Error::NoQuorum`].
    pub async fn set_peer_repair_rate(&self, bytes_per_second: u64) -> Result<MeshSettings> {
        self.check_admin("change the settings of the mesh")?;
        self.services.layouts.set_peer_repair_rate(bytes_per_second).await
    }

    /// Turns [`MeshSettings::auto_vacuum`] on or off.
    ///
    /// # Errors
    /// [`Error::NoQuorum`].
    pub async fn set_auto_vacuum(&self, is_on: bool) -> Result<MeshSettings> {
        self.check_admin("change the settings of the mesh")?;
        self.services.layouts.set_auto_vacuum(is_on).await
    }

    /// Checks whether everything is at full replication: see
    /// [`Checkup`](crate::Checkup). A quick check takes a few seconds at most and trusts
    /// the members' own counts. Dropping the stream ends it.
    pub fn checkup(&self, is_quick: bool) -> BoxStream<'static, Result<CheckupUpdate>> {
        if let Err(error) = self.caller.check_admin("check the health of all data") {
            return stream::iter([Err(error)]).boxed();
        }
        self.services.checkup(is_quick)
    }

    /// Lets the survivors of a disaster go on without the lost members, or tells what
    /// that would cost. Dropping the stream ends a preview, but not a recovery. A guest
    /// delegates the work to a surviving member.
    pub fn recover(&self, asked: RecoveryCommand) -> BoxStream<'static, Result<RecoveryUpdate>> {
        if let Err(error) = self.check_admin("recover the mesh") {
            return stream::iter([Err(error)]).boxed();
        }
        self.services.recover(asked)
    }

    /// Has members read all of their copies, at so many bytes a second at most, and
    /// replaces bad ones. A member that cannot reports its error once, and the others
    /// go on. Dropping the stream stops all of them within a second or so.
    pub fn scrub(&self, members: Vec<PeerId>, bytes_per_second: u64) -> BoxStream<'static, ScrubUpdate> {
        if let Err(error) = self.check_admin("scrub disks") {
            return stream::iter([ScrubUpdate { peer: self.id(), outcome: Err(error) }]).boxed();
        }
        self.services.repair.scrub(members, bytes_per_second)
    }

    /// Has every live member check whether it can reach this peer, and how far the
    /// clocks are apart. Only an admin is told anything.
    pub async fn examine(&self) -> Vec<Examination> {
        if self.caller.is_admin() { self.services.examine().await } else { Vec::new() }
    }

    /// Replaces the mesh's secret. Returns once this peer has stored the new one. The
    /// old one is valid until all members know the new one.
    ///
    /// # Errors
    /// [`Error::Invalid`] while a change is in progress.
    pub async fn rotate_secret(&self) -> Result<()> {
        self.check_admin("rotate the secret")?;
        self.services.membership.rotate_secret().await
    }

    /// Returns the metrics of any live peer. Only an admin gets the error messages of its background loops.
    pub fn metrics_of(&self, peer: PeerId) -> BoxFuture<'_, Result<PeerMetrics>> {
        async move {
            let mut metrics = self.services.metrics_of(peer).await?;
            if !self.caller.is_admin() {
                metrics.loops.iter_mut().for_each(|report| report.last_error = None);
            }
            Ok(metrics)
        }
        .boxed()
    }

    /// What this peer has done since it started.
    pub fn meters(&self) -> &Meters {
        &self.services.meters
    }

    /// The condition of this peer's disk and the replicas on it.
    pub async fn condition(&self) -> Result<PeerCondition> {
        self.services.condition().await
    }

    /// The queues and caches of this peer, with their bounds.
    pub fn gauges(&self) -> Vec<Gauge> {
        self.services.gauges()
    }
}
