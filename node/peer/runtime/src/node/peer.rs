//! A running peer, as the gateway and the binary hold it.

mod actors;
mod admin;
mod background;
mod backups;
mod buckets;
mod budget;
mod calls;
mod faces;
mod folders;
mod garbage;
pub(crate) mod jobs;
pub(crate) mod keys;
mod limits;
mod named_actors;
mod objects;
mod placement;
mod readiness;
mod remote;
mod rights;
mod stored_objects;
mod streams;
pub(crate) mod temporary;
mod time;
mod uploads;
mod usage;
mod versions;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use ractor::{ActorRef, call};
use shoal_cluster::common::config::PeerConfig;
use shoal_cluster::common::shutdown::StopReason;
use shoal_cluster::membership::members::MembersMsg;
use shoal_messages::Capabilities;
use shoal_ports::{Inbound, Ports};
use shoal_types::{Caller, ChunkId, JobTerms, Layout, PeerId, Result, Secrets};
use tokio::sync::{mpsc, watch};

use crate::node::credentials::MeshCredentials;
use crate::node::supervisor::{Supervisor, SupervisorArgs, SupervisorMsg};
use crate::services::Services;

/// A handle on a running peer, for one [`Caller`]. Cheap to clone.
///
/// Each method that serves clients checks the caller's rights, and fails with
/// [`Error::Forbidden`](shoal_types::Error::Forbidden). Those for the hosting process, such as [`Peer::stop`] and
/// [`Peer::secrets`], check nothing.
#[derive(Clone)]
pub struct Peer {
    pub(crate) services: Arc<Services>,
    caller: Caller,
    terms: Arc<JobTerms>,
    /// Whether a check of this handle or its clones has logged a refusal.
    has_refused: Arc<AtomicBool>,
    supervisor: ActorRef<SupervisorMsg>,
    stopped: watch::Receiver<Option<StopReason>>,
}

impl Peer {
    /// Starts a peer's actors over its ports. `inbound` is the transport's.
    /// The version in `config` must be [that of the capabilities](Capabilities::version).
    pub async fn start(
        capabilities: Capabilities,
        config: PeerConfig,
        ports: Ports,
        inbound: mpsc::Receiver<Inbound>,
    ) -> Result<Peer> {
        let services = Services::with_capabilities(config, ports, capabilities);
        MeshCredentials::connect(&services);
        let (stop, stopped) = watch::channel(None);
        let start = SupervisorArgs { services: services.clone(), inbound, stopped: stop };
        let supervisor = Supervisor::start(start).await?;
        Ok(Peer {
            services,
            caller: Caller::Owner,
            terms: Arc::default(),
            has_refused: Arc::default(),
            supervisor,
            stopped,
        })
    }

    pub fn id(&self) -> PeerId {
        self.services.me
    }

    /// Waits a moment for the members that can tell whether this peer's disk has gone back. It votes only after that.
    ///
    /// # Errors
    /// With [`ErrorCode::ForgottenPromises`](shoal_types::ErrorCode::ForgottenPromises) if so; the peer has stopped.
    pub async fn await_witnesses(&self) -> Result<()> {
        let verdict = Box::pin(self.services.consensus.await_first_witnesses()).await;
        if verdict.is_err() {
            self.stopped().await;
        }
        verdict
    }

    /// The secrets that admit to the mesh, and their version.
    pub fn secrets(&self) -> (u64, Secrets) {
        (self.services.membership.secrets.version(), self.services.membership.secrets.look(Clone::clone))
    }

    /// Waits for a later version of the secrets than `seen`.
    pub async fn secrets_after(&self, seen: u64) {
        self.services.membership.secrets.after(seen).await;
    }

    /// Says goodbye and stops every actor. The data stays on disk.
    pub async fn stop(&self) {
        self.hand_over_jobs();
        self.record_ended_jobs().await;
        self.services.gc.collect_temporary_at_stop().await;
        // A copy says no goodbye for its original.
        if let Some(members) = self.services.membership.actor.get().filter(|_| !self.services.consensus.has_forgotten())
        {
            // One that does not answer has stopped already.
            let _ = call!(members, MembersMsg::Leave);
        }
        let _ = self.supervisor.cast(SupervisorMsg::Stop(StopReason::Asked));
        self.stopped().await;
    }

    /// Whether the peer has begun to stop, and has left its jobs to other peers.
    pub fn is_stopping(&self) -> bool {
        self.services.jobs.is_stopping()
    }

    /// Waits until the peer has stopped; returns why.
    pub async fn stopped(&self) -> StopReason {
        let mut stopped = self.stopped.clone();
        let reason = match stopped.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone(),
            Err(_) => None,
        };
        reason.unwrap_or_else(|| StopReason::Failed("its supervisor has failed".into()))
    }

    /// Ends every actor at once and without goodbye, like a crash. The caller must
    /// abort the tasks of its spawner, and owns the transport.
    pub fn kill(&self) {
        self.hand_over_jobs();
        self.supervisor.kill();
        // Ractor kills the children too, but in a random order.
        for actor in self.services.jobs.coordinators().into_iter().chain(self.services.actors()) {
            actor.kill();
        }
    }

    /// The layout in force here.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        self.services.layout().map(|layout| layout.layout().clone())
    }

    /// Whether the disk has refused [`Peer::layout`]. This peer does not vote under it, and forgets it at a restart.
    pub fn is_layout_unstored(&self) -> bool {
        self.services.disks.is_layout_unstored()
    }

    /// The owners of a chunk by the layout in force here, the present ones first.
    pub fn owners_of_chunk(&self, chunk: ChunkId) -> Vec<PeerId> {
        self.services.layout().map_or_else(Vec::new, |layout| layout.owners(chunk).all())
    }

    /// The other peers that are reachable now, by id.
    pub fn live(&self) -> Vec<PeerId> {
        self.services.members.look(|table| table.live().map(|(peer, _)| peer).collect())
    }

    /// What the peers that report this version can do; `None` for another release, and until one has said it.
    pub fn capabilities_of(&self, version: &str) -> Option<Capabilities> {
        self.services.capabilities.builds().of(version).cloned()
    }

    /// The number of [`Peer::live`] peers.
    pub fn live_count(&self) -> usize {
        self.services.members.look(|table| table.live_count())
    }
}
