//! Which live names there are, and which peers keep each.
//!
//! Each live name has a marker in the mesh's own bucket. The acceptors of the marker are its
//! keepers, in their rank. So a peer finds its names by a short scan of its own disk. An acceptor
//! without an engine has a substitute, which lists the markers of the mesh.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::select;
use futures::{FutureExt, StreamExt, stream};
use parking_lot::Mutex;
use shoal_cluster::common::background;
use shoal_cluster::common::watch::Watch;
use shoal_messages::Capability;
use shoal_objects::metadata::conditional_write::PutCondition;
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::objects::request::ContentOptions;
use shoal_placement::roles;
use shoal_ports::TaskHandle;
use shoal_types::{
    BucketName, Caller, Error, Format, Live, NameValue, ObjectName, PeerId, PeerInfo, RegisterKey, RegisterKind,
    RegisterSpan, Result,
};

use crate::streams::Streams;
use crate::streams::keeper::Keeper;
use crate::streams::ownership::shown_error;

/// The folder of the markers.
const MARKERS: &str = SystemRecord::StreamMarker.prefix();

/// Markers in one page.
const PAGE: usize = 500;

/// How often a peer looks for markers that no hint has told it of.
const SCAN_EVERY: Duration = Duration::from_secs(30);

/// How often it lists all markers instead, while some members have no engine. A death may have made it a keeper.
const LIST_EVERY: Duration = Duration::from_secs(10);

/// An unrecorded error is shown for so long. One that lasts comes again sooner.
const UNRECORDED_SHOWN: Duration = Duration::from_secs(30);

/// The names that this peer keeps; `None` unless the peer runs.
#[derive(Default)]
pub(super) struct KeeperRegistry(Mutex<Option<BTreeMap<ObjectName, Entry>>>);

struct Entry {
    kept: Arc<KeeperHandle>,
    unrecorded: Option<UnrecordedError>,
    _task: TaskGuard,
}

/// An error that the register could not take, as on a full disk. It holds for one version of the name.
struct UnrecordedError {
    version: u64,
    until: Duration,
    text: String,
}

/// What the keeper of a name shares with the rest of its peer.
pub(super) struct KeeperHandle {
    /// The latest version that is known here. Each hint counts as a change.
    pub(super) version: Watch<u64>,
    /// The value of the name while it has an error, for `status`.
    pub(super) failing: Mutex<Option<Arc<Live>>>,
}

/// A task that ends when this is dropped.
pub(super) struct TaskGuard(pub(super) TaskHandle);

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Ends all keepers when it is dropped.
struct KeepersGuard<'a>(&'a KeeperRegistry);

impl Drop for KeepersGuard<'_> {
    fn drop(&mut self) {
        let entries = self.0.0.lock().take();
        drop(entries);
    }
}

impl Streams {
    /// Runs a keeper for each marker here, for as long as the peer runs.
    pub(crate) async fn run_keepers(self: Arc<Self>) {
        if self.ports.files.is_some() || !self.jobs.capabilities.has_engine() {
            return;
        }
        *self.registry.0.lock() = Some(BTreeMap::new());
        let _running = KeepersGuard(&self.registry);
        loop {
            let builds = &self.jobs.capabilities.builds;
            let (seen_layout, seen_builds) = (self.layout.version(), builds.version());
            let is_mixed = self.has_members_without_engine();
            let marked = if is_mixed { self.marked().await } else { self.marked_here().await };
            let pause = if is_mixed { LIST_EVERY } else { SCAN_EVERY };
            match background::record_round(marked) {
                Ok(names) => names.iter().for_each(|name| _ = self.keep(name)),
                Err(error) => tracing::debug!(%error, "the markers of live names could not be read"),
            }
            let (layout_changed, build_learned) =
                (pin!(self.layout.after(seen_layout)), pin!(builds.after(seen_builds)));
            select(select(layout_changed, build_learned), self.ports.clock.sleep(pause)).await;
        }
    }

