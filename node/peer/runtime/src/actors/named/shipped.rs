//! Runs actors in the worker processes of a shipped program, and switches them to newer code.

use std::sync::Arc;

use shoal_actor::{ActorClass, ActorCode, CodeSource, ShippedCode};
use shoal_objects::gc::holds::Hold;
use shoal_ports::{BoxFuture, TaskIo};
use shoal_types::{Error, ErrorClass, ErrorCode, Result, Shipment};

use super::activation::{Activation, Waiting};
use super::turns::Interruption;
use super::{ActorRequest, ActorWork, NamedActors, Refusal, TurnInput, TurnOutput};
use crate::jobs::worker::io::WorkerIo;

/// Runs the turns of shipped actors in worker processes.
pub trait ShippedActorRunner: Send + Sync {
    /// Waits until it is known whether this peer can run the executable. An error that cannot pass is the reason.
    fn fitness(&self, shipment: Arc<Shipment>, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>>;

    /// Runs one turn. Dropping the future cancels it.
    fn run_turn(
        &self,
        shipment: Arc<Shipment>,
        turn: TurnInput,
        io: Arc<dyn TaskIo>,
    ) -> BoxFuture<'static, Result<TurnOutput>>;
}

impl NamedActors {
    /// Lets this peer host shipped actors. Only the first call counts.
    pub(crate) fn host_shipped_actors(&self, runner: Arc<dyn ShippedActorRunner>) {
        self.shipped_runner.get_or_init(|| runner);
    }

    /// Checks that this peer can run stored code.
    pub(super) async fn check_shipped(&self, bucket: &str, code: &ShippedCode) -> Result<(), Refusal> {
        let runner = self.require_shipped_runner()?;
        let shipment = self.read_shipment(bucket, code).await.map_err(refusal_for)?;
        runner.fitness(shipment, Arc::new(WorkerIo::new(self.jobs.runner.clone()))).await.map_err(refusal_for)
    }

    pub(super) async fn run_shipped(&self, code: &ShippedCode, turn: TurnInput) -> Result<TurnOutput> {
        let runner = self.require_shipped_runner().map_err(Refusal::into_error)?;
        let shipment = self.read_shipment(turn.name.bucket(), code).await?;
        runner.run_turn(shipment, turn, Arc::new(WorkerIo::new(self.jobs.runner.clone()))).await
    }

    /// Pins the code of a request, and stores it if it is shipped. Keep the result until a head names that code.
    pub(super) async fn pin_code_of(self: &Arc<Self>, request: &ActorRequest) -> Result<Option<Arc<Hold>>, Refusal> {
        if let Some(ActorCode::Program(program)) = request.creation.as_ref().map(|creation| &creation.class.code) {
            return match self.pin_program(request.name.bucket(), &program.file).await {
                // The client then uploads it.
                Err(error) if is_lasting(&error) => Err(Refusal::Rejected(error)),
                pin => pin.map(Some).map_err(Refusal::Failed),
            };
        }
        let Some(code) = request.shipped_code() else { return Ok(None) };
        self.require_shipped_runner()?;
        self.pin_code(request.name.bucket(), code, request.files.as_deref()).await.map(Some).map_err(refusal_for)
    }

    fn require_shipped_runner(&self) -> Result<&Arc<dyn ShippedActorRunner>, Refusal> {
        self.shipped_runner.get().ok_or_else(|| {
            let error = Error::invalid("it runs no programs", "start a peer with: shoal up --allow-exec")
                .with_code(ErrorCode::RunsNoPrograms);
            if self.jobs.capabilities.has_engine() { Refusal::Unfit(error) } else { Refusal::OtherKind(error) }
        })
    }
}

impl Activation {
    /// Switches to the newest code among the requests, and refuses those whose newer code cannot run here.
    pub(super) async fn adopt_newer_code(&mut self, requests: &mut Vec<Waiting>) -> Result<(), Interruption> {
        let mut at = 0;
        while let Some(Waiting { request, .. }) = requests.get(at) {
            let Some(class) = self.newer_class(request) else {
                at += 1;
                continue;
            };
            match Box::pin(self.adopt(request, class)).await {
                Ok(()) => at += 1,
                Err(Interruption::Refused(refusal @ Refusal::Unfit(_))) => requests.remove(at).answer(Err(refusal)),
                Err(interruption) => return Err(interruption),
            }
        }
        Ok(())
    }

    fn newer_class<'a>(&self, request: &'a ActorRequest) -> Option<&'a ActorClass> {
        let offered = &request.creation.as_ref()?.class;
        let stored = &self.stored.as_ref().filter(|stored| !stored.head.is_removed())?.head.class;
        let source = match request.work {
            ActorWork::Letters(_) => CodeSource::Letter,
            ActorWork::Calls(_)
            | ActorWork::ReplaceCode(_)
            | ActorWork::ResendLetters { .. }
            | ActorWork::DropLetters { .. }
            | ActorWork::DeadLetters { .. }
            | ActorWork::Adopt { .. } => CodeSource::Program,
        };
        if !offered.code.supersedes(&stored.code, source, self.actors.ports.clock.wall_ms()) {
            return None;
        }
        // A caller may know a version that no program hosts.
        let own_version = || self.actors.runner.get()?.as_ref()?.version_of(&offered.name);
        (offered.code.shipped().is_some() || own_version() >= offered.code.rust_version()).then_some(offered)
    }

    /// Replaces the code if the new one can read the state. The old code need not be able to run.
    async fn adopt(&mut self, request: &ActorRequest, class: &ActorClass) -> Result<(), Interruption> {
        let _pin = self.actors.pin_code_of(request).await?;
        let class = self.fit_class(class).await?;
        let head = &self.stored.as_ref().ok_or(Interruption::Overtaken)?.head;
        let state = self.upgrade(head, &class).await.map_err(|refusal| match refusal {
            Refusal::Unfit(error) => Refusal::Unfit(Error::invalid(
                format!("the new code cannot read the actor's state, so the actor keeps its code: {error}"),
                "when the fields of an actor change, raise its VERSION and write Actor::upgrade",
            )),
            other => other,
        })?;
        let mut turn = self.actors.begin_turn(&self.name, head);
        turn.replace_class(class);
        self.commit(turn.finish(state, Vec::new()).next, false).await?;
        self.actors.collect_code_soon(self.name.bucket());
        Ok(())
    }
}

/// No problem with code rejects a request for good, because that would drop letters.
fn refusal_for(error: Error) -> Refusal {
    if error.class() == ErrorClass::Retry || is_contended(&error) {
        Refusal::Failed(error)
    } else {
        Refusal::Unfit(error)
    }
}

/// Whether pinning the code would fail in the same way again.
fn is_lasting(error: &Error) -> bool {
    error.class() == ErrorClass::User && !is_contended(error)
}

/// Several peers renew one code record, and the death of one can leave another's write in doubt.
fn is_contended(error: &Error) -> bool {
    error.is_in_doubt() || matches!(error, Error::Conflict { .. })
}
