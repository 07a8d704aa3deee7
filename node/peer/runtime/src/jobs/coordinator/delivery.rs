//! Gets events and the answer to those who follow a job, or the answer into the store.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::channel::mpsc::UnboundedSender;
use shoal_job::{Action, AnswerRun, Event, Job};
use shoal_types::{Error, ErrorClass, Fingerprint, InputPin, Query, Result, StageId};
use xxhash_rust::xxh3::xxh3_64;

use super::{CoordinatorMsg, CoordinatorPhase, CoordinatorState};
use crate::jobs::answer::AnswerPart;
use crate::jobs::coordinator::follower_link::{CoordinatorNote, FollowerHandle, FollowerId, FollowerReply};
use crate::jobs::record::stored_answer::StoredAnswer;

/// How long a job waits for its client to come back, before it stores its answer for later.
const CLIENT_GRACE: Duration = Duration::from_secs(10);

/// How often an answer may be lost while it is read. Bounds a job whose reader cannot reach the holders.
const LOSSES_MAX: u32 = 64;

/// How often storing an answer is tried, and the pause in between. A detached job does not give up.
const STORING_TRIES: u32 = 4;
const STORING_PAUSE: Duration = Duration::from_secs(2);

pub(super) struct Delivery {
    followers: BTreeMap<FollowerId, UnboundedSender<CoordinatorNote>>,
    /// The follower that reads an answer which is not stored, and that may cancel.
    submitter: Option<FollowerId>,
    alone_since: Duration,
    /// Whether the answer goes to the store, and not to the submitter.
    pub(super) is_stored: bool,
    /// The latest outputs of the last stage.
    outputs: Option<Vec<InputPin>>,
    /// The part of a streamed answer that the submitter is reading.
    run: Option<AnswerRun>,
    has_streamed: bool,
    has_left_queue: bool,
    pub(super) fingerprint: Fingerprint,
    losses: u32,
}

impl Delivery {
    pub(super) fn new(is_stored: bool, now: Duration) -> Self {
        Self {
            followers: BTreeMap::new(),
            submitter: None,
            alone_since: now,
            is_stored,
            outputs: None,
            run: None,
            has_streamed: false,
            has_left_queue: false,
            fingerprint: Fingerprint::default(),
            losses: 0,
        }
    }

    /// Whether a reader may have a part of the answer.
    pub(super) fn has_begun(&self) -> bool {
        self.outputs.is_some() || self.has_streamed
    }

    pub(super) fn tell_all(&self, note: &CoordinatorNote) {
        self.followers.keys().for_each(|id| self.tell(*id, note.clone()));
    }

    fn tell(&self, follower: FollowerId, note: CoordinatorNote) {
        if let Some(notes) = self.followers.get(&follower) {
            // A follower that has gone says so by itself.
            let _ = notes.unbounded_send(note);
        }
    }
}

impl CoordinatorState {
    /// Takes a follower on, and tells it what has happened so far.
    pub(super) fn seat(&mut self, FollowerHandle { id, is_submitter, notes }: FollowerHandle) {
        let delivery = &mut self.delivery;
        delivery.followers.insert(id, notes);
        self.log.iter().for_each(|(at_ms, event)| delivery.tell(id, CoordinatorNote::Event(*at_ms, event.clone())));
        if let CoordinatorPhase::Ended(ending) = &self.phase {
            if self.recording.is_announced() {
                delivery.tell(id, CoordinatorNote::Ended(ending.clone()));
            }
        } else if is_submitter && !self.record.options.is_detached {
            let displaced = delivery.submitter.replace(id);
            if !delivery.is_stored {
                displaced.inspect(|other| delivery.tell(*other, CoordinatorNote::Displaced));
                delivery.run = None;
                self.job.iter_mut().for_each(Job::rewind_answer);
                self.deliver();
            }
        }
    }

    pub(super) fn heard(&mut self, follower: FollowerId, reply: FollowerReply) -> Vec<Action> {
        let is_submitter = self.delivery.submitter == Some(follower);
        match reply {
            FollowerReply::Read(result) if is_submitter => {
                return match (self.delivery.run.take().filter(|run| !run.is_last), &mut self.job) {
                    (Some(run), Some(job)) if result.is_ok() => {
                        self.jobs.drop_outputs(&run.outputs);
                        job.run_read(&run)
                    }
                    _ => self.delivered(result.map(|()| None)),
                };
            }
            FollowerReply::Read(_) => {}
            FollowerReply::Cancel if is_submitter => {
                let has_ended = matches!(self.phase, CoordinatorPhase::Ended(_));
                self.record.is_abandoned |= self.interruption.is_none() && !has_ended;
                return self.interrupt(Error::Cancelled);
            }
            FollowerReply::Cancel | FollowerReply::Left => {
                self.delivery.followers.remove(&follower);
                if is_submitter {
                    (self.delivery.submitter, self.delivery.alone_since) = (None, self.jobs.ports.clock.now());
                }
            }
        }
        Vec::new()
    }

