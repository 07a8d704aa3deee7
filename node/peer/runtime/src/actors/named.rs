//! Hosts named, durable actors, and finds the host of each. See `docs/design/actors.md`.
//!
//! ```text
//!   caller ─▶ any peer ─▶ first fit peer in rank ─▶ activation ─▶ turn: the user's code
//!              (routing)                               │  ▲        then one compare-and-set, then the replies
//!                                              letters ▼  └─ waker, by markers
//! ```

mod activation;
mod adoption;
mod backoff;
mod code_collection;
mod code_records;
mod commit;
mod dead_letters;
mod discarding;
mod holds;
mod jobs;
mod listing;
mod outbox;
mod program;
mod records;
mod removal;
mod reply_archives;
mod routing;
mod running;
mod shipped;
mod turns;
mod waker;

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc::UnboundedSender;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use shoal_actor::{
    ActorClass, Batch, Call, Creation, DeadLetterAction, Delivery, Head, Outcome, Replies, ShippedCode, ShippedFiles,
    State, Turn, UnreadableLetter,
};
use shoal_cluster::common::node::Node;
use shoal_messages::Capability;
use shoal_objects::gc::Gc;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_ports::BoxFuture;
use shoal_types::{Caller, Error, KeyName, Manifest, ObjectName, PeerId, Result};
use tokio::sync::Semaphore;

pub use self::dead_letters::{DeadLetterList, DeadLetterSummary};
pub use self::holds::HoldReport;
pub use self::listing::{NamedActorPage, NamedActorSummary};
pub use self::shipped::ShippedActorRunner;
use crate::jobs::Jobs;

/// The bytes of all requests that wait at one peer.
const WAITING_BYTES_MAX: usize = 128 << 20;

/// The most turns that run the user's code at once, slow ones too.
const RUNNING_TURNS_MAX: usize = 32;

/// Runs the turns of actors whose code is part of this program.
pub trait ActorRunner: Send + Sync {
    /// The version that this program has of a class.
    fn version_of(&self, class: &str) -> Option<u32>;

