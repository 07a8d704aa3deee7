//! Admits an actor to this peer, and runs its process.

use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::select;
use futures::lock::{Mutex, OwnedMutexGuard};
use futures::stream::{self, BoxStream};
use shoal_ports::{ByteStream, Flow, FlowWriter, Launch, Program, ProgramEvent};
use shoal_types::{Error, Fitness, JobId, ProgramLimits, ProgramNeeds, Result, wire};

use super::{ActorSpec, HEARTBEAT_INTERVAL, HostRequest, Piece, Refusal, UserActors, output_of};
use crate::capabilities::fitness::{MAKE_ROOM, held_by_actors};
use crate::flow_messages;
use crate::jobs::worker::io::WorkerIo;

/// The most actors that a peer runs: half of the flows that another peer may open to it.
const HOSTED_MAX: usize = 64;

/// A peer with less free space takes no actor. It would else attract them all, as none lives there for long.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// The right to start one actor. No other is admitted until it is used or dropped.
pub(super) type Admission = OwnedMutexGuard<()>;

/// An actor that runs on this peer.
pub(super) struct HostedActor {
    pub(super) id: JobId,
    pub(super) spec: ActorSpec,
    pub(super) started_ms: u64,
    /// `None` once it is killed.
    events: parking_lot::Mutex<Option<BoxStream<'static, Result<ProgramEvent>>>>,
}

impl HostedActor {
    /// Ends the process, even if its client reads nothing. The client hears of it with the next heartbeat.
    pub(super) fn kill(&self) {
        *self.events.lock() = None;
    }

    pub(super) fn is_killed(&self) -> bool {
        self.events.lock().is_none()
    }
}

impl UserActors {
    /// Serves [`shoal_messages::FlowHeader::ActorRun`].
    pub(crate) async fn serve_actor(self: &Arc<Self>, flow: Flow) -> Result<()> {
        let Flow { mut writer, mut reader } = flow;
        let request = flow_messages::receive::<HostRequest>(&mut reader);
        let request = self.timeout("a request about actors", self.config.timing.call, request).await?;
        // The reader outlives the process: dropped early, it would reset the flow under the last output.
        let reader = Arc::new(Mutex::new(reader));
        match request.ok_or(Error::Cancelled)? {
            HostRequest::Query(query) => flow_messages::send(&mut writer, &self.query_hosted_actors(&query)).await?,
            HostRequest::Run(spec) => {
                let input = stream::try_unfold(reader.clone(), |reader| async move {
                    let frame = reader.lock().await.next().await?;
                    Ok::<_, Error>(frame.map(|frame| (frame, reader)))
                });
                self.host_for_gateway(&spec, input.boxed(), &mut writer).await?;
            }
        }
        writer.finish().await?;
        let drained = async {
            let mut reader = reader.lock().await;
            while reader.next().await?.is_some() {}
            Ok(())
        };
        self.timeout("the end of a flow", self.config.timing.call, drained).await
    }

    async fn host_for_gateway(
        self: &Arc<Self>,
        spec: &ActorSpec,
        input: ByteStream,
        writer: &mut Box<dyn FlowWriter>,
    ) -> Result<()> {
        let output = match self.admit_actor(&spec.needs).await {
            Ok(admission) => self.host_actor(spec, admission, input)?,
            Err(refusal) => return flow_messages::send(writer, &Some(refusal)).await,
        };
        flow_messages::send(writer, &None::<Refusal>).await?;
        let sent = pin!(send_output(output, writer));
        let parted = pin!(async { Err(self.jobs.clone().until_parted(spec.gateway).await) });
        select(sent, parted).await.factor_first().0
    }