    /// Starts the keeper of a name unless it runs. `None` if this peer is not in rank for it.
    pub(super) fn keep(self: &Arc<Self>, name: &ObjectName) -> Option<Arc<KeeperHandle>> {
        self.rank(name)?;
        let mut entries = self.registry.0.lock();
        let entry = entries.as_mut()?.entry(name.clone()).or_insert_with(|| {
            let kept = Arc::new(KeeperHandle { version: Watch::new(0), failing: Mutex::default() });
            let (streams, name, shared) = (self.clone(), name.clone(), kept.clone());
            let task = self.spawn("keeper", async move {
                let parts = (streams.clone(), name.clone(), shared);
                let start = move || {
                    let (streams, name, shared) = parts.clone();
                    async move { Keeper::new(streams, name, shared).run().await }.boxed()
                };
                streams.node.supervised("keeper", Box::new(start)).await;
                let ended = streams.registry.0.lock().as_mut().and_then(|entries| entries.remove(&name));
                drop(ended);
            });
            Entry { kept, unrecorded: None, _task: TaskGuard(task) }
        });
        Some(entry.kept.clone())
    }

    pub(super) fn keep_unrecorded(&self, name: &ObjectName, live: &Live, error: Option<String>) {
        let until = self.ports.clock.now() + UNRECORDED_SHOWN;
        if let Some(entry) = self.registry.0.lock().as_mut().and_then(|entries| entries.get_mut(name)) {
            entry.unrecorded = error.map(|text| UnrecordedError { version: live.version, until, text });
        }
    }

    /// The error that this peer has failed to record in this value of a name.
    pub(super) fn unrecorded_error(&self, name: &ObjectName, live: &Live) -> Option<String> {
        let entries = self.registry.0.lock();
        let error = entries.as_ref()?.get(name)?.unrecorded.as_ref()?;
        (error.version == live.version && self.ports.clock.now() < error.until).then(|| error.text.clone())
    }

    /// The errors of the names that this peer keeps, in the caller's buckets.
    pub(crate) fn notices(&self, caller: &Caller) -> Vec<String> {
        let notice = |(name, entry): (&ObjectName, &Entry)| {
            let live = entry.kept.failing.lock().clone().filter(|_| caller.may_read(name.as_str()))?;
            let error = shown_error(caller, &live, shoal_stream::error_of(name, &live)?);
            Some(format!("the {} '{name}': {error}", live.definition.kind))
        };
        let entries = self.registry.0.lock();
        entries.iter().flatten().filter_map(notice).collect()
    }

    /// This peer's place among the living keepers of a name, from 0.
    pub(super) fn rank(&self, name: &ObjectName) -> Option<usize> {
        self.keepers(name).iter().position(|peer| *peer == self.me)
    }

    /// The living keepers of a name that run this version, in their rank.
    pub(super) fn keepers(&self, name: &ObjectName) -> Vec<PeerId> {
        let (acceptors, builds) = (self.live_acceptors(name), self.jobs.capabilities.builds());
        let versions = builds.with(&Capability::engine());
        let capable = acceptors.iter().filter(|info| versions.contains(&info.version.as_str()));
        let mut keepers: Vec<PeerId> = capable.map(|info| info.id).collect();
        let vacancies = acceptors.iter().filter(|info| builds.lacks_engine(&info.version)).count();
        if vacancies > 0 && self.jobs.capabilities.has_engine() {
            let substitutes = self.substitutes(name, &keepers);
            keepers.extend(substitutes.into_iter().take(vacancies));
        }
        // A peer with a sick disk may lack the marker.
        keepers.sort_by_cached_key(|peer| self.disks.is_sick(*peer));
        keepers
    }

