//! One turn of an awake actor: it runs the waiting calls, writes the head once, and only then replies.

use std::time::Duration;

use shoal_actor::{
    Activity, ActorClass, ActorCode, Creation, FinishedTurn, Head, Outcome, Turn, TurnRefusal, UnreadableLetter,
};
use shoal_types::Error;

use super::activation::{Activation, Waiting};
use super::backoff::Backoff;
use super::outbox::DeliveryEnd;
use super::{ActorAnswer, ActorWork, CodeOffer, HostAnswer, Refusal, TurnOutput, no_actor, queue_is_full};

/// The longest pause before a failed alarm is tried again. It is within the waker's horizon, so the actor stays awake.
const ALARM_PAUSE_MAX: Duration = Duration::from_secs(120);

/// Why a turn has left requests unanswered.
pub(super) enum Interruption {
    /// Another host has changed the head.
    Overtaken,
    /// The write may or may not have been made.
    InDoubt,
    Refused(Refusal),
}

impl From<Refusal> for Interruption {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Error> for Interruption {
    fn from(error: Error) -> Self {
        Self::Refused(if error.is_over_quota() { Refusal::Unfit(error) } else { Refusal::Failed(error) })
    }
}

impl Activation {
    /// Answers the requests. Those that it defers, or that an interruption leaves, are still there.
    pub(super) async fn turn(&mut self, requests: &mut Vec<Waiting>) -> Result<(), Interruption> {
        // What is read after a request has come needs no second look.
        let is_offer = |it: &Waiting| matches!(it.request.work, ActorWork::ReplaceCode(_));
        let is_fresh = self.is_vacant()
            || requests.iter().any(|it| self.mismatch(it).is_some() || self.is_blocked(it) || is_offer(it));
        if is_fresh {
            self.keep(self.actors.read_head(&self.name).await?);
        }
        self.mark_repeats(requests).await?;
        while self.is_vacant()
            && let Some(at) = requests.iter().position(|it| it.request.creation.is_some() && !it.is_for_removed)
        {
            if let Some(failure) = Box::pin(self.create(&requests[at])).await? {
                self.answer_early(requests.remove(at), failure);
            }
        }
        let mut at = 0;
        while let Some(waiting) = requests.get(at) {
            let answer = match (self.mismatch(waiting), &waiting.request.work) {
                (Some(error), _) => Err(Refusal::Rejected(error)),
                (None, ActorWork::ReplaceCode(offer)) => Box::pin(self.replace_code(waiting, *offer)).await?,
                (None, _) if self.is_blocked(waiting) => Err(Refusal::QueueFull(queue_is_full(&self.name))),
                (None, _) => {
                    at += 1;
                    continue;
                }
            };
            self.answer_early(requests.remove(at), answer);
        }
        self.adopt_newer_code(requests).await?;
        self.run_calls(requests, is_fresh).await
    }

    /// Answers a request that no turn takes. Letters that have already run are not rejected with the later ones: the
    /// sender drops them, and offers the others again.
    fn answer_early(&self, waiting: Waiting, answer: HostAnswer) {
        let answer = match (answer, &waiting.request.work, &self.stored) {
            (Err(Refusal::Rejected(error)), ActorWork::Letters(delivery), Some(stored)) => {
                match stored.head.first_after_taken(delivery) {
                    Some(number) => Err(Refusal::Unreadable(UnreadableLetter { number, reason: error.to_string() })),
                    None if stored.head.has_taken(delivery) => Ok(self.answer(None, Vec::new())),
                    None => Err(Refusal::Rejected(error)),
                }
            }
            (answer, ..) => answer,
        };
        waiting.answer(answer);
    }

    /// Whether a request has letters that must wait for room in the dead-letter queue.
    fn is_blocked(&self, waiting: &Waiting) -> bool {
        let (ActorWork::Letters(delivery), Some(stored)) = (&waiting.request.work, &self.stored) else { return false };
        stored.head.dead_letters.blocks(&delivery.sender.0) && !stored.head.has_taken(delivery)
    }

