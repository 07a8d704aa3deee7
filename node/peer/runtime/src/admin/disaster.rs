//! `shoal recover`: lets the survivors of a disaster go on without the lost members.
//!
//! ```text
//!   survey ─▶ freeze ─▶ restore ─▶ commit          a preview: survey ─▶ count
//! ```
//!
//! Every step needs all survivors, and may be repeated. See `docs/design/recovery.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use futures::stream::{self, BoxStream, StreamExt};
use shoal_cluster::common::cluster_map::ClusterMap;
use shoal_cluster::layout::recovery_plan::RecoveryPlan;
use shoal_messages::{Request, Response};
use shoal_objects::metadata::salvage::SalvagedRegisters;
use shoal_types::{ChunkId, Error, Layout, Member, ObjectName, PeerId, RegisterKind, RegisterSpan, Result, Survivor};
use tokio::sync::mpsc;

use crate::services::Services;

/// A peer that has run for less may not have found the other survivors yet.
const UPTIME_MIN: Duration = Duration::from_secs(5);

/// Damaged objects that a report names.
const NAMED_MAX: usize = 100;

/// What a recovery is asked to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveryCommand {
    /// Changes nothing. Without names, all members that do not answer count as lost.
    Preview { lost: Option<Vec<PeerId>> },
    /// Gives these members up. They must be exactly those that do not answer.
    Confirm { lost: Vec<PeerId> },
}

/// What a recovery costs.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryReport {
    /// Whether the survivors go on, or this is a preview.
    pub is_done: bool,
    pub lost: Vec<Member>,
    pub survivors: Vec<Member>,
    /// The share of names without a surviving acceptor, in millionths.
    pub names_lost_ppm: u32,
    /// The share of names whose last write no survivor may know, in millionths.
    pub names_outdated_ppm: u32,
    /// Objects that the survivors know.
    pub objects: u64,
    /// Those with a chunk that no survivor holds, and the first hundred of them.
    pub damaged: u64,
    pub damaged_names: Vec<ObjectName>,
}

/// A step of a recovery, or of its preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecoveryUpdate {
    /// So many objects have been looked at.
    Progress { objects: u64 },
    /// The last one.
    Report(Box<RecoveryReport>),
}

pub(super) type Updates = mpsc::Sender<Result<RecoveryUpdate>>;

