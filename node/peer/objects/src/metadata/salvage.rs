//! Collects what the survivors of a disaster know of each register, and brings it to the new acceptors.
//! See `docs/design/recovery.md`.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::future::try_join_all;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_messages::{Request, Response, ScanDetail};
use shoal_types::{
    Ballot, BucketName, Layout, LayoutId, Manifest, ObjectName, PeerId, RegisterEntry, RegisterKey, RegisterPlace,
    RegisterSpan, Result, wire,
};

use crate::metadata::Metadata;
use crate::metadata::listing::{NewestValue, merge_pages};
use crate::metadata::names::manifest;
use crate::metadata::system_record::SystemRecord;

/// Registers that each survivor is asked for at once. With the longest names they fit a frame.
const PAGE: u32 = 256;

/// Bytes of entries in one request, unless a single one is longer.
const BATCH_BYTES: usize = wire::FRAME_BYTES_MAX / 2;

/// Bytes of an entry beside its name and its value, at most.
const ENTRY_BYTES: usize = 256;

/// Some registers, each with the latest value that any survivor has accepted.
pub struct SalvagedRegisters {
    newest: BTreeMap<RegisterKey, NewestValue>,
    /// Where the next page begins; `None` when this is the last.
    pub next: Option<RegisterPlace>,
}

impl SalvagedRegisters {
    /// The users' objects among them, and the mesh's own records that have users' data in chunks.
    ///
    /// All others, and values that cannot be read, are restored all the same.
    pub fn objects(&self) -> Vec<(&ObjectName, Manifest)> {
        let mut objects = Vec::new();
        for (key, newest) in &self.newest {
            if let RegisterKey::Object(name) = key
                && let Ok(Some(manifest)) = manifest(newest.value.as_ref())
                && (name.bucket() != BucketName::SYSTEM
                    || !manifest.chunks.is_empty()
                        && SystemRecord::of(name).is_some_and(|(kind, _)| kind.holds_user_data()))
            {
                objects.push((name, manifest));
            }
        }
        objects
    }
}

impl Metadata {
    /// A page of the registers of all members of `survivors`, which have the layout `base`. Unlike a listing it needs
    /// no quorum, and every one of them.
    pub async fn salvage(
        &self,
        base: LayoutId,
        survivors: &Layout,
        span: &RegisterSpan,
        after: Option<RegisterPlace>,
    ) -> Result<SalvagedRegisters> {
        let asked = survivors.everyone().into_iter().map(|peer| {
            let request = Request::RegisterScan {
                layout: base,
                span: span.clone(),
                after: after.clone(),
                limit: PAGE,
                detail: ScanDetail::Whole,
            };
            async move {
                match self.call(peer, request).await? {
                    Response::Entries { entries, more } => Ok((peer, (entries, more))),
                    _ => Err(self.unexpected("a scan")),
                }
            }
        });
        let (newest, end) = merge_pages(span, try_join_all(asked).await?.into_iter().collect());
        Ok(SalvagedRegisters { newest, next: end.and_then(|end| end.place()) })
    }

    /// Returns when all acceptors under the layout `next` have these values synced.
    pub async fn restore(&self, next: &ClusterMap, page: &SalvagedRegisters) -> Result<()> {
        let mut lacking: BTreeMap<PeerId, Vec<RegisterEntry>> = BTreeMap::new();
        for (key, newest) in &page.newest {
            let acceptors = key.placed_by().map(|name| next.acceptors(name).current).unwrap_or_default();
            let accepted = newest.accepted.unwrap_or(Ballot::ZERO);
            for peer in acceptors.into_iter().filter(|peer| !newest.holders.contains(peer)) {
                let entry =
                    RegisterEntry { key: key.clone(), promised: accepted, accepted, value: newest.value.clone() };
                lacking.entry(peer).or_default().push(entry);
            }
        }
        let sent = lacking.into_iter().map(|(peer, entries)| self.restore_at(peer, next.id(), entries));
        try_join_all(sent).await.map(drop)
    }

    async fn restore_at(&self, peer: PeerId, layout: LayoutId, mut left: Vec<RegisterEntry>) -> Result<()> {
        while !left.is_empty() {
            let rest = left.split_off(fitting(&left));
            let entries = std::mem::replace(&mut left, rest);
            self.call(peer, Request::RecoveryRestore { layout, entries }).await?;
        }
        Ok(())
    }
}

/// How many of the first entries go into one request: one at least.
fn fitting(entries: &[RegisterEntry]) -> usize {
    let mut bytes = 0;
    let fits = |entry: &&RegisterEntry| {
        bytes += ENTRY_BYTES + entry.key.placed_by().map_or(0, str::len) + entry.value.as_ref().map_or(0, Bytes::len);
        bytes <= BATCH_BYTES
    };
    entries.iter().take_while(fits).count().max(1)
}