    /// The peers with an engine that take the places of acceptors without one, by rendezvous hashing. Guests do
    /// only where no member has an engine.
    fn substitutes(&self, name: &ObjectName, keepers: &[PeerId]) -> Vec<PeerId> {
        let mut peers = self.jobs.capabilities.same_build();
        let has_member = peers.values().any(|executor| !executor.is_guest);
        peers.retain(|peer, executor| !keepers.contains(peer) && executor.is_guest != has_member);
        let mut peers: Vec<PeerId> = peers.into_keys().collect();
        peers.sort_by_cached_key(|peer| roles::stream_keeper_rank(name, *peer));
        peers
    }

    /// The living acceptors of a name's marker, in their rank.
    fn live_acceptors(&self, name: &ObjectName) -> Vec<Arc<PeerInfo>> {
        let (Some(layout), Ok(marker)) = (self.layout(), marker_of(name)) else { return Vec::new() };
        let (peers, ours) = (layout.acceptors(marker.as_str()).current, self.info());
        self.members.look(|table| {
            let info_of = |peer: PeerId| match peer == self.me {
                true => Some(ours.clone()),
                false => table.entries.get(&peer).filter(|entry| entry.is_live())?.info.clone(),
            };
            peers.into_iter().filter_map(info_of).collect()
        })
    }

    /// Whether this peer may be the substitute for an acceptor, whose markers are not on its disk.
    fn has_members_without_engine(&self) -> bool {
        let builds = self.jobs.capabilities.builds();
        let lacks_engine = |info: &Arc<PeerInfo>| !info.is_guest && builds.lacks_engine(&info.version);
        self.members.look(|table| table.entries.values().filter_map(|entry| entry.info.as_ref()).any(lacks_engine))
    }

    /// Writes the marker of a name, before the name itself. Its content is new each time, so a
    /// keeper that removes an earlier marker cannot take this one.
    pub(super) async fn mark(&self, name: &ObjectName) -> Result<()> {
        let body = stream::iter([Ok(Bytes::from(self.random().to_string()))]).boxed();
        let put =
            self.objects.put(marker_of(name)?, ContentOptions::from(Format::Bytes), PutCondition::Always.into(), body);
        put.await.map(drop)
    }

    /// The names that have a marker, in order. Some may have been dropped lately.
    pub(super) async fn marked(&self) -> Result<Vec<ObjectName>> {
        Ok(self.jobs.records.list_system(MARKERS).await?.iter().filter_map(|entry| name_of(&entry.name)).collect())
    }

    /// Those whose marker this peer has on its disk.
    async fn marked_here(&self) -> Result<Vec<ObjectName>> {
        let store = self.ports.store.clone();
        let scan = move || {
            let span = RegisterSpan::under(RegisterKind::Object, &format!("{}/{MARKERS}", BucketName::SYSTEM));
            let (mut names, mut after) = (Vec::new(), None);
            loop {
                let entries = store.register_scan(&span, after.as_ref(), PAGE)?;
                after = entries.last().filter(|_| entries.len() == PAGE).and_then(|entry| entry.key.place());
                for entry in entries {
                    let value = entry.value.and_then(|value| shoal_stored::decode::<NameValue>(&value).ok());
                    if let (RegisterKey::Object(marker), true) =
                        (entry.key, value.is_some_and(|it| it.manifest().is_some()))
                    {
                        names.extend(name_of(&marker));
                    }
                }
                if after.is_none() {
                    return Ok(names);
                }
            }
        };
        self.blocking(scan).await
    }
}

pub(super) fn marker_of(name: &ObjectName) -> Result<ObjectName> {
    ObjectName::system(&format!("{MARKERS}{name}")).map_err(|_| {
        let what = format!("'{name}' cannot be the name of a source, view or sink");
        Error::invalid(what, "such a name has at most 1,000 bytes, and does not end in a slash")
    })
}

fn name_of(marker: &ObjectName) -> Option<ObjectName> {
    ObjectName::new(marker.key().strip_prefix(MARKERS)?).ok()
}
