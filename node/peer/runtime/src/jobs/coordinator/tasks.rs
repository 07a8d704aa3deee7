//! Hands tasks to peers, and tells the scheduler how they end and which peers there are.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use shoal_job::{Action, Event, PinnedInputs};
use shoal_messages::{OrdersHeader, TaskOrder};
use shoal_types::{Error, Health, JobEvent, JobTerms, OutputId, PeerId, Result, StandbyNote, TaskSpec, TaskTerms};

use super::order_flow::OrderFlow;
use super::run::{AttemptOutcome, OwnTask, RunningAttempt};
use super::{CoordinatorMsg, CoordinatorState, JobOrigin};
use crate::capabilities::executors::{self, Executor};
use crate::capabilities::task_builds::name_peer_in;
use crate::jobs::Jobs;
use crate::jobs::exchange::shared_pins;
use crate::jobs::record::JobProgress;
use crate::jobs::record::epoch::is_superseded;
use crate::jobs::worker::TaskResult;

/// How long an unreachable peer gets no tasks, unless it returns as a new incarnation.
pub(super) const EXCLUDE_FOR: Duration = Duration::from_secs(2);

/// A dead peer may still be listed as live for so long after a flow to it has broken.
const DEATH_SHOWS_IN: Duration = Duration::from_millis(200);

impl CoordinatorState {
    /// Updates the peers that can run tasks. No task has reached `unreached`, so none has killed it.
    pub(super) fn members(&mut self, unreached: Option<PeerId>) -> Vec<Action> {
        if self.job.is_none() {
            return vec![];
        }
        let (jobs, now) = (self.jobs.clone(), self.jobs.ports.clock.now());
        let mut present = match self.require_executors() {
            Ok(present) => present,
            Err(error) => return vec![Action::Failed(error)],
        };
        self.locate(&present);
        let mut actions = self.resolve_deaths(&present);
        self.excluded.retain(|_, (until, _)| *until > now);
        present.retain(|peer, worker| self.excluded.get(peer).is_none_or(|(_, bad)| *bad != worker.incarnation));
        if let Some(permissions) = &mut self.permissions {
            let known = |peer, incarnation| jobs.capabilities.program_peers.known(peer, incarnation);
            for (peer, incarnation) in permissions.keep_allowed(&mut present, known) {
                jobs.ask_for_permission(peer, incarnation, &self.myself);
            }
            // A job that was taken over waits for such a peer to return.
            if self.record.epoch == 0
                && let Err(error) = permissions.require_runner(now, self.record.options.is_detached)
            {
                return vec![Action::Failed(error)];
            }
        }
        self.match_needs(&present);
        if self.awaits_far_permissions() {
            return actions;
        }
        executors::spare_leaving(&mut present);
        self.verification.spare_outvoted(&mut present);
        self.apply_confinement(&mut present);
        let is_lost = |peer: &PeerId, incarnation| present.get(peer).is_none_or(|now| now.incarnation != incarnation);
        let mut lost: Vec<(PeerId, bool)> = (self.workers.iter())
            .filter(|(peer, before)| is_lost(peer, before.incarnation))
            .map(|(peer, before)| (*peer, before.leaves || unreached == Some(*peer) || self.has_said_goodbye(*peer)))
            .collect();
        actions.extend(self.lose_guests(&mut lost, &mut present));
        let Some(job) = &mut self.job else { return vec![] };
        for (peer, is_blameless) in lost {
            self.order_flows.remove(&peer);
            if let Some(worker) = self.workers.remove(&peer) {
                self.presumed_dead.insert(peer, (now, worker.incarnation));
            }
            actions.extend(if is_blameless { job.peer_left(peer) } else { job.peer_unreachable(peer) });
            self.recording.suspects_changed();
        }
        let new = present.into_iter().filter(|(peer, worker)| self.workers.insert(*peer, *worker) != Some(*worker));
        let slots: BTreeMap<PeerId, u32> = new.map(|(peer, worker)| (peer, worker.slots)).collect();
        if !slots.is_empty() {
            slots.keys().for_each(|peer| job.set_guest(*peer, self.workers[peer].is_guest));
            actions.extend(job.handle(Event::PeersUp { slots }));
        }
        if !self.presumed_dead.is_empty() {
            // A peer that was lost just now may be known as dead, or have restarted.
            actions.extend(self.resolve_deaths(&self.executors()));
        }
        if !self.excluded.is_empty() {
            let myself = self.myself.clone();
            self.jobs.spawn("job distrust", async move {
                jobs.ports.clock.sleep(EXCLUDE_FOR).await;
                let _ = myself.cast(CoordinatorMsg::Members);
            });
        }
        actions
    }