    fn mismatch(&self, Waiting { request, is_for_removed, .. }: &Waiting) -> Option<Error> {
        let Some(stored) = self.stored.as_ref().filter(|stored| !stored.head.is_removed()) else {
            return (!is_for_removed).then(|| no_actor(&self.name));
        };
        let (class, language) = (&stored.head.class, |is_rust| if is_rust { "Rust" } else { "Python" });
        let is_rust = class.code.is_rust();
        (class.name != request.class || is_rust != request.is_rust).then(|| {
            let (has, wanted) = (language(is_rust), language(request.is_rust));
            let what = format!("the actor '{}' is a {has} {}, not a {wanted} {}", self.name, class.name, request.class);
            Error::invalid(what, format!("choose another name, or remove it with: shoal actor rm {}", self.name))
        })
    }

    /// Returns the answer to the request if that has made no actor.
    async fn create(&mut self, waiting: &Waiting) -> Result<Option<HostAnswer>, Interruption> {
        let Some(Creation { class, arguments }) = waiting.request.creation.clone() else { return Ok(None) };
        if self.actors.is_held(&self.name, Activity::Creation).await == Ok(true) {
            let what = format!("'{}' cannot be created while a backup with actors is being restored", self.name);
            let hint = "wait for it; after an interruption run shoal restore with --resume, or: shoal actor resume";
            let refuse =
                if matches!(waiting.request.work, ActorWork::Letters(_)) { Refusal::Busy } else { Refusal::Rejected };
            return Ok(Some(Err(refuse(Error::invalid(what, hint)))));
        }
        let _pin = match Box::pin(self.actors.pin_code_of(&waiting.request)).await {
            Err(refusal @ (Refusal::Rejected(_) | Refusal::Unfit(_))) => return Ok(Some(Err(refusal))),
            pin => pin?,
        };
        let class = match self.fit_class(&class).await {
            Ok(class) => class,
            Err(Interruption::Refused(refusal @ (Refusal::Rejected(_) | Refusal::Unfit(_)))) => {
                return Ok(Some(Err(refusal)));
            }
            Err(other) => return Err(other),
        };
        let now_ms = self.actors.ports.clock.wall_ms();
        let new = Head::new(self.actors.random(), class.clone(), waiting.caller.clone(), now_ms);
        // The record of a removed actor goes on, with what it has yet to send and the calls that it remembers.
        let mut turn = self.actors.begin_turn(&self.name, self.stored.as_ref().map_or(&new, |removed| &removed.head));
        turn.replace_class(class.clone());
        turn.construct(arguments, &waiting.caller);
        let TurnOutput { state, outcomes } = self.run_code(&turn, &class, None).await?;
        if let [Outcome { reply, failure: Some(failure), .. }] = &outcomes[..] {
            return Ok(Some(match waiting.request.work {
                ActorWork::Letters(_) => Err(Refusal::Rejected(Error::task_failed(failure, ""))),
                _ => Ok(ActorAnswer { replies: vec![reply.clone()], ..ActorAnswer::default() }),
            }));
        }
        if outcomes.iter().any(|outcome| outcome.effects.removes_actor) {
            let error = Error::invalid("a constructor cannot remove its actor", "raise an exception instead");
            return Ok(Some(Err(Refusal::Rejected(error))));
        }
        self.commit(turn.finish(state, outcomes).next, true).await.map(|()| None)
    }

