//! Answers members that ask which of their chunks are referenced here.
//!
//! Every member asks once in a round. One scan of the registers serves all of them: the
//! chunks that it found are kept by owner for as long as a round takes. Each request
//! moves the scan on by a page, so that none of them takes long.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::disks::DiskCall;
use shoal_cluster::common::rpc;
use shoal_cluster::layout::stability;
use shoal_messages::{ReferencesFrom, Response};
use shoal_ports::Store;
use shoal_types::{ChunkId, Error, LayoutId, NameValue, PeerId, RegisterKind, RegisterPlace, RegisterSpan, Result};
use tokio::sync::Mutex as AsyncMutex;

use crate::gc::Gc;

/// Registers looked at in one step.
const REGISTERS_PAGE: usize = 500;

/// References in one page: eight bytes each, so that it fits a frame.
pub(super) const REFERENCES_PAGE: usize = 30_000;

/// References that are kept, of some twelve bytes each. If there are more, the registers
/// are scanned for each member.
const KEPT_MAX: usize = 8 << 20;

/// A place in the order of registers.
type Position = (RegisterKind, Option<RegisterPlace>);

/// Where registers begin.
const FIRST: Position = (RegisterKind::Object, None);

/// The latest scan.
#[derive(Default)]
pub(super) struct ReferenceTable(Arc<AsyncMutex<Option<ReferenceScan>>>);

/// The chunks that registers here list, by owner.
struct ReferenceScan {
    layout: Arc<ClusterMap>,
    began: Duration,
    /// Where it continues, until it is complete.
    next: Option<Position>,
    /// `None` if there are more than may be kept.
    by_owner: Option<BTreeMap<PeerId, BTreeSet<u64>>>,
    kept: usize,
    kept_max: usize,
}

/// What a member asks for.
struct ReferenceRequest {
    holder: PeerId,
    layout: Arc<ClusterMap>,
    /// Chunks that it holds and does not own.
    beside: BTreeSet<ChunkId>,
}

impl ReferenceRequest {
    fn concerns(&self, chunk: &ChunkId) -> bool {
        self.layout.is_owner(self.holder, *chunk) || self.beside.contains(chunk)
    }
}

impl Gc {
    /// Drops the latest scan, so that later answers show what the registers have by now.
    pub async fn rescan_references(&self) {
        *self.references.0.lock().await = None;
    }

    /// A page of the references here to chunks of another peer. An empty page may have
    /// a next one.
    pub async fn references(
        &self,
        holder: PeerId,
        layout: LayoutId,
        beside: Vec<ChunkId>,
        from: ReferencesFrom,
    ) -> Result<Response> {
        if beside.len() > rpc::HAS_MAX {
            return Err(Error::BadFrame { what: format!("{} chunks asked about at once", beside.len()) });
        }
        let placed = self.layout().filter(|placed| placed.id() == layout);
        let layout = placed.ok_or_else(|| self.not_ready("it has another layout"))?;
        let asked = ReferenceRequest { holder, layout, beside: beside.into_iter().collect() };
        let from = match from {
            ReferencesFrom::InUse(after) => {
                let page = self.holds.page(after, REFERENCES_PAGE);
                let last = page.last().filter(|_| page.len() == REFERENCES_PAGE).copied();
                let next = last.map_or_else(|| registers(FIRST), |last| ReferencesFrom::InUse(Some(last)));
                // The collection of temporary chunks names its candidates, and does not wait for leases to end.
                let leased = self.leased_among(&asked.beside);
                let chunks = page.into_iter().filter(|chunk| asked.concerns(chunk)).chain(leased).map(short).collect();
                return Ok(Response::ReferencedChunks { chunks, next: Some(next) });
            }
            ReferencesFrom::Registers(kind, after) => (kind, after),
        };
        self.require_stored_layout()?;
        self.require_no_hang(DiskCall::RegisterRead)?;
        let store = self.ports.store.clone();
        let Some(after) = place_in_table(&from) else {
            return self.blocking(move || scan_for(&asked, &*store, &from)).await;
        };
        let mut table = self.references.0.clone().lock_owned().await;
        let now = self.ports.clock.now();
        let oldest = now.saturating_sub(self.config.timing.grace / stability::ROUNDS);
        let answer = move || {
            // A member that has begun to read continues with the same scan, or a later one.
            let serves = |scan: &ReferenceScan| {
                scan.layout.id() == asked.layout.id()
                    && (scan.began >= oldest || (after.is_some() && scan.next.is_none()))
            };
            if !table.as_ref().is_some_and(serves) {
                *table = None;
            }
            let scan = table.get_or_insert_with(|| ReferenceScan::new(asked.layout.clone(), now, KEPT_MAX));
            scan.proceed(&*store)?;
            match scan.next {
                Some(_) => Ok(Response::ReferencedChunks { chunks: vec![], next: Some(registers(from)) }),
                None => scan.page(&asked, after).map_or_else(|| scan_for(&asked, &*store, &FIRST), Ok),
            }
        };
        self.blocking(answer).await
    }
}

