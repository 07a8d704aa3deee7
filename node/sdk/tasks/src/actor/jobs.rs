//! The tasks and SQL statements that an actor starts, and their outcomes.

use bytes::Bytes;
use serde::Serialize;
use shoal_actor::{JobRequest, JobSpec};
use shoal_types::{Error, Result};

use super::ActorContext;
use crate::encoding::{decode, encode_json};
use crate::fragment::answer_header;
use crate::run::RecordBuffer;
use crate::{Input, Task, TaskRequest, Value};

/// The end of a job that an actor has started. [`Actor::job_ended`](super::Actor::job_ended) receives it.
#[derive(Debug, Clone)]
pub struct JobOutcome {
    tag: String,
    frames: Result<Vec<Bytes>>,
}

impl ActorContext {
    /// Starts a task or a pipeline once the state is stored. Its outcome arrives exactly once, with `tag`.
    pub fn start_task<K: Task>(&mut self, tag: &str, task: K, input: impl Input<K>) {
        let spec = TaskRequest::new(task, input).and_then(|request| request.to_job()).map(JobSpec::Task);
        self.start_job(tag, spec);
    }

    /// Starts a SQL statement once the state is stored. A write commits exactly once. The mesh needs a peer of `shoal up`.
    ///
    /// `params` are the values of its placeholders: a tuple for `$1`, a struct or a map for `$name`, or `()` for none.
    pub fn start_sql(&mut self, tag: &str, sql: &str, params: impl Serialize) {
        let mut json = Vec::new();
        let spec = encode_json(&params, &mut json).map(|()| JobSpec::Sql {
            text: sql.into(),
            params: (json != b"null").then(|| String::from_utf8_lossy(&json).into_owned()),
        });
        self.start_job(tag, spec);
    }

    /// Like [`ActorContext::start_sql`], for several statements that run in order, such as a transaction.
    pub fn start_script(&mut self, tag: &str, sql: &str) {
        self.start_job(tag, Ok(JobSpec::Script(sql.into())));
    }

    fn start_job(&mut self, tag: &str, spec: Result<JobSpec>) {
        match spec {
            Ok(spec) => self.effects.jobs.push(JobRequest { spec, tag: tag.to_owned().into() }),
            Err(error) => _ = self.failure.get_or_insert(error),
        }
    }
}

impl JobOutcome {
    pub(super) fn new(tag: &[u8], frames: Result<Vec<Bytes>>) -> Self {
        Self { tag: String::from_utf8_lossy(tag).into_owned(), frames }
    }

    /// The tag with which the job was started.
    pub fn tag(&self) -> &str {
        &self.tag
    }

    /// Why the job has failed; `None` if it has succeeded.
    pub fn error(&self) -> Option<&Error> {
        self.frames.as_ref().err()
    }

    /// The results of the task that the job has run.
    ///
    /// # Errors
    /// The job's own error, or that it has run SQL or another task.
    pub fn results<T: Value>(&self, task: impl Task<Item = T>) -> Result<Vec<T>> {
        let task = task.identity();
        let frames = self.frames.as_ref().map_err(Error::clone)?;
        let Some((_, frames)) = frames.split_first().filter(|(header, _)| **header == answer_header(&task, false))
        else {
            let what = format!("the job '{}' has no results of the task '{}'", self.tag, task.name);
            return Err(Error::invalid(
                what,
                "name the task that it has run; for the rows of a query, start a pipeline",
            ));
        };
        let mut records = RecordBuffer::default();
        frames.iter().for_each(|frame| records.push(frame));
        let results = std::iter::from_fn(|| records.next(decode)).collect::<Result<_>>()?;
        records.finish().map(|()| results)
    }
}
