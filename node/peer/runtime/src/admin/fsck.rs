//! Counts the copies of all chunks that manifests list.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, stream};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_messages::{Request, Response};
use shoal_types::{BucketName, ChunkId, Error, ObjectEntry, ObjectName, PeerId, ReplicationFactor, Result};

use crate::services::Services;

/// Chunks that are looked up and asked for in one step.
const CHUNKS_AT_ONCE: usize = 2_048;

/// Members asked at once which chunks they have.
const ASKED_AT_ONCE: usize = 16;

/// Chunks whose number of copies is sent to a holder at once. It syncs a directory for
/// each new number, all within one call.
const TOLD_AT_ONCE: usize = 64;

/// Chunks that are remembered, so that a chunk of several names is counted once: about
/// 36 MB, for 16 TiB in chunks of 16 MiB.
const SEEN_MAX: usize = 1 << 20;

/// Chunks without a copy that are remembered, to name the objects that need them.
const LOST_MAX: usize = 1 << 16;

/// Names of objects that cannot be read whole, in a report.
const LOST_NAMES_MAX: usize = 100;

/// ReplicationFactor, and their bytes.
pub(super) type Sum = (u64, u64);

/// What the entries of a page are.
#[derive(Clone, Copy)]
pub(super) enum EntryKind {
    Object,
    OldVersion,
    /// The head or the code of a named actor. Only its chunks are counted.
    ActorRecord,
}

/// The counts so far.
#[derive(Default)]
pub(super) struct ReplicationReport {
    pub(super) names: u64,
    pub(super) object_bytes: u64,
    /// Old versions.
    pub(super) versions: u64,
    pub(super) chunks: u64,
    pub(super) copies: u64,
    /// Copies that are wanted and that there are too few members for.
    pub(super) copies_beyond: u64,
    /// Missing copies, by the owner that should have them.
    pub(super) missing_at: BTreeMap<PeerId, Sum>,
    pub(super) lost: BTreeSet<ChunkId>,
    pub(super) objects_lost: u64,
    pub(super) lost_names: Vec<ObjectName>,
    /// Members that did not report their chunks. They count as unreachable and are not
    /// asked again.
    pub(super) silent: BTreeSet<PeerId>,
    seen: BTreeMap<ChunkId, ChunkCount>,
}

/// How a chunk was counted.
#[derive(Clone, Copy)]
struct ChunkCount {
    copies: ReplicationFactor,
    there: u8,
    missing: u8,
}

/// A chunk, and its number of copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ReferencedChunk {
    chunk: ChunkId,
    bytes: u32,
    copies: ReplicationFactor,
}

impl ReplicationReport {
    /// Whether each chunk was counted once.
    pub(super) fn is_exact(&self) -> bool {
        self.seen.len() < SEEN_MAX
    }

    /// The chunks of a page that were not counted yet, or only for fewer copies than a
    /// bucket here wants. A chunk in several buckets needs the largest number.
    fn to_count(
        &self,
        page: &[ObjectEntry],
        wants: &BTreeMap<BucketName, ReplicationFactor>,
        default: u32,
    ) -> Vec<ReferencedChunk> {
        let mut listed: BTreeMap<ChunkId, ReferencedChunk> = BTreeMap::new();
        for entry in page {
            let copies = wants.get(&entry.name.bucket_name()).copied().unwrap_or_default();
            for chunk in &entry.manifest.chunks {
                let wanted = ReferencedChunk { chunk: chunk.id, bytes: chunk.bytes, copies };
                let listed = listed.entry(chunk.id).or_insert(wanted);
                listed.copies = listed.copies.or(copies, default);
            }
        }
        let is_new = |wanted: &ReferencedChunk| {
            let before = self.seen.get(&wanted.chunk);
            before.is_none_or(|before| before.copies.or(wanted.copies, default) != before.copies)
        };
        listed.into_values().filter(is_new).collect()
    }

