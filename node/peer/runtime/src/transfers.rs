//! Copies files from and to URLs, each on the live peer that has the fewest under way.
//!
//! ```text
//!   asked peer                          chosen peer
//!   Transfer { from, to } ──flow──────▶ reads one version of `from`, writes `to` whole
//!   ◀── progress each second, then the versions
//!   closes the flow ──────────────────▶ stops; `to` stays as it was
//! ```
//!
//! A transfer that fails for its peer's sake starts again on another. That is safe: a file appears whole or not at all.

mod assignment;
mod copy;

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{BoxFuture, Either, select};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use shoal_cluster::common::node::Node;
use shoal_cluster::common::rpc::send_error;
use shoal_messages::FlowHeader;
use shoal_objects::metadata::Metadata;
use shoal_objects::objects::Objects;
use shoal_ports::{Flow, FlowWriter, RemoteStores};
use shoal_types::{
    Error, ErrorClass, Location, PeerId, RemoteFile, Result, Transfer, TransferOutcome, TransferUpdate, wire,
};
use tokio::sync::Semaphore;

use self::assignment::Assignments;

/// The transfers that a peer makes at once. Each holds a few chunks or parts in memory.
const COPIES_AT_ONCE: usize = 16;

/// What a copy holds of its source and of the parts for a URL. Fewer run at once if uploads have less memory.
const COPY_BYTES: u64 = 64 << 20;

/// The most attempts at one transfer. A peer that declines it is not counted.
const ATTEMPTS_MAX: u32 = 4;

/// The pause before this peer tries again, once all others have failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How often progress is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// A peer that reports nothing for this long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Progress, then the result.
pub(crate) type Updates = BoxStream<'static, Result<TransferUpdate>>;

/// The transfers of one peer: those that it hands out, and those that it makes.
pub(crate) struct Transfers {
    node: Arc<Node>,
    metadata: Arc<Metadata>,
    objects: Arc<Objects>,
    assignments: Assignments,
    slots: Semaphore,
}

impl Transfers {
    pub(crate) fn new(node: &Arc<Node>, metadata: &Arc<Metadata>, objects: &Arc<Objects>) -> Self {
        let (node, metadata, objects) = (node.clone(), metadata.clone(), objects.clone());
        Self { node, metadata, objects, assignments: Assignments::default(), slots: Semaphore::new(COPIES_AT_ONCE) }
    }

    /// The file at `url`, or with `recursive` all files below it.
    pub(crate) async fn list(&self, url: &str, recursive: bool) -> Result<Vec<RemoteFile>> {
        let remote = self.remote()?;
        if recursive { remote.list(url, None).await } else { Ok(remote.head(url).await?.into_iter().collect()) }
    }

    /// Has some peer make a transfer. Dropping the stream ends it.
    pub(crate) fn start(self: &Arc<Self>, transfer: Transfer) -> Result<Updates> {
        self.require_layout()?;
        self.check(&transfer)?;
        let (this, read) = (self.clone(), Arc::<AtomicU64>::default());
        Ok(self.with_progress(read.clone(), async move { this.assign(&transfer, &read).await }.boxed()))
    }

    /// Makes a transfer for another peer.
    pub(crate) async fn serve(self: &Arc<Self>, transfer: Transfer, mut writer: Box<dyn FlowWriter>) -> Result<()> {
        if self.check(&transfer).is_err() {
            return send_error(writer, self.not_ready("its owner does not allow this URL")).await;
        }
        let (this, read) = (self.clone(), Arc::<AtomicU64>::default());
        let mut updates = self.with_progress(read.clone(), async move { this.copy(&transfer, &read).await }.boxed());
        while let Some(update) = updates.next().await {
            writer.send(wire::named::encode(&update)?).await?;
        }
        writer.finish().await
    }

    async fn assign(&self, transfer: &Transfer, read: &Arc<AtomicU64>) -> Result<TransferOutcome> {
        let (mut failed, mut attempts) = (BTreeSet::new(), 0);
        loop {
            let assignment = self.assignments.choose(&self.node, &failed);
            let peer = assignment.peer;
            if failed.contains(&peer) {
                self.ports.clock.sleep(RETRY_PAUSE).await;
            }
            let outcome = if peer == self.me {
                self.copy(transfer, read).await
            } else {
                self.copy_at(peer, transfer, read).await
            };
            let error = match outcome {
                Err(error) if error.class() == ErrorClass::Retry => error,
                outcome => return outcome,
            };
            let has_declined = peer != self.me && matches!(error, Error::NotReady { .. });
            attempts += u32::from(!has_declined);
            if attempts >= ATTEMPTS_MAX {
                return Err(error);
            }
            tracing::debug!(%error, peer = %peer.short(), "a transfer starts again");
            assignment.avoid_peer(self.ports.clock.now());
            failed.insert(peer);
        }
    }

    async fn copy_at(&self, peer: PeerId, transfer: &Transfer, read: &AtomicU64) -> Result<TransferOutcome> {
        let open = self.ports.transport.open(peer, FlowHeader::Transfer(transfer.clone()).encode()?);
        let Flow { writer, mut reader } = self.timeout("handing out a transfer", self.config.timing.call, open).await?;
        writer.finish().await?;
        while let Some(frame) = self.timeout("a report of a transfer", SILENCE_MAX, reader.next()).await? {
            match wire::named::decode::<Result<TransferUpdate>>(&frame)?? {
                TransferUpdate::Progress(bytes) => read.store(bytes, Relaxed),
                TransferUpdate::Done(done) => return Ok(done),
            }
        }
        Err(Error::Unreachable { peer, why: "it ended a transfer without a result".into() })
    }

    /// Runs `work`, and reports `read` while it lasts.
    fn with_progress(&self, read: Arc<AtomicU64>, work: BoxFuture<'static, Result<TransferOutcome>>) -> Updates {
        let clock = self.ports.clock.clone();
        let updates = stream::unfold(Some(work), move |work| {
            let (clock, read) = (clock.clone(), read.clone());
            async move {
                Some(match select(work?, clock.sleep(PROGRESS_INTERVAL)).await {
                    Either::Left((done, _)) => (done.map(TransferUpdate::Done), None),
                    Either::Right((_, work)) => (Ok(TransferUpdate::Progress(read.load(Relaxed))), Some(work)),
                })
            }
        });
        updates.boxed()
    }

    /// Checks that this peer's owner allows the URLs of a transfer.
    fn check(&self, Transfer { from, to }: &Transfer) -> Result<()> {
        [from, to].into_iter().try_for_each(|location| match location {
            Location::Url(url) => self.remote()?.check(url),
            Location::Object(_) => Ok(()),
        })
    }

    fn remote(&self) -> Result<Arc<dyn RemoteStores>> {
        let remote = self.ports.compute.remote();
        remote.ok_or_else(|| Error::invalid("this peer reaches no other stores", "ask one of: shoal up --allow-remote"))
    }
}

impl Deref for Transfers {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}
