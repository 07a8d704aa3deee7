//! A user's Rust types as named, durable actors.

mod client;
mod jobs;
mod runner;
mod shipping;
mod state_layout;

use std::time::Duration;

use bytes::Bytes;
use shoal_actor::{ActorClass, ActorCode, AlarmChange, Effects, Letter, Schedule, check_name};
use shoal_types::{Error, ObjectName, Result};

pub use self::client::{ActorClient, ActorRoute, NamedActor};
pub use self::jobs::JobOutcome;
pub(crate) use self::runner::{ActorBody, ActorTypes};
use crate::Value;
use crate::encoding::{CheckedEncoder, decode};

/// A value with a name in the mesh, which takes messages one at a time and outlives any peer.
///
/// It begins as its default. Each change is on several disks before its reply leaves, and each message counts once.
/// A method may be run again after a failure, from the same state, so only effects outside the actor can repeat. A
/// panic fails its call, which then changes nothing.
pub trait Actor: Value + Default {
    /// The name by which peers know the type.
    const CLASS: &'static str;

    /// Raise it when the fields change, and write [`Actor::upgrade`]. Peers with a lower one leave the actor alone.
    const VERSION: u32 = 1;

    type Message: Value;
    type Reply: Value;

    fn handle(&mut self, message: Self::Message, context: &mut ActorContext) -> Self::Reply;

    /// Is called once the time of [`ActorContext::set_alarm`] has come. After a panic or a timeout it is called again.
    fn alarm(&mut self, _context: &mut ActorContext) {}

    /// Is called exactly once for each job that the actor has started, as with [`ActorContext::start_task`].
    fn job_ended(&mut self, _outcome: JobOutcome, _context: &mut ActorContext) {}

    /// Makes this version of a state that an earlier one has stored.
    fn upgrade(stored: StoredState<'_>) -> Result<Self> {
        let what = format!("'{}' cannot read the state of its version {}", Self::CLASS, stored.version);
        Err(Error::invalid(what, "give it a function Actor::upgrade"))
    }
}

/// The state of an actor as an earlier version has stored it.
#[derive(Debug, Clone, Copy)]
pub struct StoredState<'a> {
    version: u32,
    bytes: &'a [u8],
}

/// What an actor knows of its call, and what it can do beside changing itself. All of that is stored with its state.
#[derive(Debug)]
pub struct ActorContext {
    name: ObjectName,
    call_id: String,
    now_ms: u64,
    alarm_ms: Option<u64>,
    effects: Effects,
    /// The first message or job that could not be encoded. It fails the call.
    failure: Option<Error>,
}

impl StoredState<'_> {
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Reads it as the type that the version had.
    pub fn read<T: Value>(&self) -> Result<T> {
        decode(self.bytes)
    }
}

impl ActorContext {
    /// The actor's own name.
    pub fn name(&self) -> &str {
        self.name.as_str()
    }

    /// The same whenever this call is run: another system can tell a repeat by it.
    pub fn call_id(&self) -> &str {
        &self.call_id
    }

    /// Sends a message to an actor of the same bucket. Messages to one actor arrive once each and in their order.
    /// There is no reply, so actors cannot block each other.
    pub fn send<A: Actor>(&mut self, name: &str, message: A::Message) {
        let letter =
            |to| Ok(Letter { to, class: class_of::<A>(), arguments: Some(Bytes::new()), message: bytes_of(&message)? });
        match check_name(name).and_then(letter) {
            Ok(letter) => self.effects.letters.push(letter),
            Err(error) => _ = self.failure.get_or_insert(error),
        }
    }

    /// Has [`Actor::alarm`] called after so long, whether or not the actor sleeps. It replaces an earlier alarm.
    pub fn set_alarm(&mut self, after: Duration) {
        let after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
        self.effects.alarm = AlarmChange::Set { at_ms: self.now_ms.saturating_add(after_ms) };
    }

    /// Has [`Actor::alarm`] called at this interval, of at least 100 ms. It replaces an earlier alarm.
    pub fn repeat_alarm(&mut self, every: Duration) {
        let ms = u64::try_from(every.as_millis()).unwrap_or(u64::MAX);
        self.effects.alarm = AlarmChange::Repeat(Schedule::Interval { ms });
    }

    /// Has [`Actor::alarm`] called at the times of a cron expression in a time zone, such as `"30 2 * * *"` in
    /// `"Europe/Oslo"`. It replaces an earlier alarm. An invalid expression fails the call.
    pub fn repeat_alarm_cron(&mut self, expression: &str, time_zone: &str) {
        self.effects.alarm = AlarmChange::Repeat(Schedule::Cron { pattern: expression.into(), zone: time_zone.into() });
    }

    /// Within [`Actor::alarm`], the time for which the alarm was set, in milliseconds since 1970.
    pub fn alarm_ms(&self) -> Option<u64> {
        self.alarm_ms
    }

    pub fn cancel_alarm(&mut self) {
        self.effects.alarm = AlarmChange::Cancel;
    }

    /// Removes the actor when this call ends. Its messages and jobs still leave, and a later call creates a new actor.
    pub fn remove(&mut self) {
        self.effects.removes_actor = true;
    }
}

fn class_of<A: Actor>() -> ActorClass {
    ActorClass { name: A::CLASS.into(), code: ActorCode::Rust { version: A::VERSION } }
}

fn bytes_of<T: Value>(value: &T) -> Result<Bytes> {
    let mut bytes = Vec::new();
    CheckedEncoder::default().encode(value, &mut bytes).map(|()| bytes.into())
}