    /// Counts a chunk. Each of its `owners` should have a copy; temporary replicas
    /// count, surplus ones do not. If it was counted before with fewer copies, the
    /// difference is added. `default` is the number of copies in the mesh.
    fn count(&mut self, wanted: ReferencedChunk, owners: &[PeerId], holders: &BTreeSet<PeerId>, default: u32) {
        let ReferencedChunk { chunk, bytes, copies } = wanted;
        let before = self.seen.get(&chunk).copied();
        let there = holders.len().min(owners.len());
        let missing = owners.len() - there;
        self.chunks += u64::from(before.is_none());
        self.copies += there as u64;
        self.copies -= before.map_or(0, |before| u64::from(before.there));
        let beyond = |copies: ReplicationFactor| u64::from(copies.of(default)).saturating_sub(owners.len() as u64);
        self.copies_beyond += beyond(copies) - before.map_or(0, |before| beyond(before.copies));
        let told = before.map_or(0, |before| usize::from(before.missing));
        for owner in owners.iter().filter(|owner| !holders.contains(owner)).take(missing).skip(told) {
            let missing = self.missing_at.entry(*owner).or_default();
            *missing = (missing.0 + 1, missing.1 + u64::from(bytes));
        }
        if holders.is_empty() && self.lost.len() < LOST_MAX {
            self.lost.insert(chunk);
        }
        if before.is_some() || self.seen.len() < SEEN_MAX {
            // There are only a few copies of a chunk.
            let few = |copies| u8::try_from(copies).unwrap_or(u8::MAX);
            self.seen.insert(chunk, ChunkCount { copies, there: few(there), missing: few(missing.max(told)) });
        }
    }

    /// Counts the objects of a page, after their chunks.
    fn objects(&mut self, page: Vec<ObjectEntry>, kind: EntryKind) {
        for ObjectEntry { name, manifest } in page {
            match kind {
                EntryKind::Object => {
                    self.names += 1;
                    self.object_bytes = self.object_bytes.saturating_add(manifest.bytes);
                }
                EntryKind::OldVersion => self.versions += 1,
                EntryKind::ActorRecord => {}
            }
            if manifest.chunks.iter().any(|chunk| self.lost.contains(&chunk.id)) {
                self.objects_lost += 1;
                if self.lost_names.len() < LOST_NAMES_MAX {
                    self.lost_names.push(name);
                }
            }
        }
    }
}

impl Services {
    /// Counts the copies of all chunks that a page of names, or of old versions, lists.
    ///
    /// # Errors
    /// [`shoal_types::Error::NotReady`] without a layout. The copies of a member that
    /// does not answer are not counted.
    pub(super) async fn count_page(
        self: &Arc<Self>,
        counts: &mut ReplicationReport,
        page: Vec<ObjectEntry>,
        kind: EntryKind,
    ) -> Result<()> {
        let layout = self.require_layout()?;
        let mut wants = BTreeMap::new();
        for bucket in page.iter().map(|entry| entry.name.bucket_name()).collect::<BTreeSet<_>>() {
            let copies = self.metadata.bucket_settings(&bucket).await?.copies();
            wants.insert(bucket, copies);
        }
        let to_count = counts.to_count(&page, &wants, layout.replicas);
        for some in to_count.chunks(CHUNKS_AT_ONCE) {
            self.count_chunks(&layout, counts, some).await;
        }
        counts.objects(page, kind);
        Ok(())
    }

