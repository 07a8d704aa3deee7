//! What a client receives while a query runs.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_ports::FrameStream;
use shoal_types::{InputPin, JobEvent, JobId, JobSummary, Result};

use crate::jobs::Jobs;

/// Outputs that are opened ahead of the one that is being read.
const OPENED_AHEAD: usize = 4;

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
    pub updates: BoxStream<'static, Result<Update>>,
}

impl Jobs {
    /// The frames of the last stage's outputs, read from their holders. Only the first schema is kept.
    pub(super) fn answer_frames(self: &Arc<Self>, pins: Vec<InputPin>) -> FrameStream {
        let jobs = self.clone();
        let open = move |(at, pin): (usize, InputPin)| {
            let jobs = jobs.clone();
            async move {
                let mut frames = jobs.fetch_output(pin, 0).await?;
                if at > 0 {
                    frames.try_next().await?;
                }
                Result::Ok(frames)
            }
        };
        stream::iter(pins.into_iter().enumerate()).map(open).buffered(OPENED_AHEAD).try_flatten().boxed()
    }
}
