//! Streams: sources, materialized views and sinks. See docs/design/streams.md.
//!
//! ```text
//! append ─▶ source ─hint─▶ keeper ─▶ step ─▶ view ─hint─▶ keeper of a view or sink, tail, watch
//!              ▲             │                ▲
//!              └─────────────┴─ compaction ───┘   and retention
//! ```
//!
//! `shoal_stream` decides, the engine computes rows, and this module stores and commits them.

pub(crate) mod append;
pub(crate) mod catalog;
mod cleaning;
mod compaction;
mod gather;
mod hints;
mod keeper;
mod monitored_names;
mod ownership;
mod pipe;
mod registry;
mod rename;
mod requests;
pub(crate) mod restore;
mod retention;
mod shared_reads;
pub(crate) mod status;
mod step;
mod store;
pub(crate) mod tail;
mod view_time;
pub(crate) mod watch;

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_cluster::common::node::Node;
use shoal_objects::gc::Gc;
use shoal_objects::metadata::Metadata;
use shoal_objects::metadata::streams::{LiveChangeOutcome, Occupant};
use shoal_objects::objects::Objects;
use shoal_objects::objects::streams::UnlistedBlock;
use shoal_ports::{LiveCompute, Rows};
use shoal_types::{Block, Error, Format, Live, Manifest, ObjectName, Result, StopCause, ViewMode};

use crate::jobs::Jobs;
use crate::streams::append::AppendAdmission;
use crate::streams::gather::AppendQueues;
use crate::streams::monitored_names::MonitoredNames;
use crate::streams::registry::KeeperRegistry;
use crate::streams::requests::RequestFilters;
use crate::streams::shared_reads::SharedReads;

/// The longest error that a register keeps, in characters.
const ERROR_CHARS_MAX: usize = 1_000;

/// Begins the text of a recorded error if waiting will not help.
const STOPPED: &str = "it has stopped: ";

/// Takes appends, and keeps the live names for which this peer is in rank.
pub(crate) struct Streams {
    pub(crate) node: Arc<Node>,
    metadata: Arc<Metadata>,
    gc: Arc<Gc>,
    objects: Arc<Objects>,
    jobs: Arc<Jobs>,
    admission: AppendAdmission,
    queues: AppendQueues,
    request_filters: RequestFilters,
    shared_reads: SharedReads,
    registry: KeeperRegistry,
    monitored: MonitoredNames,
    /// Held while a mirror is created, so that the next one finds its slot.
    slot_choice: futures::lock::Mutex<()>,
}

impl Streams {
    pub(crate) fn new(metadata: &Arc<Metadata>, gc: &Arc<Gc>, objects: &Arc<Objects>, jobs: &Arc<Jobs>) -> Arc<Self> {
        let streams = Arc::new(Self {
            node: metadata.node.clone(),
            metadata: metadata.clone(),
            gc: gc.clone(),
            objects: objects.clone(),
            jobs: jobs.clone(),
            admission: AppendAdmission::default(),
            queues: AppendQueues::default(),
            request_filters: RequestFilters::default(),
            shared_reads: SharedReads::default(),
            registry: KeeperRegistry::default(),
            monitored: MonitoredNames::default(),
            slot_choice: Default::default(),
        });
        streams.serve_statements();
        streams
    }

    /// The value of a name, if it is a live one.
    pub(crate) async fn read(&self, name: &ObjectName) -> Result<Option<Arc<Live>>> {
        Ok(self.metadata.read_occupant(name).await?.into_live().map(Arc::new))
    }

    /// Like [`Streams::read`], with [`Error::NotFound`] for an object or nothing.
    pub(crate) async fn require(&self, name: &ObjectName) -> Result<Arc<Live>> {
        self.read(name).await?.ok_or_else(|| missing(name))
    }

    /// Like [`Streams::require`], for the many requests that append to one source.
    pub(crate) async fn require_shared(&self, name: &ObjectName) -> Result<Arc<Live>> {
        self.read_shared(name).await?.ok_or_else(|| missing(name))
    }

