//! What a task needs to start programs.

use std::fmt;
use std::sync::Arc;

use datafusion::common::Result as DfResult;
use shoal_arrow::error::external;
use shoal_ports::{Program, Programs, TaskIo};
use shoal_types::{Error, OutputId, PeerId};

use super::{ProgramFeed, ProgramRole, ProgramStep};

/// The ports and the identity of the task in which programs run.
pub struct ProgramRunner {
    /// `None` where the peer's owner does not allow programs.
    pub programs: Option<Arc<dyn Programs>>,
    pub io: Arc<dyn TaskIo>,
    pub output: OutputId,
}

impl ProgramRunner {
    /// The port that runs programs, or the error of a peer without it.
    pub fn programs(&self) -> DfResult<&Arc<dyn Programs>> {
        self.programs.as_ref().ok_or_else(|| {
            let why = "it runs no programs; start it with: shoal up --allow-exec";
            external(Error::NotReady { peer: PeerId::from_bytes([0; 32]), why: why.into() })
        })
    }

    /// The program of a step, with the variables of Hadoop Streaming.
    pub(super) fn program(&self, step: &ProgramStep, partition: usize, reads: &str) -> Program {
        let task = self.output.task;
        let kind = if step.role == ProgramRole::Reduce { 'r' } else { 'm' };
        // In the form of Hadoop's, with the job in it: programs name files by them.
        let id = format!("{}_{:04}_{kind}_{:06}", task.job, task.stage.0, task.partition);
        let set = |name: &str, value: String| (name.to_owned(), value);
        let passed = step.variables.iter().filter_map(|(name, value)| Some(set(name, value.clone()?)));
        let mut environment: Vec<_> = passed.collect();
        environment.extend([
            set("SHOAL_JOB", task.job.to_string()),
            set("mapreduce_job_id", task.job.to_string()),
            set("mapreduce_task_id", format!("task_{id}")),
            set("mapreduce_task_attempt_id", format!("attempt_{id}_{}", self.output.attempt)),
            set("mapreduce_task_partition", partition.to_string()),
            set("mapreduce_task_ismap", (step.role != ProgramRole::Reduce).to_string()),
        ]);
        if matches!(step.feed, ProgramFeed::Lines { .. } | ProgramFeed::Objects) {
            environment.extend(["mapreduce_map_input_file", "map_input_file"].map(|name| set(name, reads.into())));
        }
        Program {
            job: task.job,
            command: step.command.clone(),
            files: step.files.clone(),
            limits: step.limits,
            environment,
            role: step.role.as_str().into(),
            reads: reads.into(),
        }
    }
}

impl fmt::Debug for ProgramRunner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Runner({})", self.output)
    }
}
