//! Named, durable actors. Their messages and states may be code, so a call needs the right to run programs.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use shoal_actor::{ActorCode, ActorProgram, DeadLetterAction, HoldChange, check_name};
use shoal_ports::BoxFuture;
use shoal_types::{BucketName, Error, Result};

use super::Peer;
use crate::actors::named::{
    ActorAnswer, ActorRequest, ActorRunner, ActorWork, DeadLetterList, HoldReport, NamedActorPage, ShippedActorRunner,
};

/// The calls of one request, and the texts of a class.
const REQUEST_BYTES_MAX: usize = 17 << 20;
const CLASS_BYTES_MAX: usize = 1 << 10;

impl Peer {
    /// Begins to host named actors: those of programs if this peer runs any, and those of `runner`.
    pub fn host_named_actors(&self, runner: Option<Arc<dyn ActorRunner>>) {
        self.services.named_actors.host_named_actors(runner);
    }

    /// Lets this peer host the actors of shipped programs. Call it before [`Peer::host_named_actors`].
    pub fn host_shipped_actors(&self, runner: Arc<dyn ShippedActorRunner>) {
        self.services.named_actors.host_shipped_actors(runner);
    }

    /// Brings calls to a named actor, wherever it is hosted. After an error that may pass, send them again as they were.
    pub fn ask_named_actor(&self, mut request: ActorRequest) -> BoxFuture<'_, Result<ActorAnswer>> {
        async move {
            let name = check_name(request.name.as_str())?;
            self.check_actor_rights("call an actor", name.as_str())?;
            let program = request.creation.as_ref().and_then(|creation| match &creation.class.code {
                ActorCode::Program(program) => Some(program.as_ref()),
                ActorCode::Rust { .. } | ActorCode::Shipped(_) => None,
            });
            program.map_or(Ok(()), |program| self.check_program(program))?;
            if request.files.is_some() {
                // The files name chunks by their hashes, whichever buckets those belong to.
                self.check_admin("ship the code of an actor")?;
            }
            if request.bytes() > REQUEST_BYTES_MAX || request.class.len() > CLASS_BYTES_MAX {
                return Err(Error::invalid(
                    "a call of an actor may have 16 MiB",
                    "store large values, and pass their names",
                ));
            }
            if let ActorWork::Calls(batch) = &mut request.work {
                // No key gets the replies of another.
                batch.caller = *self.caller.scoped(shoal_types::RequestId::from_bytes(batch.caller)).as_bytes();
            }
            self.services.named_actors.ask_named_actor(request, self.caller.clone()).await
        }
        .boxed()
    }

    /// Stores the file that the processes of a bucket's actors run. An id keeps its first file.
    pub fn put_actor_code<'a>(&'a self, bucket: &'a str, id: &'a str, code: Bytes) -> BoxFuture<'a, Result<()>> {
        async move {
            let bucket = bucket.parse::<BucketName>()?;
            bucket.for_clients()?;
            self.check_actor_rights("store the code of actors", bucket.as_str())?;
            self.services.named_actors.put_actor_code(bucket.as_str(), id, code).await
        }
        .boxed()
    }

    /// A page of the named actors whose names begin so, within the caller's buckets.
    pub fn named_actors<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a str>,
    ) -> BoxFuture<'a, Result<NamedActorPage>> {
        self.services.named_actors.list_named_actors(&self.caller, prefix, after).boxed()
    }

    /// Deletes a named actor with its state, its alarm, and the calls that it has yet to send.
    pub fn remove_named_actor<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        async move {
            let name = check_name(name)?;
            self.check_actor_rights("remove an actor", name.as_str())?;
            self.services.named_actors.remove_named_actor(&name).await
        }
        .boxed()
    }

    /// Discards calls from one named actor to another that the receiver's code cannot read, and returns their number.
    /// It works for about ten seconds at most, so repeat it until it returns zero.
    pub fn discard_unreadable_calls<'a>(&'a self, from: &'a str, to: &'a str) -> BoxFuture<'a, Result<u64>> {
        async move {
            let from = check_name(from)?;
            self.check_actor_rights("discard the calls of an actor", from.as_str())?;
            self.services.named_actors.discard_unreadable(&from, &check_name(to)?, &self.caller).await
        }
        .boxed()
    }

    /// Lists the messages that have failed at a named actor, or that it has sent to no such receiver.
    pub fn dead_letters<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<DeadLetterList>> {
        async move {
            let name = check_name(name)?;
            self.check_read(name.as_str())?;
            self.services.named_actors.list_dead_letters(&name).await
        }
        .boxed()
    }

    /// Retries or drops the dead letters with these ids, and returns the number that it has found.
    pub fn resolve_dead_letters<'a>(
        &'a self,
        name: &'a str,
        ids: Vec<u64>,
        action: DeadLetterAction,
    ) -> BoxFuture<'a, Result<u64>> {
        async move {
            let name = check_name(name)?;
            self.check_actor_rights("retry or drop the dead letters of an actor", name.as_str())?;
            self.services.named_actors.resolve_dead_letters(&name, ids, action, &self.caller).await
        }
        .boxed()
    }

    /// Places, renews or releases a hold on the background work of actors. A new one is in force once this returns.
    pub fn change_actor_holds(&self, change: HoldChange) -> BoxFuture<'_, Result<HoldReport>> {
        async move {
            self.caller.check_admin("pause or resume actors")?;
            self.services.named_actors.change_holds(&change).await
        }
        .boxed()
    }

    fn check_actor_rights(&self, action: &str, place: &str) -> Result<()> {
        self.check_write(action, place).and_then(|()| self.caller.check_exec())
    }

    fn check_program(&self, program: &ActorProgram) -> Result<()> {
        program.needs.check()?;
        program.needs.packages.iter().try_for_each(|lock| self.check_read(lock))?;
        if program.command.len() + program.digest.len() > CLASS_BYTES_MAX || program.timeout_ms == 0 {
            return Err(Error::invalid("an actor has a command of up to 1 KiB, and a timeout above 0", ""));
        }
        Ok(())
    }
}
