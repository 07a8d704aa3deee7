//! Letters between actors: each is sent until it has arrived, and counts once.
//!
//! A receiver remembers the last number of each sender. It forgets a sender only once the sender's outbox has lost
//! those letters, and takes from an unknown sender only what is still in its outbox.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::try_join_all;
use shoal_actor::{Activity, Creation, Delivery, Head, SenderId, Turn};
use shoal_types::{Caller, Error, ObjectName, Result};

use super::activation::{Activation, Mail, RETRY_PAUSE, RETRY_PAUSE_MAX, Waiting};
use super::backoff::Backoff;
use super::{ActorRequest, ActorWork, Refusal, queue_is_full, unreadable};

/// The actors to which one sends at the same time.
const DELIVERIES_MAX: usize = 16;

/// What a receiver has done with the letters up to the number `last`.
pub(super) enum DeliveryEnd {
    /// `held_back` tells why it has not taken the next one.
    Taken {
        last: u64,
        held_back: Option<Error>,
    },
    Refused {
        last: u64,
        error: Error,
    },
}

/// Returns the request with the next letters of `from` for `to`, and the number of the last of them.
pub(super) fn next_delivery(head: &Head, from: &ObjectName, to: &ObjectName) -> Option<(ActorRequest, u64)> {
    let (delivery, first) = head.delivery(from, to)?;
    let last = delivery.messages.last()?.0;
    let creation = first.arguments.clone().map(|arguments| Creation { class: first.class.clone(), arguments });
    let request = ActorRequest::new(to.clone(), &first.class, ActorWork::Letters(delivery));
    Some((ActorRequest { creation, ..request }, last))
}

impl Activation {
    /// Starts the deliveries and the jobs in the outbox, unless the actor is paused.
    pub(super) async fn start_outgoing_work(&mut self) {
        self.is_stalled = false;
        if self.stored.as_ref().is_some_and(|stored| stored.head.has_outgoing_work()) && !self.check_pause().await {
            let has_letters = self.send_letters().await;
            self.is_stalled = !self.start_jobs().await && !has_letters;
        }
    }

    /// Returns whether the actor must do no background work now.
    pub(super) async fn check_pause(&mut self) -> bool {
        let is_held = self.actors.is_held(&self.name, Activity::BackgroundWork).await;
        if is_held.is_err() {
            self.retry_by(self.actors.ports.clock.now() + RETRY_PAUSE);
        }
        self.is_paused = is_held != Ok(false);
        self.is_paused
    }

    /// Returns false if there are no letters, or their key has ended.
    async fn send_letters(&mut self) -> bool {
        let Some(head) = self.stored.as_ref().map(|stored| &stored.head).filter(|head| !head.outbox.is_empty()) else {
            return false;
        };
        if matches!(self.ending_of(&head.owner).await, Ok(Some(_))) {
            return false;
        }
        self.held.retain(|_, held| head.outbox.binary_search_by_key(&held.subject, |queued| queued.number).is_ok());
        let now = self.actors.ports.clock.now();
        let mut receivers = BTreeSet::new();
        for to in head.outbox.iter().map(|queued| &queued.letter.to) {
            let is_due = !self.delivering.contains(to) && self.held.get(to).is_none_or(|held| held.until <= now);
            if is_due && self.delivering.len() + receivers.len() < DELIVERIES_MAX {
                receivers.insert(to);
            }
        }
        for (request, last) in receivers.into_iter().filter_map(|to| next_delivery(head, &self.name, to)) {
            let to = request.name.clone();
            let asked = (request, head.owner_of_letter(last).clone());
            let (actors, myself) = (self.actors.clone(), self.myself.clone());
            self.delivering.insert(to.clone());
            self.actors.spawn("actor letters", async move {
                let refusal = actors.route_letters(asked).await.err();
                // The sender stays awake for this.
                let _ = myself.unbounded_send(Mail::Delivered { to, last, refusal });
            });
        }
        // On a crowded peer the sender sleeps instead, and the waker has it try again.
        let next_try = self.held.values().map(|held| held.until).filter(|until| *until > now).min();
        if let Some(at) = next_try.filter(|_| !self.is_crowded()) {
            self.retry_by(at);
        }
        true
    }

