//! Follows a job for a client: passes on its events and its answer, also across takeovers.
//!
//! ```text
//!   client ◀── Follower ◀── notes ──── coordinator (here, or behind a flow)
//!                 ▲     ─── replies ─▶
//!                 └── frames ── holders of the last stage's outputs, or the stored answer
//! ```

mod resumption;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc::UnboundedReceiver;
use futures::future::{Either, select};
use futures::{StreamExt, TryStreamExt, stream};
use ractor::ActorRef;
use shoal_budget::{Charge, Client, FREE_BYTES, Purpose};
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_ports::FrameStream;
use shoal_types::{Error, ErrorClass, ErrorCode, JobId, JobOptions, Result, wire};

use self::resumption::Resumption;
use crate::jobs::Jobs;
use crate::jobs::answer::{Answer, AnswerPart, Update};
use crate::jobs::coordinator::CoordinatorMsg;
use crate::jobs::coordinator::follower_link::{CoordinatorLink, CoordinatorNote, FollowerId, FollowerReply};
use crate::jobs::record::outcome::{Remedy, needs_receipt, repeated_failure, unknown_outcome};
use crate::jobs::record::stored_answer::not_kept;
use crate::jobs::record::{JobEnding, JobRecord};
use crate::jobs::submission::lookup::JobLocation;

/// How long a follower looks for a coordinator before its client gets the error.
const SEARCH_FOR: Duration = Duration::from_secs(20);

/// The pause before it looks again.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

/// What a long answer holds while its client does not read: the frame that is being sent, and the next one.
const LONG_ANSWER_BYTES: usize = 2 * wire::FRAME_BYTES_MAX;

pub(crate) struct Follower {
    jobs: Arc<Jobs>,
    job: JobId,
    /// Whether its client has submitted the job. That one gets the answer, and cancels by leaving.
    is_submitter: bool,
    /// The options of its client's request, if that is a write. It may be made although the follower loses it.
    write: Option<JobOptions>,
    /// Whether the user has repeated the request, and so knows its id.
    is_repeat: bool,
    link: Option<CoordinatorLink>,
    /// The answer, while it is read.
    frames: Option<FrameStream>,
    /// Outputs to read once `frames` has failed.
    outputs: Option<AnswerPart>,
    /// Whether `frames` end the answer.
    reads_last: bool,
    resumption: Resumption,
    runs_programs: bool,
    has_whole_answer: bool,
    ending: Option<Arc<JobEnding>>,
    /// The bytes of the frames so far.
    frame_bytes: usize,
    /// `None` if the peer itself reads the answer.
    pub(super) charge: Option<Charge>,
}

impl Follower {
    pub(crate) fn submitter(jobs: &Arc<Jobs>, job: JobId, request: &JobRecord) -> Self {
        let mut follower = Self::onlooker(jobs, job);
        follower.charge = Some(jobs.chunks.client_budget.account((&request.caller).into(), Purpose::Answers).empty());
        follower.write = (request.is_durable && !request.options.is_detached).then_some(request.options);
        (follower.is_submitter, follower.is_repeat) = (true, request.repeats.is_some());
        follower
    }

    /// For a request that has found its job.
    pub(crate) fn repeater(jobs: &Arc<Jobs>, job: JobId, request: &JobRecord) -> Self {
        let mut follower = Self::submitter(jobs, job, request);
        follower.is_repeat = !request.options.is_resent;
        follower
    }

    pub(crate) fn onlooker(jobs: &Arc<Jobs>, job: JobId) -> Self {
        Self {
            jobs: jobs.clone(),
            job,
            is_submitter: false,
            write: None,
            is_repeat: false,
            link: None,
            frames: None,
            outputs: None,
            reads_last: true,
            resumption: Resumption::default(),
            runs_programs: false,
            has_whole_answer: false,
            ending: None,
            frame_bytes: 0,
            charge: Some(jobs.chunks.client_budget.account(Client::ThisPeer, Purpose::Answers).empty()),
        }
    }

    /// For a coordinator here that has this follower's seat from its start.
    pub(crate) fn link_to(
        &mut self,
        actor: &ActorRef<CoordinatorMsg>,
        id: FollowerId,
        notes: UnboundedReceiver<CoordinatorNote>,
    ) {
        self.link = Some(CoordinatorLink::to_actor(actor.clone(), id, notes));
    }

