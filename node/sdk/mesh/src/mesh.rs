//! A running peer: its jobs, its mesh, and its end.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use shoal_messages::{Capability, release_of};
use shoal_runtime::Peer;
use shoal_tasks::{Counters, Function, Input, Job, Progress, Submission, Task, TaskCompute, TaskRequest, Value};
use shoal_types::{Error, JobId, PeerId, Result, RoleChange};
use tempfile::TempDir;
use tokio::runtime::Handle;

use crate::MeshBuilder;
use crate::host::StartedPeer;
use crate::host::invite::Invite;
use crate::joining::{POLL, stop_error};
use crate::leaving::{stop, stop_on_drop};
use crate::parts::MeshParts;

/// A peer of a mesh that runs in this program. Share it by reference, or in an `Arc`.
///
/// It opens one port, for other peers, and runs nothing but its [`Tasks`](crate::Tasks). Dropping it stops it in the
/// background; at a program's end, await [`Mesh::stop`] so that the others need not find out by themselves.
pub struct Mesh {
    pub(crate) peer: Peer,
    pub(crate) compute: TaskCompute,
    pub(crate) parts: Arc<MeshParts>,
    /// With its directory, if that is temporary. `None` once it is stopping, and in the simulator.
    running: Option<(StartedPeer, Option<TempDir>)>,
    runtime: Handle,
    is_new: bool,
}

/// A live peer of the mesh.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerSummary {
    pub id: PeerId,
    pub name: String,
    pub is_guest: bool,
    /// How many tasks it runs at once.
    pub slots: u32,
    /// The names and versions of its tasks; none if it runs another release of Shoal.
    pub tasks: Vec<(String, u32)>,
    /// The [name of its build](crate::Tasks::build_name); `None` for `shoal up` and for another release of Shoal.
    pub build: Option<String>,
}

impl Mesh {
    pub fn builder() -> MeshBuilder {
        MeshBuilder::default()
    }

    pub(crate) fn new(
        started: StartedPeer,
        compute: TaskCompute,
        parts: Arc<MeshParts>,
        temporary: Option<TempDir>,
        is_new: bool,
    ) -> Self {
        Self {
            peer: started.peer.clone(),
            compute,
            parts,
            running: Some((started, temporary)),
            runtime: Handle::current(),
            is_new,
        }
    }

    /// The mesh of a peer that the simulator starts and stops.
    #[doc(hidden)]
    pub fn simulated(compute: TaskCompute, parts: Arc<MeshParts>) -> Self {
        Self { peer: parts.peer.clone(), compute, parts, running: None, runtime: Handle::current(), is_new: false }
    }

    /// Runs a task over its input, and returns all results. Dropping the future cancels the job.
    ///
    /// # Errors
    /// The text of the function's error or panic; that no peer has the task; or a failure of the mesh that has lasted
    /// for some seconds.
    pub async fn run<T: Task>(&self, task: T, input: impl Input<T>) -> Result<Vec<T::Item>> {
        Ok(self.run_counted(task, input).await?.0)
    }

    /// Like [`Mesh::run`], and also returns the counters of a pipeline.
    pub async fn run_counted<T: Task>(&self, task: T, input: impl Input<T>) -> Result<(Vec<T::Item>, Counters)> {
        let request = TaskRequest::new(task, input)?.numbered(&mut self.parts.runs.lock());
        self.parts.retry(|| async { Submission::new(&self.peer, Ok(request.clone())).await?.counted().await }).await
    }

    /// Calls a function with one value, on any peer that has it.
    pub async fn call<I: Value, O: Value>(&self, function: Function<I, O>, value: I) -> Result<O> {
        self.run(function, [value]).await?.pop().ok_or_else(|| Error::bug("a call gave no result"))
    }

    /// Prepares a job whose results come as a stream, or are stored. Awaiting the submission starts it.
    pub fn submit<T: Task>(&self, task: T, input: impl Input<T>) -> Submission<T::Item> {
        Submission::new(&self.peer, TaskRequest::new(task, input)).streamed()
    }

    /// The results of a detached job of this task, which any peer may have submitted. Dropping it cancels nothing.
    pub fn follow<T: Task>(&self, task: T, job: JobId) -> Job<T::Item> {
        Job::follow(&self.peer, task, job)
    }

    /// Waits for the end of a job that is detached or stores its results. Fails as the job does.
    pub async fn wait(&self, job: JobId) -> Result<()> {
        self.peer.job_result(job).await?.updates.try_for_each(async |_| Ok(())).await
    }

    /// How far a job is, wherever it runs.
    pub async fn progress(&self, job: JobId) -> Result<Progress> {
        Ok(Progress::from(&self.peer.job(job).await?))
    }