    /// All tasks of the last stage are done.
    pub(super) fn answered(&mut self, outputs: Vec<InputPin>) {
        let last = StageId(self.stages.len().saturating_sub(1) as u32);
        let reports = self.job.iter().flat_map(|job| job.reports()).filter(|(stage, _)| *stage == last);
        self.delivery.fingerprint =
            reports.fold(Fingerprint::default(), |sum, (_, report)| sum.and(report.fingerprint));
        self.remember_workload();
        let was_shared = self.workers.len() > 1 && !self.was_confined();
        if let Some(job) = self.job.as_ref().filter(|_| self.has_cached_scans() && was_shared) {
            self.jobs.recent_scans.note(job, self.scan_keys.iter().copied(), &self.workers);
        }
        self.delivery.outputs = Some(outputs);
        self.deliver();
    }

    /// The answer has reached the submitter or the store, or could not be read.
    pub(super) fn delivered(&mut self, result: Result<Option<StoredAnswer>>) -> Vec<Action> {
        match result {
            Ok(stored) => {
                self.succeed(stored);
                Vec::new()
            }
            Err(Error::OutputLost { output, holder }) if self.delivery.losses < LOSSES_MAX => {
                self.delivery.losses += u32::from(!self.job.as_ref().is_some_and(|job| job.is_dispensable(holder)));
                self.report(Event::AnswerLost { output })
            }
            Err(error) => vec![Action::Failed(error)],
        }
    }

    /// Stores the answer of a job whose client has not come back.
    pub(super) fn give_up_on_client(&mut self) -> Vec<Action> {
        let (delivery, now) = (&mut self.delivery, self.jobs.ports.clock.now());
        if delivery.is_stored || delivery.submitter.is_some() || now < delivery.alone_since + CLIENT_GRACE {
            return Vec::new();
        }
        if self.recording.writer().is_none() {
            return vec![Action::Failed(Error::Cancelled)];
        }
        delivery.is_stored = true;
        if let Some(job) = &mut self.job {
            delivery.outputs.take_if(|_| job.streams_answer());
            job.end_answer_stream();
        }
        self.deliver();
        Vec::new()
    }

    /// Gives the submitter the next part of a streamed answer, once it has read the one before.
    pub(super) fn deliver_run(&mut self) {
        let is_ready = self.delivery.run.is_none() && matches!(self.phase, CoordinatorPhase::Running);
        let Some(submitter) = self.delivery.submitter.filter(|_| is_ready) else { return };
        let Some(run) = self.job.as_ref().and_then(Job::next_run) else { return };
        if !std::mem::replace(&mut self.delivery.has_streamed, true) {
            // No keeper wants so large an answer, and equal jobs need not wait for it.
            self.jobs.replace_claim(self.record.job, None);
        }
        let (AnswerRun { first, outputs, is_last }, encoding) = (run.clone(), self.record.answer_encoding);
        self.delivery.tell(submitter, CoordinatorNote::Part(AnswerPart { outputs, encoding, first, is_last }));
        self.delivery.run = Some(run);
    }

    /// Gives up the job's place among those that run once it waits only for its reader, which may take any time.
    pub(super) fn leave_queue_if_only_read(&mut self) {
        let is_only_read = self.delivery.has_begun() && !self.delivery.is_stored && self.running.is_empty();
        if is_only_read && !std::mem::replace(&mut self.delivery.has_left_queue, true) {
            self.jobs.leave_queue(self.record.job);
        }
    }

    fn deliver(&mut self) {
        let is_streamed = self.job.as_ref().is_some_and(Job::streams_answer);
        let Some(outputs) = self.delivery.outputs.clone().filter(|_| !is_streamed) else { return };
        let encoding = self.record.answer_encoding;
        if !self.delivery.is_stored {
            let note = CoordinatorNote::Answer { outputs, encoding, runs_programs: self.runs_programs() };
            return self.delivery.submitter.into_iter().for_each(|id| self.delivery.tell(id, note.clone()));
        }
        let (jobs, job, epoch) = (self.jobs.clone(), self.record.job, self.record.epoch);
        let caller = self.record.caller.clone();
        let mut tries_left = if self.record.options.is_detached { u32::MAX } else { STORING_TRIES };
        let statement = self.stage_traits.last().and_then(|traits| traits.final_statement.clone());
        let statement = statement.map(|source| (self.planned_job(false), source));
        self.begin_step("store answer", async move {
            if let Some((owner, source)) = statement {
                // All coordinators of the job find the same statement by its index, so it is made once.
                let index = xxh3_64(&source.bytes) as u32;
                let written = jobs.clone().run_statement(owner, index, source, Query::new(""));
                if let Err(error) = written.await {
                    return CoordinatorMsg::StatementFailed(error);
                }
            }
            let may_pass =
                |error: &Error| error.class() == ErrorClass::Retry && !matches!(error, Error::OutputLost { .. });
            loop {
                tries_left -= 1;
                match jobs
                    .records
                    .store_answer(job, epoch, &caller, jobs.answer_frames(AnswerPart::whole(outputs.clone(), encoding)))
                    .await
                {
                    Err(error) if tries_left > 0 && may_pass(&error) && !matches!(error, Error::DiskFull { .. }) => {
                        tracing::warn!(%error, %job, "could not store the answer of a job yet");
                        jobs.ports.clock.sleep(STORING_PAUSE).await;
                    }
                    stored => return CoordinatorMsg::Stored(stored),
                }
            }
        });
    }
}
