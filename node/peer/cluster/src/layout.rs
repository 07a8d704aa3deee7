//! Versions of the cluster layout: planning, joint transitions, decommissioning.

pub(crate) mod decommission;
pub(crate) mod dissemination;
mod guest_links;
pub(crate) mod joint_exit;
pub(crate) mod lost_members;
pub mod manager;
pub mod merge;
pub mod persistence;
pub mod placement_report;
pub(crate) mod planner;
pub(crate) mod rebalance_status;
pub mod recovery_plan;
pub(crate) mod recovery_record;
pub(crate) mod retry;
pub(crate) mod settings;
pub mod stability;
pub mod tolerance;
pub mod unavailable;
mod unstored;

use std::ops::Deref;
use std::sync::Arc;

use parking_lot::Mutex;
use ractor::call;
use shoal_types::{Error, Layout, LayoutId, PeerId, Result};

use crate::common::actor_handle::ActorHandle;
use crate::common::gauge::{Gauge, Level};
use crate::common::node::Node;
use crate::consensus::Consensus;
use crate::layout::manager::LayoutMsg;
use crate::layout::merge::{ClusterInfo, ForeignCluster};
use crate::layout::rebalance_status::RebalanceStatus;
use crate::membership::Membership;

/// The versions of the layout that this peer learns, proposes and leaves.
pub struct Layouts {
    /// The node that it runs on.
    pub node: Arc<Node>,
    consensus: Arc<Consensus>,
    membership: Arc<Membership>,
    /// The layout manager, once the peer has started.
    pub actor: ActorHandle<LayoutMsg>,
    /// Written by `repair`.
    pub rebalance_status: RebalanceStatus,
    /// Why the last attempt to replace a layout failed.
    transition_error: Mutex<Option<(LayoutId, Error)>>,
    foreign_cluster: Mutex<Option<ForeignCluster>>,
    /// Proposals under way: one at most.
    proposals: Level,
    /// Held while settings are stored.
    settings_lock: tokio::sync::Mutex<()>,
}

impl Layouts {
    /// A service whose actor is still to be started.
    pub fn new(consensus: &Arc<Consensus>, membership: &Arc<Membership>) -> Self {
        Self {
            node: consensus.node.clone(),
            consensus: consensus.clone(),
            membership: membership.clone(),
            actor: ActorHandle::default(),
            rebalance_status: RebalanceStatus::default(),
            transition_error: Mutex::default(),
            foreign_cluster: Mutex::default(),
            proposals: Level::default(),
            settings_lock: tokio::sync::Mutex::default(),
        }
    }

    /// Fetches the layout of a peer that reports `theirs`, if that is newer than ours.
    ///
    /// # Errors
    /// [`Error::NotReady`] while this peer starts.
    pub fn fetch_if_newer(&self, from: PeerId, theirs: LayoutId) -> Result<()> {
        let before = self.layout().filter(|ours| ours.mesh == theirs.mesh && ours.version < theirs.version);
        if let Some(ours) = before {
            let (version, theirs) = (theirs.version, ClusterInfo::from(&**ours.layout()));
            let _ = self.actor.require(self)?.cast(LayoutMsg::Hint { from, theirs, version });
        }
        Ok(())
    }

    /// Takes up a committed layout that another peer sends.
    ///
    /// # Errors
    /// [`Error::NotReady`] unless that layout, or a later one, is in force here then.
    pub async fn learn(&self, layout: Layout) -> Result<()> {
        let actor = self.actor.require(self)?;
        let learn = |reply| LayoutMsg::Learn { layout: Arc::new(layout), reply };
        match call!(actor, learn).map_err(|_| self.not_ready("its layouts have stopped"))? {
            true => Ok(()),
            false => Err(self.not_ready("that is no layout of its mesh")),
        }
    }

    /// The number of copies that this peer was started with, if a mesh with
    /// `theirs` is another than it was to join.
    pub fn other_replicas(&self, theirs: u32) -> Option<u32> {
        self.config.info.replicas.filter(|wanted| *wanted != theirs)
    }

    /// Why the layout in force was not replaced when that was tried last.
    pub fn transition_error(&self) -> Option<Error> {
        let ours = self.layout()?.id();
        self.transition_error.lock().clone().filter(|(of, _)| *of == ours).map(|(_, why)| why)
    }

    /// Notes that another mesh with the same secret was met, or none any more.
    fn set_foreign_cluster(&self, foreign_cluster: Option<ForeignCluster>) {
        *self.foreign_cluster.lock() = foreign_cluster;
    }

    /// Another mesh with the same secret, if one was met.
    pub fn foreign_cluster(&self) -> Option<ForeignCluster> {
        *self.foreign_cluster.lock()
    }

    /// How full its queues are.
    pub fn gauges(&self) -> Vec<Gauge> {
        vec![Gauge::new("layout proposals", self.proposals.get(), 1)]
    }
}

impl Deref for Layouts {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
