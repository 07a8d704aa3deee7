//! Takes the state of a session apart into entries, and puts it together again.
//!
//! An entry never changes: another value has another key. So comparing keys finds all changes, whoever has made them.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::Arc;

use arrow::ipc::reader::StreamReader;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_runtime::Peer;
use shoal_spark_plan::{PythonFunction, RelationKind};
use shoal_types::{RequestId, Result, wire};

use super::plans::{StoredRows, StoredView};
use super::takeover::unreadable;
use super::writer::Entries;
use crate::answer::LocalTable;
use crate::cache::{AdoptedRows, Fingerprint, StoredCache};
use crate::listings::Listing;
use crate::repeats::CommandProgress;
use crate::session::first_views::FoundView;
use crate::session::{ChargedValue, FindingKey, Session, SessionState};
use crate::streaming::StoredQuery;
use crate::tables::PinnedVersion;

/// With the stamp of its value, or a hash of that.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EntryKey(pub EntryKind, pub u64);

/// Entries are restored in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum EntryKind {
    Value,
    ListingWithColumns,
    RetiredView,
    FirstView,
    Cache,
    CachedRows,
    SubmittedCommand,
    AnsweredCommand,
}

/// New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(crate) enum Entry {
    Database(String),
    Setting(String, String),
    Function(String, Box<PythonFunction>),
    Checkpoint(String, StoredRows),
    Upload(String, Bytes),
    Listing(FindingKey, Box<Listing>),
    /// An Arrow stream.
    ColumnValues(FindingKey, Bytes),
    View(ViewPlace, StoredView),
    /// The stamp of the view that a DataFrame has found, unless that was a table.
    FirstView(FindingKey, Option<u64>),
    Cache(Fingerprint, StoredCache),
    CachedRows(Fingerprint, StoredRows),
    Command(RequestId, CommandProgress),
    StreamingQuery(StoredQuery),
    TableVersion(FindingKey, PinnedVersion),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum ViewPlace {
    Session(String),
    Global(String),
    Retired,
}

type LazyEntry<'a> = Box<dyn FnOnce() -> Result<Entry> + 'a>;

/// All entries of a session. Only those that must be written are made.
#[derive(Default)]
pub(crate) struct Snapshot<'a>(pub(super) BTreeMap<EntryKey, LazyEntry<'a>>);

impl EntryKind {
    /// Whether a new entry is worth a write. The others matter only after a further change, and are written with it.
    pub(super) fn is_urgent(self) -> bool {
        !matches!(self, Self::FirstView | Self::AnsweredCommand)
    }

    /// Whether an urgent entry that is gone may stay stored until the next write.
    pub(super) fn may_linger(self) -> bool {
        self == Self::SubmittedCommand
    }
}

impl EntryKey {
    pub(crate) fn hashed(kind: EntryKind, identity: &[u8]) -> Self {
        let mut hash = [0; 8];
        blake3::Hasher::new().update(identity).finalize_xof().fill(&mut hash);
        Self(kind, u64::from_le_bytes(hash))
    }
}

impl<'a> Snapshot<'a> {
    pub(crate) fn add(&mut self, key: EntryKey, entry: impl FnOnce() -> Result<Entry> + 'a) {
        self.0.insert(key, Box::new(entry));
    }

    fn add_all<K: Clone + 'a, T: 'a>(
        &mut self,
        values: impl IntoIterator<Item = (&'a K, &'a ChargedValue<T>)>,
        entry: fn(K, &T) -> Result<Entry>,
    ) {
        for (name, value) in values {
            self.add(EntryKey(EntryKind::Value, value.stamp), move || entry(name.clone(), value));
        }
    }
}

