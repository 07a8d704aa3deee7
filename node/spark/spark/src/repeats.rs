//! Performs a command once, although its client may send it to a second peer.
//!
//! A command that changes the session is stored with its answer, in the same write. One that changes the mesh is stored
//! before each of its jobs, which a repeat then follows by their request ids.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use shoal_spark_plan::error_class;
use shoal_types::{Error, QuerySource, RequestId, Result};

use crate::exception::message;
use crate::messages::execute::ExecutePlanResponse;
use crate::runner::{JobRows, PlanRunner};
use crate::session::{Entry, EntryKey, EntryKind, Snapshot};

/// The commands that a session remembers until its client releases them.
const COMMANDS_MAX: usize = 512;

/// A longer answer is made again. No command that changes the session has one.
const ANSWER_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum CommandProgress {
    /// The request of its latest job.
    Submitted(RequestId),
    /// Its encoded responses.
    Answered(Vec<Bytes>),
}

/// The oldest first.
#[derive(Default)]
pub(crate) struct Commands(VecDeque<(RequestId, CommandProgress)>);

/// The command that a runner performs.
#[derive(Clone, Copy)]
pub(crate) struct RunningCommand {
    request: RequestId,
    is_repeat: bool,
}

impl RunningCommand {
    pub(crate) fn stamp(self) -> u64 {
        EntryKey::hashed(EntryKind::Value, self.request.as_bytes()).1
    }
}

impl Commands {
    pub(crate) fn note(&mut self, request: RequestId, progress: CommandProgress) {
        self.forget(request);
        self.0.push_back((request, progress));
        if self.0.len() > COMMANDS_MAX {
            self.0.pop_front();
        }
    }

    pub(crate) fn forget(&mut self, request: RequestId) {
        self.0.retain(|(known, _)| *known != request);
    }

    pub(crate) fn add_to<'a>(&'a self, snapshot: &mut Snapshot<'a>) {
        for (request, progress) in &self.0 {
            let key = match progress {
                CommandProgress::Submitted(job) => EntryKey::hashed(EntryKind::SubmittedCommand, job.as_bytes()),
                CommandProgress::Answered(_) => EntryKey::hashed(EntryKind::AnsweredCommand, request.as_bytes()),
            };
            snapshot.add(key, || Ok(Entry::Command(*request, progress.clone())));
        }
    }

    fn progress(&self, request: RequestId) -> Option<CommandProgress> {
        self.0.iter().find(|(known, _)| *known == request).map(|(_, progress)| progress.clone())
    }
}

impl PlanRunner {
    /// Returns the responses of a command, or `None` if a repeat has found all its work done.
    pub(crate) async fn once<F>(
        &self,
        request: RequestId,
        perform: impl FnOnce(Self) -> F,
    ) -> Result<Option<Vec<ExecutePlanResponse>>>
    where
        F: Future<Output = Result<Vec<ExecutePlanResponse>>>,
    {
        let progress = self.session.state().commands.progress(request);
        let command = self.session.is_stored().then_some(RunningCommand { request, is_repeat: progress.is_some() });
        let was_made = match progress {
            Some(CommandProgress::Answered(responses)) => {
                let decoded = responses.into_iter().map(ExecutePlanResponse::decode).collect::<Result<_, _>>();
                return decoded.map(Some).map_err(|error| Error::bug(format!("a stored response: {error}")));
            }
            Some(CommandProgress::Submitted(job)) => match self.peer.rejoin(job).await? {
                Some(answer) => JobRows::of(answer).collect().await.is_ok(),
                None => false,
            },
            None => false,
        };
        let responses = match perform(Self { command, ..self.clone() }).await {
            Err(error) if was_made && is_about_existence(&error) => return Ok(None),
            Err(error) if was_made => {
                let remedy =
                    "its first peer has made this change, or a part of it: look at the table before you repeat it";
                return Err(Error::invalid(message(&error), remedy));
            }
            responses => responses?,
        };
        if command.is_some() && responses.iter().map(Message::encoded_len).sum::<usize>() <= ANSWER_BYTES_MAX {
            let encoded = responses.iter().map(|response| response.encode_to_vec().into()).collect();
            self.session.state().commands.note(request, CommandProgress::Answered(encoded));
        }
        Ok(Some(responses))
    }

    /// Returns a request id for one of several changes that a command makes.
    pub(crate) fn request_for(&self, change: &QuerySource) -> Option<RequestId> {
        Some(request_id(self.command?.request.as_bytes(), &change.bytes))
    }

    /// Starts a job of any front end, once the queue has room. Writes with the same `request` are one job.
    pub(crate) async fn submit(&self, source: QuerySource, title: &str, request: Option<RequestId>) -> Result<JobRows> {
        let peer = self.peer.with_terms(self.session.state().config.job_terms());
        let Some((command, job)) = self.command.zip(request) else {
            return JobRows::start(&peer, source, title, request).await;
        };
        self.session.state().commands.note(command.request, CommandProgress::Submitted(job));
        self.session.save().await?;
        match JobRows::start(&peer, source, title, request).await {
            // The plan may differ from the first, which was made before its table was there.
            Err(error @ Error::Invalid { .. }) if command.is_repeat => {
                self.peer.rejoin(job).await?.map(JobRows::of).ok_or(error)
            }
            started => started,
        }
    }
}

/// It is the same at every peer, so a write is made once wherever it is sent again.
pub(crate) fn request_id(whole: &[u8], part: &[u8]) -> RequestId {
    let mut id = [0; 8];
    blake3::Hasher::new().update(whole).update(b"/").update(part).finalize_xof().fill(&mut id);
    RequestId::drawn(u64::from_le_bytes(id))
}

/// Whether a command may have met its own effect. Its first run has passed the same check.
fn is_about_existence(error: &Error) -> bool {
    let is_about_name = |class: &str| class.ends_with("_ALREADY_EXISTS") || class.ends_with("_NOT_FOUND");
    error_class(&message(error)).is_some_and(|class| is_about_name(class) && !class.starts_with("PATH_"))
}
