//! Copies an answer to its keeper while its first reader gets it.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_cluster::common::lock;
use shoal_ports::FrameStream;
use shoal_types::{JobId, PeerId, ResultKey, wire};

use super::cache::KeeperRequest;
use crate::jobs::Jobs;

/// The frames of a kept answer have at most this many bytes. They become part of a plan.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// A job's promise to send an answer to its keeper. Dropping it tells the keeper the outcome.
pub(crate) struct Claim {
    jobs: Weak<Jobs>,
    keeper: PeerId,
    key: ResultKey,
    frames: Vec<Bytes>,
    bytes: usize,
    is_whole: bool,
}

impl Claim {
    pub(super) fn new(jobs: &Arc<Jobs>, keeper: PeerId, key: ResultKey) -> Self {
        Self { jobs: Arc::downgrade(jobs), keeper, key, frames: Vec::new(), bytes: 0, is_whole: false }
    }

    /// Takes the next frame, or the end of the answer. Returns the claim if it wants more.
    pub(crate) fn record(mut self, frame: Option<&Bytes>) -> Option<Self> {
        self.is_whole = frame.is_none();
        self.bytes += frame?.len();
        self.frames.extend(frame.cloned());
        (self.bytes <= ANSWER_BYTES_MAX).then_some(self)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let Some(jobs) = self.jobs.upgrade().filter(|jobs| !jobs.is_stopping()) else { return };
        let outcome = match self.is_whole {
            true => wire::encode(&self.frames).map_or(KeeperRequest::Release, KeeperRequest::Keep),
            false if self.bytes > ANSWER_BYTES_MAX => KeeperRequest::TooLarge,
            false => KeeperRequest::Release,
        };
        let (node, keeper, key) = (jobs.node.clone(), self.keeper, self.key);
        node.spawn("keep answer", async move {
            if let Err(error) = jobs.ask_keeper(keeper, key, outcome).await {
                tracing::debug!(%error, keeper = %keeper.short(), "an answer has not reached its keeper");
            }
        });
    }
}

impl Jobs {
    /// Exchanges the claim of a job that this peer coordinates.
    pub(crate) fn replace_claim(&self, job: JobId, claim: Option<Claim>) -> Option<Claim> {
        std::mem::replace(&mut lock(&self.inner).running.get_mut(&job)?.claim, claim)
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