    /// Marks the `lost` guests as blameless. Takes their slots first, and those of guests that are spared: tasks would
    /// otherwise go from one lost guest to the next.
    fn lose_guests(&mut self, lost: &mut [(PeerId, bool)], present: &mut BTreeMap<PeerId, Executor>) -> Vec<Action> {
        let Some(job) = &mut self.job else { return vec![] };
        let mut slots = BTreeMap::new();
        for (peer, is_blameless) in lost {
            if self.workers.get(peer).is_some_and(|worker| worker.is_guest) {
                slots.insert(*peer, 0);
                let tasks = job.running_on(*peer).into_iter().map(|suspect| suspect.task);
                // The link of a process that crashes breaks at once. A machine that sleeps falls silent first.
                let was_silent = self
                    .jobs
                    .members
                    .look(|table| table.entries.get(peer).is_none_or(|entry| entry.health != Health::Alive));
                *is_blameless = *is_blameless || was_silent || !self.guest_losses.note(tasks, present);
            }
        }
        if !present.keys().any(|peer| job.is_needed_as_guest(*peer)) {
            self.guest_losses.spare_guests(present);
        }
        if slots.is_empty() {
            return vec![];
        }
        let spared = present.iter().filter(|(peer, worker)| worker.slots == 0 && self.workers.contains_key(peer));
        slots.extend(spared.map(|(peer, _)| (*peer, 0)));
        job.handle(Event::PeersUp { slots })
    }

    /// Tells the scheduler which lost peers have died, and of which only the link had broken.
    fn resolve_deaths(&mut self, present: &BTreeMap<PeerId, Executor>) -> Vec<Action> {
        let (now, mut actions) = (self.jobs.ports.clock.now(), Vec::new());
        let Some(job) = &mut self.job else { return actions };
        let (jobs, excluded, recording) = (&self.jobs, &self.excluded, &mut self.recording);
        self.presumed_dead.retain(|&peer, &mut (since, incarnation)| {
            let health = || jobs.members.look(|table| table.entries.get(&peer).map(|entry| entry.health));
            let has_died = match present.get(&peer) {
                Some(it) if it.incarnation != incarnation => true,
                Some(_) if excluded.contains_key(&peer) && now < since + DEATH_SHOWS_IN => return true,
                Some(_) => false,
                None if matches!(health(), None | Some(Health::Dead | Health::Leaving)) => true,
                None => return true,
            };
            actions.extend(if has_died { job.confirm_death(peer) } else { job.refute_death(peer) });
            recording.suspects_changed();
            false
        });
        actions
    }

    /// Takes over the deaths that an earlier coordinator has noted. It may have been only cut off itself.
    pub(super) fn inherit_deaths(&mut self, note: StandbyNote) -> Vec<Action> {
        let StandbyNote { suspects, running_here: mut unconfirmed, incarnation, .. } = note;
        unconfirmed.retain(|suspect| !self.has_said_goodbye(suspect.peer));
        let (now, present) = (self.jobs.ports.clock.now(), self.executors());
        for peer in unconfirmed.iter().map(|suspect| suspect.peer) {
            let incarnation = match self.origin {
                JobOrigin::Takeover { predecessor, .. } if predecessor == peer => incarnation,
                _ => present.get(&peer).map(|it| it.incarnation).or_else(|| self.last_incarnation(peer)).unwrap_or(0),
            };
            self.presumed_dead.insert(peer, (now, incarnation));
        }
        self.job.as_mut().map(|job| job.inherit_deaths(&suspects, &unconfirmed)).unwrap_or_default()
    }

