use std::time::Duration;

use shoal_membership::SwimConfig;
use shoal_types::{PeerInfo, SecretText, Secrets};

use crate::common::fault_injection::{InjectedBug, InjectedMemberBug};

/// The configuration of a peer.
#[derive(Debug, Clone)]
pub struct PeerConfig {
    /// What the peer reports about itself. A mesh that it forms keeps as many copies of
    /// each chunk as [`PeerInfo::replicas`] says.
    pub info: PeerInfo,
    /// The secrets that admit to the mesh. The transport was started with them.
    pub secrets: Secrets,
    /// Addresses (`HOST:PORT`) of other peers to join.
    pub join: Vec<String>,
    /// Form a new mesh at once if none is remembered, rather than look for one first.
    pub form: bool,
    pub timing: Timing,
    pub bounds: Bounds,
    /// A bug put in on purpose, for the simulator to find.
    #[cfg(feature = "planted")]
    pub(crate) planted: Option<InjectedBug>,
    #[cfg(feature = "planted")]
    pub(crate) planted_member_bug: Option<InjectedMemberBug>,
}

impl PeerConfig {
    pub fn new(info: PeerInfo) -> Self {
        Self {
            info,
            secrets: Secrets::first(SecretText::new("")),
            join: Vec::new(),
            form: false,
            timing: Timing::default(),
            bounds: Bounds::default(),
            #[cfg(feature = "planted")]
            planted: None,
            #[cfg(feature = "planted")]
            planted_member_bug: None,
        }
    }

    /// Switches on an injected bug; returns whether this build has any.
    pub fn plant(&mut self, bug: InjectedBug) -> bool {
        #[cfg(feature = "planted")]
        {
            self.planted = Some(bug);
        }
        #[cfg(not(feature = "planted"))]
        let _ = bug;
        cfg!(feature = "planted")
    }

    /// Like [`PeerConfig::plant`].
    pub fn plant_member_bug(&mut self, _bug: InjectedMemberBug) {
        #[cfg(feature = "planted")]
        {
            self.planted_member_bug = Some(_bug);
        }
    }
}

/// Intervals and time limits.
#[derive(Debug, Clone)]
pub struct Timing {
    pub swim: SwimConfig,
    /// How long to look for others on the local network before forming a mesh. 0.5–30
    /// s.
    pub discover: Duration,
    /// How long a member stays in the layout at least when it is dead. The mesh's own
    /// setting may be longer, and also delays new copies. Longer avoids moving names and
    /// shares for a restart; shorter restores the majority of each name's acceptors
    /// sooner. 10 s – hours.
    pub repair_delay: Duration,
    /// How often each peer checks that its chunks are on all their owners. 10 s – hours.
    pub repair_interval: Duration,
    /// Each peer reads all of its copies once in this time, to find damaged ones. Days
    /// to months: it reads the whole disk each time.
    pub scrub: Duration,
    /// How long a chunk must be unreferenced before it is deleted. Deletion follows
    /// within twice this time. Minutes to days, and the same on all peers.
    ///
    /// Tombstones are kept for at least as long. Uploads must renew their leases, and
    /// operations on a name must end, within half of it.
    pub grace: Duration,
    /// How often membership and layout check whether there is something to do. 50–1000
    /// ms.
    pub tick: Duration,
    /// The time limit of a call between peers. 1–10 s.
    pub call: Duration,
    /// The time limit of an operation on a name. 5–60 s.
    pub name: Duration,
    /// The time limit of sending or reading a chunk. 10–120 s.
    pub chunk: Duration,
}

impl Timing {
    /// How long a listing or an operation on a name waits for members that are alive but slow.
    pub fn busy(&self) -> Duration {
        self.name * 3
    }

    /// For how long after its start a peer without a layout lets requests wait for one.
    pub fn first_layout(&self) -> Duration {
        self.discover + self.call * 2
    }
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            swim: SwimConfig::default(),
            discover: Duration::from_secs(2),
            repair_delay: Duration::from_secs(60),
            repair_interval: Duration::from_secs(60),
            scrub: Duration::from_secs(7 * 24 * 3600),
            grace: Duration::from_secs(3600),
            tick: Duration::from_millis(200),
            call: Duration::from_secs(3),
            name: Duration::from_secs(10),
            chunk: Duration::from_secs(60),
        }
    }
}

/// Bounds of queues and caches.
#[derive(Debug, Clone)]
pub struct Bounds {
    /// Chunks of one put that are sent at once. 1–16; each costs its bytes in memory.
    pub put_chunks: usize,
    /// Bytes of a body that are gathered before they are hashed and cut on another
    /// thread, which costs as much as hashing 20 KiB. Two batches of a put are in
    /// memory at once.
    pub put_batch_bytes: usize,
    /// Chunks of client puts that are received from other peers at once. Copies of
    /// repair have two slots of their own. 2–64.
    pub inbound_chunks: usize,
    /// Memory for chunks in buckets with `--synced` whose put has returned before all
    /// copies were made, in bytes. Further puts wait. One chunk always fits, whatever
    /// its length. Probes of unresponsive peers use the same memory, or are skipped. 16
    /// MiB–4 GiB.
    pub lagging_bytes: usize,
    /// Verified chunks of other peers kept in memory, in bytes.
    pub chunk_cache_bytes: u64,
    /// Tasks waiting for a slot; more are refused as busy.
    pub waiting_tasks: usize,
    /// Finished jobs remembered for `shoal job ls`.
    pub finished_jobs: usize,
    /// Queries running at once that this peer coordinates.
    pub running_jobs: usize,
    /// The longest answer of a subquery, in bytes.
    pub subquery_bytes: usize,
    /// Files that one table name may match.
    pub table_files: usize,
    /// Registers that one comparison with a peer finds and repairs; the next one finds
    /// the rest. Some 200 bytes each.
    pub differing_registers: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self {
            put_chunks: 4,
            put_batch_bytes: 1 << 20,
            inbound_chunks: 16,
            lagging_bytes: 256 << 20,
            chunk_cache_bytes: 256 << 20,
            waiting_tasks: 4096,
            finished_jobs: 200,
            running_jobs: 64,
            subquery_bytes: 16 << 20,
            table_files: 100_000,
            differing_registers: 50_000,
        }
    }
}