impl ReferenceScan {
    fn new(layout: Arc<ClusterMap>, began: Duration, kept_max: usize) -> Self {
        Self { layout, began, next: Some(FIRST), by_owner: Some(BTreeMap::new()), kept: 0, kept_max }
    }

    /// Looks at the next registers, if any are left.
    fn proceed(&mut self, store: &dyn Store) -> Result<()> {
        let (Some(from), Some(by_owner)) = (&self.next, &mut self.by_owner) else {
            return Ok(());
        };
        let (chunks, next) = listed(store, from)?;
        for chunk in chunks {
            for owner in self.layout.owners(chunk).current {
                self.kept += usize::from(by_owner.entry(owner).or_default().insert(short(chunk)));
            }
        }
        self.next = next;
        if self.kept > self.kept_max {
            (self.by_owner, self.next) = (None, None);
        }
        Ok(())
    }

    /// A page for a member; `None` if there was no room for the references.
    fn page(&self, asked: &ReferenceRequest, after: Option<u64>) -> Option<Response> {
        let by_owner = self.by_owner.as_ref()?;
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let owned = by_owner.get(&asked.holder).into_iter().flat_map(|owned| owned.range((from, Bound::Unbounded)));
        let mut chunks: Vec<u64> = owned.take(REFERENCES_PAGE).copied().collect();
        let last = chunks.last().filter(|_| chunks.len() == REFERENCES_PAGE).copied();
        if after.is_none() {
            let is_listed = |chunk: &ChunkId| {
                let owner = self.layout.owners(*chunk).current.into_iter().next();
                owner.and_then(|owner| by_owner.get(&owner)).is_some_and(|owned| owned.contains(&short(*chunk)))
            };
            chunks.extend(asked.beside.iter().copied().filter(is_listed).map(short));
        }
        Some(Response::ReferencedChunks { chunks, next: last.map(behind) })
    }
}

fn registers((kind, after): Position) -> ReferencesFrom {
    ReferencesFrom::Registers(kind, after)
}

/// The place behind a reference in the table. No register has an empty name.
fn behind(last: u64) -> ReferencesFrom {
    registers((FIRST.0, Some(RegisterPlace { name: String::new(), version: last })))
}

/// Behind which reference of the table a page begins, or `None` at its beginning. No
/// place in the table if it is one between registers.
fn place_in_table(from: &Position) -> Option<Option<u64>> {
    match from {
        (_, Some(place)) if place.name.is_empty() => Some(Some(place.version)),
        from => (*from == FIRST).then_some(None),
    }
}

/// A page of the references to the chunks of one member, from the registers themselves.
fn scan_for(asked: &ReferenceRequest, store: &dyn Store, from: &Position) -> Result<Response> {
    let (chunks, next) = listed(store, from)?;
    let chunks = chunks.into_iter().filter(|chunk| asked.concerns(chunk)).map(short).collect();
    Ok(Response::ReferencedChunks { chunks, next: next.map(registers) })
}

/// The chunks that some registers list, and where the next ones begin. A manifest moves
/// from a name to one of its versions, and versions are scanned later, so it is not
/// missed.
fn listed(store: &dyn Store, (kind, after): &Position) -> Result<(Vec<ChunkId>, Option<Position>)> {
    let entries = store.register_scan(&RegisterSpan::all(*kind), after.as_ref(), REGISTERS_PAGE)?;
    let is_full = entries.len() == REGISTERS_PAGE;
    let (mut chunks, mut last) = (Vec::new(), None);
    for entry in entries {
        let (place, value) = (entry.key.place(), entry.value.filter(|_| lists_chunks(*kind)));
        // An unreadable value may reference anything: then nothing is deleted.
        let value: Option<NameValue> = value.map(|value| shoal_stored::decode(&value)).transpose()?;
        chunks.extend(value.iter().flat_map(NameValue::chunks).map(|chunk| chunk.id));
        if chunks.len() >= REFERENCES_PAGE {
            return Ok((chunks, Some((*kind, place))));
        }
        last = place;
    }
    let next = match last.filter(|_| is_full) {
        Some(last) => Some((*kind, Some(last))),
        None => kind.next().map(|kind| (kind, None)),
    };
    Ok((chunks, next))
}

fn lists_chunks(kind: RegisterKind) -> bool {
    matches!(kind, RegisterKind::Object | RegisterKind::Version)
}

