//! Checks whether all data is at full replication.
//!
//! ```text
//!   names, a page at a time ─▶ chunks that their manifests list
//!                                 │ ChunkHas, in batches, at the owners
//!                                 ▼
//!                              ReplicationReport: copies, missing copies, lost chunks
//!                                 │ ChunkKept, for missing copies, to the holders
//!                                 ▼
//!                              repair, by what the buckets want now
//!   Condition, at every member ─▶ disks, bad copies, scrubs, progress of repair
//! ```
//!
//! A member can only count what it has. A chunk without any copy would not be missed,
//! so a full check starts from the names.

mod members;

use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use shoal_objects::metadata::system_record::SystemRecord;
use shoal_objects::metadata::versions::NoncurrentVersion;
use shoal_types::{
    Caller, ClusterRecoveryStats, DiskState, Health, LiveKind, ObjectEntry, ObjectName, PeerCondition, PeerId,
    RegisterPlace, Result,
};

use crate::admin::fsck::{EntryKind, ReplicationReport};
use crate::services::Services;

/// Names in one step. So many from each member are in memory at a time.
const PAGE: u32 = 500;

/// The progress of a check; the report comes last.
#[derive(Debug, Clone)]
pub enum CheckupUpdate {
    /// The names and chunks checked so far.
    Progress {
        names: u64,
        chunks: u64,
    },
    Report(Box<Checkup>),
}

/// The result of a check of the whole mesh.
///
/// A copy counts if its holder reports it. Whether its bytes are still right, only a
/// scrub can tell.
#[derive(Debug, Clone, Default)]
pub struct Checkup {
    /// Whether only the members' own counts were used. `lost` is always 0 then.
    pub is_quick: bool,
    /// Copies that each chunk is to have: R, or as many as there are members.
    pub wanted: u64,
    /// R, however many members there are.
    pub replicas: u64,
    pub names: u64,
    /// The bytes of all objects. A chunk in several objects counts in each.
    pub object_bytes: u64,
    /// Old versions that can still be read.
    pub versions: u64,
    /// Chunks that manifests list, each once; see `is_exact`.
    pub chunks: u64,
    /// Existing copies of them, at most as many as are wanted.
    pub copies: u64,
    /// Copies that are wanted and that there are too few members for. None of them
    /// counts as missing.
    pub copies_beyond: u64,
    pub copies_missing: u64,
    pub bytes_missing: u64,
    /// Chunks without a copy on any member that answers.
    pub chunks_lost: u64,
    /// Objects that cannot be read completely because of that, and the first of them.
    pub objects_lost: u64,
    pub lost: Vec<ObjectName>,
    /// `false` if there are so many chunks that some may be counted twice.
    pub is_exact: bool,
    /// Whether the layout is joint: data is still being sent to new owners.
    pub is_joint: bool,
    /// By name.
    pub members: Vec<MemberCheck>,
    pub moving: Option<ClusterRecoveryStats>,
    /// The materialized views that wait, each with the input that holds it up. A quick check has none.
    pub waiting_views: Vec<(ObjectName, String)>,
    /// The actors whose full dead-letter queue holds up messages or jobs. A quick check has none.
    pub full_queues: Vec<ObjectName>,
}

/// The condition of a member.
#[derive(Debug, Clone)]
pub struct MemberCheck {
    pub id: PeerId,
    pub name: String,
    pub health: Health,
    /// `None` if it is unreachable or did not answer.
    pub condition: Option<PeerCondition>,
    /// Copies that this member should have and that have no temporary replica.
    pub copies_missing: u64,
    pub bytes_missing: u64,
}

impl MemberCheck {
    pub fn is_away(&self) -> bool {
        matches!(self.health, Health::Dead | Health::Suspected) || self.condition.is_none()
    }
}

impl Checkup {
    /// Whether everything has all of its copies, on reachable members whose disks work.
    /// Names need that too, since they have no temporary replicas.
    pub fn is_full(&self) -> bool {
        let is_well = |member: &MemberCheck| {
            let disk = member.condition.as_ref().map(|condition| &condition.disk);
            !member.is_away() && disk.is_some_and(DiskState::takes_names)
        };
        let is_moving = self.is_quick && self.moving.is_some_and(|moving| moving.all.copies_missing > 0);
        self.copies_missing == 0
            && self.chunks_lost == 0
            && !self.is_joint
            && !is_moving
            && self.members.iter().all(is_well)
    }
}

impl Services {
    /// The condition of this peer's disk and its copies.
    pub(crate) async fn condition(&self) -> Result<PeerCondition> {
        let (usage, disk) = self.disk_status().await;
        let last_scrub = if self.disks.has_hang() { None } else { self.repair.last_scrub().await.unwrap_or_default() };
        Ok(PeerCondition {
            disk,
            chunks: usage.chunks,
            chunk_bytes: usage.chunk_bytes,
            free_bytes: usage.free_bytes,
            bad_copies: usage.bad_copies,
            last_scrub,
            moving: self.repair.recovery(),
        })
    }

