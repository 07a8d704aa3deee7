//! Runs the actors of users: processes that keep their state between calls.
//!
//! ```text
//!   client ◀─ request ─▶ its peer ◀─ flow ─▶ host ◀─ stdin, stdout ─▶ process
//! ```
//!
//! An actor is a connection, not a job: it holds no slot, and has no record. If any link breaks, the process ends.

mod host;
mod listing;
mod placement;
mod seats;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::lock::Mutex;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_cluster::common::node::Node;
use shoal_ports::ByteStream;
use shoal_types::{Caller, Error, PeerId, ProgramNeeds, Result};

use self::host::HostedActor;
use self::listing::ActorQuery;
pub use self::listing::{ActorList, ActorSummary};
use self::seats::Seats;
use crate::jobs::Jobs;

/// How often a host sends an empty piece of output. A broken connection shows only when it is written to.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The actors that this peer takes part in.
pub(crate) struct UserActors {
    jobs: Arc<Jobs>,
    /// Those that run here.
    hosted: Seats<HostedActor>,
    /// Held from the check for room to the launch, which takes that room.
    admission: Arc<Mutex<()>>,
    /// The hosts of those whose clients are connected here.
    placed: Seats<PeerId>,
}

/// The first message of a flow to a host.
#[derive(Serialize, Deserialize)]
enum HostRequest {
    Run(Box<ActorSpec>),
    Query(ActorQuery),
}

/// An actor to start.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ActorSpec {
    pub(crate) name: String,
    pub(crate) caller: Caller,
    /// The peer that its client is connected to.
    pub(crate) gateway: PeerId,
    pub(crate) command: String,
    pub(crate) memory_bytes_max: u64,
    pub(crate) needs: ProgramNeeds,
}

/// Why a peer does not host an actor.
#[derive(Serialize, Deserialize)]
enum Refusal {
    /// It is installing the packages.
    Preparing,
    /// It may take the actor later.
    Unavailable(Error),
    Unfit(Error),
}

/// A piece of an actor's output, or `None` after its last one.
type Piece = Result<Option<Bytes>>;

impl UserActors {
    pub(crate) fn new(jobs: &Arc<Jobs>) -> Self {
        Self { jobs: jobs.clone(), hosted: Seats::default(), admission: Arc::default(), placed: Seats::default() }
    }
}

/// The output up to its end or first error. `held` is dropped before either is passed on.
fn output_of(pieces: BoxStream<'static, Piece>, held: impl Send + 'static) -> ByteStream {
    let output = stream::try_unfold((pieces, held), |(mut pieces, held)| async move {
        let piece = pieces.try_next().await?.flatten();
        Ok::<_, Error>(piece.map(|bytes| (bytes, (pieces, held))))
    });
    output.boxed()
}

impl Deref for UserActors {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.jobs.node
    }
}