impl Services {
    /// Dropping the stream ends a preview. A recovery goes on, since the mesh is frozen until its end.
    pub(crate) fn recover(self: &Arc<Self>, asked: RecoveryCommand) -> BoxStream<'static, Result<RecoveryUpdate>> {
        let (services, (updates, mut received)) = (self.clone(), mpsc::channel(1));
        self.spawn("recover", async move {
            let report = match services.is_guest() {
                true => services.delegate_recovery(asked, &updates).await,
                false => services.run_recovery(asked, &updates).await,
            };
            // The client may have gone.
            let _ = updates.send(report.map(|report| RecoveryUpdate::Report(Box::new(report)))).await;
        });
        stream::poll_fn(move |context| received.poll_recv(context)).boxed()
    }

    async fn run_recovery(&self, asked: RecoveryCommand, updates: &Updates) -> Result<RecoveryReport> {
        let (named, is_confirmed) = match asked {
            RecoveryCommand::Preview { lost } => (lost, false),
            RecoveryCommand::Confirm { lost } => (Some(lost), true),
        };
        self.ports.clock.sleep((self.started + UPTIME_MIN).saturating_sub(self.ports.clock.now())).await;
        let ours = self.require_layout()?;
        let answers = self.survey_peers().await?;
        let plan = RecoveryPlan::new(self.me, &ours, &answers, named.as_deref())?;
        try_join_all(plan.lost.iter().map(|member| self.require_silence(member))).await?;
        // A survivor that is behind may hold registers from before it rejoined, and drops them now.
        self.announce_layout(&plan, &plan.base).await?;
        if !is_confirmed {
            return self.walk_registers(&plan, false, updates).await;
        }
        let recovered = async {
            self.freeze(&plan).await?;
            let report = self.walk_registers(&plan, true, updates).await?;
            self.announce_layout(&plan, &plan.record.layout).await?;
            Ok::<_, Error>(RecoveryReport { is_done: true, ..report })
        };
        recovered.await.map_err(|error| {
            tracing::warn!(%error, "the recovery was not finished");
            self.not_ready(&format!("the recovery was not finished, and must be run again: {error}"))
        })
    }

    /// The answers of all peers within reach.
    async fn survey_peers(&self) -> Result<BTreeMap<PeerId, Survivor>> {
        let peers: Vec<PeerId> =
            self.members.look(|table| table.live().map(|(peer, _)| peer).chain([self.me]).collect());
        let asked = peers.into_iter().map(|peer| async move { (peer, self.call(peer, Request::RecoverySurvey).await) });
        let mut answers = BTreeMap::new();
        for (peer, answer) in join_all(asked).await {
            // A member that is silent is given up only if all survivors know it to be dead.
            if let Ok(Response::Survivor(survivor)) = answer {
                answers.insert(peer, *survivor);
            }
        }
        Ok(answers)
    }

    /// Fails if a member answers a dial, even if only to refuse it.
    async fn require_silence(&self, member: &Member) -> Result<()> {
        let why = match self.call(member.id, Request::Neighbours).await {
            _ if self.is_given_up(member.id) => return Ok(()),
            Ok(_) => "it is only taken for dead here".to_owned(),
            Err(_) => match self.ports.transport.refusal_by(member.id) {
                Some(why) => why,
                None => return Ok(()),
            },
        };
        Err(Error::invalid(
            format!("{} runs and answers, so it is not given up: {why}", member.name),
            "see 'shoal status' on its machine, through a guest if it is a Rust program; the mesh may be whole there. \
             Stop it if it is to be given up",
        ))
    }

    async fn announce_layout(&self, plan: &RecoveryPlan, layout: &Layout) -> Result<()> {
        let survivors = plan.record.layout.everyone();
        let told = survivors.into_iter().map(|peer| self.call(peer, Request::LayoutLearn(layout.clone())));
        join_all(told).await.into_iter().try_for_each(|answer| answer.map(drop))
    }

    /// Returns when no survivor operates a register any more, and none takes anything from the lost members.
    async fn freeze(&self, plan: &RecoveryPlan) -> Result<()> {
        let frozen = plan.record.layout.everyone().into_iter().map(|peer| async move {
            let Response::Survivor(it) = self.call(peer, Request::RecoveryLearn(Box::new(plan.record.clone()))).await?
            else {
                return Err(self.unexpected("the record of a recovery"));
            };
            match it.record.as_ref() == Some(&plan.record) && it.layout.as_ref() == Some(&plan.base) {
                true => Ok(()),
                false => Err(Error::NotReady { peer, why: "its layout has changed, or another recovery runs".into() }),
            }
        });
        try_join_all(frozen).await.map(drop)
    }

    /// Goes through all registers of the survivors and counts the objects. With `restores`, each register's latest
    /// value is brought to its new acceptors.
    async fn walk_registers(&self, plan: &RecoveryPlan, restores: bool, updates: &Updates) -> Result<RecoveryReport> {
        let (next, sampled) = (ClusterMap::new(Arc::new(plan.record.layout.clone())), plan.clone());
        let risk = self.blocking(move || Ok(sampled.names_at_risk())).await?;
        let mut report = RecoveryReport {
            is_done: false,
            lost: plan.lost.clone(),
            survivors: next.members.clone(),
            names_lost_ppm: risk.lost_ppm,
            names_outdated_ppm: risk.outdated_ppm,
            objects: 0,
            damaged: 0,
            damaged_names: Vec::new(),
        };
        for kind in RegisterKind::ALL {
            let (span, mut after) = (RegisterSpan::all(kind), None);
            loop {
                let page = self.metadata.salvage(plan.base.id(), &next, &span, after).await?;
                if restores {
                    self.metadata.restore(&next, &page).await?;
                } else if updates.is_closed() {
                    return Err(Error::Cancelled);
                }
                self.count_objects(&page, &mut report).await?;
                // A client that lags misses some progress.
                let _ = updates.try_send(Ok(RecoveryUpdate::Progress { objects: report.objects }));
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(report)
    }

    async fn count_objects(&self, page: &SalvagedRegisters, report: &mut RecoveryReport) -> Result<()> {
        let objects = page.objects();
        let chunks: BTreeSet<ChunkId> = objects.iter().flat_map(|(_, it)| &it.chunks).map(|chunk| chunk.id).collect();
        let missing = self.chunks.unavailable(chunks).await?;
        for (name, manifest) in objects {
            report.objects += 1;
            if manifest.chunks.iter().any(|chunk| missing.contains(&chunk.id)) {
                report.damaged += 1;
                if report.damaged_names.len() < NAMED_MAX {
                    report.damaged_names.push(name.clone());
                }
            }
        }
        Ok(())
    }
}
