//! Lists, retries and drops the dead letters of an actor.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_actor::{DeadLetter, DeadLetterAction};
use shoal_types::{Caller, Error, ObjectName, Result};

use super::{ActorRequest, ActorWork, NamedActors, no_actor};

/// The dead-letter queue of a named actor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeadLetterList {
    /// The oldest comes first.
    pub letters: Vec<DeadLetterSummary>,
    /// The number of older ones that were lost because the queue was full.
    pub evicted: u64,
}

/// A message between actors, or the outcome of a job, that has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeadLetterSummary {
    pub id: u64,
    pub failed_ms: u64,
    pub sender: String,
    pub receiver: String,
    pub reason: String,
    /// Whether the failed call has changed the receiver or sent anything; `None` if it may have.
    pub state_changed: Option<bool>,
    /// False if the message was too large to keep.
    pub can_retry: bool,
}

impl NamedActors {
    pub(crate) async fn list_dead_letters(&self, name: &ObjectName) -> Result<DeadLetterList> {
        let queue = self.read_head(name).await?.ok_or_else(|| no_actor(name))?.head.dead_letters;
        let summarize = |letter: DeadLetter| DeadLetterSummary {
            id: letter.id,
            failed_ms: letter.failed_ms,
            sender: letter.from.to_string(),
            receiver: letter.to.to_string(),
            reason: letter.reason,
            state_changed: letter.has_changed_state,
            can_retry: letter.message.is_some(),
        };
        Ok(DeadLetterList { letters: queue.entries.into_iter().map(summarize).collect(), evicted: queue.evicted })
    }

    pub(crate) async fn resolve_dead_letters(
        self: &Arc<Self>,
        name: &ObjectName,
        ids: Vec<u64>,
        action: DeadLetterAction,
        caller: &Caller,
    ) -> Result<u64> {
        let head = self.read_head(name).await?.ok_or_else(|| no_actor(name))?.head;
        let wanted = BTreeSet::from_iter(ids);
        let found = || head.dead_letters.entries.iter().filter(|letter| wanted.contains(&letter.id));
        if let Some(large) = found().find(|letter| action == DeadLetterAction::Retry && letter.message.is_none()) {
            let what = format!("the dead letter {} was too large to keep, so it cannot be retried", large.id);
            return Err(Error::invalid(what, "have its sender send it again, and drop this one"));
        }
        let ids: Vec<u64> = found().map(|letter| letter.id).collect();
        let count = ids.len() as u64;
        if count > 0 {
            let request = ActorRequest::new(name.clone(), &head.class, ActorWork::DeadLetters { ids, action });
            self.ask_named_actor(request, caller.clone()).await?;
        }
        Ok(count)
    }
}