    fn last_incarnation(&self, peer: PeerId) -> Option<u64> {
        self.jobs.members.look(|table| Some(table.entries.get(&peer)?.info.as_ref()?.incarnation))
    }

    pub(super) fn has_said_goodbye(&self, peer: PeerId) -> bool {
        self.jobs.members.look(|table| table.entries.get(&peer).is_some_and(|entry| entry.health == Health::Leaving))
    }

    pub(super) fn terms(&self) -> TaskTerms {
        let plan = if let JobProgress::Running { number, .. } = self.record.progress { number } else { 0 };
        let (epoch, priority) = (self.record.epoch, self.record.options.priority);
        TaskTerms { epoch, plan, priority, runs_programs: self.runs_programs(), is_rust: self.is_rust() }
    }

    pub(super) fn run(&mut self, output: OutputId, peer: PeerId, inputs: PinnedInputs) -> Result<()> {
        let Some(&(fragment, _, buckets)) = self.stages.get(output.task.stage.0 as usize) else {
            return Ok(());
        };
        let memory_bytes = self.work.task_memory_bytes();
        let spec = TaskSpec { output, coordinator: self.jobs.me, fragment, buckets, inputs, memory_bytes };
        self.first_run_begins(&spec);
        self.start_at(spec, peer)
    }

    /// Orders a peer to run an attempt, or to repeat it.
    pub(super) fn start_at(&mut self, spec: TaskSpec, peer: PeerId) -> Result<()> {
        let output = spec.output;
        let Some((_, bytes, _)) = self.stages.get(output.task.stage.0 as usize).cloned() else { return Ok(()) };
        let spec = self.with_shared_pins(spec, peer)?;
        let attempt = if peer == self.jobs.me {
            let (terms, job_terms, witness) = (self.terms(), self.record.terms.clone(), self.note_for_witness());
            let task = OwnTask { spec, terms, job_terms, fragment: bytes, witness };
            self.wait_for(output, peer, |jobs, stop| async move { jobs.run_here(task, stop).await })
        } else {
            RunningAttempt::Ordered(self.order(spec, peer), output)
        };
        self.note_attempt(output, peer, attempt);
        Ok(())
    }

    /// Sends another peer a task, and returns the flow that carries it.
    fn order(&mut self, spec: TaskSpec, peer: PeerId) -> Arc<OrderFlow> {
        let first = match self.order_flows.get(&peer) {
            Some(flow) => match flow.send(TaskOrder::Start(Box::new(spec))) {
                Some(TaskOrder::Start(unsent)) => *unsent,
                _ => return flow.clone(),
            },
            None => spec,
        };
        let header = OrdersHeader { terms: self.terms(), job_terms: JobTerms::clone(&self.record.terms), first };
        let flow = Arc::new(OrderFlow::open(&self.jobs, peer, header, self.myself.clone()));
        self.order_flows.insert(peer, flow.clone());
        flow
    }

    /// Ends the flows to peers that have no task.
    pub(super) fn close_idle_flows(&mut self) {
        self.order_flows.retain(|_, flow| Arc::strong_count(flow) > 1);
    }

    /// Adds the pins that the scheduler has left out. Another peer gets only their name.
    fn with_shared_pins(&mut self, task: TaskSpec, peer: PeerId) -> Result<TaskSpec> {
        let stage = task.output.task.stage;
        let Some(pins) = self.job.as_ref().and_then(|job| job.shared_pins(stage)) else { return Ok(task) };
        if peer == self.jobs.me {
            return Ok(TaskSpec { inputs: PinnedInputs::clone(pins), ..task });
        }
        let shared = match self.shared_pins.get(&stage) {
            Some((known, shared)) if Arc::ptr_eq(known, pins) => *shared,
            _ => self.jobs.add_fragment(self.record.job, shared_pins::encode(&task, pins)?),
        };
        self.shared_pins.insert(stage, (pins.clone(), shared));
        Ok(shared_pins::referring_to(shared, task))
    }

