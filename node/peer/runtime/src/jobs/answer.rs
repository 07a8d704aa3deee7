//! What a client receives while a query runs.

pub(super) mod reading;

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use shoal_ports::FrameStream;
use shoal_types::{Caller, Error, InputPin, JobEvent, JobId, JobState, JobSummary, Result};

use self::reading::Reading;
use crate::jobs::Jobs;
use crate::result_cache::answers::Claim;

/// What a client receives while a query runs: events, the frames of the answer, then
/// the summary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Update {
    /// Wall-clock ms, and the event.
    Event(u64, JobEvent),
    /// A frame of the answer's Arrow IPC stream: the schema message first, the end mark left out.
    Frame(Bytes),
    /// The job is done; the last update.
    Summary(Box<JobSummary>),
}

/// A query that runs. Dropping `updates` cancels it, unless it is detached or only followed.
pub struct Answer {
    pub job: JobId,
    /// Whether the request had a job already, so that nothing was started.
    pub is_repeated: bool,
    pub updates: BoxStream<'static, Result<Update>>,
}

impl Answer {
    /// Returns the next frame, `None` when the job is done, or the job's error. Nothing is lost if the future is dropped.
    ///
    /// `when_cut_off` rewords an error that ends the updates before the job's outcome is known.
    pub async fn next_frame(&mut self, when_cut_off: impl Fn(Error) -> Error + Copy) -> Result<Option<Bytes>> {
        while let Some(update) = self.updates.try_next().await.map_err(when_cut_off)? {
            return match update {
                Update::Event(..) => continue,
                Update::Frame(frame) => Ok(Some(frame)),
                Update::Summary(job) => match job.state {
                    JobState::Failed(error) => Err(error),
                    JobState::Cancelled => Err(Error::Cancelled),
                    JobState::Planning | JobState::Running | JobState::Done => Ok(None),
                },
            };
        }
        Err(Error::bug("an answer ended before it was whole"))
    }
}

/// Whether the frames of an answer are compressed. All of its holders send the same bytes for each encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AnswerEncoding {
    Compressed,
    Uncompressed,
}

impl AnswerEncoding {
    /// The number under which a reader asks for the one bucket of an answer in this encoding.
    const fn bucket(self) -> u32 {
        match self {
            Self::Compressed => u32::MAX - 1,
            Self::Uncompressed => u32::MAX - 2,
        }
    }

    /// `None` for a bucket that a task reads.
    pub(super) fn of_bucket(bucket: u32) -> Option<Self> {
        [Self::Compressed, Self::Uncompressed].into_iter().find(|encoding| encoding.bucket() == bucket)
    }
}

/// Neighbouring outputs of the last stage, or all of them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AnswerPart {
    pub(super) outputs: Vec<InputPin>,
    pub(super) encoding: AnswerEncoding,
    /// The partition of the first output.
    pub(super) first: usize,
    pub(super) is_last: bool,
}

impl AnswerPart {
    pub(super) fn whole(outputs: Vec<InputPin>, encoding: AnswerEncoding) -> Self {
        Self { outputs, encoding, first: 0, is_last: true }
    }
}

impl Jobs {
    /// An answer is not compressed if it stays on this machine: all peers are here, and so is a caller without a key.
    pub(super) fn answer_encoding(&self, caller: &Caller) -> AnswerEncoding {
        let here = self.config.info.machine;
        let is_one_machine = self.members.look(|members| {
            members.entries.values().all(|member| member.info.as_ref().is_none_or(|info| info.machine == here))
        });
        if is_one_machine && caller.key().is_none() { AnswerEncoding::Uncompressed } else { AnswerEncoding::Compressed }
    }

    /// The frames of the last stage's outputs, read from their holders. Only the first schema is kept.
    pub(super) fn answer_frames(self: &Arc<Self>, part: AnswerPart) -> FrameStream {
        let job = part.outputs.first().map(|pin| pin.output.task.job);
        self.keeping_answer(job, Reading::frames(self.clone(), part))
    }

    /// Exchanges the claim of a job that this peer coordinates.
    pub(crate) fn replace_claim(&self, job: JobId, claim: Option<Claim>) -> Option<Claim> {
        std::mem::replace(&mut self.inner.lock().running.get_mut(&job)?.claim, claim)
    }

    /// Passes on all frames of a job's answer, and fulfils the job's claim if it has one.
    pub(crate) fn keeping_answer(&self, job: Option<JobId>, frames: FrameStream) -> FrameStream {
        let Some(claim) = job.and_then(|job| self.replace_claim(job, None)) else { return frames };
        let frames = stream::try_unfold((frames, Some(claim)), |(mut frames, claim)| async move {
            let frame = frames.try_next().await?;
            let claim = claim.and_then(|claim| claim.record(frame.as_ref()));
            Ok(frame.map(|frame| (frame, (frames, claim))))
        });
        frames.boxed()
    }
}