    /// An input of a view or sink, which still has what that is to read next.
    async fn read_input(&self, name: &ObjectName, reader: &Live, at: usize) -> Result<Arc<Live>> {
        let (Some(input), Some(read)) = (reader.definition.inputs.get(at), reader.read.get(at)) else {
            return Err(Error::bug(format!("'{name}' has no input {at}")));
        };
        let found = self.read(&input.name).await?;
        // A recomputed view reads all that there is.
        let all = found.as_ref().filter(|_| reader.definition.mode == Some(ViewMode::Recomputed));
        shoal_stream::check_input(name.as_str(), input, all.map_or(*read, |found| found.log.end), found.as_deref())?;
        found.ok_or_else(|| missing(&input.name))
    }

    /// Changes the live name `id` in one operation, unless `change` returns `false`. Returns the
    /// value that was written; `None` also if the name was dropped, or is being moved.
    async fn update(
        &self,
        name: &ObjectName,
        id: u64,
        unlisted: &[UnlistedBlock],
        mut change: impl FnMut(&mut Live) -> Result<bool> + Send,
    ) -> Result<Option<Arc<Live>>> {
        let mut if_same = |found: &mut Occupant| match found {
            Occupant::Live(live) if live.id == id && live.moving_to.is_none() => change(live),
            _ => Ok(false),
        };
        let LiveChangeOutcome { is_written, value } =
            self.objects.change_live(name, unlisted, None, &mut if_same).await?;
        Ok(value.into_live().filter(|_| is_written).map(Arc::new))
    }

    /// Records why a name makes no progress, or that it does again. Nothing is recorded if it has
    /// moved on since `live` was read.
    async fn report(&self, name: &ObjectName, live: &Live, error: Option<&Error>, has_stopped: bool) {
        let is_forbidden = matches!(error, Some(Error::Forbidden { .. }));
        let stop_cause = match is_forbidden && matches!(self.check_owner(live).await, Err(Error::Forbidden { .. })) {
            true => Some(StopCause::EndedKey),
            false => has_stopped.then_some(StopCause::Failure),
        };
        let prefix = if stop_cause.is_some() { STOPPED } else { "" };
        let text = error.map(|error| match error.hint() {
            hint if hint.is_empty() => format!("{prefix}{error}"),
            hint => format!("{prefix}{error}; {hint}"),
        });
        let text: Option<String> = text.map(|text| text.chars().take(ERROR_CHARS_MAX).collect());
        if text == live.error {
            return;
        }
        let reported = self.update(name, live.id, &[], |found| {
            let is_same = found.read == live.read && found.position == live.position && found.creator == live.creator;
            let is_news = is_same && found.error != text;
            (found.error, found.stop_cause) = (text.clone(), stop_cause);
            Ok(is_news)
        });
        if let Err(error) = reported.await {
            tracing::debug!(%error, %name, "the error of a live name could not be recorded");
            if matches!(error, Error::DiskFull { .. } | Error::DiskFailed { .. } | Error::Conflict { .. }) {
                self.keep_unrecorded(name, live, text);
            }
        }
    }

    /// Stores rows for `name`. They are safe until the second result is dropped.
    async fn store_rows(&self, name: &ObjectName, rows: Rows) -> Result<(Block, UnlistedBlock)> {
        let stored = self.objects.store_unlisted(name, Format::Arrow, rows.bytes).await?;
        Ok((Block { rows: rows.count, content: stored.content.clone() }, stored))
    }

    /// All bytes of a block or a memo.
    async fn load(&self, content: &Manifest) -> Result<Bytes> {
        let mut pieces: Vec<Bytes> = self.objects.read(content, None).try_collect().await?;
        Ok(if pieces.len() == 1 { pieces.swap_remove(0) } else { pieces.concat().into() })
    }

    fn engine(&self) -> Result<&dyn LiveCompute> {
        self.ports.compute.live().ok_or_else(|| Error::invalid("the engine of this peer has no streams", ""))
    }

    fn wall_us(&self) -> i64 {
        i64::try_from(self.ports.clock.wall_ms()).unwrap_or(i64::MAX).saturating_mul(1_000)
    }
}

impl Deref for Streams {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

fn missing(name: &ObjectName) -> Error {
    Error::not_found(
        format!("there is no source, materialized view or sink '{name}'"),
        format!("see what there is with: shoal ls {}/; make one with CREATE SOURCE", name.bucket()),
    )
}
