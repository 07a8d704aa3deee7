//! Gives a job its plan: a new one from the engine, or the recorded one with what is left of its work.

use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_job::{Action, Job, JobConfig};
use shoal_messages::release_of;
use shoal_ports::CommitSearch;
use shoal_types::{
    Error, ErrorClass, FragmentId, JobEvent, JobPlan, JobWork, ProgramInput, Query, Reach, Result, RustJob, Salvage,
    StageId,
};

use super::scan_homes::key_of_chunks;
use super::stage_log::StageLog;
use super::task_placement::{self, TaskPlacement};
use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState, JobOrigin};
use crate::jobs::Jobs;
use crate::jobs::coordinator::takeover::SalvageByPeer;
use crate::jobs::record::epoch::superseded;
use crate::jobs::record::{JobProgress, JobRecord, RecordWriteOutcome, RecordWriter};
use crate::jobs::tables::{KeptCopies, PlannedJob, Tables};

/// How often one coordinator plans a query whose data or another writer refutes the plan. Few queries need a third
/// plan, but of `n` statements that keep rewriting one file, each needs `n` on average.
const PLANS_MAX: u32 = 128;

/// More than a task can have attempts under one plan.
const ATTEMPTS_PER_PLAN: u32 = 1_000;

/// How often a recorded job is planned again after a failure that may pass, and the pause before.
const PLANNING_RETRIES: u32 = 3;
const PLANNING_PAUSE: Duration = Duration::from_secs(1);

impl CoordinatorState {
    pub(super) fn admitted(&mut self) -> Vec<Action> {
        self.recording.admitted(self.jobs.ports.clock.now());
        match (&mut self.origin, &self.record.progress) {
            (JobOrigin::FailedSubmission(error), _) => return fail(error.clone()),
            (JobOrigin::Takeover { verdict: verdict @ Some(_), .. }, _) => {
                return verdict.take().map(Action::Failed).into_iter().collect();
            }
            (JobOrigin::Subquery { .. }, JobProgress::Running { plan, .. }) => {
                let plan = plan.clone();
                self.title.clone_from(&plan.title);
                return self.schedule(&plan, &KeptCopies::new()).map_or_else(fail, |()| self.members(None));
            }
            (_, JobProgress::Running { plan, .. }) if !self.jobs.has_injected(InjectedBug::ReplansOnTakeover) => {
                let plan = plan.clone();
                if let Err(error) = self.learn_stages(&plan) {
                    return fail(error);
                }
                self.salvage();
            }
            _ => {
                self.plans = 1;
                self.plan(None);
            }
        }
        Vec::new()
    }

    /// `failure` is that of the last try at the same plan.
    fn plan(&mut self, failure: Option<Error>) {
        let (jobs, query, number) = (self.jobs.clone(), query_of(&self.work), self.plan_number());
        let tables = self.tables(self.record.epoch > 0 || failure.is_some() || self.settlement.has_attempts());
        let is_first_try = self.record.epoch > 0 && failure.is_none();
        if let (true, JobProgress::Planning { tries, began_ms, .. }) = (is_first_try, &mut self.record.progress) {
            (*tries, *began_ms) = (*tries + 1, jobs.ports.clock.wall_ms());
        }
        let is_risky = self.record_if_risky();
        let (mut record, work, writer) = (self.record.clone(), self.work.clone(), self.recording.writer());
        let pause = failure.is_some().then(|| jobs.ports.clock.sleep(PLANNING_PAUSE));
        self.phase = CoordinatorPhase::Planning(failure);
        let planning = async move {
            if let Some(pause) = pause {
                pause.await;
            }
            if is_first_try {
                // If planning kills this peer, the next one must know.
                jobs.require_written(writer.as_deref(), &record).await?;
            }
            let search = match record.repeats {
                Some(first) => jobs.records.find_commit(&work, first.submitted_ms, tables.clone()).await?,
                None => CommitSearch::Absent,
            };
            let plan = Arc::new(match search {
                CommitSearch::Found(plan) => plan,
                CommitSearch::Absent => tables.reuse_answer(jobs.plan(&work, query, tables.clone()).await?).await?,
                _ => {
                    return Err(Error::unknown_outcome("no log tells what the first run of this request has done", ""));
                }
            });
            jobs.measure_links_for(&work, &plan).await;
            let version = jobs.version_for_plan(&work);
            record.progress = JobProgress::Running { work, plan: plan.clone(), number, version };
            if record.is_durable {
                // Every coordinator must run this very plan: it holds the id of the write.
                jobs.require_written(writer.as_deref(), &record).await?;
            } else if is_risky {
                // The job runs without a record too, and writes it again beside its tasks.
                let written = jobs.require_written(writer.as_deref(), &record);
                let _ = jobs.timeout("recording a job", jobs.config.timing.call, written).await;
            }
            Ok((plan, tables))
        };
        self.begin_step("plan", async move { CoordinatorMsg::Planned(planning.await) });
    }

