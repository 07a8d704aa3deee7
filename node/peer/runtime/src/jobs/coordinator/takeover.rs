//! Takes a job over from a coordinator that is gone: see `docs/design/takeover.md`.

use std::sync::Arc;

use futures::future::join_all;
use ractor::call;
use shoal_cluster::common::member_table::MemberEntry;
use shoal_messages::{Capability, FlowHeader, Request, Response};
use shoal_ports::{Flow, FlowWriter};
use shoal_types::{Error, ErrorCode, Etag, JobId, JobStanding, JobWork, PeerId, Result, Salvage};

use crate::capabilities::executors::Executor;
use crate::flow_messages;
use crate::jobs::Jobs;
use crate::jobs::coordinator::{CoordinatorArgs, JobOrigin};
use crate::jobs::record::epoch::is_superseded;
use crate::jobs::record::{JobProgress, JobRecord, RecordWriteOutcome, RecordWriter};
use crate::jobs::worker::WorkerMsg;

/// The most coordinators that a job may lose. It also bounds the numbers of attempts.
const TAKEOVERS_MAX: u32 = 10_000;

/// The same for a job of Rust tasks whose only peer has ended under it.
const UNWITNESSED_ENDS_MAX: u32 = 3;

/// The most successors that may die while they plan a job.
const PLANNING_TRIES_MAX: u32 = 3;

/// The same for a script, which is planned for as long as its statements run.
const SCRIPT_TRIES_MAX: u32 = 20;

/// A successor that dies so soon after it began to plan was most likely killed by the statement.
const FATAL_PLANNING_MS: u64 = 5_000;

/// The engine's front end for scripts.
const SCRIPT_FRONT_END: &str = "sql-script";

/// What the workers have of a job, by peer.
pub(crate) type SalvageByPeer = Vec<(PeerId, Executor, Vec<Salvage>)>;

impl Jobs {
    /// Returns the coordinator of an unfinished job: the recorded one if it still runs the job, or else this peer.
    pub(crate) async fn ensure_coordinator(self: &Arc<Self>, record: JobRecord, etag: Etag) -> Result<PeerId> {
        if self.standing_at(record.coordinator, record.job).await? == JobStanding::Runs {
            return Ok(record.coordinator);
        }
        self.take_over(record, etag, None).await.map(|()| self.me)
    }

    /// Asks a peer about a job. One that is gone knows nothing; one that is only slow is an error.
    pub(crate) async fn standing_at(&self, peer: PeerId, job: JobId) -> Result<JobStanding> {
        if !self.is_live(peer) {
            return Ok(JobStanding::Unknown);
        }
        match self.call(peer, Request::JobStanding { job }).await {
            Ok(Response::JobStanding(standing)) => Ok(standing),
            Err(error @ (Error::Timeout { .. } | Error::Busy { .. })) if self.is_live(peer) => Err(error),
            Ok(_) | Err(_) => Ok(JobStanding::Unknown),
        }
    }

    /// Becomes the coordinator of the next epoch. With a `verdict`, it only ends the job with that.
    ///
    /// # Errors
    /// [`Error::NotReady`] if another was faster or can run the recorded plan, or if the job would fail for a death
    /// that is not confirmed.
    pub(crate) async fn take_over(
        self: &Arc<Self>,
        mut record: JobRecord,
        etag: Etag,
        verdict: Option<Error>,
    ) -> Result<()> {
        let starting = self.mark_starting(record.job).filter(|_| !self.is_stopping());
        let _starting = starting.ok_or_else(|| self.not_ready("it is taking the job over already, or stopping"))?;
        if verdict.is_none() && !self.can_take_over(&record) {
            return Err(self.not_ready("the job's coordinator is gone, and it waits for a peer of the same kind"));
        }
        if !self.is_live(record.coordinator) && self.has_just_returned() {
            return Err(self.not_ready("it was cut off, and does not know yet whether the job's coordinator is gone"));
        }
        if verdict.is_none() && self.is_left_to_its_version(&record) {
            return Err(self.not_ready("the job waits for a peer of the version that planned it"));
        }
        // A Rust program coordinates its own jobs, so nobody is left to wait for this one.
        let is_abandoned = !record.options.is_detached && record.work().is_some_and(|work| work.as_rust().is_some());
        record.is_abandoned |= is_abandoned;
        let why = "the job was cancelled, because it is not detached and the program that waited for it was gone";
        let abandoned = is_abandoned.then(|| Error::Unreachable { peer: record.coordinator, why: why.into() });
        let verdict = match (verdict.or(abandoned), self.verdict(&record)) {
            (None, Some(_))
                if matches!(record.progress, JobProgress::Planning { .. })
                    && !self.has_died(record.coordinator, record.job).await =>
            {
                return Err(self.not_ready("the peer that plans the job may be only cut off"));
            }
            (given, found) => given.or(found),
        };
        if let JobProgress::Running { work, version, .. } = &record.progress
            && !self.capabilities.is_own_release(version)
            && verdict.is_none()
        {
            if record.is_durable && self.is_write(work) {
                // The first plan may have committed. As for a repeated request, the table's log decides.
                record.repeats = Some(record.first_run());
            }
            record.progress = JobProgress::Planning { work: work.clone(), tries: 0, began_ms: 0 };
        }
        let predecessor = std::mem::replace(&mut record.coordinator, self.me);
        record.epoch += 1;
        let writer = Arc::new(RecordWriter::after(etag));
        if writer.write(&self.records, &record).await? != RecordWriteOutcome::Stored {
            return Err(self.not_ready("another peer has taken the job over"));
        }
        tracing::info!(job = %record.job, from = %predecessor.short(), epoch = record.epoch, "took a job over");
        let origin = JobOrigin::Takeover { predecessor, verdict };
        self.start(
            CoordinatorArgs { jobs: self.clone(), record, writer: Some(writer), origin, files: Vec::new() },
            None,
        )
        .map(drop)
    }

