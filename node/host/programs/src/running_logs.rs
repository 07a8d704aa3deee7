//! The standard error of programs that are answering, for clients that follow a job.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use shoal_ports::Program;
use shoal_types::{JobId, ProgramLog};

use crate::messages::describe;
use crate::process::Tail;

/// The limit for the running logs of one job, which share one answer with its finished logs.
const JOB_BYTES_MAX: usize = 256 << 10;

/// One entry for each program that is answering, so at most one for each slot.
#[derive(Debug, Default)]
pub(crate) struct RunningLogs {
    last: AtomicU64,
    logs: Mutex<BTreeMap<u64, (JobId, String, Tail)>>,
}

/// Lists a log until it is dropped.
pub(crate) struct LogRegistration<'a>(&'a RunningLogs, u64);

impl RunningLogs {
    pub(crate) fn list(&self, program: &Program, tail: &Tail) -> LogRegistration<'_> {
        let number = self.last.fetch_add(1, Ordering::Relaxed);
        self.logs().insert(number, (program.job, describe(program), tail.clone()));
        LogRegistration(self, number)
    }

    /// The whole lines that a job's programs have written so far. The programs share the bound.
    pub(crate) fn of(&self, job: JobId) -> Vec<ProgramLog> {
        let logs: Vec<_> = self.logs().values().filter(|(its, ..)| *its == job).cloned().collect();
        let bytes_max = JOB_BYTES_MAX / logs.len().max(1);
        let logs = logs.into_iter().map(|(_, program, tail)| ProgramLog { program, text: tail.whole_lines(bytes_max) });
        logs.filter(|log| !log.text.is_empty()).collect()
    }

    fn logs(&self) -> MutexGuard<'_, BTreeMap<u64, (JobId, String, Tail)>> {
        self.logs.lock()
    }
}

impl Drop for LogRegistration<'_> {
    fn drop(&mut self) {
        self.0.logs().remove(&self.1);
    }
}
