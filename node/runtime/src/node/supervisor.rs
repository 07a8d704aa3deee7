//! The root of a peer's actors: they run together or not at all.

use std::sync::Arc;

use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent, call};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::shutdown::StopReason;
use shoal_cluster::consensus::acceptor::{self, AcceptorActor};
use shoal_cluster::layout::manager::{self, LayoutManager, LayoutMsg};
use shoal_cluster::layout::merge::ClusterInfo;
use shoal_cluster::membership::MembershipEvent;
use shoal_cluster::membership::members::{self, MembersActor, MembersMsg};
use shoal_ports::{Inbound, TaskHandle};
use shoal_types::Error;
use tokio::sync::{mpsc, watch};

use crate::jobs::worker::{self, Worker};
use crate::node::router::{self, Router};
use crate::services::Services;

/// Stops the peer for this reason.
pub(crate) struct Stop(pub(crate) StopReason);

/// Starts the core actors in the order in which they need each other, and stops them in
/// the opposite one. If one of them fails, the peer stops and says why: there is no
/// half-dead peer. A job's coordinator that fails ends that job only.
pub(crate) struct Supervisor;

pub(crate) struct SupervisorArgs {
    pub(crate) services: Arc<Services>,
    pub(crate) inbound: mpsc::Receiver<Inbound>,
    pub(crate) stopped: watch::Sender<Option<StopReason>>,
}

pub(crate) struct SupervisorState {
    services: Arc<Services>,
    stopped: watch::Sender<Option<StopReason>>,
    /// In the order in which they were started.
    children: Vec<(&'static str, ActorCell)>,
    /// The maintenance tasks.
    background: Vec<TaskHandle>,
    reason: StopReason,
}

impl Supervisor {
    /// Starts the supervisor, and with it the other actors.
    pub(crate) fn start(start: SupervisorArgs) -> ServiceFuture<'static, Result<ActorRef<Stop>, Error>> {
        Box::pin(async move {
            let services = start.services.clone();
            match Actor::spawn(None, Supervisor, start).await {
                Ok((supervisor, _)) => Ok(supervisor),
                Err(error) => Err(services.not_ready(&format!("it does not start: {error}"))),
            }
        })
    }
}

