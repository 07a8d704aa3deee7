//! The clients of the liveness check. Each operation is tried once, at one peer.

mod counter;
mod operations;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::{Mutex, MutexGuard};
use shoal_types::{Error, ObjectName, Result};

use crate::host::HostId;
use crate::world::World;
pub(crate) use counter::actors;

/// The objects that are stored before the outage. If a tenth of all names lose their quorum, most runs show it.
const STORED: usize = 16;

/// The number of sources, and of named actors.
const LIVE_NAMES: usize = 3;

/// One operation. Its number chooses the name that it acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Probe {
    /// Puts a stored object, always with the same content.
    Store(usize),
    Get(usize),
    /// Lists the stored objects.
    List,
    /// Puts an object with a chunk under a new name.
    Put,
    /// Puts a small object and removes it.
    Remove,
    /// Appends to an object.
    Append,
    Query,
    /// A job that writes a table.
    Write,
    /// Stores the default settings of the bucket.
    ConfigureBucket,
    CreateSource(usize),
    /// Appends to a source.
    Push(usize),
    /// Reads all rows of a source.
    Tail(usize),
    CallActor(usize),
}

pub(crate) struct ProbeOutcome {
    pub(crate) probe: Probe,
    pub(crate) host: HostId,
    pub(crate) result: Result<()>,
}

/// Runs probes. A wrong answer is a violation at once, whereas the caller judges failures.
#[derive(Clone)]
pub(crate) struct Prober {
    world: World,
    timeout: Duration,
    /// Whether most clocks are right, so that no row may expire early.
    checks_retention: bool,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Default)]
struct Progress {
    /// The number of probes so far, which gives each its own names and request ids.
    started: u64,
    /// How often each probe has succeeded.
    acknowledged: BTreeMap<Probe, u64>,
    objects: BTreeSet<ObjectName>,
}

impl Probe {
    /// Creates what the other probes read.
    pub(crate) fn setup() -> Vec<Self> {
        (0..STORED).map(Self::Store).chain((0..LIVE_NAMES).map(Self::CreateSource)).collect()
    }

    pub(crate) fn writes() -> Vec<Self> {
        let live = (0..LIVE_NAMES).flat_map(|number| [Self::Push(number), Self::CallActor(number)]);
        [Self::Put; 3].into_iter().chain([Self::Remove, Self::Append]).chain(live).collect()
    }

    /// Every kind of operation, and at least one for each of so many peers.
    pub(crate) fn all(peers: usize) -> Vec<Self> {
        let mut probes = Self::writes();
        probes.extend([Self::List, Self::Query, Self::Write]);
        probes.extend((0..LIVE_NAMES).map(Self::Tail));
        probes.extend((0..STORED).cycle().take(peers.max(STORED)).map(Self::Get));
        probes
    }

    /// Reads and lists the stored objects, and overwrites some that have no chunks.
    pub(crate) fn of_stored_objects() -> Vec<Self> {
        let overwrites = (1..STORED).step_by(2).map(Self::Store);
        (0..STORED).map(Self::Get).chain(overwrites).chain([Self::List; 2]).collect()
    }

    /// The stored object that it reads or writes.
    pub(crate) fn stored_name(self) -> Option<ObjectName> {
        let (Self::Store(number) | Self::Get(number)) = self else { return None };
        operations::stored_name(number).ok()
    }

    pub(crate) fn kind(self) -> &'static str {
        match self {
            Self::Store(_) | Self::Put => "put",
            Self::Get(_) => "get",
            Self::List => "list",
            Self::Remove => "remove",
            Self::Append => "append",
            Self::Query => "query",
            Self::Write => "write a table",
            Self::ConfigureBucket => "configure a bucket",
            Self::CreateSource(_) => "create a source",
            Self::Push(_) => "append to a source",
            Self::Tail(_) => "read a source",
            Self::CallActor(_) => "call an actor",
        }
    }
}

impl Prober {
    pub(crate) fn new(world: World, timeout: Duration, checks_retention: bool) -> Self {
        Self { world, timeout, checks_retention, progress: Arc::default() }
    }

    /// Runs the probes concurrently. The hosts take them in turn, from a random one on.
    pub(crate) async fn run(&self, probes: Vec<Probe>, hosts: &[HostId]) -> Vec<ProbeOutcome> {
        let first = self.world.random(&[803, self.progress().started]).below(hosts.len() as u64) as usize;
        let assigned = probes.into_iter().zip(hosts.iter().copied().cycle().skip(first));
        join_all(assigned.map(|(probe, host)| self.run_one(probe, host))).await
    }

    /// Starts probes whose failures are only reported, at all peers that run.
    pub(crate) fn run_in_background(&self, probes: Vec<Probe>) {
        let hosts: Vec<HostId> = self.world.peers().into_iter().map(|(host, _)| host).collect();
        let prober = self.clone();
        tokio::spawn(async move { prober.run(probes, &hosts).await });
    }

    /// The objects whose puts were acknowledged.
    pub(crate) fn objects(&self) -> BTreeSet<ObjectName> {
        self.progress().objects.clone()
    }

    async fn run_one(&self, probe: Probe, host: HostId) -> ProbeOutcome {
        let began = self.world.now();
        self.progress().started += 1;
        let serial = self.progress().started;
        let peer = self.world.state().hosts[host.index()].running.as_ref().and_then(|running| running.peer.clone());
        let prober = self.clone();
        let work = async move { prober.perform(probe, serial, host, &peer.ok_or(Error::Cancelled)?).await };
        let answer = self.world.ask_at(host, self.timeout, work).await;
        // The time returns to zero when a world is cleared, which also ends the requests that still hang.
        let took = self.world.now().saturating_sub(began);
        let silence = || match took < self.timeout {
            true => Error::unknown_outcome(format!("{host} has stopped"), ""),
            false => Error::Timeout { what: format!("the request to {host}"), ms: took.as_millis() as u64 },
        };
        let is_answered = answer.is_some();
        let result = answer.unwrap_or_else(|| Err(silence()));
        let operation = format!("liveness: {}", probe.kind());
        match &result {
            Ok(()) => *self.progress().acknowledged.entry(probe).or_default() += 1,
            Err(error) => {
                self.world.tell(Some(host), format!("{operation} failed: {error}"));
                self.world.note_failure(&operation, error);
            }
        }
        self.world.state().ledger.probes.count_operation(operation, is_answered.then_some(&result), took);
        ProbeOutcome { probe, host, result }
    }

    fn acknowledged(&self, probe: Probe) -> u64 {
        self.progress().acknowledged.get(&probe).copied().unwrap_or(0)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }
}