    /// A failure leaves the actor as it was.
    fn run(&self, turn: TurnInput) -> BoxFuture<'static, Result<TurnOutput>>;
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TurnInput {
    pub name: ObjectName,
    pub class: ActorClass,
    /// `None` before the constructor.
    pub state: Option<State>,
    pub now_ms: u64,
    pub calls: Vec<Call>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TurnOutput {
    pub state: State,
    pub outcomes: Vec<Outcome>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ActorRequest {
    pub name: ObjectName,
    /// The name of the class that the actor must have, and whether that is a Rust type.
    pub class: String,
    pub is_rust: bool,
    pub creation: Option<Creation>,
    pub work: ActorWork,
    /// The executables of the creation's class, if a program ships it. Those of a letter are already stored.
    pub files: Option<Arc<ShippedFiles>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ActorWork {
    Calls(Batch),
    Letters(Delivery),
    /// The actor gets the class of the creation, and keeps its state.
    ReplaceCode(CodeOffer),
    /// The actor sends its letters for `to` at once, because that has room for them again.
    ResendLetters {
        to: ObjectName,
    },
    /// The actor drops its letters for `to` up to the number `last`.
    DropLetters {
        to: ObjectName,
        last: u64,
    },
    /// The actor retries or drops these dead letters.
    DeadLetters {
        ids: Vec<u64>,
        action: DeadLetterAction,
    },
    /// The actor's work passes from the keys called `from` to the caller.
    Adopt {
        from: KeyName,
    },
}

/// How a program offers its code to a Python actor.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct CodeOffer {
    /// Whether code and options are replaced in any case. Otherwise only newer code is taken, and the options stay.
    pub is_forced: bool,
    /// The time since its source files were last changed. An age does not depend on the client's clock.
    pub age_ms: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ActorAnswer {
    /// `None` if its constructor has failed. The one reply is then the constructor's.
    pub version: Option<u64>,
    /// That of its program or its shipped build, if the request has a creation.
    pub digest: Option<String>,
    /// If the creation is a program: the state's [layout](State::layout), and whether the actor has other options.
    pub state_layout: Bytes,
    pub has_other_options: bool,
    pub replies: Replies,
}

/// Why a host does not answer a request.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Refusal {
    /// No host ever would.
    Rejected(Error),
    /// It cannot run the actor's code, and has changed nothing.
    Unfit(Error),
    /// The actor is shipped and this host has only its own types, or the reverse. It has changed nothing.
    OtherKind(Error),
    /// It has no room now, and has changed nothing.
    Busy(Error),
    /// It has failed, perhaps after the write.
    Failed(Error),
    /// It has taken the letters before this one, which its code cannot read.
    Unreadable(UnreadableLetter),
    /// It has taken no letter, because its dead-letter queue is full.
    QueueFull(Error),
}

type HostAnswer = Result<ActorAnswer, Refusal>;

/// The named actors that are awake on this peer, and what it knows of other hosts.
pub(crate) struct NamedActors {
    metadata: Arc<Metadata>,
    gc: Arc<Gc>,
    objects: Arc<Objects>,
    jobs: Arc<Jobs>,
    /// Set once the peer's host has started: with the program's own actors, if it has any.
    runner: OnceLock<Option<Arc<dyn ActorRunner>>>,
    shipped_runner: OnceLock<Arc<dyn ShippedActorRunner>>,
    code_records: code_records::CodeRecords,
    code_collections: code_collection::CodeCollections,
    holds: holds::KnownHolds,
    awake: Mutex<BTreeMap<ObjectName, UnboundedSender<activation::Mail>>>,
    waiting_bytes: Arc<Semaphore>,
    /// The bytes of the heads that awake actors hold, and of those that have become garbage since a collection.
    cached_bytes: AtomicUsize,
    garbage_bytes: AtomicUsize,
    /// A turn holds one of the first until it has proved slow, and one of the second until it ends.
    quick_turns: Semaphore,
    running_turns: Semaphore,
    /// Bounds the Python functions that actors run as jobs.
    running_functions: Semaphore,
    code_files: Mutex<BTreeMap<ObjectName, Manifest>>,
    /// Until when a peer comes last for the actors of a class.
    unfit: Mutex<BTreeMap<(PeerId, String), Duration>>,
}

impl NamedActors {
    pub(crate) fn new(metadata: &Arc<Metadata>, gc: &Arc<Gc>, objects: &Arc<Objects>, jobs: &Arc<Jobs>) -> Self {
        let slots = jobs.config.info.slots;
        Self {
            metadata: metadata.clone(),
            gc: gc.clone(),
            objects: objects.clone(),
            jobs: jobs.clone(),
            runner: OnceLock::new(),
            shipped_runner: OnceLock::new(),
            code_records: code_records::CodeRecords::default(),
            code_collections: code_collection::CodeCollections::default(),
            holds: holds::KnownHolds::default(),
            awake: Mutex::default(),
            waiting_bytes: Arc::new(Semaphore::new(WAITING_BYTES_MAX)),
            cached_bytes: AtomicUsize::new(0),
            garbage_bytes: AtomicUsize::new(0),
            quick_turns: Semaphore::new(slots.max(1) as usize),
            running_turns: Semaphore::new(RUNNING_TURNS_MAX.max(slots as usize)),
            running_functions: Semaphore::new(slots.max(1) as usize),
            code_files: Mutex::default(),
            unfit: Mutex::default(),
        }
    }

    fn begin_turn(&self, name: &ObjectName, head: &Head) -> Turn {
        Turn::new(name, head, self.ports.clock.wall_ms())
    }
}

impl ActorRequest {
    /// A request to an actor of this class, which is not made if it does not exist.
    pub fn new(name: ObjectName, class: &ActorClass, work: ActorWork) -> Self {
        Self { name, class: class.name.clone(), is_rust: class.code.is_rust(), creation: None, work, files: None }
    }

    fn shipped_code(&self) -> Option<&ShippedCode> {
        self.creation.as_ref()?.class.code.shipped()
    }

    /// What a host needs, depending on whether the actor is believed to be shipped.
    fn capability(&self, is_shipped: bool) -> Capability {
        if self.is_rust && !is_shipped { Capability::actor(&self.class) } else { Capability::engine() }
    }

    /// About what it takes of a peer's memory.
    pub(crate) fn bytes(&self) -> usize {
        let messages: usize = match &self.work {
            ActorWork::Calls(batch) => batch.messages.iter().map(|it| it.len() + 128).sum(),
            ActorWork::Letters(delivery) => delivery.messages.iter().map(|(_, it)| it.len() + 128).sum(),
            ActorWork::DeadLetters { ids, .. } => size_of_val(&ids[..]),
            ActorWork::ReplaceCode(_)
            | ActorWork::ResendLetters { .. }
            | ActorWork::DropLetters { .. }
            | ActorWork::Adopt { .. } => 0,
        };
        let files = self.files.as_ref().map_or(0, |files| files.description.len() + size_of_val(&files.chunks[..]));
        1024 + messages + files + self.creation.as_ref().map_or(0, |creation| creation.arguments.len())
    }

    fn mark_resent(&mut self) {
        if let ActorWork::Calls(batch) = &mut self.work {
            batch.is_resent = true;
        }
    }
}

impl Refusal {
    fn into_error(self) -> Error {
        match self {
            Self::Rejected(error)
            | Self::Unfit(error)
            | Self::OtherKind(error)
            | Self::Busy(error)
            | Self::QueueFull(error)
            | Self::Failed(error) => error,
            Self::Unreadable(letter) => unreadable(&letter),
        }
    }
}

fn unreadable(letter: &UnreadableLetter) -> Error {
    let what = format!("it was held back for newer code, because the receiver could not read it: {}", letter.reason);
    Error::invalid(what, "")
}

fn queue_is_full(name: &ObjectName) -> Error {
    let what = format!("the dead-letter queue of '{name}' is full; see: shoal actor dead-letters {name}");
    Error::invalid(what, "")
}

fn no_actor(name: &ObjectName) -> Error {
    Error::not_found(format!("there is no actor '{name}'"), "list them with: shoal actor ls")
}

/// A request with the caller whose rights were checked for it.
type Asked = (ActorRequest, Caller);

impl Deref for NamedActors {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.jobs.node
    }
}