    /// Checks the whole mesh.
    pub(crate) fn checkup(self: &Arc<Self>, is_quick: bool) -> BoxStream<'static, Result<CheckupUpdate>> {
        let step = if is_quick { CheckupStep::Members } else { CheckupStep::Names(None) };
        let look = CheckupRun { services: self.clone(), is_quick, counts: ReplicationReport::default() };
        stream::unfold(Some((look, step)), |state| async {
            let (look, step) = state?;
            let (update, next) = look.step(step).await;
            Some((update, next))
        })
        .boxed()
    }
}

struct CheckupRun {
    services: Arc<Services>,
    is_quick: bool,
    counts: ReplicationReport,
}

enum CheckupStep {
    /// The names after this one.
    Names(Option<String>),
    /// Old versions, after this one.
    Versions(Option<RegisterPlace>),
    /// The mesh's own records that hold users' data: those of the first of these kinds after this name, and the rest.
    Records(&'static [SystemRecord], Option<String>),
    Members,
}

/// The update of a step, and the next step.
type CheckupStepOutcome = (Result<CheckupUpdate>, Option<(CheckupRun, CheckupStep)>);

impl CheckupRun {
    fn step(mut self, step: CheckupStep) -> BoxFuture<'static, CheckupStepOutcome> {
        async move {
            let stepped = match step {
                CheckupStep::Names(after) => self.names(after).await.map(|(update, next)| (update, Some(next))),
                CheckupStep::Versions(after) => self.versions(after).await.map(|(update, next)| (update, Some(next))),
                CheckupStep::Records(kinds, after) => {
                    self.records(kinds, after).await.map(|next| (self.progress(), Some(next)))
                }
                CheckupStep::Members => self.members().await.map(|report| (report, None)),
            };
            match stepped {
                Ok((update, next)) => (Ok(update), next.map(|next| (self, next))),
                Err(error) => (Err(error), None),
            }
        }
        .boxed()
    }

    async fn names(&mut self, after: Option<String>) -> Result<(CheckupUpdate, CheckupStep)> {
        let (page, more) = self.services.metadata.list("", after.as_deref(), PAGE).await?;
        let last = page.last().map(|entry| entry.name.to_string());
        self.services.count_page(&mut self.counts, page, EntryKind::Object).await?;
        let next = last.filter(|_| more).map_or(CheckupStep::Versions(None), |last| CheckupStep::Names(Some(last)));
        Ok((self.progress(), next))
    }

    async fn versions(&mut self, after: Option<RegisterPlace>) -> Result<(CheckupUpdate, CheckupStep)> {
        let (page, more) = self.services.metadata.list_versions("", after, PAGE).await?;
        let last = page.last().map(|version| version.place.clone());
        let page = page.into_iter().map(|NoncurrentVersion { name, manifest, .. }| ObjectEntry { name, manifest });
        self.services.count_page(&mut self.counts, page.collect(), EntryKind::OldVersion).await?;
        let next = last
            .filter(|_| more)
            .map_or(CheckupStep::Records(SystemRecord::ALL, None), |last| CheckupStep::Versions(Some(last)));
        Ok((self.progress(), next))
    }

    async fn records(&mut self, kinds: &'static [SystemRecord], after: Option<String>) -> Result<CheckupStep> {
        let Some(at) = kinds.iter().position(|kind| kind.holds_user_data()) else { return Ok(CheckupStep::Members) };
        let (page, more) = self.services.metadata.list_system(kinds[at].prefix(), after.as_deref(), PAGE).await?;
        let last = page.last().map(|entry| entry.name.to_string()).filter(|_| more);
        self.services.count_page(&mut self.counts, page, EntryKind::ActorRecord).await?;
        Ok(CheckupStep::Records(&kinds[at + usize::from(last.is_none())..], last))
    }

    fn progress(&self) -> CheckupUpdate {
        CheckupUpdate::Progress { names: self.counts.names, chunks: self.counts.chunks }
    }

    async fn members(&self) -> Result<CheckupUpdate> {
        let mut report = self.services.member_report(self.is_quick, &self.counts).await?;
        // The report on the data matters most when streams or actors cannot be read.
        if !self.is_quick
            && let Err(error) = self.add_stalled_work(&mut report).await
        {
            tracing::info!(%error, "a health check could not look at streams and actors");
        }
        Ok(CheckupUpdate::Report(Box::new(report)))
    }

    async fn add_stalled_work(&self, report: &mut Checkup) -> Result<()> {
        let streams = self.services.streams.statuses(&Caller::Owner).await?;
        let views = streams.into_iter().filter(|stream| stream.status.kind == LiveKind::View);
        report.waiting_views = views.filter_map(|view| Some((view.status.name, view.waits_for?))).collect();
        report.full_queues = self.services.named_actors.full_queues().await?.into_iter().collect();
        Ok(())
    }
}

#[cfg(test)]
mod tests;
