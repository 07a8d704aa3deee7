//! An actor that has removed itself keeps its record until no call or letter can be repeated.

use futures::{StreamExt, TryStreamExt, stream};
use shoal_actor::Activity;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_types::Result;

use super::ActorWork;
use super::activation::{Activation, Waiting};

const SENDERS_READ_AT_ONCE: usize = 8;

impl Activation {
    /// Whether there is no actor of this name, although there may be the record of a removed one.
    pub(super) fn is_vacant(&self) -> bool {
        self.stored.as_ref().is_none_or(|stored| stored.head.is_removed())
    }

    /// Marks the requests that a removed actor still answers, because they run none of its code.
    pub(super) async fn mark_repeats(&mut self, requests: &mut [Waiting]) -> Result<()> {
        let removed = self.stored.as_ref().filter(|stored| stored.head.is_removed());
        let mut turn = removed.map(|stored| self.actors.begin_turn(&self.name, &stored.head));
        for Waiting { request, is_for_removed, .. } in requests {
            *is_for_removed = match (&mut turn, &request.work) {
                (None, _) | (_, ActorWork::ReplaceCode(_)) => false,
                (Some(_), ActorWork::Calls(batch)) if batch.messages.is_empty() => request.creation.is_none(),
                (Some(turn), ActorWork::Calls(batch)) => {
                    self.recall(turn, batch).await?;
                    turn.is_repeat(batch)
                }
                (Some(turn), ActorWork::Letters(delivery)) => turn.head().has_taken(delivery),
                (
                    Some(_),
                    ActorWork::ResendLetters { .. }
                    | ActorWork::DropLetters { .. }
                    | ActorWork::DeadLetters { .. }
                    | ActorWork::Adopt { .. },
                ) => true,
            };
        }
        Ok(())
    }

    /// Deletes the record of a removed actor, if it is no longer needed.
    pub(super) async fn delete_if_due(&mut self) -> Result<()> {
        let now_ms = self.actors.ports.clock.wall_ms();
        let Some(stored) = self.stored.as_ref().filter(|it| it.head.deletion_ms().is_some_and(|ms| ms <= now_ms))
        else {
            return Ok(());
        };
        let (senders, lasts): (Vec<_>, Vec<_>) = stored.head.senders().unzip();
        let reads: Vec<_> = senders.into_iter().map(|sender| self.first_letter_of(sender)).collect();
        let firsts: Vec<_> = stream::iter(reads).buffered(SENDERS_READ_AT_ONCE).try_collect().await?;
        let may_be_repeated = firsts.into_iter().zip(lasts).any(|(first, last)| first.is_some_and(|it| it <= last));
        if may_be_repeated || self.actors.is_held(&self.name, Activity::Letters).await? {
            return Ok(());
        }
        let (marker, unchanged) = (stored.head.marker, PutCondition::IfMatch(stored.etag.clone()));
        self.keep(None);
        self.actors.metadata.remove(&self.actors.head_name(&self.name)?, &unchanged.into(), true).await?;
        if let Some(marker) = marker {
            self.actors.remove_marker(&self.name, marker).await;
        }
        self.actors.collect_code_soon(self.name.bucket());
        Ok(())
    }
}
