//! Lists, retries and drops the dead letters of an actor.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use shoal_actor::{DeadLetter, DeadLetterAction};
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_types::{Caller, Error, ObjectName, Result};

use super::records::read_marker;
use super::{ActorRequest, ActorWork, NamedActors, no_actor};

/// A health check reads at most so many actors with unsent letters, and so many of their receivers.
const SENDERS_CHECKED: u32 = 200;
const RECEIVERS_CHECKED: usize = 200;

/// The dead-letter queue of a named actor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DeadLetterList {
    /// The oldest comes first.
    pub letters: Vec<DeadLetterSummary>,
    /// The number of older ones that release 0.6.0 lost because the queue was full.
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
    /// False if release 0.6.0 did not keep the message because of its size.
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
            if head.dead_letters.is_full() {
                let senders = head.dead_letters.entries.iter().map(|letter| letter.from.clone()).collect();
                self.spawn("release letters", self.clone().release_senders(senders, name.clone(), caller.clone()));
            }
        }
        Ok(count)
    }

    /// Ends the backoff of senders whose letters have waited for room. Without that they try again soon by themselves.
    async fn release_senders(self: Arc<Self>, senders: BTreeSet<ObjectName>, to: ObjectName, caller: Caller) {
        for sender in senders {
            if let Ok(Some(stored)) = self.read_head(&sender).await
                && stored.head.first_letter_for(&to).is_some()
            {
                let request =
                    ActorRequest::new(sender, &stored.head.class, ActorWork::ResendLetters { to: to.clone() });
                if let Err(error) = self.ask_named_actor(request, caller.clone()).await {
                    tracing::debug!(%error, actor = %to, "a sender was not told of the room for its letters");
                }
            }
        }
    }

    /// Returns the actors whose full dead-letter queue holds up letters or jobs. It reads only actors with such work.
    pub(crate) async fn full_queues(&self) -> Result<BTreeSet<ObjectName>> {
        let (markers, _) = self.metadata.list_system(SystemRecord::ActorMarker.prefix(), None, SENDERS_CHECKED).await?;
        let senders = markers.iter().filter_map(read_marker).filter(|(marker, _)| marker.due_ms == 0);
        let mut open: Vec<_> = senders.map(|(_, request)| (request.name, true)).collect();
        let (mut seen, mut full) = (BTreeSet::new(), BTreeSet::new());
        while let Some((name, is_sender)) = open.pop() {
            let Some(stored) = self.read_head(&name).await? else { continue };
            let receivers = stored.head.outbox.iter().map(|queued| &queued.letter.to).filter(|_| is_sender);
            let receivers = receivers.filter(|to| seen.len() < RECEIVERS_CHECKED && seen.insert((*to).clone()));
            open.extend(receivers.map(|to| (to.clone(), false)));
            full.extend(stored.head.dead_letters.is_full().then_some(name));
        }
        Ok(full)
    }
}