    /// New code counts only if it can read the state.
    async fn replace_code(
        &mut self,
        Waiting { request, .. }: &Waiting,
        offer: CodeOffer,
    ) -> Result<HostAnswer, Interruption> {
        let Some(Creation { class, .. }) = &request.creation else { return Ok(Ok(self.answer(None, Vec::new()))) };
        let edited_ms = self.actors.ports.clock.wall_ms().saturating_sub(offer.age_ms);
        let taken = if offer.is_forced { Some(class.clone()) } else { self.newer_program(class, edited_ms) };
        let Some(class) = &taken else { return Ok(Ok(self.answer(request.creation.as_ref(), Vec::new()))) };
        let _pin = match self.actors.pin_code_of(request).await {
            Err(refusal @ (Refusal::Rejected(_) | Refusal::Unfit(_))) => return Ok(Err(refusal)),
            pin => pin?,
        };
        let class = match self.fit_class(class).await {
            Err(Interruption::Refused(refusal @ (Refusal::Rejected(_) | Refusal::Unfit(_)))) => {
                return Ok(Err(refusal));
            }
            other => other?,
        };
        let Some(stored) = &self.stored else { return Err(Interruption::Overtaken) };
        let mut turn = self.actors.begin_turn(&self.name, &stored.head);
        turn.replace_edited_class(class.clone(), edited_ms);
        let state = stored.head.stored_state();
        match self.run_code(&turn, &class, Some(state)).await {
            Ok(TurnOutput { state, outcomes }) => self.commit(turn.finish(state, outcomes).next, false).await?,
            Err(refusal @ Refusal::Unfit(_)) => return Ok(Err(refusal)),
            Err(other) => return Err(other.into()),
        }
        self.actors.collect_code_soon(self.name.bucket());
        Ok(Ok(self.answer(request.creation.as_ref(), Vec::new())))
    }

    /// Returns the offered code with the actor's options, if it is newer than the actor's code.
    fn newer_program(&self, offered: &ActorClass, edited_ms: u64) -> Option<ActorClass> {
        let head = &self.stored.as_ref()?.head;
        let (ActorCode::Program(new), ActorCode::Program(old)) = (&offered.code, &head.class.code) else { return None };
        let code = ActorCode::Program(Box::new(new.with_options_of(old)));
        head.code_history.admits(old, new, edited_ms).then(|| ActorClass { name: offered.name.clone(), code })
    }

    async fn run_calls(&mut self, requests: &mut Vec<Waiting>, is_fresh: bool) -> Result<(), Interruption> {
        let Some(stored_class) = self.stored.as_ref().map(|stored| stored.head.class.clone()) else {
            self.delivered.clear();
            self.ended_jobs.clear();
            return Ok(());
        };
        let class = self.fit_class(&stored_class).await?;
        let Some(stored) = &self.stored else { return Ok(()) };
        let mut turn = self.actors.begin_turn(&self.name, &stored.head);
        self.fill_turn(&mut turn, requests).await?;
        let Some(head) = self.stored.as_ref().map(|stored| &stored.head) else { return Ok(()) };
        let TurnOutput { state, outcomes } = if turn.calls().is_empty() {
            TurnOutput { state: head.stored_state(), outcomes: Vec::new() }
        } else {
            let state = if class == stored_class { head.stored_state() } else { self.upgrade(head, &class).await? };
            turn.replace_class(class.clone());
            self.run_code(&turn, &class, Some(state)).await?
        };
        let mut finished = turn.finish(state, outcomes);
        if let Some(at_ms) = finished.failed_alarm_ms {
            let now = self.actors.ports.clock.now();
            self.failed_alarm = Some(Backoff::after_failure(self.failed_alarm, at_ms, now, ALARM_PAUSE_MAX));
        }
        self.commit(finished.next.take(), is_fresh).await?;
        self.delivered.clear();
        self.ended_jobs.clear();
        self.answer_requests(requests, finished);
        Ok(())
    }