    /// The warnings of a job that has ended: peers that were left out, with the reason, or builds that were mixed.
    ///
    /// # Errors
    /// [`Error::NotFound`] while the job runs, and once it is forgotten.
    pub async fn warnings(&self, job: JobId) -> Result<Vec<String>> {
        Ok(self.peer.program_report(job).await?.warnings.into_iter().collect())
    }

    /// Cancels a job, wherever it runs. Nothing happens if it is over. See [`is_cancelled`](crate::is_cancelled).
    pub async fn cancel(&self, job: JobId) -> Result<()> {
        self.peer.cancel(job).await
    }

    /// Whether this start has founded a new mesh, because it had no invite and its directory remembered none.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The id of this peer.
    pub fn id(&self) -> PeerId {
        self.peer.id()
    }

    /// The line by which another peer joins: see [`MeshBuilder::invite`]. It holds the mesh's secret.
    pub fn invite(&self) -> Result<String> {
        let addresses = self.running.as_ref().map(|(started, _)| started.addresses()).unwrap_or_default();
        let secret = self.peer.secrets().1.current.reveal().to_owned();
        Invite { addresses, secret }.to_text().map_err(Error::bug)
    }

    /// The peers that are reachable now, this one too. A new one is listed once its tasks are known.
    pub async fn peers(&self) -> Result<Vec<PeerSummary>> {
        let (members, live) = (self.peer.status().await?.members, self.peer.live());
        let reachable = members.into_iter().filter(|member| member.is_self || live.contains(&member.id));
        let summaries = reachable.filter_map(|member| {
            let capabilities = self.peer.capabilities_of(&member.info.version);
            let of_program = capabilities.as_ref().filter(|all| all.contains(&Capability::tasks()));
            let build = of_program.map(|all| all.build().to_owned());
            let tasks = match capabilities {
                Some(all) => {
                    all.iter().filter_map(|it| it.as_task()).map(|(name, version)| (name.into(), version)).collect()
                }
                None if release_of(&member.info.version) == env!("CARGO_PKG_VERSION") => return None,
                None => Vec::new(),
            };
            let (is_guest, slots) = (member.info.is_guest, member.info.slots);
            Some(PeerSummary { id: member.id, name: member.info.name, is_guest, slots, tasks, build })
        });
        Ok(summaries.collect())
    }

    /// Waits until at least so many [peers](Mesh::peers) are there, and all of them but guests keep their share of
    /// the data. It has no time limit.
    pub async fn wait_for_peers(&self, count: usize) -> Result<()> {
        loop {
            let peers = self.peers().await?;
            let is_settled = self.peer.layout().is_some_and(|layout| {
                !layout.is_joint() && peers.iter().all(|peer| peer.is_guest || layout.involves(peer.id))
            });
            if peers.len() >= count && is_settled {
                return Ok(());
            }
            self.sleep(POLL).await;
        }
    }

    /// Waits on this peer's clock. Unlike the timers of tokio, it also works in the simulator, in virtual time.
    pub async fn sleep(&self, time: Duration) {
        self.parts.clock.sleep(time).await;
    }

    /// The bytes of intermediate results that this peer has written to its disk for lack of memory, since its start.
    pub fn spilled_bytes(&self) -> u64 {
        self.compute.spilled_bytes()
    }

    /// Serves the mesh until the peer stops by itself: it has failed, or `shoal leave` has had it leave.
    pub async fn serve(&self) -> Result<()> {
        stop_error(self.peer.stopped().await).map_or(Ok(()), Err)
    }

    /// Says goodbye and stops. A member's data stays in its directory, and the mesh expects it back: of two members,
    /// the other can neither read nor write meanwhile. See [`Mesh::leave`] and [`MeshBuilder::guest`].
    ///
    /// A [temporary](MeshBuilder::temporary) member cannot come back, so it leaves first.
    pub async fn stop(mut self) {
        if let Some(running) = self.running.take() {
            stop(running).await;
        }
    }

    /// Hands this member's data to the others, leaves the mesh for good, and stops. A guest just stops.
    ///
    /// # Errors
    /// If no other member can take the data. The peer then stops, and keeps it.
    pub async fn leave(self) -> Result<()> {
        let leaves = RoleChange { leaves: Some(true), ..RoleChange::default() };
        let left = async {
            self.peer.change_role(self.id(), leaves).await?;
            self.serve().await
        }
        .await;
        self.stop().await;
        left
    }
}

impl Drop for Mesh {
    fn drop(&mut self) {
        if let Some(running) = self.running.take() {
            self.peer.hand_over_jobs();
            stop_on_drop(running, &self.runtime);
        }
    }
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Mesh").field(&self.id()).finish()
    }
}