    /// What answers the planner's questions. All runs of a write are planned as its first job.
    pub(super) fn tables(&self, is_repeated: bool) -> Arc<Tables> {
        let tables = Tables::of(&self.jobs, query_of(&self.work), self.planned_job(is_repeated));
        Arc::new(tables.noting_writes(self.settlement.planner_wrote.clone()))
    }

    pub(super) fn planned_job(&self, is_repeated: bool) -> PlannedJob {
        let (id, priority, caller) =
            (self.record.first_run().job, self.record.options.priority, self.record.caller.clone());
        PlannedJob {
            id,
            priority,
            is_repeated,
            caller,
            is_step: false,
            runs_programs: self.runs_programs(),
            reach: Reach::ALL,
            rust: self.work.as_rust().map(|job| RustJob { request: Default::default(), ..job.clone() }),
            terms: self.record.terms.clone(),
        }
    }

    pub(super) fn planned(&mut self, planned: Result<(Arc<JobPlan>, Arc<Tables>)>) -> Vec<Action> {
        if let Err(error) = &planned {
            self.settlement.planning_failed(error, self.planning_failures == 0);
        }
        let (plan, tables) = match planned {
            Ok(planned) => planned,
            Err(error) if self.may_pass(&error) => {
                self.planning_failures += 1;
                self.plan(Some(error));
                return Vec::new();
            }
            Err(error) => return fail(error),
        };
        if self.jobs.has_injected(InjectedBug::ReplansOnTakeover)
            && let JobProgress::Running { plan: recorded, .. } = &mut self.record.progress
            && self.record.epoch > 0
        {
            *recorded = plan;
            self.salvage();
            return Vec::new();
        }
        let (work, number) = (self.work.clone(), self.plan_number());
        let version = self.jobs.version_for_plan(&work);
        self.record.progress = JobProgress::Running { work, plan: plan.clone(), number, version };
        if !self.record.is_durable {
            self.update_record();
            self.update_standbys();
        }
        self.jobs.replace_claim(self.record.job, tables.take_claim());
        self.planning_report = tables.remote_report();
        self.planning = (Arc::weak_count(&tables) > 0).then(|| tables.clone() as _);
        self.schedule(&plan, &tables.kept()).map_or_else(fail, |()| self.members(None))
    }

    /// Whether planning is tried again after this error. The client of a small query retries by itself.
    fn may_pass(&self, error: &Error) -> bool {
        let cause = if let Error::Exhausted { cause, .. } = error { cause } else { error };
        let is_missing = matches!(cause, Error::NoQuorum { .. } | Error::ChunkLost { .. });
        let is_brief = error.class() == ErrorClass::Retry && !matches!(error, Error::Exhausted { .. });
        self.record.options.is_detached && is_missing
            || (self.record.is_durable || self.record.epoch > 0)
                && is_brief
                && self.planning_failures < PLANNING_RETRIES
    }

