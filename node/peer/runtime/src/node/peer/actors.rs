//! The actors of users.

use futures::FutureExt;
use shoal_ports::{BoxFuture, ByteStream};
use shoal_types::{Error, ProgramLimits, ProgramNeeds, Result};

use super::Peer;
use crate::actors::user::{ActorList, ActorSpec};
use crate::keys::audit;

/// A longer name of an actor is cut.
const NAME_CHARS_MAX: usize = 64;

impl Peer {
    /// Runs a shell command over `input`, without a time limit, on a peer that meets the needs.
    ///
    /// Returns that peer's name, and the standard output as it is written, with an empty piece each second. The
    /// process ends when the output is dropped, either peer is lost, or the caller's key ends. Lists show it by
    /// `name`, or else by its command.
    pub fn run_actor(
        &self,
        name: Option<String>,
        command: String,
        memory_bytes_max: Option<u64>,
        needs: ProgramNeeds,
        input: ByteStream,
    ) -> BoxFuture<'_, Result<(String, ByteStream)>> {
        async move {
            self.check_exec()?;
            needs.check()?;
            if let Some(lock) = &needs.packages {
                self.check_read(lock)?;
                self.services.jobs.renew_packages(lock);
            }
            if command.trim().is_empty() {
                return Err(Error::invalid("the actor has no command", "name one, as in ?command=cat"));
            }
            let memory_bytes_max =
                memory_bytes_max.unwrap_or(ProgramLimits::default().memory_bytes).max(needs.memory_bytes);
            let name = name.as_ref().unwrap_or(&command).chars().take(NAME_CHARS_MAX).collect();
            let spec =
                ActorSpec { name, caller: self.caller.clone(), gateway: self.id(), command, memory_bytes_max, needs };
            let (host, output) = self.services.user_actors.run_actor(spec, self.while_key_lasts(input)).await?;
            Ok((host, self.while_key_lasts(output)))
        }
        .boxed()
    }

    /// Lists the actors of the caller's key on all peers. An admin sees everybody's.
    pub fn actors(&self) -> BoxFuture<'_, ActorList> {
        self.services.user_actors.list_actors(self.caller.clone()).boxed()
    }

    /// Ends an actor at once.
    ///
    /// # Errors
    /// [`Error::NotFound`] unless [`Peer::actors`] lists it.
    pub fn kill_actor<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<()>> {
        async move {
            self.services.user_actors.kill_actor(self.caller.clone(), id).await?;
            audit::log(&self.caller, "kill an actor", Some(id), Ok(()))
        }
        .boxed()
    }
}
