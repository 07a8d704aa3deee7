use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use shoal_types::{JobId, OutputId, TaskId};

use crate::host::HostId;

/// A job that is younger may have no record yet, and then starts anew if its coordinator dies.
const RECORDED_AFTER: Duration = Duration::from_secs(2);

/// A second attempt at a slow task may begin so long after the first has finished.
const RACE: Duration = Duration::from_secs(1);

/// The jobs that clients asked for, and what the mesh did for them.
#[derive(Default)]
pub(crate) struct Jobs {
    pub(crate) records: Vec<JobRecord>,
    /// Each job of the mesh that has begun a task or has ended.
    pub(crate) progress: BTreeMap<JobId, Progress>,
    /// The tables that clients have asked to be written, once each.
    pub(crate) tables: Vec<String>,
    /// Those of them whose client was told that the write has failed, with that error.
    pub(crate) failed_writes: Vec<(String, String)>,
    /// Whether nothing goes wrong in this run but deaths, one at a time.
    pub(crate) are_deaths_lone: bool,
    /// How many peers have died.
    pub(crate) deaths: u64,
    /// When a task of any job began or finished last.
    pub(crate) last_task: Duration,
    /// The first task that began although a living peer had finished it.
    pub(crate) repeated: Option<(Attempt, Attempt)>,
    /// Attempts beyond a task's first, of all jobs.
    pub(crate) reruns: u64,
}

/// One job as its client sees it.
#[derive(Debug, Clone)]
pub(crate) struct JobRecord {
    pub(crate) title: String,
    pub(crate) submitted: Duration,
    pub(crate) work: Work,
    /// The jobs of the mesh that it became: several only if its client started over, or one failed.
    pub(crate) ids: Vec<JobId>,
    /// Whether the client waits for the last of them.
    pub(crate) is_awaited: bool,
    /// Why the first of them failed that did.
    pub(crate) failure: Option<String>,
    pub(crate) end: Option<(Duration, JobEnd)>,
}

impl JobRecord {
    pub(crate) fn new(title: String, submitted: Duration, work: Work) -> Self {
        Self { title, submitted, work, ids: Vec::new(), is_awaited: false, failure: None, end: None }
    }

    /// The job of the mesh that its client waits for.
    pub(crate) fn awaited(&self) -> Option<JobId> {
        self.ids.last().copied().filter(|_| self.is_awaited && self.end.is_none())
    }
}

/// What has been done for one job of the mesh.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    began: Duration,
    pub(crate) attempts: u64,
    pub(crate) reruns: u64,
    begun: BTreeSet<TaskId>,
    /// The finished attempts at each task, as long as all of their holders live.
    finished: BTreeMap<TaskId, Vec<Attempt>>,
    /// Whether it may be run again from its start.
    may_start_anew: bool,
    /// When and where its coordinator ended it.
    pub(crate) ended: Option<(Duration, HostId)>,
}

/// The beginning or the end of an attempt.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) output: OutputId,
    pub(crate) host: HostId,
    pub(crate) at: Duration,
}

impl Jobs {
    pub(crate) fn task_began(&mut self, at: Duration, host: HostId, output: OutputId) {
        self.last_task = at;
        let job = self.progress.entry(output.task.job).or_insert_with(|| Progress { began: at, ..Progress::default() });
        let is_rerun = !job.begun.insert(output.task);
        job.attempts += 1;
        job.reruns += u64::from(is_rerun);
        self.reruns += u64::from(is_rerun);
        let earlier = job.finished.get(&output.task).and_then(|attempts| attempts.first());
        if let Some(earlier) = earlier.filter(|earlier| !job.may_start_anew && at > earlier.at + RACE) {
            self.repeated.get_or_insert((*earlier, Attempt { output, host, at }));
        }
    }

    pub(crate) fn task_finished(&mut self, at: Duration, host: HostId, output: OutputId) {
        self.last_task = at;
        if let Some(job) = self.progress.get_mut(&output.task.job).filter(|job| !job.may_start_anew) {
            job.finished.entry(output.task).or_default().push(Attempt { output, host, at });
        }
    }

    /// The client has read an output. The next coordinator may need it again.
    pub(crate) fn output_dropped(&mut self, output: OutputId) {
        self.progress.entry(output.task.job).and_modify(|job| _ = job.finished.remove(&output.task));
    }

    pub(crate) fn job_ended(&mut self, at: Duration, host: HostId, job: JobId) {
        let job = self.progress.entry(job).or_default();
        job.ended = Some((at, host));
        // Its outputs are released, and its client may not have got the answer.
        job.may_start_anew = true;
        job.finished.clear();
    }

    pub(crate) fn peer_died(&mut self, at: Duration, host: HostId) {
        self.deaths += 1;
        for job in self.progress.values_mut() {
            job.may_start_anew |= at < job.began + RECORDED_AFTER;
            // Of two finished attempts, the coordinator may have accepted the one that is lost.
            job.finished.retain(|_, attempts| attempts.iter().all(|attempt| attempt.host != host));
        }
    }

    /// When and where a job has ended.
    pub(crate) fn end_of(&self, job: JobId) -> Option<(Duration, HostId)> {
        self.progress.get(&job)?.ended
    }

    /// What has been done for a client's job.
    pub(crate) fn progress_of<'a>(&'a self, job: &'a JobRecord) -> impl Iterator<Item = &'a Progress> {
        job.ids.iter().filter_map(|id| self.progress.get(id))
    }
}

/// What a job costs, by its scenario.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Work {
    /// Of one slot, all tasks together.
    pub(crate) slot_seconds: f64,
    /// Of the longest task of each stage, one after the other, and of planning.
    pub(crate) longest_seconds: f64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JobEnd {
    /// With the rows that a single peer without faults would have given.
    Right,
    Wrong(String),
    /// With an error, after which the client gave up.
    Failed(String),
}

#[cfg(test)]
mod tests {
    use shoal_types::StageId;

    use super::*;

    #[test]
    fn a_task_is_repeated_only_if_its_output_was_there_and_its_job_recorded() {
        let second = Duration::from_secs;
        let task = TaskId { job: JobId::from_bytes([1; 10]), stage: StageId(0), partition: 0 };
        let is_repeated = |died_at, dead, again_at| {
            let mut jobs = Jobs::default();
            jobs.task_began(second(0), HostId(1), OutputId { task, attempt: 0 });
            jobs.task_finished(second(1), HostId(1), OutputId { task, attempt: 0 });
            jobs.peer_died(second(died_at), HostId(dead));
            jobs.task_began(second(again_at), HostId(2), OutputId { task, attempt: 1 });
            assert_eq!(jobs.reruns, 1);
            jobs.repeated.is_some()
        };
        assert!(is_repeated(3, 0, 5));
        assert!(!is_repeated(3, 1, 5), "its holder has died");
        assert!(!is_repeated(1, 0, 5), "the job had no record");
        assert!(!is_repeated(2, 0, 2), "it was raced");
    }
}