    async fn count_chunks(
        self: &Arc<Self>,
        layout: &ClusterMap,
        counts: &mut ReplicationReport,
        chunks: &[ReferencedChunk],
    ) {
        let mut live: BTreeSet<PeerId> =
            self.members.look(|table| table.live().map(|(peer, _)| peer).chain([self.me]).collect());
        live.retain(|peer| !counts.silent.contains(peer));
        let mut asked: BTreeMap<PeerId, Vec<ChunkId>> = BTreeMap::new();
        for ReferencedChunk { chunk, copies, .. } in chunks {
            let owners = layout.owners_of(*chunk, *copies).all();
            // Temporary replicas of unreachable owners.
            let stand_ins = layout.owners_where(*chunk, layout.number(*copies), |peer| live.contains(&peer));
            let candidates: BTreeSet<PeerId> =
                owners.into_iter().chain(stand_ins).filter(|it| live.contains(it)).collect();
            for peer in candidates {
                asked.entry(peer).or_default().push(*chunk);
            }
        }
        let mut holders = Holders::default();
        holders.ask(self, asked).await;
        // Any other member may have a copy: one from an older layout, or in the place of an
        // owner whose disk is full or broken.
        let incomplete = chunks.iter().filter(|wanted| holders.is_incomplete(layout, wanted));
        let incomplete: Vec<ChunkId> = incomplete.map(|wanted| wanted.chunk).collect();
        if !incomplete.is_empty() {
            let others = live.difference(&holders.silent).map(|peer| (*peer, incomplete.clone())).collect();
            holders.ask(self, others).await;
        }
        for wanted in chunks {
            let owners = layout.owners_of(wanted.chunk, wanted.copies).current;
            counts.count(*wanted, &owners, holders.of(wanted.chunk), layout.replicas);
        }
        self.tell_wanted_copies(layout, &holders, chunks).await;
        counts.silent.append(&mut holders.silent);
    }

    /// Tells the holders of incomplete chunks how many copies there should be: the
    /// bucket may want more than at the time of the put. They send the missing ones.
    async fn tell_wanted_copies(&self, layout: &ClusterMap, holders: &Holders, chunks: &[ReferencedChunk]) {
        let mut told: BTreeMap<PeerId, Vec<(ChunkId, ReplicationFactor)>> = BTreeMap::new();
        for wanted in chunks.iter().filter(|wanted| holders.is_incomplete(layout, wanted)) {
            for holder in holders.of(wanted.chunk) {
                told.entry(*holder).or_default().push((wanted.chunk, wanted.copies));
            }
        }
        let calls = stream::iter(told).map(|(peer, chunks)| async move {
            for some in chunks.chunks(TOLD_AT_ONCE) {
                if let Err(error) = self.call(peer, Request::EnsureReplication { chunks: some.to_vec() }).await {
                    tracing::info!(%error, peer = %peer.short(), "a holder was not told the number of copies");
                    break;
                }
            }
        });
        calls.buffer_unordered(ASKED_AT_ONCE).collect::<()>().await;
    }
}

/// Which member has which chunk.
#[derive(Default)]
struct Holders {
    there: BTreeMap<ChunkId, BTreeSet<PeerId>>,
    /// Members that did not answer twice.
    silent: BTreeSet<PeerId>,
}

impl Holders {
    fn of(&self, chunk: ChunkId) -> &BTreeSet<PeerId> {
        static NOBODY: BTreeSet<PeerId> = BTreeSet::new();
        self.there.get(&chunk).unwrap_or(&NOBODY)
    }

    fn is_incomplete(&self, layout: &ClusterMap, wanted: &ReferencedChunk) -> bool {
        self.of(wanted.chunk).len() < layout.owners_of(wanted.chunk, wanted.copies).current.len()
    }

    /// Asks each member for its chunks, and once more if it does not answer.
    async fn ask(&mut self, services: &Arc<Services>, asked: BTreeMap<PeerId, Vec<ChunkId>>) {
        let calls = stream::iter(asked).map(|(peer, chunks)| async move {
            let ask = || services.call(peer, Request::ChunkHas { chunks: chunks.clone() });
            let mut answer = ask().await;
            if matches!(&answer, Err(error) if is_silence(error)) {
                services.ports.clock.sleep(services.config.timing.tick).await;
                answer = ask().await;
            }
            (peer, chunks, answer)
        });
        let mut calls = std::pin::pin!(calls.buffer_unordered(ASKED_AT_ONCE));
        while let Some((peer, chunks, answer)) = calls.next().await {
            self.note(peer, &chunks, answer);
        }
    }

