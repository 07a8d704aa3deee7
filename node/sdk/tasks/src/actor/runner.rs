//! Runs the turns of a program's own actors, each on a thread.

use std::sync::Arc;

use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{BoxFuture, FutureExt};
use shoal_actor::{ActorClass, ActorCode, Call, Effects, Input, Outcome, RUN_REPLY_BYTES, RUN_SLICE, State};
use shoal_ports::Clock;
use shoal_runtime::{ActorRunner, TurnInput, TurnOutput};
use shoal_types::{Error, Result};

use super::state_layout::{check_layout, layout_of};
use super::{Actor, ActorContext, JobOutcome, StoredState, bytes_of};
use crate::TaskThreads;
use crate::encoding::{decode, encode, read_back};
use crate::panics::{Unwind, catch_unwind};

/// Tells whether a run may begin another call.
type HasTime<'a> = dyn Fn() -> bool + 'a;

/// The code of one type of actors.
#[derive(Clone, Copy)]
pub(crate) struct ActorBody {
    pub(crate) class: &'static str,
    pub(crate) version: u32,
    run: fn(TurnInput, &HasTime<'_>) -> Result<TurnOutput>,
}

pub(crate) struct ActorTypes {
    pub(crate) bodies: Vec<ActorBody>,
    pub(crate) threads: Arc<dyn TaskThreads>,
    pub(crate) clock: Arc<dyn Clock>,
}

impl ActorBody {
    pub(crate) fn of<A: Actor>() -> Self {
        Self { class: A::CLASS, version: A::VERSION, run: run_turn::<A> }
    }

    pub(super) fn runs(&self, class: &ActorClass) -> bool {
        self.class == class.name && Some(self.version) == class.code.rust_version()
    }
}

impl ActorRunner for ActorTypes {
    fn version_of(&self, class: &str) -> Option<u32> {
        self.bodies.iter().find(|body| body.class == class).map(|body| body.version)
    }

    fn run(&self, turn: TurnInput) -> BoxFuture<'static, Result<TurnOutput>> {
        let (body, name) = (self.bodies.iter().find(|body| body.class == turn.class.name).copied(), turn.name.clone());
        let shipped = turn.class.code.shipped().map(|_| (turn.class.code.clone(), self.bodies.clone()));
        let (done, outcome) = oneshot::channel();
        let clock = self.clock.clone();
        let run = move || {
            let until = clock.now() + RUN_SLICE;
            let body = body.ok_or_else(|| Error::bug("a turn of an unknown class"))?;
            (body.run)(turn, &|| clock.now() < until)
        };
        let panicked = move |cause| match cause {
            Unwind::Mesh(error) => error,
            Unwind::Panic(text) => {
                Error::task_failed(format!("the actor '{name}' panicked, and is unchanged: {text}"), "")
            }
        };
        // A turn that was given up has no receiver.
        let started = self.threads.start(Box::new(move || drop(done.send(catch_unwind(run).map_err(panicked)))));
        async move {
            started.await?;
            let mut output = outcome.await.map_err(|_| Error::Cancelled)???;
            if let Some((code, bodies)) = shipped {
                attach_code(&mut output, &code, &bodies);
            }
            Ok(output)
        }
        .boxed()
    }
}

/// Offers the sender's shipped code to the receivers whose types it has. Other receivers belong to other programs.
fn attach_code(output: &mut TurnOutput, code: &ActorCode, bodies: &[ActorBody]) {
    for letter in output.outcomes.iter_mut().flat_map(|outcome| &mut outcome.effects.letters) {
        if bodies.iter().any(|body| body.runs(&letter.class)) {
            letter.class.code = code.with_version_of(&letter.class.code);
        }
    }
}

/// Runs the first calls of a turn: at least one, and none after one that [ends the run](Outcome::ends_run).
pub(super) fn run_turn<A: Actor>(turn: TurnInput, has_time: &HasTime<'_>) -> Result<TurnOutput> {
    let TurnInput { name, class, state, now_ms, calls } = turn;
    let mut actor = match (&state, class.code.rust_version()) {
        (None, _) => A::default(),
        (Some(State { bytes, .. }), Some(version)) if version < A::VERSION => {
            A::upgrade(StoredState { version, bytes })?
        }
        (Some(State { bytes, layout }), _) => check_layout(decode(bytes)?, layout)?,
    };
    let mut outcomes = Vec::<Outcome>::new();
    let mut reply_bytes = 0;
    for Call { id: call_id, input, .. } in calls {
        if outcomes.last().is_some_and(|last| last.ends_run() || reply_bytes >= RUN_REPLY_BYTES || !has_time()) {
            break;
        }
        let effects = Effects::default();
        let mut context = ActorContext { name: name.clone(), call_id, now_ms, alarm_ms: None, effects, failure: None };
        let reply = match input {
            Input::Construct(_) => Bytes::new(),
            Input::Message(message) => match decode(&message) {
                Ok(message) => bytes_of(&actor.handle(message, &mut context))?,
                Err(error) => {
                    outcomes.push(Outcome::unreadable(error));
                    break;
                }
            },
            Input::Alarm { at_ms } => {
                context.alarm_ms = Some(at_ms);
                actor.alarm(&mut context);
                Bytes::new()
            }
            Input::JobOutcome { tag, result } => {
                actor.job_ended(JobOutcome::new(&tag, result), &mut context);
                Bytes::new()
            }
            Input::Function(_) => return Err(Error::bug("a Rust actor was given a Python function")),
        };
        context.failure.map_or(Ok(()), Err)?;
        reply_bytes += reply.len();
        outcomes.push(Outcome::succeeded(reply, context.effects));
    }
    // A state that does not read back as it is must not be stored.
    let mut bytes = Vec::new();
    encode(&actor, &mut bytes)?;
    let layout = layout_of(&read_back::<A>(&bytes)?)?;
    Ok(TurnOutput { state: State { bytes: bytes.into(), layout }, outcomes })
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::actor::class_of;

    #[derive(Default, Serialize, Deserialize)]
    struct Flags(Vec<bool>);

    impl Actor for Flags {
        const CLASS: &'static str = "Flags";
        type Message = bool;
        type Reply = ();

        fn handle(&mut self, flag: bool, _: &mut ActorContext) {
            self.0.push(flag);
        }
    }

    /// Returns for each outcome whether its message was unreadable.
    fn run(messages: &[u8], has_time: bool) -> Vec<bool> {
        let call =
            |byte: &u8| Call { id: String::new(), input: Input::Message(vec![*byte].into()), is_unattended: false };
        let calls = messages.iter().map(call).collect();
        let turn =
            TurnInput { name: "b/a".parse().unwrap(), class: class_of::<Flags>(), state: None, now_ms: 0, calls };
        run_turn::<Flags>(turn, &|| has_time).unwrap().outcomes.iter().map(|outcome| outcome.is_unreadable).collect()
    }

    #[test]
    fn a_run_ends_at_an_unreadable_message_or_after_one_call_without_time() {
        assert_eq!(run(&[0, 1, 0], true), [false; 3]);
        assert_eq!(run(&[0, 7, 0], true), [false, true]);
        assert_eq!(run(&[0, 1, 0], false), [false]);
    }
}