    /// An actor waits for what tasks hold. It is refused what other actors hold, since they may never end.
    pub(super) async fn admit_actor(self: &Arc<Self>, needs: &ProgramNeeds) -> Result<Admission, Refusal> {
        if self.jobs.is_stopping() {
            return Err(Refusal::Unavailable(self.not_ready("it is stopping")));
        }
        let store = self.ports.store.clone();
        let free_bytes = self.blocking(move || store.usage()).await.map_err(Refusal::Unfit)?.free_bytes;
        if free_bytes < FREE_BYTES_MIN {
            return Err(Refusal::Unfit(Error::DiskFull { peer: self.me, free_bytes, needed_bytes: FREE_BYTES_MIN }));
        }
        // Other actors do not wait while its packages are checked.
        self.require_fitness(needs.clone()).await?;
        let admission = self.admission.clone().lock_owned().await;
        if self.hosted.all().len() >= HOSTED_MAX {
            let what = format!("it runs {HOSTED_MAX} actors, which is the limit");
            return Err(Refusal::Unavailable(Error::invalid(what, MAKE_ROOM)));
        }
        let mut room = needs.clone();
        room.packages = None;
        self.require_fitness(room).await?;
        Ok(admission)
    }

    async fn require_fitness(self: &Arc<Self>, needs: ProgramNeeds) -> Result<(), Refusal> {
        match self.jobs.runner.fitness_here(needs).await {
            Fitness::Ready { processes: Some(0) } => Err(Refusal::Unavailable(held_by_actors())),
            Fitness::Ready { .. } => Ok(()),
            Fitness::Unfit(error) => Err(Refusal::Unfit(error)),
            _ => Err(Refusal::Preparing),
        }
    }

    /// Starts the process. Dropping its output ends it.
    pub(super) fn host_actor(
        self: &Arc<Self>,
        spec: &ActorSpec,
        _admission: Admission,
        input: ByteStream,
    ) -> Result<ByteStream> {
        let programs = self.ports.compute.programs().ok_or_else(|| self.not_ready("it runs no programs"))?;
        let (id, started_ms) = (self.jobs.new_job_id(None), self.ports.clock.wall_ms());
        let mut launch = Launch::new(Program {
            job: id,
            command: spec.command.clone(),
            files: Vec::new(),
            limits: ProgramLimits { seconds: u64::MAX, memory_bytes: spec.memory_bytes_max, output_bytes: u64::MAX },
            environment: Vec::new(),
            // By this role the host of programs knows that nothing may wait for its GPUs and memory.
            role: "actor".into(),
            reads: String::new(),
        });
        launch.needs = spec.needs.clone();
        let events = programs.launch(launch, Arc::new(WorkerIo::new(self.jobs.runner.clone())), input);
        let events = parking_lot::Mutex::new(Some(events));
        let actor = self.hosted.take(|_| HostedActor { id, spec: spec.clone(), started_ms, events });
        let events = stream::poll_fn(move |context| match actor.events.lock().as_mut() {
            Some(events) => events.poll_next_unpin(context),
            // Clients do not start an actor anew after this kind of error.
            None => Poll::Ready(Some(Err(Error::forbidden("it was ended by 'shoal actor kill'", "make another")))),
        });
        let pieces = events.map(|event| -> Piece {
            match event? {
                ProgramEvent::Output(bytes) => Ok(Some(bytes)),
                ProgramEvent::Ended { failure, .. } => failure.map_or(Ok(None), Err),
                ProgramEvent::File { .. } => Err(Error::bug("files of an actor were collected")),
            }
        });
        let heartbeats = stream::unfold(self.clone(), |actors| async move {
            actors.ports.clock.sleep(HEARTBEAT_INTERVAL).await;
            Some((Ok(Some(Bytes::new())), actors))
        });
        Ok(output_of(stream::select(pieces.chain(stream::iter([Err(Error::Cancelled)])), heartbeats).boxed(), ()))
    }
}

async fn send_output(mut output: ByteStream, writer: &mut Box<dyn FlowWriter>) -> Result<()> {
    loop {
        let piece: Piece = output.next().await.transpose();
        writer.send(wire::named::encode(&piece)?).await?;
        if !matches!(piece, Ok(Some(_))) {
            return Ok(());
        }
    }
}
