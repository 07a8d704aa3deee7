//! Runs the statements of a script, each as a detached job.
//!
//! A statement's request id follows from the script's request and its index. So a successor that plans the script again
//! gets the recorded answers, and joins the statement that is running. See `docs/design/takeover.md`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use futures::channel::oneshot;
use futures::future::{Either, select};
use shoal_types::{Error, ErrorClass, JobId, JobOptions, JobState, JobWork, Query, QuerySource, RequestId, Result};

use crate::jobs::Jobs;
use crate::jobs::answer::Update;
use crate::jobs::record::key_of;
use crate::jobs::submission::follower::Follower;
use crate::jobs::tables::PlannedJob;

/// An answer is cut behind the frame that passes this size. Its schema, with the session, is smaller.
const ANSWER_BYTES_MAX: usize = 8 << 20;

/// How often a statement is submitted while its failure may pass, and the pause between.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_secs(1);

/// The pause between looks at a script whose end is being recorded.
const ENDING_PAUSE: Duration = Duration::from_millis(50);

type FramesReply = oneshot::Sender<Result<(JobId, Vec<Bytes>)>>;

impl Jobs {
    /// See [`shoal_ports::Planning::run_statement`]. It also returns the statement's job.
    pub(crate) async fn run_statement(
        self: Arc<Self>,
        script: PlannedJob,
        index: u32,
        source: QuerySource,
        query: Query,
    ) -> Result<(JobId, Vec<Bytes>)> {
        if !self.records.keeps_records() {
            return Err(Error::invalid("a script as one job needs a mesh", "send the statements one by one"));
        }
        // Scripts that kept their places could fill the queue, and wait for their statements for ever.
        self.leave_queue(script.id);
        let mut request = [0; 16];
        let seed = format!("statement {index} of {}", key_of(script.id));
        blake3::Hasher::new().update(seed.as_bytes()).finalize_xof().fill(&mut request);
        let keep_ms = self.find(script.id).await.ok().and_then(|it| it.options.keep_ms);
        let options = JobOptions {
            request_id: Some(RequestId::from_bytes(request)),
            is_detached: true,
            priority: script.priority,
            keep_ms: keep_ms.max(Some(JobOptions::DETACHED_KEEP_MS)),
            ..JobOptions::default()
        };
        let query = Query { sql: format!("a statement of job {}", script.id), ..query };
        let (jobs, (reply, frames)) = (self.clone(), oneshot::channel());
        // The task outlives this future, so that it can cancel what it has submitted.
        self.spawn("script statement", async move {
            jobs.attend_statement(&script, JobWork::Source { source, query }, options, reply).await;
        });
        frames.await.map_err(|_| self.not_ready("it is stopping"))?
    }

    async fn attend_statement(
        self: &Arc<Self>,
        script: &PlannedJob,
        work: JobWork,
        options: JobOptions,
        mut reply: FramesReply,
    ) {
        let (mut failures, mut job) = (0, None);
        while !reply.is_canceled() && !self.is_stopping() {
            let submitted = self.submit_statement(script, &work, options);
            let outcome = match submitted.await.map(|submitted| *job.insert(submitted)) {
                Ok(job) => match select(pin!(self.first_frames(job)), reply.cancellation()).await {
                    Either::Left((frames, _)) => frames.map(|frames| (job, frames)),
                    Either::Right(_) => break,
                },
                Err(error) => Err(error),
            };
            match outcome {
                // As any detached job, a script waits for its mesh.
                Err(Error::NoQuorum { .. } | Error::NotReady { .. } | Error::Busy { .. }) => {}
                Err(error) if failures + 1 < TRIES && (error.class() == ErrorClass::Retry || error.is_in_doubt()) => {
                    failures += 1;
                }
                outcome => return drop(reply.send(outcome)),
            }
            self.ports.clock.sleep(PAUSE).await;
        }
        // A peer that stops must not fail the script. Its successor joins the statement.
        reply.cancellation().await;
        if let Some(job) = job
            && self.has_ended_early(script.id).await
            && let Err(error) = self.cancel_anywhere(job).await
        {
            tracing::warn!(%error, %job, "a statement goes on although its script has ended");
        }
    }

    /// Whether a script that is no longer planned has ended, and not gone to a successor. An end shows only once it is
    /// recorded, so this waits while the coordinator is still here.
    async fn has_ended_early(&self, script: JobId) -> bool {
        loop {
            let is_here = self.coordinator_of(script).is_some() && !self.is_stopping();
            match self.details(script).await.map(|it| it.summary.state) {
                Some(JobState::Cancelled | JobState::Failed(_)) => return true,
                _ if is_here => self.ports.clock.sleep(ENDING_PAUSE).await,
                _ => return false,
            }
        }
    }

    /// Waits for the end of a detached job, and reads the start of its answer.
    async fn first_frames(self: &Arc<Self>, job: JobId) -> Result<Vec<Bytes>> {
        let mut updates = Follower::onlooker(self, job).into_answer().updates;
        let (mut frames, mut bytes) = (Vec::new(), 0);
        while bytes <= ANSWER_BYTES_MAX
            && let Some(update) = updates.try_next().await?
        {
            if let Update::Frame(frame) = update {
                bytes += frame.len();
                frames.push(frame);
            }
        }
        Ok(frames)
    }
}
