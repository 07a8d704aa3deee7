//! Discards the letters that wait because their receiver cannot read them.

use std::sync::Arc;
use std::time::Duration;

use shoal_types::{Caller, ObjectName, Result};

use super::outbox::next_delivery;
use super::{ActorRequest, ActorWork, NamedActors, Refusal, no_actor};

/// A request ends after this time if it has discarded anything, and its client asks again.
const REQUEST_TIME: Duration = Duration::from_secs(10);

impl NamedActors {
    /// Offers the letters of `from` to `to`, drops those that it cannot read now, and returns their number.
    ///
    /// A readable letter is never dropped, so a repeated request does no harm.
    pub(crate) async fn discard_unreadable(
        self: &Arc<Self>,
        from: &ObjectName,
        to: &ObjectName,
        caller: &Caller,
    ) -> Result<u64> {
        let mut head = self.read_head(from).await?.ok_or_else(|| no_actor(from))?.head;
        head.outbox.retain(|queued| queued.letter.to == *to);
        let until = self.ports.clock.now() + REQUEST_TIME;
        let mut discarded = 0;
        let mut last = 0;
        while (discarded == 0 || self.ports.clock.now() < until)
            && let Some((request, last_offered)) = next_delivery(&head, from, to)
        {
            match self.clone().route_letters((request, head.owner_of_letter(last_offered).clone())).await {
                Ok(_) => last = last_offered,
                // The sender may have offered an earlier letter in the same turn.
                Err(Refusal::Unreadable(letter)) if letter.number <= last => {}
                Err(Refusal::Unreadable(letter)) => {
                    discarded += 1;
                    last = letter.number;
                }
                Err(_) if discarded > 0 => break,
                Err(refusal) => return Err(refusal.into_error()),
            }
            head.outbox.drain(..head.outbox.partition_point(|queued| queued.number <= last));
        }
        if discarded > 0 {
            let work = ActorWork::DropLetters { to: to.clone(), last };
            self.ask_named_actor(ActorRequest::new(from.clone(), &head.class, work), caller.clone()).await?;
        }
        Ok(discarded)
    }
}
