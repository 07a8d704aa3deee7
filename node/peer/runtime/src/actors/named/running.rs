//! Runs the user's code for a turn, and finds the call that is to blame if that fails.

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use shoal_actor::{ActorClass, ActorCode, Budget, Call, Head, Outcome, Progress, RUN_SLICE, State, Turn};
use shoal_types::{Error, ErrorClass, Fitness, Result};

use super::activation::Activation;
use super::turns::Interruption;
use super::{Refusal, TurnInput, TurnOutput};
use crate::capabilities::task_builds::name_peer_in;

/// A turn that takes longer lets another begin beside it.
const QUICK: Duration = Duration::from_secs(2);

/// How long a call of a Rust actor may take.
const RUST_TIMEOUT: Duration = Duration::from_secs(300);

/// How long code may take to start and read a state, whatever its timeout.
const LOADING_TIMEOUT: Duration = Duration::from_secs(300);

const PREPARING_RETRY_MS: u64 = 500;

/// Why the user's code has given no usable output.
struct CodeFailure {
    error: Error,
    is_overdue: bool,
}

impl From<Error> for CodeFailure {
    fn from(error: Error) -> Self {
        Self { error, is_overdue: false }
    }
}

impl Activation {
    /// Returns the class as this peer runs it: a Rust type may have a later version here.
    pub(super) async fn fit_class(&mut self, class: &ActorClass) -> Result<ActorClass, Interruption> {
        let program = match &class.code {
            ActorCode::Program(_) | ActorCode::Shipped(_) if self.fit_for.as_ref() == Some(class) => {
                return Ok(class.clone());
            }
            ActorCode::Program(program) => program,
            ActorCode::Shipped(code) => {
                self.fit_for = None;
                Box::pin(self.actors.check_shipped(self.name.bucket(), code)).await?;
                return Ok(self.fit_for.insert(class.clone()).clone());
            }
            ActorCode::Rust { version: stored } => {
                let runner = self.actors.runner.get().and_then(Option::as_ref);
                let version = runner.and_then(|runner| runner.version_of(&class.name)).filter(|own| own >= stored);
                self.fit_for = version.map(|version| ActorClass { code: ActorCode::Rust { version }, ..class.clone() });
                let what = format!("it lacks version {stored} of the class '{}'", class.name);
                let refuse = if runner.is_some() { Refusal::Unfit } else { Refusal::OtherKind };
                return Ok(self.fit_for.clone().ok_or(refuse(Error::invalid(what, "upgrade its program")))?);
            }
        };
        self.fit_for = None;
        let refusal = match self.actors.jobs.runner.fitness_here(program.needs.clone()).await {
            Fitness::Ready { processes: Some(0) } => Refusal::Unfit(crate::capabilities::fitness::held_by_actors()),
            Fitness::Ready { .. } => match self.actors.actor_code(self.name.bucket(), &program.file).await {
                Ok(_) => return Ok(self.fit_for.insert(class.clone()).clone()),
                Err(error) if error.class() == ErrorClass::User => Refusal::Rejected(error),
                Err(error) => Refusal::Failed(error),
            },
            Fitness::Unfit(error) => Refusal::Unfit(error),
            _ => Refusal::Busy(Error::Busy { peer: self.actors.me, retry_after_ms: PREPARING_RETRY_MS }),
        };
        Err(refusal.into())
    }

    /// Returns the state of a Rust actor as the code of `class` writes it.
    pub(super) async fn upgrade(&self, head: &Head, class: &ActorClass) -> Result<State, Refusal> {
        let reader = ActorClass { name: class.name.clone(), code: class.code.with_version_of(&head.class.code) };
        Ok(self.load(&reader, Some(head.stored_state())).await?.state)
    }

    /// Runs the calls together. If that fails, it runs the rest one by one, and one that fails again changes nothing.
    ///
    /// A lone call that is overdue is not run again. One whose process has died is, since that may be another's fault.
    pub(super) async fn run_code(
        &mut self,
        turn: &Turn,
        class: &ActorClass,
        mut state: Option<State>,
    ) -> Result<TurnOutput, Refusal> {
        if turn.calls().is_empty() {
            return self.load(class, state).await;
        }
        // The start of a process must not use up a short timeout.
        if timeout_of(class) < LOADING_TIMEOUT && !std::mem::replace(&mut self.has_started_code, true) {
            self.load(class, state.clone()).await?;
        }
        let mut budget = turn.budget();
        let mut progress = Progress::new(turn);
        let mut calls_max = usize::MAX;
        while let calls @ [_, ..] = progress.next_calls(calls_max) {
            match self.run_within(budget, class, state.clone(), calls).await? {
                Ok((output, rest)) => {
                    (state, budget) = (Some(output.state), rest);
                    progress.record(output.outcomes);
                }
                Err(CodeFailure { error, is_overdue }) => {
                    self.has_started_code = false;
                    if calls_max == 1 || is_overdue && calls.len() == 1 {
                        progress.record(vec![Outcome::failed(error)]);
                    }
                    calls_max = 1;
                    // The start of a new process is not the next call's time.
                    if !progress.next_calls(1).is_empty() {
                        self.load(class, state.clone()).await?;
                    }
                }
            }
        }
        Ok(TurnOutput { state: state.unwrap_or_default(), outcomes: progress.into_outcomes() })
    }

