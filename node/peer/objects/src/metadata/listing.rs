//! Lists registers by asking all members.

mod coverage;
mod page_shares;

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, join_all, select};
use futures::{StreamExt, stream};
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::common::fault_injection::InjectedMemberBug;
use shoal_cluster::common::patience::Patience;
use shoal_messages::{Request, Response, ScanDetail};
use shoal_placement::Owners;
use shoal_types::{
    Ballot, BucketName, Error, LayoutId, ObjectEntry, PeerId, RegisterKey, RegisterKind, RegisterPlace, RegisterSpan,
    Result, StoredObject,
};

use self::coverage::Coverage;
use self::page_shares::{MemberPages, first_shares, further_shares};
use crate::metadata::Metadata;
use crate::metadata::conditional_write::PutCondition;
use crate::metadata::names::NameRecord;
use crate::metadata::scan_here::ENTRIES_MAX;

/// Registers without an agreed value that are read at once. 8–64.
const SETTLED_AT_ONCE: usize = 32;

/// Once a listing is complete, the other members get as long again as it took, and so long at least. Their answers
/// only spare quorum reads.
const GRACE_MIN: Duration = Duration::from_millis(25);

/// How often members are asked for more of one page. After that, the page is shorter.
const FURTHER_ROUNDS_MAX: usize = 8;

/// A page of registers.
pub(crate) struct RegisterPage {
    /// Each with its value.
    pub(crate) entries: Vec<(RegisterKey, Option<Bytes>)>,
    /// Where the next one begins; `None` when this is the last.
    pub(crate) next: Option<RegisterPlace>,
}

/// What all members are asked for.
#[derive(Clone, Copy)]
struct PageRequest<'a> {
    layout: LayoutId,
    detail: ScanDetail,
    span: &'a RegisterSpan,
    call_limit: Duration,
}

impl Metadata {
    /// Registers of a span in key order, after `after`: about `limit` of them, perhaps
    /// none though more follow. Includes every write that was complete when this began.
    /// A write of unknown outcome appears as a read from now on would show it. Not a
    /// snapshot. Costs a few calls to every member for its share of the page, and a
    /// quorum read of each register whose newest value has no majority.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] if too few members answer for the list to be complete, and [`Error::Busy`] if enough
    /// of them are alive but stay too slow.
    pub(crate) async fn scan(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        limit: u32,
    ) -> Result<RegisterPage> {
        self.scan_in(ScanDetail::Whole, span, after, limit).await
    }

