//! The named actors of a mesh.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_runtime::{DeadLetterAction, DeadLetterList, NamedActorSummary};
use shoal_tasks::{Actor, NamedActor};
use shoal_types::Result;

use crate::Mesh;

/// The actors whose code is replaced at the same time.
const REPLACED_AT_ONCE: usize = 16;

impl Mesh {
    /// The actor of this name, as `BUCKET/KEY`. Its first call makes it, on a peer that has the type.
    ///
    /// # Errors
    /// If that is no name.
    pub fn named_actor<A: Actor>(&self, name: &str) -> Result<NamedActor<A>> {
        self.parts.actors.handle(name)
    }

    /// The named actors whose names begin so, in their order.
    pub async fn named_actors(&self, prefix: &str) -> Result<Vec<NamedActorSummary>> {
        let mut all = Vec::<NamedActorSummary>::new();
        loop {
            let page =
                self.parts.retry(|| self.peer.named_actors(prefix, all.last().map(|last| last.name.as_str()))).await?;
            all.extend(page.actors);
            if !page.more {
                return Ok(all);
            }
        }
    }

    /// Offers this program's [shipped](crate::ship) code to all actors of the type `A` whose names begin with the prefix.
    ///
    /// Each takes the code as it would from a call, so one with a newer build keeps its own. Returns the names of all
    /// that were offered it; [`Mesh::named_actors`] shows the build that each has now.
    ///
    /// # Errors
    /// The first failure, such as a state that the code cannot read. It is safe to call this again.
    pub async fn replace_actor_code<A: Actor>(&self, prefix: &str) -> Result<Vec<String>> {
        let listed = self.named_actors(prefix).await?.into_iter();
        let names: Vec<_> = listed.filter(|it| it.is_rust && it.class == A::CLASS).map(|it| it.name).collect();
        let offers: Vec<_> = names.iter().map(|name| self.parts.actors.offer_code::<A>(name)).collect();
        stream::iter(offers).buffer_unordered(REPLACED_AT_ONCE).try_collect::<()>().await?;
        Ok(names)
    }

    /// Discards the messages from one actor to another that wait because the receiver cannot read them.
    ///
    /// The readable messages behind them are delivered. Returns the number of discarded messages.
    pub async fn discard_unreadable_calls(&self, from: &str, to: &str) -> Result<u64> {
        let mut total = 0;
        loop {
            match self.parts.retry(|| self.peer.discard_unreadable_calls(from, to)).await? {
                0 => return Ok(total),
                discarded => total += discarded,
            }
        }
    }

    /// Lists the messages on which an actor has failed, and those that it has sent to an actor of another type.
    pub async fn dead_letters(&self, name: &str) -> Result<DeadLetterList> {
        self.parts.retry(|| self.peer.dead_letters(name)).await
    }

    /// Delivers the dead letters with these ids again, and returns how many it has found.
    ///
    /// One that fails again returns to the queue with a new id.
    pub async fn retry_dead_letters(&self, name: &str, ids: &[u64]) -> Result<u64> {
        self.parts.retry(|| self.peer.resolve_dead_letters(name, ids.to_vec(), DeadLetterAction::Retry)).await
    }

    /// Deletes the dead letters with these ids, and returns how many it has found.
    pub async fn drop_dead_letters(&self, name: &str, ids: &[u64]) -> Result<u64> {
        self.parts.retry(|| self.peer.resolve_dead_letters(name, ids.to_vec(), DeadLetterAction::Drop)).await
    }

    /// Deletes an actor with its state, its alarm, and the messages that it has yet to send.
    pub async fn remove_actor(&self, name: &str) -> Result<()> {
        self.parts.actors.forget(name);
        self.parts.retry(|| self.peer.remove_named_actor(name)).await
    }
}