    /// Cancels a job whose coordinator is gone, if no live peer could take it over. Returns whether it did.
    pub(crate) async fn cancel_stranded(self: &Arc<Self>, job: JobId) -> Result<bool> {
        let Some((record, etag)) = self.records.read_record(job).await?.filter(|(record, _)| record.job == job) else {
            return Ok(false);
        };
        let is_stranded =
            |work: &Arc<JobWork>| self.capabilities.peers_with(&Capability::to_coordinate(work)).is_empty();
        if !record.work().is_some_and(is_stranded)
            || self.standing_at(record.coordinator, job).await? == JobStanding::Runs
        {
            return Ok(false);
        }
        // Only a peer of its kind could tell whether it has written anything.
        let is_task = record.work().is_some_and(|work| work.as_rust().is_some());
        let verdict = match record.is_durable && !is_task {
            true => Error::unknown_outcome(Error::Cancelled, ""),
            false => Error::Cancelled,
        };
        self.take_over(record, etag, Some(verdict)).await.map(|()| true)
    }

    /// Whether this peer can continue a job, or else end it because its work is that of another release.
    pub(crate) fn can_take_over(&self, record: &JobRecord) -> bool {
        record.work().is_none_or(|work| self.capabilities.can_coordinate(work)) || self.has_foreign_work(record)
    }

    /// Whether a job has work that only the release of its submission can read.
    fn has_foreign_work(&self, record: &JobRecord) -> bool {
        let is_sql = |work: &Arc<JobWork>| match &**work {
            JobWork::Query(_) => true,
            JobWork::Source { source, .. } => source.is_sql(),
            JobWork::Program(_) | JobWork::Rust(_) => false,
        };
        record.release != self.release() && !record.work().is_none_or(is_sql)
    }

    /// Whether a job has a plan of another version, and a living member of that version can go on with it.
    fn is_left_to_its_version(&self, record: &JobRecord) -> bool {
        let JobProgress::Running { version, .. } = &record.progress else { return false };
        let can_go_on = |(peer, entry): (PeerId, &MemberEntry)| {
            peer != record.coordinator
                && entry.info.as_ref().is_some_and(|info| info.version == *version && !info.is_guest)
        };
        record.is_durable
            && !self.capabilities.is_own_release(version)
            && self.members.look(|table| table.live().any(can_go_on))
    }

    /// Whether the coordinator of a job is known as dead, or has forgotten the job by a restart.
    async fn has_died(&self, coordinator: PeerId, job: JobId) -> bool {
        let is_gone = self.members.look(|table| table.entries.get(&coordinator).is_none_or(MemberEntry::is_gone));
        if is_gone {
            return true;
        }
        let answer = self.call(coordinator, Request::JobStanding { job }).await;
        matches!(answer, Ok(Response::JobStanding(standing)) if standing != JobStanding::Runs)
    }

    /// Whether work runs a user's code in this process, and no standby could see which task ends it.
    fn runs_alone(&self, work: &JobWork) -> bool {
        work.as_rust().is_some()
            && work.shipment().is_none()
            && self.capabilities.peers_with(&Capability::to_coordinate(work)).keys().all(|peer| *peer == self.me)
    }

