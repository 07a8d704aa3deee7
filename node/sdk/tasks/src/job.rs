//! A running job, as the stream of its results.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use shoal_messages::TASK_ANSWER_MARK;
use shoal_runtime::{Answer, Peer, Update};
use shoal_types::{Error, JobId, JobState, JobSummary, Result};

use crate::encoding::decode;
use crate::fragment::answer_header;
use crate::handles::Lease;
use crate::run::RecordBuffer;
use crate::{Counters, Task, Value};

/// A job that the mesh runs: a [`Stream`] of its results. Awaiting it gives all of them.
///
/// Results arrive as their tasks finish, so an error may follow some of them. Dropping it cancels the job, unless that
/// is detached.
#[must_use = "dropping a job that is not detached cancels it"]
pub struct Job<T> {
    id: JobId,
    results: BoxStream<'static, Result<T>>,
    /// Set when the results have ended.
    counters: Arc<OnceLock<Counters>>,
}

/// How far a job is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The tasks of all stages; 0 until the job is planned.
    pub tasks: u32,
    pub done: u32,
    pub running: u32,
    /// Attempts beyond the first: of work that was lost, or slow.
    pub reruns: u32,
    /// Whether the job has ended, however. One that is not detached ends when its results are read.
    pub is_over: bool,
    /// The counters of a pipeline, over the tasks that have finished.
    pub counters: Counters,
}

impl<T: Value> Job<T> {
    /// The id by which any peer finds the job. `shoal job show` takes it too.
    pub fn id(&self) -> JobId {
        self.id
    }

    /// The next result; `None` after the last. Nothing follows an error.
    pub async fn next(&mut self) -> Option<Result<T>> {
        self.results.next().await
    }

    /// Waits for the remaining results, and returns them with the final counters of a pipeline.
    pub async fn counted(self) -> Result<(Vec<T>, Counters)> {
        let counters = self.counters.clone();
        Ok((self.await?, counters.get().cloned().unwrap_or_default()))
    }

    /// Follows the job of a task, which any peer may have submitted.
    #[doc(hidden)]
    pub fn follow(peer: &Peer, task: impl Task<Item = T>, id: JobId) -> Self {
        Self::of_id(peer.clone(), id, answer_header(&task.identity(), false))
    }

    /// Keeps the data of the job's handles until its results end or it is dropped.
    pub(crate) fn with_lease(self, lease: Lease) -> Self {
        let mut lease = Some(lease);
        let release = stream::poll_fn(move |_| {
            drop(lease.take());
            Poll::Ready(None)
        });
        Self { results: self.results.chain(release).boxed(), ..self }
    }

    pub(crate) fn of_id(peer: Peer, id: JobId, header: Bytes) -> Self {
        let updates = stream::once(async move { peer.job_result(id).await.map(|answer| answer.updates) });
        Self::of_answer(Answer { job: id, is_repeated: false, updates: updates.try_flatten().boxed() }, header)
    }

    /// `header` is the first frame that the answer must have.
    pub(crate) fn of_answer(mut answer: Answer, header: Bytes) -> Self {
        let (id, counters) = (answer.job, Arc::<OnceLock<Counters>>::default());
        let noted = counters.clone();
        let note = move |update: &Update| {
            if let Update::Summary(job) = update {
                noted.get_or_init(|| job.counters.clone());
            }
        };
        answer.updates = answer.updates.inspect_ok(note).boxed();
        let next = |(mut answer, mut header, mut records): (Answer, Option<Bytes>, RecordBuffer)| async move {
            loop {
                if let Some(value) = records.next(decode) {
                    return Ok(Some((value?, (answer, header, records))));
                }
                match (answer.next_frame(|error| error).await?, header.take()) {
                    (Some(frame), None) => records.push(&frame),
                    (None, None) => return records.finish().map(|()| None),
                    (found, Some(wanted)) if found.as_ref() == Some(&wanted) => {}
                    (found, Some(wanted)) => {
                        return Err(other_results(answer.job, &found.unwrap_or_default(), &wanted));
                    }
                }
            }
        };
        let results = stream::try_unfold((answer, Some(header), RecordBuffer::default()), next).fuse().boxed();
        Self { id, results, counters }
    }
}

fn other_results(job: JobId, found: &[u8], wanted: &[u8]) -> Error {
    let describe = |header: &[u8]| {
        header
            .strip_prefix(TASK_ANSWER_MARK)
            .map_or("the rows of a query".into(), |text| String::from_utf8_lossy(text).into_owned())
    };
    let what = format!("job {job} gives {}; asked for were {}", describe(found), describe(wanted));
    Error::invalid(what, "follow a job with the task that it runs; for one that stores its results, use Mesh::wait")
}

impl<T> Stream for Job<T> {
    type Item = Result<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.results.poll_next_unpin(context)
    }
}

impl<T: Value> IntoFuture for Job<T> {
    type Output = Result<Vec<T>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.results.try_collect().boxed()
    }
}

impl<T> fmt::Debug for Job<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Job").field(&self.id).finish()
    }
}

impl From<&JobSummary> for Progress {
    fn from(job: &JobSummary) -> Self {
        let is_over = !matches!(job.state, JobState::Planning | JobState::Running);
        job.stages.iter().fold(Self { is_over, counters: job.counters.clone(), ..Self::default() }, |sum, stage| Self {
            tasks: sum.tasks + stage.tasks,
            done: sum.done + stage.done,
            running: sum.running + stage.running,
            reruns: sum.reruns + stage.reruns,
            ..sum
        })
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} tasks done", self.done, self.tasks)?;
        if self.reruns > 0 {
            write!(f, ", {} run again", self.reruns)?;
        }
        self.counters.iter().try_for_each(|(name, sum)| write!(f, "; {name}: {sum}"))
    }
}
