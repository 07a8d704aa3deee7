//! Runs a program's own tasks on a simulated mesh, under deaths and partitions.

mod actors;
mod client;
mod compute;
mod faults;
#[cfg(test)]
mod tests;

use std::time::Duration;

use bytes::Bytes;
use shoal_runtime::InjectedMemberBug;
use shoal_tasks::{Input, Task, TaskRequest, Tasks};
use shoal_types::{Error, Result};

pub use self::actors::SimulatedCall;
use crate::executor::{self, Idle};
use crate::scenario::Scenario;
use crate::world::World;
use crate::{Simulation, on_own_stack, panics};

/// The virtual time in which a job must end.
const TIME_MAX: Duration = Duration::from_secs(3_600);

/// The most peers and faults of a run.
const PEERS_MAX: u32 = 200;
const FAULTS_MAX: u32 = 100;

/// The lines of a run's story that are kept.
const STORY_LINES: usize = 400;

/// A mesh in this process that runs the [`Tasks`] of a program, while its peers die and its network splits.
///
/// Peers, store and scheduler are the real ones; network, disks and time are simulated. The same seed gives the same
/// run. Objects are cut into chunks of 4 KiB, so that a small input has many tasks, and each task takes up to two
/// virtual seconds.
#[derive(Debug, Clone)]
#[must_use = "a simulated mesh does nothing until it runs a task"]
pub struct SimulatedMesh {
    tasks: Tasks,
    seed: u64,
    peers: u32,
    faults: u32,
    objects: Vec<(String, Bytes)>,
    planted: Option<InjectedMemberBug>,
}

/// The results of a job on a [`SimulatedMesh`], and what it went through.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct SimulatedRun<T> {
    pub results: Vec<T>,
    /// The deaths and partitions that struck before the results were read.
    pub deaths: u32,
    pub partitions: u32,
    /// What happened, a line each.
    pub story: String,
    /// The hash of all events. Two runs with the same one were the same.
    pub trace: String,
}

impl SimulatedMesh {
    /// Five peers that each have these tasks.
    pub fn new(tasks: Tasks, seed: u64) -> Self {
        Self { tasks, seed, peers: 5, faults: 6, objects: Vec::new(), planted: None }
    }

    /// Another number of peers: 1 to 200.
    pub fn peers(self, peers: u32) -> Self {
        Self { peers, ..self }
    }

    /// The most faults that strike while the job runs: 0 to 100, by default 6. Each ends after some seconds.
    pub fn faults(self, faults: u32) -> Self {
        Self { faults, ..self }
    }

    /// Adds an object, which is stored before anything goes wrong.
    pub fn put(mut self, name: impl Into<String>, bytes: impl Into<Bytes>) -> Self {
        self.objects.push((name.into(), bytes.into()));
        self
    }

    /// Starts a new mesh and runs one job on it, as a client that goes to another peer when its own has died.
    ///
    /// # Errors
    /// That of the job: a function has failed, or has given other values when it ran again.
    pub fn run<T: Task>(&self, task: T, input: impl Input<T>) -> Result<SimulatedRun<T::Item>> {
        let (request, objects) = (TaskRequest::new(task, input)?, self.objects.clone());
        self.run_client(|world, faults| client::run_job(world, objects, request, faults))
    }

    /// Starts a new mesh, and runs it until its client has ended.
    fn run_client<T: Send + 'static, F: Future<Output = Result<Vec<T>>> + Send + 'static>(
        &self,
        client: impl FnOnce(World, faults::FaultSchedule) -> F + Send,
    ) -> Result<SimulatedRun<T>> {
        if !(1..=PEERS_MAX).contains(&self.peers) || self.faults > FAULTS_MAX {
            let what = format!("a simulated mesh has 1 to {PEERS_MAX} peers, and at most {FAULTS_MAX} faults");
            return Err(Error::invalid(what, ""));
        }
        self.tasks.capabilities()?;
        on_own_stack(|| {
            let _panics = panics::listen();
            let run = executor::run(async |idle| self.run_on(&idle, client).await);
            run.map_err(|error| Error::bug(format!("no runtime: {error}")))?
        })?
    }

    async fn run_on<T: Send + 'static, F: Future<Output = Result<Vec<T>>> + Send + 'static>(
        &self,
        idle: &Idle,
        client: impl FnOnce(World, faults::FaultSchedule) -> F,
    ) -> Result<SimulatedRun<T>> {
        let (world, faults) = (self.start_world()?, faults::FaultSchedule::new(self.faults));
        let ((done, mut outcome), client) =
            (futures::channel::oneshot::channel(), client(world.clone(), faults.clone()));
        tokio::spawn(async move { drop(done.send(client.await)) });
        let results = loop {
            world.run_until(idle, world.now() + Duration::from_millis(100)).await;
            if let Some((broken, _)) = world.state().broken.first() {
                break Err(Error::bug(format!("with the seed {}: {}", self.seed, broken.what)));
            }
            match outcome.try_recv() {
                Ok(Some(results)) => break results,
                _ if world.now() < TIME_MAX => {}
                _ => break Err(Error::Timeout { what: "a simulated job".into(), ms: TIME_MAX.as_millis() as u64 }),
            }
        };
        let (story, trace) = {
            let trace = &world.state().trace;
            (trace.last(&[], STORY_LINES).iter().map(|entry| format!("{entry}\n")).collect(), trace.digest())
        };
        world.clear();
        // What was aborted is dropped when it is polled next.
        idle.reached().await;
        let (deaths, partitions) = faults.struck();
        Ok(SimulatedRun { results: results?, deaths, partitions, story, trace })
    }

    fn start_world(&self) -> Result<World> {
        let mut scenario = Scenario { peers: self.peers, ..Scenario::default() };
        scenario.workload.chunk = scenario.workload.chunk_real;
        let world = Simulation::new(scenario, self.seed).world()?;
        world.state().tasks = Some(self.tasks.clone());
        world.state().planted_member_bug = self.planted;
        world.hosts().into_iter().for_each(|host| world.start(host));
        Ok(world)
    }
}