    /// Has the code read a state and write it again. If it cannot, no call is to blame.
    async fn load(&self, class: &ActorClass, state: Option<State>) -> Result<TurnOutput, Refusal> {
        self.run_once(class, state, &[], LOADING_TIMEOUT).await?.map_err(|failure| Refusal::Unfit(failure.error))
    }

    async fn run_within(
        &self,
        budget: Budget,
        class: &ActorClass,
        state: Option<State>,
        calls: &[Call],
    ) -> Result<Result<(TurnOutput, Budget), CodeFailure>, Refusal> {
        let timeout = timeout_of(class);
        // The last call of a run may begin at the end of its slice.
        let timeout = if calls.len() > 1 { timeout + RUN_SLICE } else { timeout };
        Ok(self.run_once(class, state, calls, timeout).await?.and_then(|output| {
            let rest = budget.after(&self.name, &output.state.bytes, &output.outcomes)?;
            Ok((output, rest))
        }))
    }

    /// The inner error is the code's own.
    async fn run_once(
        &self,
        class: &ActorClass,
        state: Option<State>,
        calls: &[Call],
        timeout: Duration,
    ) -> Result<Result<TurnOutput, CodeFailure>, Refusal> {
        let actors = &self.actors;
        let (quick, _running) = (actors.quick_turns.acquire().await, actors.running_turns.acquire().await);
        let (name, now_ms) = (self.name.clone(), actors.ports.clock.wall_ms());
        let input = TurnInput { name, class: class.clone(), state, now_ms, calls: calls.to_vec() };
        let peer = || format!("{} ({})", actors.info().name, actors.me.short());
        let run = pin!(async {
            match (&class.code, actors.runner.get().and_then(Option::as_ref)) {
                (ActorCode::Program(program), _) => actors.run_actor_program(program, input).await,
                (ActorCode::Shipped(code), _) => {
                    Box::pin(actors.run_shipped(code, input)).await.map_err(|error| name_peer_in(error, &peer()))
                }
                (ActorCode::Rust { .. }, Some(runner)) => {
                    runner.run(input).await.map_err(|error| name_peer_in(error, &peer()))
                }
                (ActorCode::Rust { .. }, None) => Err(actors.not_ready("it has no actors of its own")),
            }
        });
        let overdue = pin!(async {
            actors.ports.clock.sleep(QUICK.min(timeout)).await;
            drop(quick);
            actors.ports.clock.sleep(timeout.saturating_sub(QUICK)).await;
        });
        match select(run, overdue).await {
            Either::Left((Ok(output), _)) if !Progress::is_valid_run(calls, &output.outcomes) => {
                Ok(Err(Error::invalid("the code of the actor has not answered each call", "").into()))
            }
            Either::Left((Ok(mut output), _)) => {
                if let Some(Outcome { reply: Err(error), .. }) = output.outcomes.last_mut() {
                    *error = name_peer_in(error.clone(), &peer());
                }
                Ok(Ok(output))
            }
            Either::Left((Err(error), _)) if error.class() == ErrorClass::Retry => Err(Refusal::Busy(error)),
            Either::Left((Err(error), _)) => Ok(Err(error.into())),
            Either::Right(_) => {
                let what =
                    format!("a call of '{}' has not ended within {timeout:?}, and has changed nothing", self.name);
                let hint = "do less in one call; in Python, give named_actor a timeout with replace_code=True";
                Ok(Err(CodeFailure { error: Error::invalid(what, hint), is_overdue: true }))
            }
        }
    }
}

fn timeout_of(class: &ActorClass) -> Duration {
    match &class.code {
        ActorCode::Program(program) => Duration::from_millis(program.timeout_ms),
        ActorCode::Rust { .. } | ActorCode::Shipped(_) => RUST_TIMEOUT,
    }
}
