//! Builds the Python environments of programs from stored wheels, once each.

use std::path::Path;
use std::sync::Arc;

use shoal_ports::{Program, TaskIo};
use shoal_types::{Error, Result};

/// The variable that names a process's environment. An idle process is reused only for the same one.
const VARIABLE: &str = "VIRTUAL_ENV";

/// The environments of this peer.
#[derive(Debug)]
pub(crate) struct Environments {}

impl Environments {
    /// `_programs` is the directory of programs, which is emptied at each start.
    pub(crate) fn beside(_programs: &Path) -> Self {
        Self {}
    }

    /// Begins to build the environment of a lock file, and returns within a second whether it is complete.
    pub(crate) async fn prepare(&self, lock: Option<&str>, _: &Arc<dyn TaskIo>) -> Result<bool> {
        lock.map_or(Ok(true), |_| Err(Error::invalid("this peer installs no packages", "")))
    }

    /// Waits for the environment, and sets the variables with which a program runs in it.
    pub(crate) async fn enter(&self, _: &mut Program, lock: Option<&str>, io: &Arc<dyn TaskIo>) -> Result<()> {
        self.prepare(lock, io).await.map(drop)
    }
}

/// The directory of the environment that a program has entered.
pub(crate) fn environment_of(program: &Program) -> Option<&String> {
    program.environment.iter().find(|(name, _)| name == VARIABLE).map(|(_, dir)| dir)
}
