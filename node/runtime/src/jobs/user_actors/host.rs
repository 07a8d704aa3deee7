//! Admits an actor to this peer, and runs its process.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{Either, select};
use futures::lock::Mutex;
use futures::{StreamExt, stream};
use shoal_ports::{ByteStream, Flow, FlowWriter, Launch, Program, ProgramEvent};
use shoal_types::{Error, Fitness, ProgramLimits, ProgramNeeds, Result, wire};

use super::seats::Seat;
use super::{ActorSpec, HEARTBEAT_INTERVAL, Piece, Refusal, output_of};
use crate::jobs::worker::io::WorkerIo;
use crate::jobs::{Jobs, messages};

/// The most actors that a peer runs: half of the flows that another peer may open to it.
const HOSTED_MAX: usize = 64;

const MAKE_ROOM: &str = "close an actor, or add a peer";

impl Jobs {
    /// Serves [`shoal_types::FlowHeader::ActorRun`].
    pub(crate) async fn serve_actor(self: &Arc<Self>, flow: Flow) -> Result<()> {
        let Flow { mut writer, mut reader } = flow;
        let spec = self.timeout("an actor's command", self.config.timing.call, messages::receive(&mut reader)).await?;
        let spec: ActorSpec = spec.ok_or(Error::Cancelled)?;
        let admitted = self.admit_actor(&spec.needs).await;
        messages::send(&mut writer, &admitted.as_ref().err()).await?;
        // The reader outlives the process: dropped early, it would reset the flow under the last output.
        let reader = Arc::new(Mutex::new(reader));
        if let Ok(seat) = admitted {
            let input = stream::try_unfold(reader.clone(), |reader| async move {
                let frame = reader.lock().await.next().await?;
                Ok::<_, Error>(frame.map(|frame| (frame, reader)))
            });
            let sent = pin!(send_output(self.host_actor(&spec, seat, input.boxed())?, &mut writer));
            let parted = pin!(self.clone().until_parted(spec.gateway));
            match select(sent, parted).await {
                Either::Left((sent, _)) => sent?,
                Either::Right((error, _)) => return Err(error),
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

    /// An actor waits for what tasks hold. It is refused what other actors hold, since they may never end.
    pub(super) async fn admit_actor(self: &Arc<Self>, needs: &ProgramNeeds) -> Result<Seat<ProgramNeeds>, Refusal> {
        if self.is_stopping() {
            return Err(Refusal::Unavailable(self.not_ready("it is stopping")));
        }
        let processes = match self.fitness_here(needs.clone()).await {
            Fitness::Ready { processes } => processes,
            Fitness::Unfit(error) => return Err(Refusal::Unfit(error)),
            _ => return Err(Refusal::Preparing),
        };
        let (seat, others) = self.user_actors.hosted.take(|_| needs.clone());
        if others.len() >= HOSTED_MAX {
            let what = format!("it runs {HOSTED_MAX} actors, which is the limit");
            return Err(Refusal::Unavailable(Error::invalid(what, MAKE_ROOM)));
        }
        if let Some(processes) = processes {
            self.room_beside(needs, processes, &others).await.map_err(Refusal::Unavailable)?;
        }
        Ok(seat)
    }

    /// This peer's fitness without what actors hold. A task might wait for that for ever.
    pub(crate) async fn fitness_beside_actors(self: &Arc<Self>, needs: ProgramNeeds) -> Fitness {
        let (fitness, actors) = (self.fitness_here(needs.clone()).await, self.user_actors.hosted.all());
        let Fitness::Ready { processes: Some(processes) } = fitness else { return fitness };
        let room = self.room_beside(&needs, processes, &actors).await;
        room.map_or_else(Fitness::Unfit, |room| Fitness::Ready { processes: Some(room) })
    }

    /// Of so many processes that fit on this peer, the most that fit beside these actors. Fails if none does.
    async fn room_beside(
        self: &Arc<Self>,
        needs: &ProgramNeeds,
        processes: u32,
        actors: &[ProgramNeeds],
    ) -> Result<u32> {
        if actors.is_empty() {
            return Ok(processes);
        }
        let is_as_large =
            |actor: &&ProgramNeeds| actor.milli_gpus >= needs.milli_gpus && actor.memory_bytes >= needs.memory_bytes;
        let as_large = actors.iter().filter(is_as_large).count() as u32;
        if as_large >= processes || matches!(self.fitness_here(sum_of(needs, actors)).await, Fitness::Unfit(_)) {
            return Err(Error::invalid("actors hold its GPUs or its memory", MAKE_ROOM));
        }
        Ok(processes - as_large)
    }

    /// Starts the process. Dropping its output ends it.
    pub(super) fn host_actor(
        self: &Arc<Self>,
        spec: &ActorSpec,
        seat: Seat<ProgramNeeds>,
        input: ByteStream,
    ) -> Result<ByteStream> {
        let programs = self.ports.compute.programs().ok_or_else(|| self.not_ready("it runs no programs"))?;
        let mut launch = Launch::new(Program {
            job: self.new_job_id(None),
            command: spec.command.clone(),
            files: Vec::new(),
            limits: ProgramLimits { seconds: u64::MAX, memory_bytes: spec.memory_bytes_max, output_bytes: u64::MAX },
            environment: Vec::new(),
            role: "actor".into(),
            reads: String::new(),
        });
        launch.needs = spec.needs.clone();
        let events = programs.launch(launch, Arc::new(WorkerIo::new(self.clone())), input);
        let pieces = events.map(|event| -> Piece {
            match event? {
                ProgramEvent::Output(bytes) => Ok(Some(bytes)),
                ProgramEvent::Ended { failure, .. } => failure.map_or(Ok(None), Err),
                ProgramEvent::File { .. } => Err(Error::bug("files of an actor were collected")),
            }
        });
        let heartbeats = stream::unfold(self.clone(), |jobs| async move {
            jobs.ports.clock.sleep(HEARTBEAT_INTERVAL).await;
            Some((Ok(Some(Bytes::new())), jobs))
        });
        Ok(output_of(stream::select(pieces.chain(stream::iter([Err(Error::Cancelled)])), heartbeats).boxed(), seat))
    }
}

async fn send_output(mut output: ByteStream, writer: &mut Box<dyn FlowWriter>) -> Result<()> {
    loop {
        let piece: Piece = output.next().await.transpose();
        writer.send(wire::encode(&piece)?).await?;
        if !matches!(piece, Ok(Some(_))) {
            return Ok(());
        }
    }
}

/// The memory and the whole GPUs that several processes need together. Shares of a GPU are spread over the GPUs, so
/// each keeps a whole one from a first process that needs whole ones.
fn sum_of(first: &ProgramNeeds, others: &[ProgramNeeds]) -> ProgramNeeds {
    let mut sum = ProgramNeeds::default();
    for needs in others.iter().chain([first]) {
        let blocks_one = first.milli_gpus >= 1000 && (1..1000).contains(&needs.milli_gpus);
        sum.milli_gpus = sum.milli_gpus.saturating_add(if blocks_one { 1000 } else { needs.milli_gpus });
        sum.memory_bytes = sum.memory_bytes.saturating_add(needs.memory_bytes);
    }
    sum.milli_gpus = sum.milli_gpus.div_ceil(1000).saturating_mul(1000);
    sum
}
