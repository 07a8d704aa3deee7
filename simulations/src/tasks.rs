//! Runs a program's own tasks on a simulated mesh, under deaths and partitions.

mod actors;
mod client;
mod compute;
mod driver;
mod faults;
mod lockstep;
#[cfg(test)]
pub(crate) mod shipping;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{Either, select};
use shoal_runtime::InjectedMemberBug;
use shoal_tasks::{Input, Task, TaskRequest, Tasks};
use shoal_types::{Error, Result};

pub use self::actors::SimulatedCall;
pub(crate) use self::compute::InstalledTasks;
pub use self::driver::SimulatedProgram;
use crate::executor::{self, Idle};
use crate::host::HostId;
use crate::scenario::Scenario;
use crate::world::World;
use crate::{Simulation, on_own_stack, panics};

/// The virtual time in which a run must end, by default.
const TIME_MAX: Duration = Duration::from_secs(3_600);

/// The most peers and faults of a run.
const PEERS_MAX: u32 = 200;
const FAULTS_MAX: u32 = 100;

/// The sizes of chunks. The largest is that of real peers.
const CHUNK_BYTES: RangeInclusive<usize> = 256..=16 << 20;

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
    chunk_bytes: usize,
    time_limit: Duration,
    objects: Vec<(String, Bytes)>,
    planted: Option<InjectedMemberBug>,
    #[cfg(test)]
    shipping: shipping::ShippingRoles,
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
        Self {
            tasks,
            seed,
            peers: 5,
            faults: 6,
            chunk_bytes: 4 << 10,
            time_limit: TIME_MAX,
            objects: Vec::new(),
            planted: None,
            #[cfg(test)]
            shipping: Default::default(),
        }
    }

    /// Another number of peers: 1 to 200.
    pub fn peers(self, peers: u32) -> Self {
        Self { peers, ..self }
    }

    /// The most faults that strike while the job runs: 0 to 100, by default 6. Each ends after some seconds.
    pub fn faults(self, faults: u32) -> Self {
        Self { faults, ..self }
    }

    /// The size at which objects are cut into chunks: from 256 bytes to the 16 MiB of real peers, by default 4 KiB.
    ///
    /// Raise it to test a [`Map`](shoal_tasks::Map) that needs each object in one piece, such as an image.
    pub fn chunk_bytes(self, chunk_bytes: usize) -> Self {
        Self { chunk_bytes, ..self }
    }

    /// The virtual time after which a run fails with a timeout, by default one hour.
    pub fn time_limit(self, time_limit: Duration) -> Self {
        Self { time_limit, ..self }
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
        let SimulatedProgram { value, deaths, partitions, story, trace } =
            self.simulate(None, async |world, faults| {
                let outcome = tokio::spawn(client(world, faults)).await;
                outcome.map_err(|error| Error::bug(format!("with the seed {}: {error}", self.seed)))?
            })?;
        Ok(SimulatedRun { results: value, deaths, partitions, story, trace })
    }

    /// Like [`Self::run_client`] for a client that may borrow. `guest` is an additional host after the members.
    fn simulate<T: Send>(
        &self,
        guest: Option<HostId>,
        client: impl AsyncFnOnce(World, faults::FaultSchedule) -> Result<T> + Send,
    ) -> Result<SimulatedProgram<T>> {
        if !CHUNK_BYTES.contains(&self.chunk_bytes) {
            let (min, max) = CHUNK_BYTES.into_inner();
            return Err(Error::invalid(format!("a chunk has {min} to {max} bytes, not {}", self.chunk_bytes), ""));
        }
        if !(1..=PEERS_MAX).contains(&self.peers) || self.faults > FAULTS_MAX {
            let what = format!("a simulated mesh has 1 to {PEERS_MAX} peers, and at most {FAULTS_MAX} faults");
            return Err(Error::invalid(what, ""));
        }
        self.tasks.capabilities()?;
        on_own_stack(|| {
            let _panics = panics::listen();
            let run = executor::run(async |idle| self.run_on(&idle, guest, client).await);
            run.map_err(|error| Error::bug(format!("no runtime: {error}")))?
        })?
    }

    async fn run_on<T>(
        &self,
        idle: &Idle,
        guest: Option<HostId>,
        client: impl AsyncFnOnce(World, faults::FaultSchedule) -> Result<T>,
    ) -> Result<SimulatedProgram<T>> {
        let world = self.start_world(guest)?;
        let faults = faults::FaultSchedule::new(self.faults);
        let client = idle.count_as_task(client(world.clone(), faults.clone()));
        let outcome = match select(pin!(client), pin!(world.run_until(idle, self.time_limit))).await {
            Either::Left((outcome, _)) => outcome,
            Either::Right(_) => {
                Err(Error::Timeout { what: "a simulated job".into(), ms: self.time_limit.as_millis() as u64 })
            }
        };
        world.look_for_panics();
        let outcome = match world.state().broken.first() {
            Some((broken, _)) => Err(Error::bug(format!("with the seed {}: {}", self.seed, broken.what))),
            None => outcome,
        };
        let (story, trace) = {
            let trace = &world.state().trace;
            (trace.last(&[], STORY_LINES).iter().map(|entry| format!("{entry}\n")).collect(), trace.digest())
        };
        world.clear();
        // What was aborted is dropped when it is polled next.
        idle.reached().await;
        let (deaths, partitions) = faults.struck();
        Ok(SimulatedProgram { value: outcome?, deaths, partitions, story, trace })
    }

    fn start_world(&self, guest: Option<HostId>) -> Result<World> {
        let guests = u32::from(guest.is_some());
        let mut scenario = Scenario { peers: self.peers + guests, guests, ..Scenario::default() };
        scenario.workload.chunk_real = crate::Bytes(self.chunk_bytes as u64);
        scenario.workload.chunk = scenario.workload.chunk_real;
        let world = Simulation::new(scenario, self.seed).world()?;
        if let Some(guest) = guest {
            // Most tasks must run where faults strike.
            world.state().hosts[guest.index()].slots = 1;
        }
        world.state().tasks = Some(self.tasks.clone());
        world.state().planted_member_bug = self.planted;
        #[cfg(test)]
        world.state().shipping.clone_from(&self.shipping);
        world.hosts().into_iter().for_each(|host| world.start(host));
        Ok(world)
    }
}
