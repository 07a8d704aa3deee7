//! The executor of Rust tasks, which a peer has beside its engine or in place of one.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use shoal_types::{
    Error, Fitness, JobId, JobPlan, OutputId, ProgramNeeds, Result, RustJob, StagePlan, StageTraits, TaskReport,
    TaskSpec,
};

use crate::{FrameStream, Planning, Ports, TaskIo};

/// Plans Rust jobs, runs their tasks and keeps the outputs. Its methods are those of [`Compute`](crate::Compute).
pub trait RustExecutor: Send + Sync {
    fn plan(&self, job: RustJob, planning: Arc<dyn Planning>) -> BoxFuture<'static, Result<JobPlan>>;

    /// Whether the job stores objects.
    fn is_write(&self, job: &RustJob) -> bool;

    /// `needs` are those of the job. They apply to the stages that call the user's code.
    fn stage_traits(&self, stage: &StagePlan, needs: &ProgramNeeds) -> Result<StageTraits>;

    /// Whether this peer meets the needs of tasks; `None` if they would run in worker processes.
    fn fitness(&self, needs: &ProgramNeeds) -> Option<Fitness>;

    fn run(&self, task: TaskSpec, fragment: Bytes, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<TaskReport>>;

    fn output(&self, output: OutputId, bucket: u32) -> Result<FrameStream>;

    fn drop_output(&self, output: OutputId);

    fn release(&self, job: JobId);

    fn forget(&self, job: JobId);
}

impl Ports {
    pub fn require_rust(&self) -> Result<&dyn RustExecutor> {
        self.rust.as_deref().ok_or_else(|| Error::invalid("this peer runs no Rust tasks", "submit them to a mesh"))
    }

    /// Has both executors drop the outputs of a job that is over.
    pub fn release_outputs(&self, job: JobId) {
        self.compute.release(job);
        self.rust.iter().for_each(|rust| rust.release(job));
    }

    /// Has both executors drop the outputs that a job has so far.
    pub fn forget_outputs(&self, job: JobId) {
        self.compute.forget(job);
        self.rust.iter().for_each(|rust| rust.forget(job));
    }
}