    /// Plans the query again if its data or another writer has refuted the plan, and the engine can make a
    /// better one. Returns whether it did.
    pub(super) fn plan_again(&mut self, failure: &Error) -> bool {
        let compute = &self.jobs.ports.compute;
        let learn = || match &*self.work {
            JobWork::Source { source, .. } => compute.learn_source(source, failure),
            JobWork::Rust(_) => false,
            work => compute.learn(&query_of(work), failure),
        };
        // Programs may have effects of their own, which a conflict does not undo.
        let repeats_programs = matches!(failure, Error::Conflict { .. }) && self.runs_programs();
        if repeats_programs || self.delivery.has_begun() || !(1..PLANS_MAX).contains(&self.plans) || !learn() {
            return false;
        }
        tracing::debug!(job = %self.record.job, %failure, "planning the query again");
        self.drop_plan();
        self.plan(None);
        true
    }

    /// Makes room for the next plan. Tasks on other peers are cancelled, and outputs go with the job.
    pub(super) fn drop_plan(&mut self) {
        let running = std::mem::take(&mut self.running);
        self.cancel_attempts(running.into_values());
        self.jobs.ports.forget_outputs(self.record.job);
        self.jobs.replace_claim(self.record.job, None);
        self.job = None;
        self.planning = None;
        self.workers.clear();
        self.order_flows.clear();
        self.plans += 1;
    }

    /// Asks all workers what they have of the recorded plan.
    fn salvage(&mut self) {
        let (jobs, job, epoch) = (self.jobs.clone(), self.record.job, self.record.epoch);
        let (plan, runs_programs) = (self.terms().plan, self.runs_programs());
        (self.phase, self.plans) = (CoordinatorPhase::Adopting, 1);
        self.involved.extend(jobs.capabilities.same_build().into_keys());
        let shipment = self.work.shipment().cloned();
        self.begin_step("adopt", async move {
            if let Some(shipment) = shipment {
                // A peer's outputs count as lost unless it is known to be fit.
                jobs.capabilities.await_fitness(&shipment).await;
            }
            CoordinatorMsg::Salvaged(jobs.salvage(job, epoch, plan, runs_programs).await)
        });
    }

    /// Goes on with the recorded plan, from what the workers have.
    pub(super) fn adopt(&mut self, salvaged: Result<SalvageByPeer>) -> Vec<Action> {
        let JobProgress::Running { plan, .. } = self.record.progress.clone() else { return Vec::new() };
        let mut salvaged = match salvaged.and_then(|found| self.schedule(&plan, &KeptCopies::new()).map(|()| found)) {
            Ok(salvaged) => salvaged,
            Err(error) => return fail(error),
        };
        salvaged.retain(|_| !self.jobs.has_injected(InjectedBug::AdoptsNothing));
        if self.is_rust() {
            // Peers without the task or of another build have none of its work, and so cannot lose any.
            let executors = self.executors();
            salvaged.retain(|(peer, _, salvage)| executors.contains_key(peer) || !salvage.is_empty());
        }
        let Some(mut job) = self.job.take() else { return Vec::new() };
        let (mut actions, mut running, mut notes) = (Vec::new(), Vec::new(), Vec::new());
        for (peer, executor, mut salvage) in salvaged {
            salvage.retain(|found| self.may_adopt(found));
            // No slots yet: `members` tells the scheduler of them, or of the peer's death.
            self.workers.insert(peer, executor.without_slots());
            for found in salvage {
                match found {
                    Salvage::Running(output) => running.push((output, peer)),
                    Salvage::Note(note) => notes.push(note),
                    Salvage::Finished { output, report, programs } => {
                        let accepted = job.adopt_finished(output, peer, report);
                        if !accepted.is_empty() {
                            self.program_reports.record(output, programs.map(|report| *report).unwrap_or_default());
                        }
                        actions.extend(accepted);
                    }
                }
            }
        }
        for (output, peer) in running {
            let accepted = job.adopt_running(output, peer);
            if !accepted.is_empty() {
                self.await_task(output, peer);
            }
            actions.extend(accepted);
        }
        self.job = Some(job);
        if let Some(note) = notes.into_iter().max_by_key(|note| (note.epoch, note.sequence)) {
            actions.extend(self.inherit_deaths(note));
        }
        actions.extend(self.members(None));
        actions
    }

