//! Copies an answer to its keeper while its first reader gets it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use shoal_types::{PeerId, ResultKey, wire};

use super::KeptAnswers;
use super::cache::KeeperRequest;

/// The frames of a kept answer have at most this many bytes. They become part of a plan.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// A job's promise to send an answer to its keeper. Dropping it tells the keeper the outcome.
pub(crate) struct Claim {
    answers: Weak<KeptAnswers>,
    keeper: PeerId,
    key: ResultKey,
    frames: Vec<Bytes>,
    bytes: usize,
    is_whole: bool,
}

impl Claim {
    pub(super) fn new(answers: &Arc<KeptAnswers>, keeper: PeerId, key: ResultKey) -> Self {
        Self { answers: Arc::downgrade(answers), keeper, key, frames: Vec::new(), bytes: 0, is_whole: false }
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
        let Some(answers) = self.answers.upgrade().filter(|answers| !answers.is_stopping.load(Relaxed)) else { return };
        let outcome = match self.is_whole {
            true => wire::encode(&self.frames).map_or(KeeperRequest::Release, KeeperRequest::Keep),
            false if self.bytes > ANSWER_BYTES_MAX => KeeperRequest::TooLarge,
            false => KeeperRequest::Release,
        };
        let (node, keeper, key) = (answers.node.clone(), self.keeper, self.key);
        node.spawn("keep answer", async move {
            if let Err(error) = answers.ask_keeper(keeper, key, outcome).await {
                tracing::debug!(%error, keeper = %keeper.short(), "an answer has not reached its keeper");
            }
        });
    }
}
