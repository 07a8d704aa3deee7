//! The root of a peer's actors: they run together or not at all.

use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, ActorRuntime, SupervisionEvent, call};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::background::LoopEvent;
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

/// The pause before a loop that has panicked restarts. It doubles with each panic in a row, up to the maximum.
const RESTART_PAUSE: Duration = Duration::from_secs(1);
const RESTART_PAUSE_MAX: Duration = Duration::from_secs(60);

pub(crate) enum SupervisorMsg {
    /// Stops the peer for this reason.
    Stop(StopReason),
    Loop(LoopEvent),
}

/// Starts the core actors in the order in which they need each other, and stops them in
/// the opposite one. If one of them fails, the peer stops and says why: there is no
/// half-dead peer. A job's coordinator that fails ends that job only, and a background
/// loop that panics is restarted with backoff.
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
    pub(crate) fn start(start: SupervisorArgs) -> ServiceFuture<'static, Result<ActorRef<SupervisorMsg>, Error>> {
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
    type Msg = SupervisorMsg;
    type State = SupervisorState;
    type Arguments = SupervisorArgs;

    async fn pre_start(
        &self,
        myself: ActorRef<SupervisorMsg>,
        start: SupervisorArgs,
    ) -> Result<SupervisorState, ActorProcessingErr> {
        let SupervisorArgs { services, inbound, stopped } = start;
        let supervisor = myself.get_cell();
        let link = || supervisor.clone();
        services.jobs.set_supervisor(supervisor.clone());
        let mailbox = myself.clone();
        services.node.loops.events.connect(move |event| _ = mailbox.cast(SupervisorMsg::Loop(event)));
        services.node.shutdown.connect(move |reason| _ = myself.cast(SupervisorMsg::Stop(reason)));
        connect_membership(&services);
        connect_capabilities(&services);
        let layouts = manager::LayoutState::load(&services.layouts).await?;
        services.consensus.load_witnesses(layouts.is_member()).await?;
        let members = members::MembersState::load(&services.membership, &services.relays).await?;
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
        services.jobs.runner.actor.set(worker.clone());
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
        start_loops(&services);
        Ok(SupervisorState { services, stopped, children, background: Vec::new(), reason: StopReason::Asked })
    }

    async fn handle(
        &self,
        myself: ActorRef<SupervisorMsg>,
        message: SupervisorMsg,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        let reason = match message {
            SupervisorMsg::Stop(reason) => reason,
            SupervisorMsg::Loop(event) => {
                state.supervise(event);
                return Ok(());
            }
        };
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
        myself: ActorRef<SupervisorMsg>,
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

    async fn post_stop(
        &self,
        _: ActorRef<SupervisorMsg>,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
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
        if matches!(state.reason, StopReason::Asked) {
            state.services.prepare_next_start().await;
        }
        state.stopped.send_replace(Some(state.reason.clone()));
        Ok(())
    }
}

impl SupervisorState {
    /// A loop is restarted however often it panics. The cause may be a replicated record, which would otherwise stop
    /// every peer that reads it.
    fn supervise(&mut self, event: LoopEvent) {
        match event {
            LoopEvent::Started(task) => self.background.push(task),
            LoopEvent::Panicked { name, error, in_a_row, restart } => {
                let pause = RESTART_PAUSE.saturating_mul(2u32.saturating_pow(in_a_row - 1)).min(RESTART_PAUSE_MAX);
                tracing::error!(name, %error, ?pause, "a background loop panicked, and restarts after a pause");
                // Its owner may have aborted it meanwhile.
                let _ = restart.send(pause);
            }
        }
    }
}

/// Starts the loops that every peer has.
fn start_loops(services: &Arc<Services>) {
    let node = &services.node;
    node.spawn_supervised("replicate", &services.repair, |repair| repair.run_rounds());
    node.spawn_supervised("surplus", &services.repair, |repair| repair.run_surplus_removal());
    node.spawn_supervised("collect", &services.gc, |gc| gc.run());
    node.spawn_supervised("history", &services.metadata, |metadata| metadata.run_lifecycle());
    node.spawn_supervised("forget", &services.metadata, |metadata| metadata.run_tombstone_gc());
    node.spawn_supervised("compare", &services.metadata, |metadata| metadata.run_anti_entropy());
    node.spawn_supervised("scrub", &services.repair, |repair| repair.run_scrub());
    node.spawn_supervised("disk", services, |services| services.watch_disk());
    node.spawn_supervised("keys", &services.keys, |keys| keys.run_refresh());
    node.spawn_supervised("standby", &services.jobs, |jobs| jobs.watch_coordinators());
    node.spawn_supervised("sweep", &services.jobs, |jobs| jobs.run_sweeps());
    node.spawn_supervised("trash", &services.jobs, |jobs| jobs.run_table_purges());
    node.spawn_supervised("uploads", &services.objects, |objects| objects.run_upload_expiry());
    node.spawn_supervised("expiry", services, |services| services.run_expiry());
    node.spawn_supervised("keepers", &services.streams, |streams| streams.run_keepers());
    // A second run would look like a second start of this directory.
    node.spawn_essential("witnesses", services.consensus.clone().run_witnesses());
    node.spawn_supervised("probes", &services.node, |node| node.run_probes());
    node.spawn_supervised("clocks", node, |node| node.run_clock_sampling());
    node.spawn_supervised("secrets", &services.membership, |membership| membership.run_secret_rotation());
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
                jobs.capabilities.learn_capabilities(peer, &info);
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

/// Tells the coordinators when the capabilities of more peers are known.
fn connect_capabilities(services: &Services) {
    let jobs = Arc::downgrade(&services.jobs);
    services.capabilities.learned.connect(move |()| {
        if let Some(jobs) = jobs.upgrade() {
            jobs.reconsider();
        }
    });
}