    /// Like [`Metadata::scan`], with so much of each value.
    pub(super) fn scan_in<'a>(
        &'a self,
        detail: ScanDetail,
        span: &'a RegisterSpan,
        after: Option<&'a RegisterPlace>,
        limit: u32,
    ) -> ServiceFuture<'a, Result<RegisterPage>> {
        Box::pin(async move {
            self.await_first_layout().await;
            let until = self.ports.clock.now() + self.config.timing.name;
            let (mut retries_until, mut patience) = (None, Patience::new(self));
            loop {
                let layout = self.require_layout()?;
                let scan = PageRequest { layout: layout.id(), detail, span, call_limit: patience.call_limit };
                match self.scan_under(&layout, scan, after, limit).await {
                    Err(Error::Busy { .. }) if patience.extend(self) => {
                        self.ports.clock.sleep(self.config.timing.tick).await;
                    }
                    Err(Error::StaleLayout { .. }) if self.ports.clock.now() < until => {
                        self.ports.clock.sleep(self.config.timing.tick).await;
                    }
                    Err(Error::NoQuorum { .. } | Error::Busy { .. })
                        if self.retries_as_guest(&mut retries_until).await => {}
                    page => return page,
                }
            }
        })
    }

    /// The same under one layout. Ends with `StaleLayout` if a member knows a later
    /// one.
    async fn scan_under(
        &self,
        layout: &ClusterMap,
        scan: PageRequest<'_>,
        after: Option<&RegisterPlace>,
        limit: u32,
    ) -> Result<RegisterPage> {
        let (limit, span) = (limit.clamp(1, ENTRIES_MAX), scan.span);
        let shares = first_shares(layout, limit);
        let calls = Vec::from_iter(shares.iter().map(|(peer, share)| {
            let (peer, share) = (*peer, *share);
            async move { (peer, self.request_page(peer, scan, after.cloned(), share).await) }
        }));
        let mut coverage = Coverage::new(layout);
        let mut silent = calls.len();
        let mut asked = stream::iter(calls).buffer_unordered(usize::MAX);
        let (mut pages, mut busy) = (MemberPages::new(), Vec::new());
        let (began, mut behind, mut grace) = (self.ports.clock.now(), None, None);
        loop {
            if grace.is_none() && silent > 0 && coverage.is_complete() {
                let took = self.ports.clock.now().saturating_sub(began);
                grace = Some(self.ports.clock.sleep(took.max(GRACE_MIN)));
            }
            let next = match &mut grace {
                None => asked.next().await,
                Some(grace) => match select(asked.next(), grace).await {
                    Either::Left((next, _)) => next,
                    Either::Right(_) => None,
                },
            };
            let Some((peer, answer)) = next else { break };
            silent -= 1;
            match answer {
                Ok(Response::Entries { entries, more }) => {
                    coverage.add(peer);
                    pages.insert(peer, (entries, more));
                }
                Ok(_) => return Err(self.unexpected("a scan")),
                Err(error @ Error::StaleLayout { ours, .. }) if ours > layout.version => {
                    self.layouts.fetch_if_newer(peer, LayoutId { version: ours, ..layout.id() })?;
                    return Err(error);
                }
                Err(error @ Error::StaleLayout { .. }) => behind = Some(error),
                Err(error) if self.is_only_busy(peer, &error) => busy.push(peer),
                Err(error) => tracing::info!(%error, peer = %peer.short(), "a member did not answer a listing"),
            }
        }
        drop(asked);
        if self.has_member_bug(InjectedMemberBug::ListsWithTwoSilent) && pages.len() + 2 < layout.members.len() {
            return Err(self.not_ready("more than two members are silent"));
        }
        if let Err(no_quorum) = coverage.require(&span.prefix) {
            busy.iter().for_each(|peer| coverage.add(*peer));
            let too_busy = busy.first().filter(|_| coverage.is_complete()).map(|peer| self.too_busy(*peer));
            return Err(behind.or(too_busy).unwrap_or(no_quorum));
        }
        self.complete_page(scan, &mut pages, shares, limit).await;
        let (newest, end) = merge_pages(span, pages);
        let (mut entries, mut unsettled) = (Vec::with_capacity(newest.len()), Vec::new());
        for (key, newest) in newest {
            if !key.placed_by().is_some_and(|name| newest.is_agreed(&layout.acceptors(name))) {
                unsettled.push((entries.len(), key.clone()));
            }
            entries.push((key, newest.value));
        }
        let reads = stream::iter(unsettled).map(|(at, key)| async move { (at, self.quorum_read(&key).await) });
        let mut reads = reads.buffered(SETTLED_AT_ONCE);
        while let Some((at, value)) = reads.next().await {
            entries[at].1 = value?;
        }
        Ok(RegisterPage { entries, next: end.and_then(|end| end.place()) })
    }

    /// Asks members for more entries until all of them cover `limit` registers. `asked` has their first shares.
    ///
    /// If a member fails now, or its values fill a frame, the page ends where its entries do.
    async fn complete_page(
        &self,
        scan: PageRequest<'_>,
        pages: &mut MemberPages,
        mut asked: BTreeMap<PeerId, u32>,
        limit: u32,
    ) {
        for _ in 0..FURTHER_ROUNDS_MAX {
            let shares = further_shares(pages, limit);
            let is_cut_short = |peer: &PeerId| pages[peer].0.len() < asked[peer] as usize;
            if shares.is_empty() || shares.keys().any(is_cut_short) {
                return;
            }
            let calls = Vec::from_iter(shares.into_iter().map(|(peer, share)| {
                let after = pages[&peer].0.last().and_then(|entry| entry.key.place());
                async move { (peer, share, self.request_page(peer, scan, after, share).await) }
            }));
            for (peer, share, answer) in join_all(calls).await {
                *asked.entry(peer).or_default() += share;
                if let Ok(Response::Entries { entries, more }) = answer {
                    let (known, has_more) = pages.entry(peer).or_default();
                    known.extend(entries);
                    *has_more = more;
                }
            }
        }
    }

    async fn request_page(
        &self,
        peer: PeerId,
        PageRequest { layout, detail, span, call_limit }: PageRequest<'_>,
        after: Option<RegisterPlace>,
        limit: u32,
    ) -> Result<Response> {
        let span = span.clone();
        // Leaving the contents out costs more than it saves, unless they are sent.
        let detail = if peer == self.me && detail == ScanDetail::WithoutContents { ScanDetail::Whole } else { detail };
        // A listing has one of these futures for each member. Pinned here, the call's state is stored only once.
        let page =
            pin!(self.call_within(peer, Request::RegisterScan { layout, span, after, limit, detail }, call_limit));
        self.await_page(peer, page).await
    }

    /// Objects whose name begins with `prefix`, in byte order, after `after`: at most
    /// `limit`, and whether there may be more. See [`Metadata::scan`] for its
    /// guarantees. The mesh's own bucket and folder markers are left out.
    pub async fn list(&self, prefix: &str, after: Option<&str>, limit: u32) -> Result<(Vec<ObjectEntry>, bool)> {
        self.list_in(ScanDetail::Whole, prefix, after, limit).await
    }

    /// Like [`Metadata::list`], with so much of each manifest.
    pub async fn list_in(
        &self,
        detail: ScanDetail,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let is_system = |entry: &ObjectEntry| entry.name.bucket() == BucketName::SYSTEM;
        let (mut entries, mut more) = self.list_any(detail, prefix, after, limit).await?;
        let ends_in_system = more && entries.last().is_some_and(is_system);
        entries.retain(|entry| !is_system(entry));
        if ends_in_system && entries.is_empty() {
            let behind = format!("{}/{}", BucketName::SYSTEM, char::MAX);
            (entries, more) = self.list_any(detail, prefix, Some(&behind), limit).await?;
        }
        Ok((entries, more))
    }

    /// Removes a listed object, unless it has changed since.
    pub async fn remove_listed(&self, entry: &ObjectEntry) -> Result<()> {
        match self.remove(&entry.name, &PutCondition::IfMatch(entry.manifest.etag.clone()).into(), true).await {
            Ok(_) | Err(Error::Conflict { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Like [`Metadata::list`], for the keys in the mesh's own bucket that begin with `prefix`.
    /// `after` is a whole name.
    pub async fn list_system(&self, prefix: &str, after: Option<&str>, limit: u32) -> Result<(Vec<ObjectEntry>, bool)> {
        self.list_any(ScanDetail::Whole, &format!("{}/{prefix}", BucketName::SYSTEM), after, limit).await
    }

    async fn list_any(
        &self,
        detail: ScanDetail,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let (objects, more) =
            self.list_where(|object| !object.attributes.is_folder, detail, prefix, after, limit).await?;
        Ok((objects.into_iter().map(entry).collect(), more))
    }

    /// Objects of any bucket with their attributes, without folder markers.
    pub(crate) async fn list_stored(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<StoredObject>, bool)> {
        self.list_where(|object| !object.attributes.is_folder, ScanDetail::Whole, prefix, after, limit).await
    }

    /// Like [`Metadata::list`], for the folder markers that it leaves out.
    pub async fn list_markers(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<ObjectEntry>, bool)> {
        let (markers, more) =
            self.list_where(|object| object.attributes.is_folder, ScanDetail::Whole, prefix, after, limit).await?;
        Ok((markers.into_iter().map(entry).collect(), more))
    }

    async fn list_where(
        &self,
        is_wanted: fn(&StoredObject) -> bool,
        detail: ScanDetail,
        prefix: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<(Vec<StoredObject>, bool)> {
        let span = RegisterSpan::under(RegisterKind::Object, prefix);
        let mut after = after.map(RegisterPlace::of_name);
        loop {
            let page = self.scan_in(detail, &span, after.as_ref(), limit).await?;
            let mut more = page.next.is_some();
            let mut entries = Vec::new();
            for (key, value) in page.entries {
                let RegisterKey::Object(name) = key else { continue };
                let Some(object) = NameRecord::of(value)?.into_object(name).filter(is_wanted) else {
                    continue;
                };
                if entries.len() >= limit.max(1) as usize {
                    more = true;
                    break;
                }
                entries.push(object);
            }
            // A page of removed names only: look behind it.
            if !entries.is_empty() || page.next.is_none() {
                return Ok((entries, more));
            }
            after = page.next;
        }
    }
}

fn entry(object: StoredObject) -> ObjectEntry {
    ObjectEntry { name: object.name, manifest: object.manifest }
}

/// The newest value of each register in the members' pages, and the last key that all
/// of them cover; `None` if there are no more.
pub(super) fn merge_pages(
    span: &RegisterSpan,
    pages: MemberPages,
) -> (BTreeMap<RegisterKey, NewestValue>, Option<RegisterKey>) {
    // Beyond the end of the shortest page, not all members have answered.
    let end: Option<RegisterKey> = pages
        .values()
        .filter(|(_, more)| *more)
        .filter_map(|(entries, _)| entries.last())
        .map(|entry| entry.key.clone())
        .min();
    let mut newest: BTreeMap<RegisterKey, NewestValue> = BTreeMap::new();
    for (peer, (entries, _)) in pages {
        for entry in entries {
            if span.contains(&entry.key) && end.as_ref().is_none_or(|end| entry.key <= *end) {
                newest.entry(entry.key).or_default().take(peer, entry.accepted, entry.value);
            }
        }
    }
    (newest, end)
}

/// The newest value of a register among the answers.
#[derive(Default)]
pub(super) struct NewestValue {
    pub(super) accepted: Option<Ballot>,
    pub(super) value: Option<Bytes>,
    /// The members that have accepted it.
    pub(super) holders: Vec<PeerId>,
}

impl NewestValue {
    fn take(&mut self, from: PeerId, accepted: Ballot, value: Option<Bytes>) {
        let accepted = Some(accepted);
        if accepted > self.accepted {
            *self = Self { accepted, value, holders: vec![from] };
        } else if accepted == self.accepted {
            self.holders.push(from);
        }
    }

    /// Whether a majority has accepted it, so that every later read finds it or a newer
    /// one. In a joint layout the old owners count: the new ones may not have all
    /// registers yet.
    fn is_agreed(&self, owners: &Owners) -> bool {
        let deciders = owners.previous.as_ref().unwrap_or(&owners.current);
        let holding = deciders.iter().filter(|owner| self.holders.contains(owner)).count();
        holding > deciders.len() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(ids: &[u8]) -> Vec<PeerId> {
        ids.iter().map(|n| PeerId::from_bytes([*n; 32])).collect()
    }

    fn newest(said: &[(u8, u64)]) -> NewestValue {
        let mut newest = NewestValue::default();
        for (peer, counter) in said {
            let peer = PeerId::from_bytes([*peer; 32]);
            newest.take(peer, Ballot { counter: *counter, ..Ballot::ZERO }, None);
        }
        newest
    }

    #[test]
    fn a_value_is_agreed_upon_when_a_majority_of_the_deciding_owners_hold_it_and_nothing_newer_is_known() {
        let settled = Owners { current: peers(&[1, 2, 3]), previous: None };
        assert!(newest(&[(1, 5), (2, 5)]).is_agreed(&settled));
        assert!(newest(&[(3, 4), (1, 5), (2, 5)]).is_agreed(&settled));
        assert!(!newest(&[(1, 5), (2, 5), (3, 6)]).is_agreed(&settled));
        assert!(!newest(&[(1, 5)]).is_agreed(&settled));
        // A former owner does not count.
        assert!(!newest(&[(1, 5), (4, 5), (5, 5)]).is_agreed(&settled));
        let joint = Owners { current: peers(&[4, 5, 6]), previous: Some(peers(&[1, 2, 3])) };
        assert!(newest(&[(1, 5), (2, 5)]).is_agreed(&joint));
        assert!(!newest(&[(1, 5), (4, 5), (5, 5), (6, 5)]).is_agreed(&joint));
    }
}
