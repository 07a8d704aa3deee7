//! Builds the Python environments of programs from stored wheels, once each.
//!
//! ```text
//!   lock file ─▶ its Python ─▶ wheels ─▶ uv or pip ─▶ marked as complete
//! ```
//!
//! A build belongs to no job: it goes on if the job that began it ends.

mod build;
mod cache;
mod installer;
mod lock_file;
mod source;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_ports::{Program, TaskIo};
use shoal_types::{Error, Result};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(crate) use self::cache::EnvironmentLease;
use self::cache::{EnvironmentCache, budget_bytes};
use self::lock_file::LockName;

/// The variable that names a process's environment. An idle process is reused only for the same one.
const VARIABLE: &str = "VIRTUAL_ENV";

/// How long [`Environments::prepare`] waits for a build.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(500);

/// A build that failed slowly is not tried again for this time, and four times as long as it took.
const FAILURE_TIME_MIN: Duration = Duration::from_secs(10);

/// Builds that run, wait, or are remembered as failed.
const BUILDS_MAX: usize = 256;

/// The environments of this peer. Dropping it ends their builds.
#[derive(Debug)]
pub(crate) struct Environments {
    cache: Arc<EnvironmentCache>,
    /// One environment is built at a time.
    turn: Arc<tokio::sync::Mutex<()>>,
    builds: Mutex<Builds>,
}

#[derive(Debug, Default)]
struct Builds {
    /// A channel is open while its build runs, or its failure is remembered.
    outcomes: BTreeMap<LockName, Outcome>,
    tasks: JoinSet<()>,
}

type Outcome = watch::Receiver<Option<Result<()>>>;

impl Environments {
    /// `programs` is the directory of programs, which is emptied at each start.
    pub(crate) fn beside(programs: &Path) -> Self {
        let mut dir = programs.as_os_str().to_owned();
        dir.push("-environments");
        Self { cache: Arc::new(EnvironmentCache::new(dir.into())), turn: Arc::default(), builds: Mutex::default() }
    }

    /// Removes expired environments and those beyond the budget, now and at each `interval`.
    pub(crate) fn evict_periodically(&self, interval: Duration) -> impl Future<Output = ()> + Send + use<> {
        let (cache, turn) = (self.cache.clone(), self.turn.clone());
        async move {
            loop {
                let held = turn.lock().await;
                // A budget that is no number fails each build, which says so.
                build::evict(&cache, budget_bytes().unwrap_or(u64::MAX)).await;
                drop(held);
                tokio::time::sleep(interval).await;
            }
        }
    }

    /// Begins to build the environment of a lock file, and returns within a second whether it is complete.
    pub(crate) async fn prepare(&self, lock: Option<&str>, io: &Arc<dyn TaskIo>) -> Result<bool> {
        let Some(lock) = lock.map(LockName::parse).transpose()? else { return Ok(true) };
        match tokio::time::timeout(ANSWER_TIME_MAX, self.obtain(&lock, io)).await {
            Ok(lease) => lease.map(|_| true),
            Err(_) => Ok(false),
        }
    }

    /// Waits for the environment, and sets the variables with which a program runs in it.
    pub(crate) async fn enter(
        &self,
        program: &mut Program,
        lock: Option<&str>,
        io: &Arc<dyn TaskIo>,
    ) -> Result<EnvironmentLease> {
        let Some(lock) = lock.map(LockName::parse).transpose()? else { return Ok(EnvironmentLease::default()) };
        let lease = self.obtain(&lock, io).await?;
        let dir = self.cache.dir_of(&lock.hash).display().to_string();
        let own_path = program.environment.iter().rfind(|(name, _)| name == "PATH").map(|(_, path)| path.clone());
        let path = format!("{dir}/bin:{}", own_path.unwrap_or_else(installer::search_path));
        program.environment.retain(|(name, _)| name != "PATH" && name != VARIABLE);
        program.environment.extend([("PATH".into(), path), (VARIABLE.into(), dir)]);
        Ok(lease)
    }

    async fn obtain(&self, lock: &LockName, io: &Arc<dyn TaskIo>) -> Result<EnvironmentLease> {
        let lease = self.cache.lease(&lock.hash);
        if !self.cache.touch(&lock.hash) {
            let mut outcome = self.join_build(lock, io)?;
            let ended = outcome.wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone());
            ended.unwrap_or(Err(Error::Cancelled))?;
        }
        Ok(lease)
    }

    /// Returns the outcome of the build that is under way, or of a new one.
    fn join_build(&self, lock: &LockName, io: &Arc<dyn TaskIo>) -> Result<Outcome> {
        let mut builds = self.builds.lock();
        while builds.tasks.try_join_next().is_some() {}
        builds.outcomes.retain(|_, outcome| outcome.has_changed().is_ok());
        if let Some(outcome) = builds.outcomes.get(lock) {
            return Ok(outcome.clone());
        }
        if builds.outcomes.len() >= BUILDS_MAX {
            return Err(Error::invalid(
                format!("{BUILDS_MAX} sets of packages wait to be installed"),
                "try again later",
            ));
        }
        let (sender, outcome) = watch::channel(None);
        builds.outcomes.insert(lock.clone(), outcome.clone());
        let (cache, turn, lock, io) = (self.cache.clone(), self.turn.clone(), lock.clone(), io.clone());
        builds.tasks.spawn(async move {
            let turn = turn.lock().await;
            let began = Instant::now();
            let built = build::build(&cache, &lock, io).await;
            drop(turn);
            // Such a failure is cheap to repeat, and its remedy then works at once. One receiver is in `outcomes`.
            let is_told_at_once = began.elapsed() < ANSWER_TIME_MAX / 2 && sender.receiver_count() > 1;
            sender.send_replace(Some(built.clone()));
            if let Err(error) = built {
                tracing::warn!(%error, %lock, "could not install packages");
                if !is_told_at_once {
                    tokio::time::sleep(FAILURE_TIME_MIN + 4 * began.elapsed()).await;
                }
            }
        });
        Ok(outcome)
    }
}

/// The directory of the environment that a program has entered.
pub(crate) fn environment_of(program: &Program) -> Option<&String> {
    program.environment.iter().find(|(name, _)| name == VARIABLE).map(|(_, dir)| dir)
}