    /// Events and frames as they come, ending with a summary or an error.
    pub(crate) fn into_answer(self) -> Answer {
        let job = self.job;
        let updates = stream::unfold(Some(self), move |follower| async move {
            let mut follower = follower?;
            let update = follower.next_update().await.and_then(|update| follower.charge_for(update));
            let update = update.map_err(|error| follower.explain(error));
            if matches!(update, Ok(Update::Summary(_))) && follower.write.as_ref().is_some_and(needs_receipt) {
                follower.jobs.records.record_receipt(job, follower.is_repeat);
            }
            let goes_on = !matches!(update, Err(_) | Ok(Update::Summary(_)));
            Some((update, goes_on.then_some(follower)))
        });
        Answer { job, is_repeated: false, updates: updates.boxed() }
    }

    /// Charges the answer once it proves long. Without room it fails, unless it is that of a write, which is made.
    fn charge_for(&mut self, update: Update) -> Result<Update> {
        if let (Update::Frame(frame), Some(charge)) = (&update, &mut self.charge) {
            self.frame_bytes = self.frame_bytes.saturating_add(frame.len());
            match self.write {
                _ if self.frame_bytes <= FREE_BYTES => {}
                Some(_) => charge.force(LONG_ANSWER_BYTES),
                None => charge.resize(LONG_ANSWER_BYTES)?,
            }
        }
        Ok(update)
    }

    /// Turns an error on the way to a write, which is not the write's own, into an unknown outcome.
    fn explain(&self, error: Error) -> Error {
        let has_failed = self.ending.as_ref().is_some_and(|ending| ending.failure.is_some());
        match &self.write {
            // The client of a peer that stops goes on at another.
            Some(options) if !has_failed && !self.jobs.is_stopping() => {
                unknown_outcome(&error, Remedy::Repeat, options)
            }
            Some(_) if has_failed && self.is_repeat && !error.is_unknown_outcome() => repeated_failure(error, self.job),
            Some(_) | None => error,
        }
    }

    async fn next_update(&mut self) -> Result<Update> {
        let (mut has_searched, mut failing_since) = (false, None);
        loop {
            if let Some(ending) = self.ending.clone() {
                return self.next_after(&ending).await;
            }
            if self.frames.is_none()
                && let Some(part) = self.outputs.take()
            {
                self.begin_part(part);
            }
            let Some(link) = &mut self.link else {
                if std::mem::replace(&mut has_searched, true) && !self.jobs.is_stopping() {
                    self.jobs.ports.clock.sleep(SEARCH_PAUSE).await;
                }
                self.search(&mut failing_since).await?;
                continue;
            };
            let next = match &mut self.frames {
                Some(frames) => match select(link.notes.next(), frames.next()).await {
                    Either::Left((note, _)) => Either::Left(note),
                    Either::Right((frame, _)) => Either::Right(frame),
                },
                None => Either::Left(link.notes.next().await),
            };
            let update = match next {
                Either::Left(note) => self.take_note(note)?,
                Either::Right(frame) => self.take_frame(frame).map(Update::Frame),
            };
            if let Some(update) = update {
                return Ok(update);
            }
        }
    }

    fn take_note(&mut self, note: Option<CoordinatorNote>) -> Result<Option<Update>> {
        match note {
            Some(CoordinatorNote::Event(at_ms, event)) => return Ok(Some(Update::Event(at_ms, event))),
            Some(CoordinatorNote::Answer { .. } | CoordinatorNote::Part(_)) if self.has_whole_answer => {
                self.reply(FollowerReply::Read(Ok(())));
            }
            Some(CoordinatorNote::Part(part)) => self.outputs = Some(part),
            Some(CoordinatorNote::Answer { outputs, encoding, runs_programs }) => {
                (self.outputs, self.runs_programs) = (Some(AnswerPart::whole(outputs, encoding)), runs_programs);
            }
            Some(CoordinatorNote::Displaced) => {
                let what = format!("another client has sent the same request, and gets the answer of job {}", self.job);
                return Err(Error::invalid(what, "give each request an id of its own"));
            }
            Some(CoordinatorNote::Ended(ending)) => self.end(ending),
            None => (self.link, self.frames, self.outputs) = (None, None, None),
        }
        Ok(None)
    }

