//! Gives a turn to a process. The process keeps nothing of it, so it serves all actors of a bucket with its code.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_actor::{ActorClass, ActorProgram, AlarmChange, Effects, Input, Letter, Outcome, RUN_SLICE, check_name};
use shoal_messages::{decode_parts, encode_parts, parts_length};
use shoal_ports::{AnswerEnd, Program};
use shoal_types::{Error, JobId, ProgramFile, ProgramLimits, Result};

use super::{NamedActors, TurnInput, TurnOutput};
use crate::jobs::worker::io::WorkerIo;

/// The name of the stored code in the folder of the process.
const CODE_FILE: &str = "actor-code";

/// More than a state, replies and letters may have together.
const ANSWER_BYTES_MAX: u64 = 96 << 20;

/// The values are the state, if it has one, and that of each call.
#[derive(Serialize)]
struct TurnHead<'a> {
    name: &'a str,
    class: &'a str,
    has_state: bool,
    now_ms: u64,
    /// The process begins no further call after this time, or after an unreadable message.
    slice_ms: u128,
    /// Each with its id and its kind.
    calls: Vec<(&'a str, &'static str)>,
}

/// The values are the state, and for each call its reply and those of its letters.
#[derive(Deserialize)]
struct AnswerHead {
    calls: Vec<CallView>,
}

#[derive(Deserialize)]
struct CallView {
    failure: Option<String>,
    /// The values of each are the arguments of a constructor, if it has any, and the message.
    letters: Vec<LetterView>,
    sets_alarm: bool,
    alarm_ms: Option<u64>,
    /// Code that a client of 0.5.0 has stored does not report it.
    #[serde(default)]
    is_unreadable: bool,
}

#[derive(Deserialize)]
struct LetterView {
    to: String,
    class: String,
    has_arguments: bool,
}

impl NamedActors {
    pub(super) async fn run_actor_program(
        self: &Arc<Self>,
        code: &ActorProgram,
        turn: TurnInput,
    ) -> Result<TurnOutput> {
        let programs = self.ports.compute.programs().ok_or_else(|| self.not_ready("it runs no programs"))?;
        let bucket = turn.name.bucket();
        let content = self.actor_code(bucket, &code.file).await?;
        let mut job = [0; 10];
        blake3::Hasher::new().update(bucket.as_bytes()).update(code.file.as_bytes()).finalize_xof().fill(&mut job);
        let program = Program {
            job: JobId::from_bytes(job),
            // Keys of one bucket must not reach the states of another in a process's memory.
            command: format!("{} # {bucket}", code.command),
            files: vec![ProgramFile { path: CODE_FILE.into(), is_executable: false, is_replaceable: false, content }],
            limits: ProgramLimits {
                seconds: u64::MAX,
                memory_bytes: code.memory_bytes_max,
                output_bytes: ANSWER_BYTES_MAX,
            },
            environment: Vec::new(),
            role: "named actor".into(),
            reads: turn.name.to_string(),
        };
        let request = encode_turn(&turn)?;
        let ask = |is_fresh| {
            let (io, input) = (Arc::new(WorkerIo::new(self.jobs.clone())), stream::iter([Ok(request.clone())]).boxed());
            let answer = programs.ask_with(program.clone(), code.needs.clone(), is_fresh, io, input, answer_end());
            answer.try_collect::<BytesMut>()
        };
        let answer = match ask(false).await {
            Err(Error::NotReady { .. }) => ask(true).await?,
            answer => answer?,
        };
        decode_answer(answer.freeze(), &turn.class)
    }
}

fn encode_turn(turn: &TurnInput) -> Result<Bytes> {
    let (mut calls, mut values) = (Vec::new(), Vec::from_iter(turn.state.as_deref()));
    for call in &turn.calls {
        let (kind, value) = match &call.input {
            Input::Construct(arguments) => ("construct", &arguments[..]),
            Input::Message(message) => ("message", &message[..]),
            Input::Alarm => ("alarm", &[][..]),
        };
        calls.push((call.id.as_str(), kind));
        values.push(value);
    }
    let (name, class) = (turn.name.as_str(), &turn.class.name);
    let slice_ms = RUN_SLICE.as_millis();
    encode_parts(
        &TurnHead { name, class, has_state: turn.state.is_some(), now_ms: turn.now_ms, slice_ms, calls },
        values,
    )
}

fn answer_end() -> AnswerEnd {
    let (mut start, mut bytes) = (Vec::new(), 0);
    Box::new(move |piece| {
        start.extend(piece.iter().take(8usize.saturating_sub(start.len())));
        bytes += piece.len();
        Ok(parts_length(&start).is_some_and(|length| bytes >= length))
    })
}

/// An actor that a letter makes gets the code of its sender.
fn decode_answer(answer: Bytes, sender: &ActorClass) -> Result<TurnOutput> {
    let (AnswerHead { calls }, values) = decode_parts(answer)?;
    let mut values = values.into_iter();
    let mut next = || values.next().ok_or_else(|| Error::invalid("the answer of an actor's process lacks a value", ""));
    let (state, mut outcomes) = (next()?, Vec::new());
    for CallView { failure, letters, sets_alarm, alarm_ms, is_unreadable } in calls {
        let alarm = match alarm_ms {
            _ if !sets_alarm => AlarmChange::Keep,
            Some(at_ms) => AlarmChange::Set { at_ms },
            None => AlarmChange::Cancel,
        };
        let (reply, mut effects) = (Ok(next()?), Effects { letters: Vec::new(), alarm });
        for LetterView { to, class, has_arguments } in letters {
            let (class, arguments) = (ActorClass { name: class, ..sender.clone() }, has_arguments.then(&mut next));
            effects.letters.push(Letter {
                to: check_name(&to)?,
                class,
                arguments: arguments.transpose()?,
                message: next()?,
            });
        }
        outcomes.push(Outcome { reply, failure, effects, is_unreadable });
    }
    Ok(TurnOutput { state, outcomes })
}