/// The first bytes of a chunk's id. If two chunks share them, one of them may be kept
/// for longer.
pub(super) fn short(chunk: ChunkId) -> u64 {
    chunk.as_bytes().first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

#[cfg(test)]
mod tests {
    use shoal_mocks::{Hurry, Network, Store, ports};
    use shoal_ports::{Clock, Ports, Store as _};
    use shoal_types::{Ballot, ChunkRef, Etag, Format, Manifest, RegisterEntry, RegisterKey};
    use tokio::sync::mpsc;

    use super::*;
    use crate::tests::{Services, config, mesh};

    /// Stores an object of one chunk.
    fn list(store: &Store, n: usize) -> ChunkId {
        let id = ChunkId::of(&n.to_le_bytes());
        let manifest = Manifest {
            bytes: 1,
            etag: Etag("e".into()),
            md5: None,
            format: Format::Bytes,
            modified_ms: 0,
            chunks: vec![ChunkRef { id, bytes: 1 }],
            inline: None,
            reading: None,
        };
        let key = RegisterKey::Object(format!("b/{n:09}").parse().unwrap());
        let value = Some(shoal_stored::encode(&NameValue::object(manifest)).unwrap());
        let entry = RegisterEntry { key, promised: Ballot::ZERO, accepted: Ballot::ZERO, value };
        store.register_put(&[entry.into()]).unwrap();
        id
    }

    /// All that a member is answered.
    async fn answered(services: &Services, holder: PeerId, beside: &[ChunkId]) -> BTreeSet<u64> {
        let layout = services.layout().unwrap().id();
        let (mut all, mut from) = (BTreeSet::new(), ReferencesFrom::InUse(None));
        loop {
            match services.gc.references(holder, layout, beside.to_vec(), from).await.unwrap() {
                Response::ReferencedChunks { chunks, next } => {
                    all.extend(chunks);
                    match next {
                        Some(next) => from = next,
                        None => return all,
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }

    #[tokio::test]
    async fn one_scan_of_the_registers_answers_all_members_of_a_round() {
        let (config, clock, store) = (config(), Arc::new(Hurry::default()), Arc::new(Store::default()));
        let network = Arc::new(Network::new(config.info.id, mpsc::channel(1).0));
        let round = config.timing.grace / stability::ROUNDS;
        let ports = Ports { clock: clock.clone(), store: store.clone(), ..ports(network) };
        let services = mesh(Services::new(config, ports), &[1, 2, 3, 4]);
        let layout = services.layout().unwrap();
        let chunks: Vec<ChunkId> = (0..3 * REGISTERS_PAGE).map(|n| list(&store, n)).collect();
        let mut scans = BTreeSet::new();
        for member in layout.everyone() {
            let (owned, others): (Vec<ChunkId>, Vec<ChunkId>) =
                chunks.iter().partition(|chunk| layout.is_owner(member, **chunk));
            // Of chunks that it does not own, it learns about those that it asks about.
            let (beside, unlisted) = (others[0], ChunkId::of(b"nowhere"));
            let expected = owned.into_iter().chain([beside]).map(short).collect();
            assert_eq!(answered(&services, member, &[beside, unlisted]).await, expected);
            scans.insert(store.scans());
        }
        assert_eq!(scans.len(), 1, "all but the first are answered from what was found");
        let later = list(&store, chunks.len());
        clock.sleep(round + Duration::from_millis(1)).await;
        let owner = layout.owners(later).current[0];
        assert!(answered(&services, owner, &[]).await.contains(&short(later)), "the next round has a scan of its own");
    }

    #[test]
    fn where_there_is_no_room_for_all_references_each_member_has_its_own_scan() {
        let network = Arc::new(Network::new(config().info.id, mpsc::channel(1).0));
        let services = mesh(Services::new(config(), ports(network)), &[1, 2]);
        let (layout, store) = (services.layout().unwrap(), Store::default());
        let chunks: Vec<ChunkId> = (0..20).map(|n| list(&store, n)).collect();
        let asked = ReferenceRequest { holder: layout.everyone()[0], layout: layout.clone(), beside: BTreeSet::new() };
        for (kept_max, has_room) in [(40, true), (39, false)] {
            let mut scan = ReferenceScan::new(layout.clone(), Duration::ZERO, kept_max);
            while scan.next.is_some() {
                scan.proceed(&store).unwrap();
            }
            assert_eq!(scan.page(&asked, None).is_some(), has_room);
        }
        let Response::ReferencedChunks { chunks: found, .. } = scan_for(&asked, &store, &FIRST).unwrap() else {
            panic!("another answer");
        };
        assert!(found.into_iter().eq(chunks.into_iter().filter(|chunk| asked.concerns(chunk)).map(short)));
    }
}
