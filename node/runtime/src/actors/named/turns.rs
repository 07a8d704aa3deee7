//! One turn of an awake actor: it runs the waiting calls, writes the head once, and only then replies.

use std::time::Duration;

use shoal_actor::{ActorClass, ActorCode, Creation, FinishedTurn, Head, Outcome, Turn, TurnRefusal};
use shoal_types::{Error, ErrorClass};

use super::activation::{Activation, Waiting};
use super::backoff::Backoff;
use super::{ActorAnswer, ActorRequest, ActorWork, HostAnswer, Refusal, TurnOutput, no_actor};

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
    /// Answers the requests. Those that an interruption leaves are still there.
    pub(super) async fn turn(&mut self, requests: &mut Vec<Waiting>) -> Result<(), Interruption> {
        // What is read after a request has come needs no second look.
        let is_fresh = self.stored.is_none() || requests.iter().any(|it| self.mismatch(&it.request).is_some());
        if is_fresh {
            self.keep(self.actors.read_head(&self.name).await?);
        }
        while self.stored.is_none()
            && let Some(at) = requests.iter().position(|waiting| waiting.request.creation.is_some())
        {
            if let Some(failure) = self.create(&requests[at]).await? {
                requests.remove(at).answer(failure);
            }
        }
        let mut at = 0;
        while let Some(Waiting { request, .. }) = requests.get(at) {
            let answer = match (self.mismatch(request), &request.work, request.creation.clone()) {
                (Some(error), ..) => Err(Refusal::Rejected(error)),
                (None, ActorWork::ReplaceCode, Some(creation)) => self.replace_code(creation.class).await?,
                (None, ..) => {
                    at += 1;
                    continue;
                }
            };
            requests.remove(at).answer(answer);
        }
        self.adopt_newer_code(requests).await?;
        self.run_calls(requests, is_fresh).await
    }

    fn mismatch(&self, request: &ActorRequest) -> Option<Error> {
        let Some(stored) = &self.stored else { return Some(no_actor(&self.name)) };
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
        let _pin = match Box::pin(self.actors.pin_code_of(&waiting.request)).await {
            Err(refusal @ Refusal::Unfit(_)) => return Ok(Some(Err(refusal))),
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
        let mut turn =
            Turn::new(&Head::new(self.actors.random(), class.clone(), waiting.caller.clone(), now_ms), now_ms);
        turn.construct(arguments);
        let TurnOutput { state, outcomes } = self.run_code(&turn, &class, None).await?;
        if let [Outcome { reply, failure: Some(failure), .. }] = &outcomes[..] {
            return Ok(Some(match waiting.request.work {
                ActorWork::Letters(_) => Err(Refusal::Rejected(Error::invalid(failure, ""))),
                _ => Ok(ActorAnswer { version: None, digest: None, replies: vec![reply.clone()] }),
            }));
        }
        self.commit(turn.finish(state, outcomes).next, true).await.map(|()| None)
    }

    /// New code counts only if it can read the state.
    async fn replace_code(&mut self, class: ActorClass) -> Result<HostAnswer, Interruption> {
        let class = match self.fit_class(&class).await {
            Err(Interruption::Refused(refusal @ (Refusal::Rejected(_) | Refusal::Unfit(_)))) => {
                return Ok(Err(refusal));
            }
            other => other?,
        };
        let Some(stored) = &self.stored else { return Err(Interruption::Overtaken) };
        let mut turn = Turn::new(&stored.head, self.actors.ports.clock.wall_ms());
        turn.replace_class(class.clone());
        match self.run_code(&turn, &class, Some(stored.head.state.clone())).await {
            Ok(TurnOutput { state, outcomes }) => self.commit(turn.finish(state, outcomes).next, false).await?,
            Err(refusal @ Refusal::Unfit(_)) => return Ok(Err(refusal)),
            Err(other) => return Err(other.into()),
        }
        Ok(Ok(self.answer(true, Vec::new())))
    }

    async fn run_calls(&mut self, requests: &mut Vec<Waiting>, is_fresh: bool) -> Result<(), Interruption> {
        let Some(stored_class) = self.stored.as_ref().map(|stored| stored.head.class.clone()) else {
            self.delivered.clear();
            return Ok(());
        };
        let class = self.fit_class(&stored_class).await?;
        let Some(head) = self.stored.as_ref().map(|stored| &stored.head) else { return Ok(()) };
        let now_ms = self.actors.ports.clock.wall_ms();
        let mut turn = Turn::new(head, now_ms);
        if let Some(alarm) = head.alarm.as_ref().filter(|alarm| self.time_until(alarm, now_ms).is_zero()) {
            turn.ring(self.ending_of(&alarm.owner).await?.as_deref());
        }
        self.delivered.iter().for_each(|(to, (last, refusal))| turn.delivered(to, *last, refusal.as_ref()));
        self.add_letters(&mut turn, requests).await?;
        for Waiting { request, caller, .. } in requests.iter() {
            match &request.work {
                ActorWork::Calls(batch) => turn.add_batch(batch, caller),
                ActorWork::DropLetters { to, last } => turn.delivered(to, *last, None),
                ActorWork::Letters(_) | ActorWork::ReplaceCode => {}
            }
        }
        let TurnOutput { state, outcomes } = if turn.calls().is_empty() {
            TurnOutput { state: head.state.clone(), outcomes: Vec::new() }
        } else {
            let state = if class == stored_class { head.state.clone() } else { self.upgrade(head, &class).await? };
            turn.replace_class(class.clone());
            self.run_code(&turn, &class, Some(state)).await?
        };
        let FinishedTurn { next, replies, unreadable, failed_alarm_ms } = turn.finish(state, outcomes);
        if let Some(at_ms) = failed_alarm_ms {
            let now = self.actors.ports.clock.now();
            self.failed_alarm = Some(Backoff::after_failure(self.failed_alarm, at_ms, now, ALARM_PAUSE_MAX));
        }
        self.commit(next, is_fresh).await?;
        self.delivered.clear();
        let mut replies = replies.into_iter();
        for waiting in requests.drain(..) {
            if let ActorWork::Letters(delivery) = &waiting.request.work
                && let Some(letter) = unreadable.get(&delivery.sender)
            {
                waiting.answer(Err(Refusal::Unreadable(letter.clone())));
                continue;
            }
            let replies = matches!(waiting.request.work, ActorWork::Calls(_)).then(|| replies.next()).flatten();
            let answer = match replies.transpose() {
                Ok(replies) => Ok(self.answer(waiting.request.creation.is_some(), replies.unwrap_or_default())),
                Err(refusal) => Err(self.explain(refusal)),
            };
            waiting.answer(answer);
        }
        Ok(())
    }

    /// Writes the next head. Without one, checks that the present one is still stored.
    pub(super) async fn commit(&mut self, next: Option<Head>, is_fresh: bool) -> Result<(), Interruption> {
        let Some(mut next) = next else {
            return match &self.stored {
                Some(stored) if !is_fresh && !self.actors.is_current(&self.name, stored).await? => {
                    Err(Interruption::Overtaken)
                }
                _ => Ok(()),
            };
        };
        let earlier = next.marker;
        if let Some(due_ms) = next.due_ms(true).filter(|due_ms| earlier.is_none_or(|it| it.due_ms > *due_ms)) {
            next.marker = Some(self.actors.write_marker(&self.name, &next.class, due_ms).await?);
        }
        self.write(next).await
    }

    /// Before it sleeps, an actor keeps a marker only for its alarm.
    pub(super) async fn settle_marker(&mut self) {
        let Some(mut next) = self.stored.as_ref().map(|stored| stored.head.clone()) else { return };
        let due_ms = next.due_ms(!self.is_paused);
        if next.marker.map(|marker| marker.due_ms) == due_ms {
            return;
        }
        next.version += 1;
        next.marker = match due_ms {
            Some(due_ms) => match self.actors.write_marker(&self.name, &next.class, due_ms).await {
                Ok(marker) => Some(marker),
                Err(_) => return,
            },
            None => None,
        };
        // The earlier marker is as safe, and wakes the actor again.
        if self.write(next).await.is_err() {
            self.keep(None);
        }
    }

    async fn write(&mut self, next: Head) -> Result<(), Interruption> {
        let earlier = self.stored.as_ref().and_then(|stored| stored.head.marker).filter(|it| next.marker != Some(*it));
        match self.actors.write_head(&self.name, self.stored.as_ref(), next).await {
            Ok(Some(stored)) => self.keep(Some(stored)),
            Ok(None) => return Err(Interruption::Overtaken),
            Err(error) if error.class() != ErrorClass::Retry && error.is_in_doubt() => {
                return Err(Interruption::InDoubt);
            }
            Err(error) => return Err(error.into()),
        }
        if let Some(earlier) = earlier {
            let (actors, name) = (self.actors.clone(), self.name.clone());
            self.actors.spawn("actor marker", async move { actors.remove_marker(&name, earlier).await });
        }
        Ok(())
    }

    fn answer(&self, tells_digest: bool, replies: shoal_actor::Replies) -> ActorAnswer {
        let head = self.stored.as_ref().map(|stored| &stored.head);
        let digest = match head.map(|head| &head.class.code) {
            Some(ActorCode::Program(program)) if tells_digest => Some(program.digest.clone()),
            Some(ActorCode::Shipped(code)) if tells_digest => Some(code.build.clone()),
            _ => None,
        };
        ActorAnswer { version: head.map(|head| head.version), digest, replies }
    }

    fn explain(&self, refusal: TurnRefusal) -> Refusal {
        let (name, full) =
            (&self.name, |what| Refusal::Busy(self.actors.not_ready(&format!("'{}' {what}", self.name))));
        match refusal {
            TurnRefusal::Forgotten => Refusal::Rejected(Error::unknown_outcome(
                format!(
                    "the call has taken so long that '{name}' has forgotten its caller, or that actor was made anew"
                ),
                "read the actor's state, and call again if need be",
            )),
            TurnRefusal::OutboxFull => full("has too many calls to send; see: shoal actor ls"),
            TurnRefusal::RepliesFull => full("keeps too many results for other callers"),
        }
    }
}