    /// Makes the scheduler of a plan. It has no peers yet.
    fn schedule(&mut self, plan: &JobPlan, kept: &KeptCopies) -> Result<()> {
        self.learn_stages(plan)?;
        self.begin_verification()?;
        let (jobs, id) = (self.jobs.clone(), self.record.job);
        let layout = jobs.layout();
        let program_peers = match self.record.terms.near.filter(|peer| jobs.is_live(*peer)) {
            _ if !self.runs_programs() => Vec::new(),
            Some(near) => vec![near],
            None => jobs.capabilities.program_peers.in_turn(id),
        };
        let executors = self.executors();
        let slots = executors.iter().map(|(peer, executor)| (*peer, executor.slots)).collect();
        let runs = task_placement::runs(plan, &slots);
        jobs.measure_all();
        let (blocks, sites) = (jobs.remote_blocks.block_owners_for_jobs(), jobs.sites());
        self.guest_losses = Default::default();
        let placement = TaskPlacement {
            plan,
            layout: layout.as_deref(),
            blocks: blocks.as_deref(),
            kept,
            sites: &sites,
            spans_sites: slots.keys().any(|peer| sites.site_of(*peer).is_some()),
            runs,
            program_peers,
            by_load: self.place_by_load(plan, &executors),
            coordinator: jobs.me,
        };
        let config = JobConfig { first_attempt: self.plan_number() * ATTEMPTS_PER_PLAN, ..JobConfig::default() };
        let job = Job::new(id, plan, config, |stage, partition| placement.preferred_peers(stage, partition));
        let mut job = job.map_err(|error| Error::bug(format!("a plan that cannot be run: {}", error.0)))?;
        job.set_time(jobs.ports.clock.now());
        job.share_long_pins();
        // No second peer vouches for the sizes in a report.
        if !self.record.terms.verifies {
            self.stage_traits.iter().zip(0..).for_each(|(traits, at)| job.describe_stage(StageId(at), traits));
        }
        if self.is_rust() {
            job.expect_impure_tasks();
        }
        job.set_patience(self.patience());
        // In a recursion the slow task is the larger subtree, and rivals would multiply the work at each level.
        if !(self.runs_programs() || self.is_nested_rust_job()) || self.record.options.races_programs {
            job.allow_races();
        }
        if matches!(*self.work, JobWork::Source { .. } | JobWork::Rust(_)) {
            self.title.clone_from(&plan.title);
        }
        self.stages =
            plan.stages.iter().map(|it| (FragmentId::of(&it.fragment), it.fragment.clone(), it.buckets)).collect();
        if !self.runs_programs() && !self.record.terms.verifies {
            job.allow_queues();
            // On one machine, moving bytes is work for the same cores.
            let here = jobs.config.info.machine;
            if jobs.members.look(|it| executors.keys().any(|peer| it.machine(*peer).is_some_and(|it| it != here))) {
                let stages = self.stage_traits.iter().zip(0..);
                stages.for_each(|(traits, at)| job.allow_prefetch(StageId(at), traits.prefetch_bytes_min));
            }
        }
        match self.record.terms.early_results {
            _ if !self.may_stream_answer() => {}
            Some(order) if plan.stages.last().is_some_and(|stage| stage.partitions > 1) => job.stream_answer(order),
            _ if self.is_rust() => {}
            _ => job.allow_answer_stream(),
        }
        if self.has_cached_scans() {
            self.scan_keys = match self.work.as_rust() {
                Some(_) => plan.stages.iter().map(key_of_chunks).collect(),
                None => self.stages.iter().map(|(id, ..)| *id).collect(),
            };
            jobs.recent_scans.recall(&mut job, self.scan_keys.iter().copied(), &executors);
        }
        jobs.set_fragments(id, self.stages.iter().map(|(id, bytes, _)| (*id, bytes.clone())).collect());
        let scanned = plan.stages.iter().flat_map(|stage| stage.chunks.iter().flatten().copied());
        self.holds.push(jobs.gc.holds.hold(scanned.filter(|chunk| !chunk.is_remote_block()).collect()));
        (self.job, self.phase) = (Some(job), CoordinatorPhase::Running);
        self.stage_log = StageLog::new(plan);
        let tasks = plan.stages.iter().map(|stage| stage.partitions).sum();
        self.happened(JobEvent::Planned { stages: plan.stages.len() as u32, tasks });
        self.confine(plan, &executors);
        Ok(())
    }