    /// Adds all that is due to a turn. The calls of clients come last, because only those are deferred for their size.
    async fn fill_turn(&mut self, turn: &mut Turn, requests: &[Waiting]) -> Result<(), Error> {
        for Waiting { request, caller, .. } in requests {
            match &request.work {
                ActorWork::Adopt { from } => turn.adopt(from, caller),
                ActorWork::DropLetters { to, last } => turn.delivered(to, *last, None),
                ActorWork::ResendLetters { to } => _ = self.held.remove(to),
                ActorWork::Calls(_)
                | ActorWork::Letters(_)
                | ActorWork::DeadLetters { .. }
                | ActorWork::ReplaceCode(_) => {}
            }
        }
        let now_ms = self.actors.ports.clock.wall_ms();
        let due = turn.head().alarm.clone().filter(|alarm| self.time_until(alarm, now_ms).is_zero());
        self.is_paused = false;
        if let Some(alarm) = due
            && !self.check_pause().await
        {
            turn.ring(self.ending_of(&alarm.owner).await?.as_deref());
        }
        for (to, end) in &self.delivered {
            match end {
                DeliveryEnd::Taken { last, held_back } => turn.delivered(to, *last, held_back.as_ref()),
                DeliveryEnd::Refused { last, error } => turn.refused(to, *last, error),
            }
        }
        self.ended_jobs.iter().for_each(|(number, (attempt, end))| turn.end_job(*number, *attempt, end));
        for Waiting { request, caller, .. } in requests {
            if let ActorWork::DeadLetters { ids, action } = &request.work {
                turn.resolve_dead_letters(ids, *action, caller);
            }
        }
        self.add_letters(turn, requests).await?;
        for Waiting { request, caller, .. } in requests {
            if let ActorWork::Calls(batch) = &request.work {
                self.recall(turn, batch).await?;
                turn.add_batch(batch, caller);
            }
        }
        Ok(())
    }

    /// Leaves only the deferred requests.
    fn answer_requests(&self, requests: &mut Vec<Waiting>, finished: FinishedTurn) {
        let mut replies = finished.replies.into_iter();
        for waiting in std::mem::take(requests) {
            let answer = match &waiting.request.work {
                ActorWork::Letters(delivery) if finished.deferred.contains(&delivery.sender) => None,
                ActorWork::Letters(delivery) if let Some(letter) = finished.unreadable.get(&delivery.sender) => {
                    Some(Err(Refusal::Unreadable(letter.clone())))
                }
                ActorWork::Calls(_) => match replies.next().unwrap_or(Ok(Vec::new())) {
                    Ok(replies) => Some(Ok(replies)),
                    Err(refusal) => self.explain(refusal).map(Err),
                },
                _ => Some(Ok(Vec::new())),
            };
            match answer.map(|answer| answer.map(|replies| self.answer(waiting.request.creation.as_ref(), replies))) {
                Some(answer) => waiting.answer(answer),
                None => requests.push(waiting),
            }
        }
    }

    /// A request with a creation is also told how the actor's code compares with that.
    fn answer(&self, creation: Option<&Creation>, replies: shoal_actor::Replies) -> ActorAnswer {
        let head = self.stored.as_ref().map(|stored| &stored.head);
        let mut answer = ActorAnswer { version: head.map(|head| head.version), replies, ..ActorAnswer::default() };
        let Some((head, creation)) = head.zip(creation) else { return answer };
        match (&head.class.code, &creation.class.code) {
            (ActorCode::Program(program), ActorCode::Program(offered)) => {
                answer.digest = Some(program.digest.clone());
                answer.state_layout = head.stored_state().layout;
                answer.has_other_options = offered.with_options_of(program) != **offered;
            }
            (ActorCode::Shipped(code), _) => answer.digest = Some(code.build.clone()),
            _ => {}
        }
        answer
    }

    /// Returns `None` for a batch that stays with this host.
    fn explain(&self, refusal: TurnRefusal) -> Option<Refusal> {
        let (name, full) =
            (&self.name, |what| Refusal::Busy(self.actors.not_ready(&format!("'{}' {what}", self.name))));
        Some(match refusal {
            TurnRefusal::Deferred => return None,
            TurnRefusal::Forgotten => Refusal::Rejected(Error::unknown_outcome(
                format!(
                    "the call has taken so long that '{name}' has forgotten its caller, or that actor was made anew"
                ),
                "read the actor's state, and call again if need be",
            )),
            TurnRefusal::OutboxFull => full("has too many calls to send; see: shoal actor ls"),
            TurnRefusal::RepliesFull => full("keeps too many results for other callers"),
        })
    }
}