    /// Waits for a task that an earlier coordinator has started.
    pub(super) fn await_task(&mut self, output: OutputId, peer: PeerId) {
        let epoch = self.record.epoch;
        let attempt =
            self.wait_for(output, peer, |jobs, stop| async move { jobs.await_at(peer, output, epoch, stop).await });
        self.note_attempt(output, peer, attempt);
    }

    fn wait_for<F: Future<Output = Option<AttemptOutcome>> + Send + 'static>(
        &self,
        output: OutputId,
        peer: PeerId,
        attempt: impl FnOnce(Arc<Jobs>, oneshot::Receiver<()>) -> F,
    ) -> RunningAttempt {
        let (stop, stopped) = oneshot::channel();
        let (attempt, myself) = (attempt(self.jobs.clone(), stopped), self.myself.clone());
        self.jobs.spawn("task run", async move {
            if let Some(outcome) = attempt.await {
                let _ = myself.cast(CoordinatorMsg::Ended { output, peer, outcome });
            }
        });
        RunningAttempt::Awaited(stop)
    }

    fn note_attempt(&mut self, output: OutputId, peer: PeerId, attempt: RunningAttempt) {
        self.involved.insert(peer);
        self.attempt_begins(output);
        self.running.insert(output, attempt);
    }

    pub(super) fn task_ended(&mut self, output: OutputId, peer: PeerId, outcome: AttemptOutcome) -> Vec<Action> {
        if self.verification.is_voting_on(output) {
            return self.voted(output, peer, outcome.result);
        }
        self.running.remove(&output);
        self.settlement.attempt_ended(output, &outcome);
        let AttemptOutcome { result, has_reached } = outcome;
        match result {
            Ok(result) => self.first_run_finished(output, peer, result),
            Err(error) if is_superseded(&error) => vec![Action::Failed(error)],
            Err(Error::Unreachable { peer: gone, .. }) if gone == peer => self.exclude(peer, output, has_reached),
            // The peer takes the job for ended. A successor may have ended it: writing the record tells.
            Err(Error::Cancelled) if self.recording.has_begun() && self.interruption.is_none() => {
                self.update_record();
                self.exclude(peer, output, true)
            }
            // The host of programs does not know the id of its peer.
            Err(Error::Busy { peer: named, retry_after_ms }) if named == PeerId::from_bytes([0; 32]) => {
                self.report(Event::Failed { output, peer, error: Error::Busy { peer, retry_after_ms } })
            }
            Err(error) => {
                let error = if self.is_rust() { name_peer_in(error, &self.name_of(peer)) } else { error };
                self.warn_of_failure(output, peer, None, &error);
                self.report(Event::Failed { output, peer, error })
            }
        }
    }

    /// Tells the scheduler of a finished attempt.
    pub(super) fn accept(&mut self, output: OutputId, peer: PeerId, result: TaskResult) -> Vec<Action> {
        let TaskResult { report, programs } = result;
        let mut actions = self.report(Event::Finished { output, peer, report });
        // The late result of an attempt that was given up is not accepted.
        if actions.iter().any(|action| matches!(action, Action::Happened(JobEvent::Finished { .. }))) {
            self.program_reports.record(output, programs.map(|report| *report).unwrap_or_default());
            if self.guest_losses.acquit(output.task) {
                actions.extend(self.members(None));
            }
            actions.extend(self.review_confinement());
        }
        actions
    }

    /// Goes on without a peer for a while. All that it ran and held is gone, unless it has come back since `output`.
    fn exclude(&mut self, peer: PeerId, output: OutputId, has_reached: bool) -> Vec<Action> {
        let is_current = self.job.as_ref().is_some_and(|job| job.runs(output, peer));
        let Some(worker) = self.workers.get(&peer).filter(|_| is_current) else { return vec![] };
        self.excluded.insert(peer, (self.jobs.ports.clock.now() + EXCLUDE_FOR, worker.incarnation));
        self.members((!has_reached).then_some(peer))
    }
}