    /// Returns a frame that the client does not have yet. The coordinator hears how the reading ends.
    fn take_frame(&mut self, frame: Option<Result<Bytes>>) -> Option<Bytes> {
        let outcome = if frame.is_none() && !self.reads_last {
            self.resumption.end_part();
            Ok(())
        } else {
            match frame.transpose().and_then(|frame| self.resume(frame)) {
                Ok(frame) if !self.has_whole_answer => return frame,
                outcome => outcome.map(drop),
            }
        };
        self.frames = None;
        self.outputs.take_if(|_| self.has_whole_answer);
        self.reply(FollowerReply::Read(outcome));
        None
    }

    /// The rest of the stored answer, then the summary.
    async fn next_after(&mut self, ending: &JobEnding) -> Result<Update> {
        if let Some(failure) = &ending.failure {
            return Err(failure.clone());
        }
        while !self.has_whole_answer {
            let Some(frames) = &mut self.frames else {
                let answer = ending.answer.as_ref().ok_or_else(|| not_kept(self.job))?;
                let frames = self.jobs.records.read_answer(self.job, answer).await?;
                self.begin(frames);
                continue;
            };
            let frame = frames.try_next().await?;
            if let Some(frame) = self.resume(frame)? {
                return Ok(Update::Frame(frame));
            }
        }
        Ok(Update::Summary(Box::new(ending.details.summary.clone())))
    }

    /// Begins to read the answer from its first frame.
    fn begin(&mut self, frames: FrameStream) {
        if self.jobs.has_injected(InjectedBug::AnswerMixesAttempts) {
            self.resumption = Resumption::default();
        }
        self.resumption.rewind();
        (self.frames, self.reads_last) = (Some(frames), true);
    }

    fn begin_part(&mut self, part: AnswerPart) {
        let (first, is_last, frames) = (part.first, part.is_last, self.jobs.answer_frames(part));
        if first == 0 {
            self.begin(frames);
        } else {
            self.resumption.rewind_part();
            self.frames = Some(frames);
        }
        self.reads_last = is_last;
    }

    /// Takes the next frame or the end, and returns the frame if it is new to the client.
    fn resume(&mut self, frame: Option<Bytes>) -> Result<Option<Bytes>> {
        let is_new = match &frame {
            Some(frame) => self.resumption.is_new(frame),
            None => self.resumption.is_caught_up().then_some(false),
        };
        let what = "the answer was lost in the middle, and the same stage gave other bytes when run again";
        let is_new = is_new.ok_or_else(|| match self.runs_programs {
            true => Error::invalid(what, "a program gives another output each time: store it with --output")
                .with_code(ErrorCode::AnswerLost),
            false if !self.jobs.capabilities.has_engine() => Error::invalid(what, shoal_job::IMPURE_TASK_HINT),
            false => Error::bug(what),
        })?;
        self.has_whole_answer = frame.is_none();
        Ok(frame.filter(|_| is_new))
    }

    fn end(&mut self, ending: Arc<JobEnding>) {
        self.runs_programs = ending.details.runs_programs;
        (self.link, self.frames, self.ending) = (None, None, Some(ending));
    }

    fn reply(&self, reply: FollowerReply) {
        if let Some(link) = &self.link {
            (link.reply)(reply);
        }
    }

    /// Finds the job's coordinator or its end, once. A dead coordinator is replaced on the way.
    async fn search(&mut self, failing_since: &mut Option<Duration>) -> Result<()> {
        let jobs = self.jobs.clone();
        let gone = || jobs.not_ready("the job's coordinator has stopped");
        if jobs.is_stopping() {
            return Err(gone());
        }
        let until = *failing_since.get_or_insert(jobs.ports.clock.now()) + SEARCH_FOR;
        let found = match jobs.locate(self.job).await {
            Ok(JobLocation::Ended(ending)) => {
                self.end(ending);
                return Ok(());
            }
            Ok(JobLocation::Running(peer)) => jobs.link_to(peer, self.job, self.is_submitter).await,
            Err(error) => Err(error),
        };
        match found {
            Ok(link) => (self.link, *failing_since) = (Some(link), None),
            Err(Error::NotFound { .. }) if self.is_submitter => return Err(gone()),
            Err(error) if error.class() == ErrorClass::Retry && jobs.ports.clock.now() < until => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        // A peer that stops drops its clients, and they go on elsewhere.
        self.reply(if self.is_submitter && !self.jobs.is_stopping() {
            FollowerReply::Cancel
        } else {
            FollowerReply::Left
        });
    }
}
