//! Keeps what programs write to their standard error, for `shoal job logs`.

use std::collections::VecDeque;

use parking_lot::Mutex;
use shoal_ports::Program;
use shoal_types::{JobId, ProgramLog};

use crate::messages::describe;
use crate::process::STDERR_BYTES;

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
        if !text.is_empty() {
            self.change(program.job, |kept| kept.push(ProgramLog { program: describe(program), text }));
        }
    }

    /// Adds lines to a job's last log if that has this title and is short, and otherwise begins another.
    pub(crate) fn append(&self, job: JobId, title: &str, lines: &str) {
        self.change(job, |kept| {
            let last = kept.logs.pop_back_if(|last| last.program == title && last.text.len() < STDERR_BYTES);
            kept.bytes -= last.as_ref().map_or(0, bytes_of);
            let text = last.map_or_else(String::new, |last| last.text + "\n") + lines;
            kept.push(ProgramLog { program: title.to_owned(), text });
        });
    }

    fn change(&self, job: JobId, change: impl FnOnce(&mut JobLogs)) {
        let mut jobs = self.0.lock();
        let at = jobs.iter().position(|kept| kept.job == job).unwrap_or_else(|| {
            if jobs.len() >= JOBS_MAX {
                jobs.pop_front();
            }
            jobs.push_back(JobLogs { job, logs: VecDeque::new(), bytes: 0 });
            jobs.len() - 1
        });
        change(&mut jobs[at]);
    }

    pub(crate) fn of(&self, job: JobId) -> Vec<ProgramLog> {
        let jobs = self.0.lock();
        jobs.iter().find(|kept| kept.job == job).map(|kept| kept.logs.iter().cloned().collect()).unwrap_or_default()
    }
}

impl JobLogs {
    fn push(&mut self, log: ProgramLog) {
        self.bytes += bytes_of(&log);
        while self.bytes > JOB_BYTES_MAX
            && let Some(oldest) = self.logs.pop_front()
        {
            self.bytes -= bytes_of(&oldest);
        }
        self.logs.push_back(log);
    }
}

fn bytes_of(log: &ProgramLog) -> usize {
    log.program.len() + log.text.len()
}