    /// Notes a member's last answer.
    fn note(&mut self, peer: PeerId, chunks: &[ChunkId], answer: Result<Response>) {
        match answer {
            Ok(Response::Has(has)) if has.len() == chunks.len() => {
                for (chunk, _) in chunks.iter().zip(has).filter(|(_, has)| *has) {
                    self.there.entry(*chunk).or_default().insert(peer);
                }
            }
            Ok(_) => tracing::warn!(peer = %peer.short(), "unexpected response to a question for chunks"),
            Err(error) => {
                tracing::info!(%error, peer = %peer.short(), "a member did not report its chunks");
                if is_silence(&error) {
                    self.silent.insert(peer);
                }
            }
        }
    }
}

/// Whether a member may have chunks all the same, unlike one whose disk failed.
fn is_silence(error: &Error) -> bool {
    matches!(error, Error::Timeout { .. } | Error::Unreachable { .. } | Error::Busy { .. } | Error::NotReady { .. })
}

#[cfg(test)]
mod tests {
    use shoal_types::{ChunkRef, Etag, Format, Manifest};

    use super::*;

    fn peer(n: u8) -> PeerId {
        PeerId::from_bytes([n; 32])
    }

    fn object(name: &str, chunks: &[u8]) -> ObjectEntry {
        let chunks: Vec<ChunkRef> = chunks.iter().map(|n| ChunkRef { id: ChunkId::of(&[*n]), bytes: 10 }).collect();
        let bytes = 10 * chunks.len() as u64;
        let etag = Etag(String::new());
        let (md5, inline, reading) = (None, None, None);
        let manifest = Manifest { bytes, etag, md5, format: Format::Bytes, modified_ms: 0, chunks, inline, reading };
        ObjectEntry { name: name.parse().unwrap(), manifest }
    }

    /// Counts a page of which chunk `n` is held by those that `holds` gives.
    fn count(counts: &mut ReplicationReport, page: Vec<ObjectEntry>, holds: impl Fn(ChunkId) -> Vec<u8>) {
        let owners = [peer(1), peer(2), peer(3)];
        // The others have three.
        let wants = BTreeMap::from([
            ("one".parse().unwrap(), ReplicationFactor::from(1)),
            ("two".parse().unwrap(), ReplicationFactor::from(2)),
        ]);
        for wanted in counts.to_count(&page, &wants, 3) {
            let holders = holds(wanted.chunk).into_iter().map(peer).collect();
            counts.count(wanted, &owners[..wanted.copies.of(3).min(3) as usize], &holders, 3);
        }
        counts.objects(page, EntryKind::Object);
    }

    #[test]
    fn a_chunk_of_several_names_is_counted_once_and_each_of_them_is_told_when_it_is_lost() {
        let mut counts = ReplicationReport::default();
        let holds = |chunk| if chunk == ChunkId::of(&[2]) { vec![] } else { vec![1, 2, 3] };
        count(&mut counts, vec![object("b/x", &[1, 2, 2]), object("b/y", &[1])], holds);
        count(&mut counts, vec![object("b/z", &[2, 3])], holds);
        assert_eq!((counts.names, counts.chunks, counts.copies, counts.object_bytes), (3, 3, 6, 60));
        assert_eq!(counts.missing_at.values().copied().collect::<Vec<_>>(), [(1, 10); 3]);
        let names: Vec<&str> = counts.lost_names.iter().map(ObjectName::as_str).collect();
        assert_eq!((counts.objects_lost, &names[..]), (2, &["b/x", "b/z"][..]));
        assert!(counts.is_exact());
    }

    #[test]
    fn a_stand_in_is_as_good_as_an_owner_and_a_copy_too_many_counts_for_nothing() {
        let mut counts = ReplicationReport::default();
        count(&mut counts, vec![object("b/x", &[1])], |_| vec![1, 2, 9]);
        assert_eq!((counts.copies, counts.missing_at.len()), (3, 0));
        count(&mut counts, vec![object("b/y", &[2])], |_| vec![1, 2, 3, 9]);
        assert_eq!((counts.copies, counts.missing_at.len()), (6, 0));
        count(&mut counts, vec![object("b/z", &[3])], |_| vec![1, 9]);
        assert_eq!((counts.copies, counts.missing_at.get(&peer(2))), (8, Some(&(1, 10))));
        assert!(counts.lost.is_empty());
    }

