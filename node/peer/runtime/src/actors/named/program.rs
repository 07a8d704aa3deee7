//! Gives a turn to a process. The process keeps nothing of it, so it serves all actors of a bucket with its code.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use shoal_actor::{
    ActorClass, ActorProgram, AlarmChange, Effects, Input, JobRequest, JobSpec, Letter, Outcome, RUN_REPLY_BYTES,
    RUN_SLICE, Schedule, State, check_name,
};
use shoal_messages::{decode_parts, encode_parts, parts_length};
use shoal_ports::{AnswerEnd, Program};
use shoal_types::{Error, JobId, ProgramFile, ProgramLimits, Result};

use super::{NamedActors, TurnInput, TurnOutput};
use crate::actors::error_kind::error_kind;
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
    /// It also begins none after replies of so many bytes.
    reply_bytes: usize,
    /// The time for which the alarm among the calls was set.
    alarm_ms: Option<u64>,
    /// The positions of the calls that become dead letters if they fail.
    unattended: Vec<usize>,
    /// Each with its id and its kind.
    calls: Vec<(&'a str, &'static str)>,
}

/// The values are the state, and for each call its reply, those of its letters and those of its jobs.
#[derive(Deserialize)]
struct AnswerHead {
    calls: Vec<CallView>,
    /// Lists the classes that the state carries, for the client that updates them.
    #[serde(default)]
    layout: String,
}

#[derive(Deserialize)]
struct CallView {
    failure: Option<String>,
    /// The values of each are the arguments of a constructor, if it has any, and the message.
    letters: Vec<LetterView>,
    sets_alarm: bool,
    alarm_ms: Option<u64>,
    /// Code that a client of 0.5.0 has stored reports none of the following.
    #[serde(default)]
    is_unreadable: bool,
    has_changed_state: Option<bool>,
    schedule: Option<Schedule>,
    /// The values of each are its tag, and its function if it has one.
    #[serde(default)]
    jobs: Vec<JobView>,
    #[serde(default)]
    removes_actor: bool,
}

#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum JobView {
    Sql { text: String, params: Option<String> },
    Script { text: String },
    Function,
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
            let (io, input) =
                (Arc::new(WorkerIo::new(self.jobs.runner.clone())), stream::iter([Ok(request.clone())]).boxed());
            let answer = programs.ask(program.clone(), code.needs.clone(), is_fresh, io, input, answer_end());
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
    let mut head = TurnHead {
        name: turn.name.as_str(),
        class: &turn.class.name,
        has_state: turn.state.is_some(),
        now_ms: turn.now_ms,
        slice_ms: RUN_SLICE.as_millis(),
        reply_bytes: RUN_REPLY_BYTES,
        alarm_ms: None,
        unattended: Vec::new(),
        calls: Vec::new(),
    };
    let mut values = Vec::from_iter(turn.state.iter().map(|state| state.bytes.clone()));
    for (at, call) in turn.calls.iter().enumerate() {
        let (kind, value) = match &call.input {
            Input::Construct(arguments) => ("construct", arguments.clone()),
            Input::Message(message) => ("message", message.clone()),
            Input::Alarm { at_ms } => {
                head.alarm_ms = Some(*at_ms);
                ("alarm", Bytes::new())
            }
            Input::JobOutcome { tag, result } => ("outcome", encode_outcome(tag, result)?),
            Input::Function(function) => ("function", function.clone()),
        };
        head.calls.push((call.id.as_str(), kind));
        head.unattended.extend(call.is_unattended.then_some(at));
        values.push(value);
    }
    encode_parts(&head, values.iter().map(|value| &value[..]))
}

/// The error as JSON, followed by the tag and the frames of the answer.
fn encode_outcome(tag: &Bytes, result: &Result<Vec<Bytes>>) -> Result<Bytes> {
    let error = result.as_ref().err().map(|error| {
        let error = &error.clone().for_users();
        let code = error.code();
        serde_json::json!({ "kind": error_kind(error), "message": error.to_string(), "hint": error.hint(), "code": code })
    });
    encode_parts(&error, std::iter::once(tag).chain(result.iter().flatten()).map(|value| &value[..]))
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
    let (AnswerHead { calls, layout }, values) = decode_parts(answer)?;
    let mut values = values.into_iter();
    let mut next = || values.next().ok_or_else(|| Error::invalid("the answer of an actor's process lacks a value", ""));
    let (state, mut outcomes) = (State { bytes: next()?, layout: layout.into() }, Vec::new());
    for call in calls {
        let CallView { failure, letters, is_unreadable, has_changed_state, jobs, removes_actor, .. } = call;
        let alarm = match (call.schedule, call.alarm_ms) {
            _ if !call.sets_alarm => AlarmChange::Keep,
            (Some(schedule), _) => AlarmChange::Repeat(schedule),
            (None, Some(at_ms)) => AlarmChange::Set { at_ms },
            (None, None) => AlarmChange::Cancel,
        };
        let (reply, mut effects) = (Ok(next()?), Effects { alarm, removes_actor, ..Effects::default() });
        for LetterView { to, class, has_arguments } in letters {
            let (class, arguments) = (ActorClass { name: class, ..sender.clone() }, has_arguments.then(&mut next));
            effects.letters.push(Letter {
                to: check_name(&to)?,
                class,
                arguments: arguments.transpose()?,
                message: next()?,
            });
        }
        for job in jobs {
            let tag = next()?;
            let spec = match job {
                JobView::Sql { text, params } => JobSpec::Sql { text, params },
                JobView::Script { text } => JobSpec::Script(text),
                JobView::Function => JobSpec::Function(next()?),
            };
            effects.jobs.push(JobRequest { spec, tag });
        }
        outcomes.push(Outcome { reply, failure, effects, is_unreadable, has_changed_state });
    }
    Ok(TurnOutput { state, outcomes })
}