impl Session {
    pub(super) fn with_snapshot<T>(&self, look: impl FnOnce(Snapshot<'_>) -> T) -> T {
        let queries = self.operations.streams.to_stored();
        let (state, global_views) = (self.state(), self.global_views.lock());
        // All fields are named, so that a new one leads its author here.
        let SessionState {
            config,
            database,
            functions,
            checkpoints,
            caches,
            listings,
            column_values,
            table_versions,
            commands,
            views,
            first_views,
            uploads,
            last_used: _,
        } = &*state;
        let mut all = Snapshot::default();
        all.add(EntryKey::hashed(EntryKind::Value, database.as_bytes()), || Ok(Entry::Database(database.clone())));
        all.add_all(&config.0, |key, value| Ok(Entry::Setting(key, value.clone())));
        all.add_all(functions, |name, function| Ok(Entry::Function(name, Box::new(function.clone()))));
        all.add_all(checkpoints, |id, rows| Ok(Entry::Checkpoint(id, StoredRows::of(rows.clone())?)));
        all.add_all(uploads.iter(), |hash, bytes| Ok(Entry::Upload(hash, bytes.clone())));
        for (key, listing) in listings.iter() {
            let kind = if listing.has_columns() { EntryKind::ListingWithColumns } else { EntryKind::Value };
            all.add(EntryKey(kind, listing.stamp), || Ok(Entry::Listing(*key, Box::new(Listing::clone(listing)))));
        }
        all.add_all(column_values.iter(), |key, batches| {
            Ok(Entry::ColumnValues(key, LocalTable { fields: Vec::new(), batches: batches.clone() }.encode_whole()?))
        });
        all.add_all(table_versions.iter(), |key, version| Ok(Entry::TableVersion(key, version.clone())));
        all.add_all(views, |name, view| Ok(Entry::View(ViewPlace::Session(name), StoredView::of(view))));
        let own = global_views.iter().filter(|(_, view)| self.memory.holds(view));
        all.add_all(own, |name, view| Ok(Entry::View(ViewPlace::Global(name), StoredView::of(view))));
        for view in &first_views.retired {
            all.add(EntryKey(EntryKind::RetiredView, view.stamp), || {
                Ok(Entry::View(ViewPlace::Retired, StoredView::of(view)))
            });
        }
        let known = views.values().chain(global_views.values()).chain(&first_views.retired);
        let stamps: BTreeMap<_, _> = known.map(|view| (Arc::as_ptr(&view.plan), view.stamp)).collect();
        for (key, found) in first_views.found.iter() {
            // No view has the finding's own stamp.
            let view = found.as_ref().map(|view| stamps.get(&view.plan.as_ptr()).copied().unwrap_or(found.stamp));
            all.add(EntryKey(EntryKind::FirstView, found.stamp), move || Ok(Entry::FirstView(*key, view)));
        }
        caches.iter().for_each(|(key, cache)| cache.add_to(*key, &mut all));
        commands.add_to(&mut all);
        for query in queries {
            all.add(EntryKey::hashed(EntryKind::Value, query.run_id.as_bytes()), || Ok(Entry::StreamingQuery(query)));
        }
        look(all)
    }

    pub(super) fn restore(self: &Arc<Self>, peer: &Peer, mut entries: Entries) -> Result<()> {
        let (mut rows, mut views) = (AdoptedRows::new(peer.clone(), self.clone()), BTreeMap::new());
        entries.sort_by_key(|(key, _)| *key);
        for (EntryKey(_, stamp), encoded) in entries {
            let (bytes, memory) = (encoded.len(), &self.memory);
            let mut state = self.state();
            match wire::decode(&encoded).map_err(|_| unreadable())? {
                Entry::Database(name) => state.database = name,
                Entry::Setting(key, value) => drop(state.config.0.insert(key, memory.hold_as(stamp, value, bytes)?)),
                Entry::Function(name, it) => drop(state.functions.insert(name, memory.hold_as(stamp, *it, bytes)?)),
                Entry::Checkpoint(id, stored) => {
                    let kind = stored.restore(&mut rows)?;
                    let bytes = if matches!(kind, RelationKind::Kept(_)) { 0 } else { bytes };
                    state.checkpoints.insert(id, memory.hold_as(stamp, kind, bytes)?);
                }
                Entry::Upload(hash, it) => state.uploads.insert(hash, memory.hold_as(stamp, it, bytes)?),
                Entry::Listing(key, it) => drop(state.listings.add(key, memory.hold_as(stamp, *it, bytes)?, bytes)),
                Entry::ColumnValues(key, stream) => {
                    let batches = StreamReader::try_new(Cursor::new(stream), None).and_then(Iterator::collect);
                    state.column_values.add(
                        key,
                        memory.hold_as(stamp, batches.map_err(|_| unreadable())?, bytes)?,
                        bytes,
                    );
                }
                Entry::View(place, stored) => {
                    let view = stored.restore(&mut rows)?;
                    views.insert(stamp, view.clone());
                    let view = memory.hold_as(stamp, view, bytes)?;
                    match place {
                        ViewPlace::Session(name) => drop(state.views.insert(name, view)),
                        ViewPlace::Global(name) => drop(self.global_views.lock().insert(name, view)),
                        ViewPlace::Retired => state.first_views.retired.push_back(view),
                    }
                }
                Entry::FirstView(key, view) => {
                    let found = view.map(|stamp| FoundView::of_any(views.get(&stamp))).transpose()?;
                    state.first_views.found.add(key, memory.hold_as(stamp, found, 0)?, 0);
                }
                Entry::Cache(key, stored) => {
                    let cache = stored.restore(self, &mut state, stamp)?;
                    state.caches.insert(key, cache);
                }
                Entry::CachedRows(key, stored) => {
                    state.caches.get_mut(&key).ok_or_else(unreadable)?.restore_rows(stored.restore_kept(&mut rows)?);
                }
                Entry::Command(request, progress) => state.commands.note(request, progress),
                Entry::StreamingQuery(query) => self.operations.streams.add_lost(query),
                Entry::TableVersion(key, version) => {
                    state.table_versions.add(key, memory.hold_as(stamp, version, bytes)?, bytes);
                }
            }
        }
        Ok(())
    }
}
