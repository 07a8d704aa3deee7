//! What comes to an actor, and what its code gives back.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ObjectName, Result};

use crate::{ActorClass, JobRequest, Schedule};

/// A client that has one batch at a time under way to each actor.
pub type CallerId = [u8; 16];

/// An actor that sends letters. One that is removed and made again has another number.
pub type SenderId = (ObjectName, u64);

pub type Replies = Vec<Result<Bytes>>;

/// The serialized value of an actor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub bytes: Bytes,
    /// Describes the types that wrote a Rust state, or lists the classes that a Python state carries. It may be empty.
    pub layout: Bytes,
}

/// Calls of one client, which are made in their order, and all or none. An empty one asks for the actor's version.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub caller: CallerId,
    /// Greater than that of the caller's earlier batches.
    pub number: u64,
    /// A version of the actor from before the batch was first sent.
    pub since: u64,
    /// Whether another copy may have reached a host, or still may.
    pub is_resent: bool,
    pub messages: Vec<Bytes>,
}

/// The oldest letters in the outbox of one actor for another, by their numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    pub sender: SenderId,
    pub messages: Vec<(u64, Bytes)>,
}

/// A call from one actor to another, which has no reply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Letter {
    pub to: ObjectName,
    pub class: ActorClass,
    /// For the constructor, if the letter makes an actor that does not exist.
    pub arguments: Option<Bytes>,
    pub message: Bytes,
}

/// The first letter of a sender that the receiver's code cannot read. It stays in the outbox, with all later ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadableLetter {
    pub number: u64,
    pub reason: String,
}

/// One call as the user's code gets it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// The same whenever this call is run.
    pub id: String,
    pub input: Input,
    /// Whether it becomes a dead letter if it fails, because no client waits for it.
    pub is_unattended: bool,
}

/// Dead letters store it, so add variants only at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Input {
    Construct(Bytes),
    Message(Bytes),
    /// `at_ms` is the time for which it was set.
    Alarm {
        at_ms: u64,
    },
    /// The end of a job: the frames of its answer, or its error.
    JobOutcome {
        tag: Bytes,
        result: Result<Vec<Bytes>>,
    },
    /// A Python function that runs outside of any turn, and without a state.
    Function(Bytes),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlarmChange {
    #[default]
    Keep,
    Cancel,
    /// By the wall clock.
    Set {
        at_ms: u64,
    },
    Repeat(Schedule),
}

/// What a call does beside changing the state. Both are stored together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effects {
    pub letters: Vec<Letter>,
    pub alarm: AlarmChange,
    pub jobs: Vec<JobRequest>,
    pub removes_actor: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub reply: Result<Bytes>,
    /// Why the call has failed, also where the reply tells that in the code's own way.
    pub failure: Option<String>,
    pub effects: Effects,
    /// Whether the code could not read the message, so that the call never began.
    pub is_unreadable: bool,
    /// Whether a failed call has changed the state, if that is known.
    pub has_changed_state: Option<bool>,
}

impl<T: Into<Bytes>> From<T> for State {
    fn from(bytes: T) -> Self {
        Self { bytes: bytes.into(), layout: Bytes::new() }
    }
}

impl Input {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Construct(bytes) | Self::Message(bytes) | Self::Function(bytes) => bytes.len(),
            Self::Alarm { .. } => 0,
            Self::JobOutcome { tag, result } => tag.len() + result.iter().flatten().map(Bytes::len).sum::<usize>(),
        }
    }
}

impl Outcome {
    pub fn succeeded(reply: Bytes, effects: Effects) -> Self {
        Self { reply: Ok(reply), failure: None, effects, is_unreadable: false, has_changed_state: None }
    }

    /// Of a call that has changed nothing.
    pub fn failed(error: Error) -> Self {
        Self {
            failure: Some(error.to_string()),
            reply: Err(error),
            effects: Effects::default(),
            is_unreadable: false,
            has_changed_state: Some(false),
        }
    }

    pub fn unreadable(error: Error) -> Self {
        Self { is_unreadable: true, ..Self::failed(error) }
    }

    /// Whether a run of the code must not begin another call after this one.
    pub fn ends_run(&self) -> bool {
        self.is_unreadable || self.effects.removes_actor
    }

    pub fn reply_bytes(&self) -> usize {
        self.reply.as_ref().map_or(0, Bytes::len)
    }
}

impl Letter {
    pub(crate) fn bytes(&self) -> usize {
        let code = match &self.class.code {
            crate::ActorCode::Program(program) => program.command.len() + program.file.len() + program.digest.len(),
            crate::ActorCode::Shipped(code) => code.record.len() + code.build.len(),
            crate::ActorCode::Rust { .. } => 0,
        };
        self.to.as_str().len() + code + self.arguments.as_ref().map_or(0, Bytes::len) + self.message.len()
    }
}