    /// The number of copies was that of one bucket, and health full with two
    /// copies missing.
    #[test]
    fn a_chunk_of_several_buckets_is_counted_for_the_most_copies_that_one_wants() {
        let listed = |names: &[&str]| names.iter().map(|name| object(&format!("{name}/x"), &[1])).collect::<Vec<_>>();
        let orders: [&[&str]; 6] = [
            &["one", "all"],
            &["all", "one"],
            &["one", "two", "all"],
            &["all", "two", "one"],
            &["two", "all", "one"],
            &["two", "one", "all"],
        ];
        for order in orders {
            let check = |pages: &[&[&str]], holders: &[u8], missing: &[(u8, Sum)]| {
                let mut counts = ReplicationReport::default();
                for page in pages {
                    count(&mut counts, listed(page), |_| holders.to_vec());
                }
                assert_eq!((counts.chunks, counts.copies), (1, holders.len() as u64), "{pages:?}");
                let expected = missing.iter().map(|(n, sum)| (peer(*n), *sum)).collect();
                assert_eq!(counts.missing_at, expected, "{pages:?}, held by {holders:?}");
                assert_eq!(counts.objects_lost, if holders.is_empty() { order.len() as u64 } else { 0 });
            };
            let each: Vec<&[&str]> = order.chunks(1).collect();
            for pages in [&[order][..], &each] {
                check(pages, &[1], &[(2, (1, 10)), (3, (1, 10))]);
                check(pages, &[1, 2, 3], &[]);
                check(pages, &[], &[(1, (1, 10)), (2, (1, 10)), (3, (1, 10))]);
            }
        }
    }

    #[test]
    fn copies_that_no_member_is_there_to_hold_are_counted_apart() {
        let mut counts = ReplicationReport::default();
        let owners = [peer(1), peer(2)];
        let holders = owners.into_iter().collect();
        let wanted = |copies| ReferencedChunk { chunk: ChunkId::of(b"x"), bytes: 10, copies };
        for (copies, beyond) in
            [(ReplicationFactor::from(2), 0), (ReplicationFactor::DEFAULT, 1), (ReplicationFactor::from(5), 3)]
        {
            counts.count(wanted(copies), &owners, &holders, 3);
            assert_eq!((counts.copies, counts.copies_beyond, counts.missing_at.len()), (2, beyond, 0));
        }
    }

    /// All chunks of a member that did not answer counted as lost, without a hint that
    /// it may have them.
    #[test]
    fn a_member_that_gives_no_answer_is_told_apart_from_one_whose_disk_failed() {
        let (chunks, mut holders) = (vec![ChunkId::of(b"x"), ChunkId::of(b"y")], Holders::default());
        holders.note(peer(1), &chunks, Ok(Response::Has(vec![true, false])));
        holders.note(peer(2), &chunks, Err(Error::DiskFailed { peer: peer(2), why: "x".into() }));
        holders.note(peer(3), &chunks, Err(Error::Timeout { what: "a call".into(), ms: 3_000 }));
        assert_eq!([holders.of(chunks[0]).len(), holders.of(chunks[1]).len()], [1, 0]);
        assert_eq!(holders.silent, BTreeSet::from([peer(3)]));
    }

    #[test]
    fn a_copy_that_came_or_went_between_two_pages_is_not_counted_twice() {
        let count_two = |first: Vec<u8>, then: Vec<u8>| {
            let mut counts = ReplicationReport::default();
            count(&mut counts, vec![object("one/x", &[1])], |_| first.clone());
            count(&mut counts, vec![object("all/x", &[1])], |_| then.clone());
            let missing: u64 = counts.missing_at.values().map(|(copies, _)| copies).sum();
            (counts.copies, missing)
        };
        assert_eq!(count_two(vec![1], vec![]), (0, 3));
        assert_eq!(count_two(vec![], vec![1, 2]), (2, 1));
    }
}
