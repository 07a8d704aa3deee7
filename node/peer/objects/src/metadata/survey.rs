//! Asks the reachable members for their registers, when no listing can be proved complete.
//!
//! `docs/design/surveys.md` says what may be concluded from the answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use shoal_cluster::common::ServiceFuture;
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_messages::{Request, Response, ScanDetail};
use shoal_types::{
    BucketName, Error, ObjectName, PeerId, RegisterKey, RegisterKind, RegisterPlace, RegisterSpan, Result, StoredObject,
};

use crate::metadata::Metadata;
use crate::metadata::listing::{RegisterPage, merge_pages};
use crate::metadata::names::NameRecord;
use crate::metadata::versions::NoncurrentVersion;

/// The registers that each member sends in one page.
const PAGE: u32 = 1_000;

/// How long a member that gossip takes for dead may take to answer. It may have just come back.
const DEAD_MEMBER_WAIT: Duration = Duration::from_millis(250);

/// How many names are placed to estimate the share of names whose acceptors are all silent.
const SAMPLED_NAMES: usize = 300;

/// How many of them [`SurveyReach::NearlyAllNames`] may miss: one percent.
const HIDDEN_SAMPLES_MAX: usize = 3;

/// Which members must answer a survey.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SurveyReach {
    /// More than half of the members.
    MostMembers,
    /// More than half of the members, and among them an acceptor of nearly every name.
    NearlyAllNames,
}

impl Metadata {
    /// Returns a page of the object names below `folder` that the reachable members know. An empty page is the last.
    ///
    /// Every object that has its quorum is among them, unless it is being removed. Others may be missing, and some
    /// of the names may have been removed. The mesh's own bucket and folder markers are left out.
    ///
    /// # Errors
    /// [`Error::NoQuorum`] unless more than half of the members answer.
    pub async fn survey_names(&self, folder: &str, after: Option<&str>) -> Result<Vec<ObjectName>> {
        let span = RegisterSpan::under(RegisterKind::Object, &format!("{}/", folder.trim_end_matches('/')));
        let mut after = after.map(RegisterPlace::of_name);
        loop {
            let page = self.survey(&span, after.as_ref(), SurveyReach::MostMembers).await?;
            let mut names = Vec::new();
            for (key, value) in page.entries {
                names.extend(object_of(key, value)?.map(|object| object.name));
            }
            names.retain(|name| name.bucket() != BucketName::SYSTEM);
            if !names.is_empty() || page.next.is_none() {
                return Ok(names);
            }
            after = page.next;
        }
    }

    /// Visits the objects that begin with `prefix`, as the reachable members know them. They may be abridged.
    pub(crate) async fn survey_objects(&self, prefix: &str, mut visit: impl FnMut(StoredObject) + Send) -> Result<()> {
        let mut decode = |key, value| object_of(key, value).map(|object| object.into_iter().for_each(&mut visit));
        self.survey_all(&RegisterSpan::under(RegisterKind::Object, prefix), &mut decode).await
    }

    /// Adds up the bytes of the old versions that begin with `prefix`, as the reachable members know them.
    pub(crate) async fn survey_version_bytes(&self, prefix: &str) -> Result<u64> {
        let mut bytes = 0;
        let mut add = |key, value: Option<Bytes>| {
            bytes += NoncurrentVersion::of(key, value.as_ref())?.map_or(0, |version| version.manifest.bytes);
            Ok(())
        };
        self.survey_all(&RegisterSpan::under(RegisterKind::Version, prefix), &mut add).await?;
        Ok(bytes)
    }

    /// Reads the register with a bucket's settings.
    ///
    /// Every write of a job or an actor needs the settings of the mesh's own bucket. If that one register has no
    /// quorum, the newest value that a reachable member has accepted is used, so that it does not stop them all.
    pub(super) async fn read_settings(&self, bucket: &BucketName) -> Result<Option<Bytes>> {
        let wanted = RegisterKey::Bucket(bucket.clone());
        if bucket.as_str() == BucketName::SYSTEM && !self.has_live_quorum(&wanted) {
            let mut newest = None;
            let mut keep = |key, value| {
                if key == wanted {
                    newest = value;
                }
                Ok(())
            };
            if self.survey_all(&RegisterSpan::all(RegisterKind::Bucket), &mut keep).await.is_ok() {
                return Ok(newest);
            }
        }
        self.quorum_read(&wanted).await
    }

    /// Whether gossip takes a majority of a register's acceptors for alive.
    fn has_live_quorum(&self, key: &RegisterKey) -> bool {
        let (Some(layout), Some(name)) = (self.layout(), key.placed_by()) else { return true };
        let living = |group: &[PeerId]| group.iter().filter(|peer| self.seems_alive(**peer)).count();
        layout.acceptors(name).groups().iter().all(|group| living(group) > group.len() / 2)
    }