    /// Takes the result of a delivery that has ended with the letter `last`.
    pub(super) fn end_delivery(&mut self, to: ObjectName, last: u64, refusal: Option<Refusal>) {
        let now = self.actors.ports.clock.now();
        self.delivering.remove(&to);
        let head = self.stored.as_ref().map(|stored| &stored.head);
        let first = head.and_then(|head| head.first_letter_for(&to)).unwrap_or_default();
        let has_no_room = head.is_some_and(|head| head.dead_letters.blocks(&self.name));
        let delivered = match refusal {
            None => DeliveryEnd::Taken { last, held_back: None },
            Some(Refusal::Rejected(_)) if has_no_room => self.hold_back(&to, first, queue_is_full(&self.name)),
            Some(Refusal::Rejected(error)) => DeliveryEnd::Refused { last, error },
            Some(Refusal::Unreadable(letter)) => self.hold_back(&to, letter.number, unreadable(&letter)),
            Some(Refusal::QueueFull(error)) => self.hold_back(&to, first, error),
            Some(refusal) => {
                tracing::debug!(?refusal, actor = %to, "letters for an actor must wait");
                return self.retry_by(now + RETRY_PAUSE);
            }
        };
        self.delivered.insert(to, delivered);
    }

    /// Postpones the letters for an actor from this number on.
    fn hold_back(&mut self, to: &ObjectName, number: u64, why: Error) -> DeliveryEnd {
        let (earlier, now) = (self.held.get(to).copied(), self.actors.ports.clock.now());
        self.held.insert(to.clone(), Backoff::after_failure(earlier, number, now, RETRY_PAUSE_MAX));
        let is_new = earlier.is_none_or(|earlier| earlier.subject != number);
        DeliveryEnd::Taken { last: number.saturating_sub(1), held_back: is_new.then_some(why) }
    }

    fn retry_by(&mut self, at: Duration) {
        self.retry_at = Some(self.retry_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// Adds the deliveries among some requests to a turn, and makes room for their senders.
    pub(super) async fn add_letters(&self, turn: &mut Turn, requests: &[Waiting]) -> Result<()> {
        let deliveries = requests.iter().filter_map(|waiting| match &waiting.request.work {
            ActorWork::Letters(delivery) => Some((delivery, &waiting.caller)),
            ActorWork::Calls(_)
            | ActorWork::ReplaceCode(_)
            | ActorWork::ResendLetters { .. }
            | ActorWork::DropLetters { .. }
            | ActorWork::DeadLetters { .. }
            | ActorWork::Adopt { .. } => None,
        });
        let deliveries: Vec<(&Delivery, &Caller)> = deliveries.collect();
        let surplus = turn.head().surplus_senders(2 * deliveries.len());
        let firsts = try_join_all(surplus.iter().map(|(sender, _)| self.first_letter_of(sender))).await?;
        // A backup may have read a sender before that dropped its letters.
        let may_forget = !surplus.is_empty() && self.actors.is_held(&self.name, Activity::Letters).await == Ok(false);
        for ((sender, last), first) in surplus.iter().zip(firsts) {
            if may_forget && first.is_none_or(|first| first > *last) {
                turn.forget_sender(sender);
            }
        }
        let is_known = Vec::from_iter(deliveries.iter().map(|(it, _)| turn.head().knows_sender(&it.sender)));
        let mut firsts = Vec::new();
        for ((delivery, _), is_known) in deliveries.iter().zip(is_known) {
            firsts
                .push(async move { if is_known { Ok(Some(0)) } else { self.first_letter_of(&delivery.sender).await } });
        }
        for ((delivery, caller), first) in deliveries.iter().zip(try_join_all(firsts).await?) {
            let mut delivery = Delivery::clone(delivery);
            delivery.messages.retain(|(number, _)| first.is_some_and(|first| first <= *number));
            turn.add_delivery(&delivery, caller);
        }
        Ok(())
    }

    /// The number of the oldest letter that a sender still has for this actor.
    pub(super) async fn first_letter_of(&self, (name, id): &SenderId) -> Result<Option<u64>> {
        let sender = self.actors.read_head(name).await?;
        Ok(sender.filter(|stored| stored.head.id == *id).and_then(|stored| stored.head.first_letter_for(&self.name)))
    }

    /// How the key of a caller has ended, if it has.
    pub(super) async fn ending_of(&self, caller: &Caller) -> Result<Option<String>> {
        match caller.key() {
            Some(key) => self.actors.jobs.keys.ending_of(key).await,
            None => Ok(None),
        }
    }
}