    /// A program may give other rows when it runs again.
    fn may_stream_answer(&self) -> bool {
        let is_for_client = !self.delivery.is_stored && !matches!(self.origin, JobOrigin::Subquery { .. });
        self.stage_traits.last().is_some_and(|traits| traits.is_streamable)
            && is_for_client
            && !(self.runs_programs() || self.record.terms.verifies)
    }

    /// Whether the job's tasks may find their columns or cached partitions decoded.
    pub(super) fn has_cached_scans(&self) -> bool {
        !self.runs_programs()
    }

    /// Counts the plans of all coordinators, so no two attempts at a task have the same number.
    fn plan_number(&self) -> u32 {
        self.record.epoch * PLANS_MAX + self.plans.saturating_sub(1)
    }

    /// The peer that stored the files of programs may be gone, and its hold with it.
    pub(super) fn hold_program_files(&mut self) {
        if let JobWork::Program(job) = &*self.work {
            let chunks = job.files.iter().flat_map(|file| &file.content.chunks).map(|chunk| chunk.id);
            self.holds.push(self.jobs.gc.holds.hold(chunks.collect()));
        }
    }
}

impl Jobs {
    /// The version of the peers that can go on with a plan. Other releases leave the job to them.
    fn version_for_plan(&self, work: &JobWork) -> String {
        let own = &self.info().version;
        if work.shipment().is_some() { release_of(own).to_owned() } else { own.clone() }
    }

    async fn plan(&self, work: &JobWork, query: Query, tables: Arc<Tables>) -> Result<JobPlan> {
        let compute = &self.ports.compute;
        match work {
            JobWork::Query(_) => compute.plan(query, tables).await,
            JobWork::Source { source, .. } => {
                compute.plan_source(source.clone(), query.task_memory_bytes, tables).await
            }
            JobWork::Program(job) => compute.plan_program(job.clone(), tables).await,
            JobWork::Rust(job) => self.ports.require_rust()?.plan(job.clone(), tables).await,
        }
    }

    async fn require_written(&self, writer: Option<&RecordWriter>, record: &JobRecord) -> Result<()> {
        match writer {
            Some(writer) if writer.write(&self.records, record).await? != RecordWriteOutcome::Stored => {
                Err(superseded(record.job))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn query_of(work: &JobWork) -> Query {
    match work {
        JobWork::Query(query) | JobWork::Source { query, .. } => query.clone(),
        JobWork::Rust(job) => Query::new(&job.title),
        JobWork::Program(job) => {
            // What is learned of its tables is learned of this query.
            let sql = if let ProgramInput::Query(sql) = &job.input { sql.clone() } else { String::new() };
            Query { task_memory_bytes: job.task_memory_bytes, ..Query::new(sql) }
        }
    }
}

fn fail(error: Error) -> Vec<Action> {
    vec![Action::Failed(error)]
}