    /// Waits for a page of a member's registers, but only briefly if that member is declared dead.
    pub(super) async fn await_page(
        &self,
        peer: PeerId,
        page: impl Future<Output = Result<Response>>,
    ) -> Result<Response> {
        let is_gone = self.members.look(|table| table.entries.get(&peer).is_some_and(|entry| entry.is_gone()));
        match is_gone && peer != self.me {
            true => self.timeout("a page of names", DEAD_MEMBER_WAIT, page).await,
            false => page.await,
        }
    }

    fn seems_alive(&self, peer: PeerId) -> bool {
        peer == self.me || self.is_live(peer)
    }

    async fn survey_all(
        &self,
        span: &RegisterSpan,
        visit: &mut (dyn FnMut(RegisterKey, Option<Bytes>) -> Result<()> + Send),
    ) -> Result<()> {
        let mut after = None;
        loop {
            let page = self.survey(span, after.as_ref(), SurveyReach::NearlyAllNames).await?;
            page.entries.into_iter().try_for_each(|(key, value)| visit(key, value))?;
            if page.next.is_none() {
                return Ok(());
            }
            after = page.next;
        }
    }

    /// Returns a page of registers, each with the newest value among the answers. Costs a call to each member.
    fn survey<'a>(
        &'a self,
        span: &'a RegisterSpan,
        after: Option<&'a RegisterPlace>,
        reach: SurveyReach,
    ) -> ServiceFuture<'a, Result<RegisterPage>> {
        Box::pin(async move {
            let map = self.require_layout()?;
            let layout = map.id();
            let ask = |peer: PeerId| {
                let span = span.clone();
                let after = after.cloned();
                let detail = if span.kind == RegisterKind::Object { ScanDetail::Abridged } else { ScanDetail::Whole };
                let request = Request::RegisterScan { layout, span, after, limit: PAGE, detail };
                async move { (peer, self.await_page(peer, std::pin::pin!(self.call(peer, request))).await) }
            };
            let calls = Vec::from_iter(map.everyone().into_iter().map(ask));
            let mut pages = BTreeMap::new();
            for (peer, answer) in join_all(calls).await {
                match answer {
                    Ok(Response::Entries { entries, more }) => {
                        pages.insert(peer, (entries, more));
                    }
                    Ok(_) => return Err(self.unexpected("a survey")),
                    Err(error @ Error::StaleLayout { .. }) => return Err(error),
                    Err(error) => tracing::debug!(%error, peer = %peer.short(), "a member did not answer a survey"),
                }
            }
            require_reach(&map, &pages.keys().copied().collect(), reach, &span.prefix)?;
            let (newest, end) = merge_pages(span, pages);
            let entries = newest.into_iter().map(|(key, newest)| (key, newest.value)).collect();
            Ok(RegisterPage { entries, next: end.and_then(|end| end.place()) })
        })
    }
}

fn object_of(key: RegisterKey, value: Option<Bytes>) -> Result<Option<StoredObject>> {
    let RegisterKey::Object(name) = key else { return Ok(None) };
    Ok(NameRecord::of(value)?.into_object(name).filter(|object| !object.attributes.is_folder))
}

fn require_reach(layout: &ClusterMap, answered: &BTreeSet<PeerId>, reach: SurveyReach, prefix: &str) -> Result<()> {
    let too_few = |answered: usize, needed: usize| Error::NoQuorum {
        what: format!("the names under '{prefix}'"),
        answered: answered as u32,
        needed: needed as u32,
    };
    let mut may_hide_names = false;
    for group in layout.groups() {
        let holders = Vec::from_iter(group.iter().filter(|member| member.weight > 0));
        let present = holders.iter().filter(|member| answered.contains(&member.id)).count();
        if present <= holders.len() / 2 {
            return Err(too_few(present, holders.len() / 2 + 1));
        }
        may_hide_names |= holders.len() - present >= layout.register_owners_among(group);
    }
    let is_hidden = |sample: &usize| {
        let groups = layout.acceptors(&sample.to_string()).groups();
        groups.iter().any(|group| !group.iter().any(|peer| answered.contains(peer)))
    };
    if reach == SurveyReach::NearlyAllNames
        && may_hide_names
        && (0..SAMPLED_NAMES).filter(is_hidden).count() > HIDDEN_SAMPLES_MAX
    {
        return Err(too_few(answered.len(), answered.len() + 1));
    }
    Ok(())
}