impl Actor for Supervisor {
    type Msg = Stop;
    type State = SupervisorState;
    type Arguments = SupervisorArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<Stop>,
        start: SupervisorArgs,
    ) -> Result<SupervisorState, ActorProcessingErr> {
        let SupervisorArgs { services, inbound, stopped } = start;
        let supervisor = myself.get_cell();
        let link = || supervisor.clone();
        services.jobs.set_supervisor(supervisor.clone());
        services.node.shutdown.connect(move |reason| _ = myself.cast(Stop(reason)));
        connect_membership(&services);
        services.consensus.load_witnesses().await?;
        let members = members::MembersState::load(&services.membership, &services.relays).await?;
        let layouts = manager::LayoutState::load(&services.layouts).await?;
        let registers = acceptor::AcceptorState::new(&services.consensus);
        let worker = worker::WorkerState::new(&services.jobs);
        let (registers, _) = Actor::spawn_linked(None, AcceptorActor, registers, link()).await?;
        let (worker, _) = Actor::spawn_linked(None, Worker, worker, link()).await?;
        // Members and layouts send each other messages: both are known before they start.
        let (members, members_started) = ActorRuntime::spawn_linked_instant(None, MembersActor, members, link())?;
        let (layouts, layouts_started) = ActorRuntime::spawn_linked_instant(None, LayoutManager, layouts, link())?;
        services.membership.actor.set(members.clone());
        services.layouts.actor.set(layouts.clone());
        services.consensus.actor.set(registers.clone());
        services.jobs.actor.set(worker.clone());
        members_started.await??;
        layouts_started.await??;
        call!(layouts, LayoutMsg::Start)??;
        let state = router::RouterState { services: services.clone(), inbound: Some(inbound) };
        let (router, _) = Actor::spawn_linked(None, Router, state, link()).await?;
        let children = vec![
            ("registers", registers.get_cell()),
            ("worker", worker.get_cell()),
            ("members", members.get_cell()),
            ("layouts", layouts.get_cell()),
            ("router", router.get_cell()),
        ];
        let background = vec![
            services.spawn("replicate", services.repair.clone().run_rounds()),
            services.spawn("surplus", services.repair.clone().run_surplus_removal()),
            services.spawn("collect", services.gc.clone().run()),
            services.spawn("history", services.metadata.clone().run_lifecycle()),
            services.spawn("forget", services.metadata.clone().run_tombstone_gc()),
            services.spawn("compare", services.metadata.clone().run_anti_entropy()),
            services.spawn("scrub", services.repair.clone().run_scrub()),
            services.spawn("disk", services.clone().watch_disk()),
            services.spawn("keys", services.keys.clone().run_refresh()),
            services.spawn("standby", services.jobs.clone().watch_coordinators()),
            services.spawn("sweep", services.jobs.clone().run_sweeps()),
            services.spawn("trash", services.jobs.clone().run_table_purges()),
            services.spawn("uploads", services.objects.clone().run_upload_expiry()),
            services.spawn("expiry", services.clone().run_expiry()),
            services.spawn("keepers", services.streams.clone().run_keepers()),
            services.spawn("witnesses", services.consensus.clone().run_witnesses()),
            services.spawn("probes", services.node.clone().run_probes()),
            services.spawn("secrets", services.membership.clone().run_secret_rotation()),
        ];
        Ok(SupervisorState { services, stopped, children, background, reason: StopReason::Asked })
    }

    async fn handle(
        &self,
        myself: ActorRef<Stop>,
        Stop(reason): Stop,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        match &reason {
            StopReason::Asked | StopReason::Left => {}
            StopReason::Refused(why) => tracing::error!(%why, "this peer cannot join the mesh, stopping"),
            StopReason::Failed(why) => tracing::error!(%why, "the peer stops"),
        }
        if let (StopReason::Left | StopReason::Refused(_), Some(members)) =
            (&reason, state.services.membership.actor.get())
            && !state.services.consensus.has_forgotten()
        {
            // One that does not answer has stopped already.
            let _ = call!(members, MembersMsg::Leave);
        }
        if reason != StopReason::Asked {
            state.reason = reason;
        }
        myself.stop(None);
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Stop>,
        event: SupervisionEvent,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        let (who, why) = match event {
            SupervisionEvent::ActorFailed(who, error) => (who, error.to_string()),
            SupervisionEvent::ActorTerminated(who, _, reason) => (who, reason.unwrap_or_else(|| "it stopped".into())),
            SupervisionEvent::ActorStarted(_) | SupervisionEvent::ProcessGroupChanged(_) => return Ok(()),
        };
        match state.children.iter().find(|(_, cell)| cell.get_id() == who.get_id()) {
            Some((name, _)) => {
                tracing::error!(actor = name, %why, "an actor failed, the peer stops");
                state.reason = StopReason::Failed(format!("its {name} actor failed: {why}"));
                myself.stop(None);
            }
            None => {
                if state.services.jobs.crashed(who.get_id()) {
                    tracing::error!(%why, "a job's coordinator failed");
                }
            }
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<Stop>, state: &mut SupervisorState) -> Result<(), ActorProcessingErr> {
        state.services.jobs.begin_to_stop();
        state.background.iter().for_each(TaskHandle::abort);
        // Ractor would stop them too, but in a random order.
        for coordinator in state.services.jobs.coordinators() {
            coordinator.stop(None);
        }
        for (_, child) in state.children.iter().rev() {
            child.stop(None);
        }
        state.services.ports.transport.close().await;
        state.stopped.send_replace(Some(state.reason.clone()));
        Ok(())
    }
}

/// Connects the events of `membership` to `layout` and `jobs`.
fn connect_membership(services: &Services) {
    // Both hold the membership: strong references here would never be dropped.
    let (layouts, jobs) = (Arc::downgrade(&services.layouts), Arc::downgrade(&services.jobs));
    services.membership.events.connect(move |event| {
        let (Some(layouts), Some(jobs)) = (layouts.upgrade(), jobs.upgrade()) else { return };
        match event {
            MembershipEvent::Linked { peer, info } => {
                layouts.measure_anew(peer);
                jobs.learn_capabilities(peer, &info);
                layouts.actor.cast(LayoutMsg::Linked { peer, theirs: ClusterInfo::of(&info) });
            }
            MembershipEvent::RoleChanged => {
                // A peer that leaves gets no tasks, not even from itself.
                jobs.reconsider();
                layouts.actor.cast(LayoutMsg::Reconsider);
            }
        }
    });
}
