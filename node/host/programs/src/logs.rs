//! Keeps what programs write to their standard error, for `shoal job logs`.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use shoal_ports::Program;
use shoal_types::{JobId, ProgramLog};

use crate::messages::describe;

/// The most jobs whose logs are kept.
const JOBS_MAX: usize = 64;

/// The most bytes that are kept of one job. They are sent as one answer.
const JOB_BYTES_MAX: usize = 512 << 10;

/// The logs of the last jobs that had any.
#[derive(Debug, Default)]
pub(crate) struct Logs(Mutex<VecDeque<JobLogs>>);

#[derive(Debug)]
struct JobLogs {
    job: JobId,
    logs: VecDeque<ProgramLog>,
    bytes: usize,
}

impl Logs {
    /// Keeps the log of a process. The oldest logs of its job make room.
    pub(crate) fn add(&self, program: &Program, text: String) {
        if text.is_empty() {
            return;
        }
        let mut jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let at = jobs.iter().position(|kept| kept.job == program.job).unwrap_or_else(|| {
            if jobs.len() >= JOBS_MAX {
                jobs.pop_front();
            }
            jobs.push_back(JobLogs { job: program.job, logs: VecDeque::new(), bytes: 0 });
            jobs.len() - 1
        });
        let (kept, log) = (&mut jobs[at], ProgramLog { program: describe(program), text });
        kept.bytes += bytes_of(&log);
        while kept.bytes > JOB_BYTES_MAX
            && let Some(oldest) = kept.logs.pop_front()
        {
            kept.bytes -= bytes_of(&oldest);
        }
        kept.logs.push_back(log);
    }

    pub(crate) fn of(&self, job: JobId) -> Vec<ProgramLog> {
        let jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        jobs.iter().find(|kept| kept.job == job).map(|kept| kept.logs.iter().cloned().collect()).unwrap_or_default()
    }
}

fn bytes_of(log: &ProgramLog) -> usize {
    log.program.len() + log.text.len()
}