    /// Why a job must not go on.
    fn verdict(&self, record: &JobRecord) -> Option<Error> {
        let since = |began_ms: u64| self.ports.clock.wall_ms().saturating_sub(began_ms);
        match &record.progress {
            _ if record.epoch >= TAKEOVERS_MAX => {
                Some(Error::invalid(format!("the job has lost {TAKEOVERS_MAX} coordinators"), "see: shoal doctor"))
            }
            JobProgress::Planning { work, .. } | JobProgress::Running { work, .. } if self.has_foreign_work(record) => {
                Some(self.interrupted_by_upgrade(record, work))
            }
            JobProgress::Running { work, .. }
                if record.epoch + 1 >= UNWITNESSED_ENDS_MAX
                    && record.coordinator == self.me
                    && self.runs_alone(work) =>
            {
                Some(Error::invalid(
                    format!("the job's only peer has ended {UNWITNESSED_ENDS_MAX} times while it ran"),
                    "if nobody stopped it, a function ends its process: see its output. Then submit the job again",
                ))
            }
            JobProgress::Planning { work, tries, began_ms }
                if is_script(work)
                    && (*tries < PLANNING_TRIES_MAX
                        || *tries < SCRIPT_TRIES_MAX && since(*began_ms) >= FATAL_PLANNING_MS) =>
            {
                None
            }
            JobProgress::Planning { tries, began_ms, .. }
                if *tries >= PLANNING_TRIES_MAX || *tries > 0 && since(*began_ms) < FATAL_PLANNING_MS =>
            {
                Some(
                    Error::invalid("the statement takes down the peers that plan it", "their logs tell why")
                        .with_code(ErrorCode::DeadlyTask),
                )
            }
            // Another plan would run all programs again, and no log tells what they have done.
            JobProgress::Running { work, version, .. }
                if record.is_durable && !self.capabilities.is_own_release(version) && self.calls_programs(work) =>
            {
                Some(self.interrupted_by_upgrade(record, work))
            }
            JobProgress::Planning { .. } | JobProgress::Running { .. } | JobProgress::Ended(_) => None,
        }
    }

    fn interrupted_by_upgrade(&self, record: &JobRecord, work: &JobWork) -> Error {
        let what = format!("the job began under release {}, and cannot continue after the upgrade", record.release);
        // A job with a client is durable only if it writes.
        match record.is_durable && (!record.options.is_detached || self.is_write(work)) {
            true => Error::unknown_outcome(what, "if its output is missing, submit it again"),
            false => Error::invalid(what, "submit it again").with_code(ErrorCode::InterruptedByUpgrade),
        }
    }

    /// Announces a new epoch to all workers, and collects what they have of a plan. What a
    /// peer does not tell in time is made again.
    ///
    /// # Errors
    /// If a worker knows a later epoch.
    pub(crate) async fn salvage(
        &self,
        job: JobId,
        epoch: u32,
        plan: u32,
        runs_programs: bool,
    ) -> Result<SalvageByPeer> {
        let ask = |(peer, executor): (PeerId, Executor)| async move {
            let asked = async {
                if runs_programs {
                    // The coordinator counts a peer as lost until it knows this.
                    self.capabilities.runs_programs(peer, executor.incarnation).await?;
                }
                self.salvage_at(peer, job, epoch, plan).await
            };
            self.timeout("adopting a job", self.config.timing.call, asked).await.map(|found| (peer, executor, found))
        };
        let mut answers = join_all(self.capabilities.same_build().into_iter().map(ask)).await;
        answers.retain(|answer| answer.as_ref().err().is_none_or(is_superseded));
        answers.into_iter().collect()
    }

    async fn salvage_at(&self, peer: PeerId, job: JobId, epoch: u32, plan: u32) -> Result<Vec<Salvage>> {
        if peer == self.me {
            return self.salvage_here(peer, job, epoch, plan).await;
        }
        let header = FlowHeader::JobAdopt { job, epoch, plan }.encode()?;
        let Flow { writer, mut reader } = self.ports.transport.open(peer, header).await?;
        writer.finish().await?;
        let answer = flow_messages::receive::<Result<Vec<Salvage>>>(&mut reader).await?;
        answer.ok_or_else(|| self.unexpected("adopting a job"))?
    }

    /// Tells a new coordinator what this peer has of its job.
    pub(crate) async fn serve_salvage(
        &self,
        from: PeerId,
        (job, epoch, plan): (JobId, u32, u32),
        mut writer: Box<dyn FlowWriter>,
    ) -> Result<()> {
        let salvage = self.salvage_here(from, job, epoch, plan).await;
        flow_messages::send(&mut writer, &salvage).await?;
        writer.finish().await
    }

    async fn salvage_here(&self, coordinator: PeerId, job: JobId, epoch: u32, plan: u32) -> Result<Vec<Salvage>> {
        let worker = self.runner.actor.require(self)?;
        let found = call!(worker, |reply| WorkerMsg::Adopt { job, coordinator, epoch, plan, reply });
        let mut found = found.map_err(|_| self.not_ready("its worker has stopped"))??;
        found.extend(self.standbys.note_before(job, epoch, self.ports.clock.now()).map(Salvage::Note));
        Ok(found)
    }
}

fn is_script(work: &JobWork) -> bool {
    matches!(work, JobWork::Source { source, .. } if source.front_end == SCRIPT_FRONT_END)
}
