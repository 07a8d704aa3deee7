//! Tells which idle processes hold a model that their job may still need.
//!
//! The host does not learn when a job ends. But a job that has used a process since another one came here runs beside
//! that one. If the two took each other's processes, they would load their models anew for each task.

use std::collections::VecDeque;

use shoal_types::{JobId, ProgramFile};
use tokio::time::Instant;

/// A program with this file keeps a model between tasks. The file's content names the model.
const MODEL_FILE: &str = "shoal-model";

/// The arrivals of so many jobs are remembered.
const JOBS_MAX: usize = 256;

/// When jobs with models first asked for a process here. The job that has asked last comes first.
#[derive(Default)]
pub(crate) struct Arrivals(VecDeque<(JobId, Instant)>);

impl Arrivals {
    /// Notes that a job asks, and returns when it first did.
    pub(crate) fn note(&mut self, job: JobId) -> Instant {
        let known = self.0.iter().position(|(its, _)| *its == job).and_then(|at| self.0.remove(at));
        let arrived = known.map_or_else(Instant::now, |(_, arrived)| arrived);
        self.0.push_front((job, arrived));
        self.0.truncate(JOBS_MAX);
        arrived
    }
}

pub(crate) fn has_model(files: &[ProgramFile]) -> bool {
    model_file(files).is_some()
}

pub(crate) fn is_same_model(one: &[ProgramFile], other: &[ProgramFile]) -> bool {
    model_file(one).zip(model_file(other)).is_some_and(|(one, other)| one.content.etag == other.content.etag)
}

fn model_file(files: &[ProgramFile]) -> Option<&ProgramFile> {
    files.iter().find(|file| file.path == MODEL_FILE)
}
